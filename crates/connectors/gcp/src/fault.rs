//! What a failed request means for its messages. If no message is to blame, no attempt is counted.

use queuebox_connect::NoSession;
use queuebox_core::{Class, Fault, Signal, redact::redact};
use serde_json::Value;

use crate::target::{Access, Target};

/// The most characters of a server's text that a fault repeats.
const REASON_MAX: usize = 500;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Nothing was sent, or something else than Pub/Sub has responded.
    Unreachable,
    /// There are no credentials, or Google does not accept them.
    Credentials,
    Denied,
    Throttled,
    Missing,
    /// The state of the topic or subscription is in the way, such as a disabled encryption key.
    Unusable,
    /// The content of the request can never be accepted.
    Invalid,
    TooLarge,
    /// The service has stopped waiting. The messages may have arrived.
    Expired,
    /// The service has failed this request, and may serve the next. The messages may have arrived.
    Failed,
    /// There is no usable response. The messages may have arrived.
    Unknown,
}

#[derive(Debug, Clone)]
pub(crate) struct Error {
    pub kind: Kind,
    reason: String,
    identity: Option<String>,
}

impl Error {
    pub fn new(kind: Kind, reason: impl AsRef<str>) -> Self {
        Self { kind, reason: one_line(reason.as_ref()), identity: None }
    }

    /// Only an error in Google's form can blame a message. Any other comes from a proxy or a wrong address.
    pub fn of_response(status: u16, body: &str) -> Self {
        let body: Value = serde_json::from_str(body).unwrap_or_default();
        let code = body["error"]["status"].as_str();
        let message = body["error"]["message"].as_str().unwrap_or("no details");
        // Google's front end judges projects, quotas and keys, and never reads a message.
        let is_of_front_end = body["error"]["details"]
            .as_array()
            .into_iter()
            .flatten()
            .any(|detail| detail["domain"] == "googleapis.com");
        let kind = match (status, code) {
            (400, Some("INVALID_ARGUMENT")) if message.contains("Invalid resource name") => Kind::Missing,
            (400, Some("INVALID_ARGUMENT")) if !is_of_front_end => Kind::Invalid,
            (400, Some(_)) => Kind::Unusable,
            (401, _) => Kind::Credentials,
            (403, _) => Kind::Denied,
            (404, Some(_)) => Kind::Missing,
            (413, _) => Kind::TooLarge,
            (429, _) => Kind::Throttled,
            (504, Some(_)) => Kind::Expired,
            (408 | 409 | 499 | 500.., _) => Kind::Failed,
            _ => Kind::Unreachable,
        };
        match code {
            Some(code) => Self::new(kind, format!("{message} ({code})")),
            None => Self::new(kind, format!("HTTP status {status}, not from Pub/Sub; check region and endpoint")),
        }
    }

    /// Adds the name of the identity that has made the request.
    pub fn of_identity(self, identity: Option<&str>) -> Self {
        Self { identity: identity.map(str::to_owned), ..self }
    }

    /// Whether the next request of the same client could succeed.
    pub fn is_of_one_request(&self) -> bool {
        matches!(self.kind, Kind::Invalid | Kind::TooLarge | Kind::Expired | Kind::Failed)
    }

    /// Turns this into the failure of a request that had no messages.
    pub fn without_messages(self) -> Self {
        let kind = match self.kind {
            Kind::Invalid | Kind::TooLarge => Kind::Unusable,
            Kind::Expired | Kind::Failed | Kind::Unknown => Kind::Unreachable,
            other => other,
        };
        Self { kind, ..self }
    }

    pub fn fault(&self, target: &Target) -> Fault {
        let (class, code, what) = match self.kind {
            Kind::Unreachable => (Class::NotConnected, "unreachable", "cannot be reached"),
            Kind::Credentials => (Class::NotConnected, "login_refused", "needs a valid login"),
            Kind::Denied => (Class::NotConnected, "forbidden", "denies access"),
            Kind::Throttled => (Class::NotConnected, "throttled", "has exceeded a quota"),
            Kind::Missing => (Class::NotConnected, "not_found", "does not exist"),
            Kind::Unusable => (Class::NotConnected, "rejected", "cannot be used"),
            Kind::Invalid | Kind::TooLarge => (Class::Refused, "invalid_message", "cannot accept the message"),
            Kind::Expired | Kind::Failed | Kind::Unknown => {
                (Class::Ambiguous, "no_response", "did not confirm the request")
            }
        };
        let mut fault =
            Fault::new(class, code, format!("{target} {what}{}: {}", self.about_login(target), self.reason));
        if class == Class::Refused {
            fault = fault.summarized(format!("{target} {what}"));
        }
        fault.is_too_large = self.kind == Kind::TooLarge;
        if class == Class::Ambiguous {
            fault.is_outage = true;
            fault.signal = Signal::FailedTogether;
        }
        fault
    }

    fn about_login(&self, target: &Target) -> String {
        let Access { permission, role, .. } = target.access;
        match (self.kind, &self.identity) {
            (Kind::Denied, Some(identity)) => format!(" ({identity} needs {permission}, as in {role})"),
            (Kind::Credentials | Kind::Missing | Kind::Throttled, Some(identity)) => format!(" (as {identity})"),
            (Kind::Denied | Kind::Credentials, None) if !target.needs_login() => {
                " (only an endpoint with https gets a login)".to_owned()
            }
            _ => String::new(),
        }
    }
}

impl From<NoSession> for Error {
    fn from(reason: NoSession) -> Self {
        Self::new(Kind::Unreachable, reason.to_string())
    }
}

impl From<reqwest::Error> for Error {
    fn from(error: reqwest::Error) -> Self {
        let kind = if error.is_connect() || error.is_builder() { Kind::Unreachable } else { Kind::Unknown };
        match error.url() {
            Some(url) => Self::new(kind, format!("{} at {}", root_cause(&error), url.authority())),
            None => Self::new(kind, root_cause(&error)),
        }
    }
}

/// Returns the innermost cause, because the outer ones only say that a request has failed.
pub(crate) fn root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}

/// Makes the text of a server fit for a log and a status.
pub(crate) fn one_line(text: &str) -> String {
    redact(&text.replace(char::is_control, " ")).chars().take(REASON_MAX).collect()
}
