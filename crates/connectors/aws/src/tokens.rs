//! Logins without a password. Each token is a request that is signed but never sent: the server lets AWS verify it.

use std::{
    fmt::Write as _,
    time::{Duration, SystemTime},
};

use aws_credential_types::Credentials;
use aws_sigv4::{
    http_request::{SignableBody, SignableRequest, SignatureLocation, SigningSettings, sign},
    sign::v4,
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use queuebox_core::{Secret, SecretError};

use crate::identity::{Identity, now};

/// The longest that RDS and MSK accept.
const LIFETIME: Duration = Duration::from_secs(15 * 60);

/// What Signature Version 4 encodes.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// The password of `username` at an RDS or Aurora database: a new token whenever it is read.
///
/// # Errors
/// The identity has no credentials.
pub async fn database_password(identity: Identity, host: &str, port: u16, username: Secret) -> Result<Secret, String> {
    identity.credentials().await?;
    // A secret is read without waiting.
    identity.keep_renewed();
    let host = host.to_owned();
    let refused = identity.clone();
    let read = move || {
        let username = username.current()?;
        let token = |credentials| database_token(credentials, identity.region(), (&host, port), &username, now());
        let failed = |reason| SecretError { reference: "the token of awsIam".to_owned(), reason };
        identity.cached().and_then(token).map(Into::into).map_err(failed)
    };
    Ok(Secret::renewable(read, move || refused.report_refusal()))
}

/// The token with which `username` logs in to a database for 15 minutes after `time`.
///
/// # Errors
/// The host is none that a URL can have.
pub fn database_token(
    credentials: Credentials,
    region: &str,
    (host, port): (&str, u16),
    username: &str,
    time: SystemTime,
) -> Result<String, String> {
    // Host names have no case, and AWS verifies the signature for the lower one.
    let (host, username) = (host.to_ascii_lowercase(), utf8_percent_encode(username, ENCODED));
    let url = format!("https://{host}:{port}/?Action=connect&DBUser={username}");
    Ok(presign(credentials, region, "rds-db", url, time)?.split_off("https://".len()))
}

impl Identity {
    /// A new `OAUTHBEARER` token for the MSK clusters of the region.
    ///
    /// # Errors
    /// The identity has no credentials.
    pub async fn kafka_token(&self) -> Result<String, String> {
        kafka_token(self.credentials().await?, self.region(), now())
    }
}

/// The token with which a Kafka client logs in to MSK for 15 minutes after `time`.
///
/// # Errors
/// The region is none that a URL can have.
pub fn kafka_token(credentials: Credentials, region: &str, time: SystemTime) -> Result<String, String> {
    let url = format!("https://kafka.{region}.amazonaws.com/?Action=kafka-cluster%3AConnect");
    let signed = presign(credentials, region, "kafka-cluster", url, time)?;
    // MSK wants the name of the client, outside of the signature.
    Ok(URL_SAFE_NO_PAD.encode(format!("{signed}&User-Agent=queuebox%2F{}", env!("CARGO_PKG_VERSION"))))
}

fn presign(
    credentials: Credentials,
    region: &str,
    service: &str,
    mut url: String,
    time: SystemTime,
) -> Result<String, String> {
    let failed = |error: &dyn std::error::Error| format!("cannot sign a token ({error})");
    let mut settings = SigningSettings::default();
    settings.signature_location = SignatureLocation::QueryParams;
    settings.expires_in = Some(LIFETIME);
    let identity = credentials.into();
    let parameters =
        v4::SigningParams::builder().identity(&identity).region(region).name(service).time(time).settings(settings);
    let parameters = parameters.build().map_err(|error| failed(&error))?.into();
    let request = SignableRequest::new("GET", url.as_str(), std::iter::empty(), SignableBody::Bytes(&[]));
    let signed = request.and_then(|request| sign(request, &parameters)).map_err(|error| failed(&error))?;
    for (name, value) in signed.output().params() {
        let _ = write!(url, "&{name}={}", utf8_percent_encode(value, ENCODED));
    }
    Ok(url)
}
