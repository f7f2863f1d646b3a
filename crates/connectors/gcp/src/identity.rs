//! The Google identity of the worker, from Application Default Credentials.
//!
//! Google's library stops renewing a token after a permanent error, and reads a key file only once. So each new client
//! gets a new [`Identity`].

use std::time::Duration;

use google_cloud_auth::{
    build_errors,
    credentials::{Builder, CacheableResource, Credentials},
};
use http::{Extensions, HeaderMap};

use crate::fault::{one_line, root_cause};

pub(crate) const FILE_VARIABLE: &str = "GOOGLE_APPLICATION_CREDENTIALS";

/// Only error messages need the name of the identity, so it must not delay a login for long.
const NAME_WAIT_MAX: Duration = Duration::from_secs(2);

pub(crate) struct Identity {
    credentials: Credentials,
    pub name: String,
}

impl Identity {
    pub async fn load() -> Result<Self, String> {
        // A login with gcloud cannot get the narrower scope of Pub/Sub.
        let credentials = Builder::default().build().map_err(unusable)?;
        let email = async { Builder::default().build_signer().ok()?.client_email().await.ok() };
        let email = tokio::time::timeout(NAME_WAIT_MAX, email).await.ok().flatten();
        Ok(Self { credentials, name: one_line(&email.unwrap_or_else(|| format!("the identity of {}", origin()))) })
    }

    /// Returns the headers with the token, and with the quota project if there is one.
    pub async fn headers(&self) -> Result<HeaderMap, String> {
        match self.credentials.headers(Extensions::new()).await.map_err(no_token)? {
            CacheableResource::New { data, .. } => Ok(data),
            CacheableResource::NotModified => Err(failed_login("the token is missing")),
        }
    }
}

fn origin() -> String {
    match std::env::var_os(FILE_VARIABLE) {
        Some(path) => format!("the file {} ({FILE_VARIABLE})", path.display()),
        None => format!("the metadata server or gcloud ({FILE_VARIABLE} is not set)"),
    }
}

/// Explains credentials that Google's library does not accept, whose own text may be a single word.
pub(crate) fn unusable(error: build_errors::Error) -> String {
    const EXPECTED: &str = "use the JSON file as Google has issued it, in UTF-8 without a byte order mark";
    if error.is_not_supported() {
        failed_login("this type of credentials cannot get such a token; use or impersonate a service account")
    } else if error.is_unknown_type() {
        failed_login(&format!("unsupported type {:?}; {EXPECTED}", root_cause(&error)))
    } else {
        format!("{}; {EXPECTED}", no_token(error))
    }
}

pub(crate) fn no_token(error: impl std::error::Error + 'static) -> String {
    let cause = match refusal(&error) {
        Some(reason) => format!("{reason} ({})", root_cause(&error)),
        None => root_cause(&error),
    };
    // The parser quotes the line that it cannot read, which may be the whole key.
    failed_login(if cause.contains("PEM") { "private_key is not valid PEM" } else { &cause })
}

/// Finds Google's reason in the response that one of the errors quotes. The rest of a response may have secrets.
fn refusal(error: &(dyn std::error::Error + 'static)) -> Option<String> {
    std::iter::successors(Some(error), |&it| it.source()).find_map(|error| {
        let text = error.to_string();
        let (body, _) = text.split_once("body=<")?.1.rsplit_once('>')?;
        let body: serde_json::Value = serde_json::from_str(body).ok()?;
        ["/error_description", "/error/message", "/error"]
            .iter()
            .find_map(|at| Some(body.pointer(at)?.as_str()?.to_owned()))
    })
}

pub(crate) fn failed_login(reason: &str) -> String {
    one_line(&format!("cannot log in to Google with {}: {reason}", origin()))
}
