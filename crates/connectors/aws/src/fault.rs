//! What a failed request means for its messages.
//!
//! > If the message is not to blame, no attempt is counted.

use std::{error::Error as StdError, time::Duration};

use aws_sdk_sqs::{
    config::http::HttpResponse,
    error::{ProvideErrorMetadata, SdkError},
};
use queuebox_connect::NoSession;
use queuebox_core::{Class, Fault, redact::redact};

use crate::{config::Target, identity::Identity};

/// Why a request, or one entry of a batch, failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Nothing was sent.
    Unreachable,
    /// No credentials, or AWS does not accept them.
    Credentials,
    /// A policy forbids the action, or the KMS key cannot be used.
    Denied,
    Throttled,
    /// The queue or topic does not exist.
    Missing,
    /// A message can never be accepted.
    Invalid,
    /// Not accepted, for a reason that is not known here.
    Rejected,
    /// The service has failed this request, and may serve the next. The messages may have arrived.
    Failed,
    /// There is no usable response. The messages may have arrived.
    Unknown,
}

#[derive(Debug, Clone)]
pub(crate) struct Error {
    pub kind: Kind,
    reason: String,
    /// The error code of the service, which quotes no message.
    code: Option<String>,
}

impl Error {
    pub fn new(kind: Kind, reason: impl Into<String>) -> Self {
        Self { kind, reason: reason.into(), code: None }
    }

    /// From the error code of a response or an entry. `otherwise` is for codes that are not known here.
    pub fn of_code(code: &str, message: Option<&str>, otherwise: Kind) -> Self {
        let kind = match code.trim_start_matches("AWS.SimpleQueueService.").trim_end_matches("Exception") {
            "ServiceUnavailable" => Kind::Failed,
            "NonExistentQueue" | "QueueDoesNotExist" | "NotFound" | "InvalidAddress" => Kind::Missing,
            "InvalidParameter" if message.is_some_and(|text| text.starts_with("Invalid parameter: TopicArn")) => {
                Kind::Missing
            }
            "ExpiredToken"
            | "RequestExpired"
            | "InvalidClientTokenId"
            | "UnrecognizedClient"
            | "InvalidSecurity"
            | "SignatureDoesNotMatch"
            | "InvalidSignature"
            | "IncompleteSignature"
            | "MissingAuthenticationToken" => Kind::Credentials,
            code if code.contains("Throttl") || code == "OverLimit" => Kind::Throttled,
            "AccessDenied" | "AuthorizationError" | "NotAuthorized" | "OptInRequired" => Kind::Denied,
            code if code.starts_with("KMS") || code.starts_with("Kms") => Kind::Denied,
            "InvalidMessageContents" | "BatchRequestTooLong" | "ParameterValueInvalid" => Kind::Invalid,
            "InvalidParameterValue" | "InvalidParameter" if message.is_some_and(is_about_content) => Kind::Invalid,
            _ => otherwise,
        };
        // After a wrong signature AWS repeats the request, with its session token, in further lines.
        let reason = match message.and_then(|message| message.lines().next()) {
            Some(message) => format!("{message} ({code})"),
            None => code.to_owned(),
        };
        Self { kind, reason, code: Some(code.to_owned()) }
    }

    fn of_request<E: ProvideErrorMetadata + StdError + 'static>(error: &SdkError<E, HttpResponse>) -> Self {
        match error {
            SdkError::ServiceError(failure) => {
                let status = failure.raw().status().as_u16();
                let otherwise = match status {
                    413 => Kind::Invalid,
                    429 => Kind::Throttled,
                    500.. => Kind::Failed,
                    401 | 403 => Kind::Denied,
                    300..500 => Kind::Rejected,
                    _ => Kind::Unknown,
                };
                match failure.err().code() {
                    Some(code) => Self::of_code(code, failure.err().message(), otherwise),
                    None => Self::new(otherwise, format!("HTTP status {status}")),
                }
            }
            SdkError::ConstructionFailure(_) => Self::new(Kind::Unreachable, causes(error)),
            // After such a failure the destination checks the connection before it sends again. So only the messages that
            // are on their way when an outage begins get here.
            _ => Self::new(Kind::Unknown, causes(error)),
        }
    }

    /// Whether no other message would be accepted either.
    pub fn is_of_connection(&self) -> bool {
        !self.may_blame_a_message() && self.kind != Kind::Failed
    }

    pub fn may_blame_a_message(&self) -> bool {
        matches!(self.kind, Kind::Invalid | Kind::Rejected)
    }

    /// The failure of a request without messages.
    pub fn without_messages(self) -> Self {
        let may_cost_an_attempt = matches!(self.kind, Kind::Invalid | Kind::Rejected | Kind::Failed | Kind::Unknown);
        Self { kind: if may_cost_an_attempt { Kind::Unreachable } else { self.kind }, ..self }
    }

    pub fn fault(&self, target: &Target) -> Fault {
        let (class, code, what) = match self.kind {
            Kind::Unreachable => (Class::NotConnected, "unreachable", "cannot be reached"),
            Kind::Credentials => (Class::NotConnected, "login_refused", "needs a valid login"),
            Kind::Denied => (Class::NotConnected, "forbidden", "denies access; check the IAM policy"),
            Kind::Throttled => (Class::NotConnected, "throttled", "throttles requests"),
            Kind::Missing => (Class::NotConnected, "not_found", "does not exist"),
            Kind::Invalid => (Class::Refused, "invalid_message", "cannot accept the message"),
            Kind::Rejected => (Class::Transient, "rejected", "rejected the request"),
            Kind::Failed | Kind::Unknown => (Class::Ambiguous, "no_response", "did not confirm the request"),
        };
        let mut fault = Fault::new(class, code, redact(&format!("{target} {what}: {}", self.reason)));
        if self.may_blame_a_message() {
            let code = self.code.as_ref().map(|code| format!(" ({code})")).unwrap_or_default();
            fault = fault.summarized(format!("{target} {what}{code}"));
        }
        if matches!(class, Class::Transient | Class::Ambiguous) {
            fault.is_outage = true;
            fault.signal = queuebox_core::Signal::FailedTogether;
        }
        fault
    }
}

/// Whether the reason of an invalid parameter names the body, the attributes or the size of a message. The same codes
/// also say that a parameter does not suit the settings of the queue or topic.
fn is_about_content(reason: &str) -> bool {
    const WORDS: [&str; 6] = ["attribute", "message body", "messagebody", "empty message", "shorter than", "too long"];
    let reason = reason.to_ascii_lowercase();
    WORDS.iter().any(|words| reason.contains(words))
}

impl From<NoSession> for Error {
    fn from(reason: NoSession) -> Self {
        Self::new(Kind::Unreachable, reason.to_string())
    }
}

/// Sends a request of a client that `identity` signs for, and waits at most `limit` for the response.
pub(crate) async fn request<T, E: ProvideErrorMetadata + StdError + 'static>(
    identity: &Identity,
    limit: Duration,
    sending: impl Future<Output = Result<T, SdkError<E, HttpResponse>>>,
) -> Result<T, Error> {
    // The SDK would report this like a lost connection.
    identity.credentials().await.map_err(|reason| Error::new(Kind::Credentials, reason))?;
    let error = match tokio::time::timeout(limit, sending).await {
        Ok(Ok(response)) => return Ok(response),
        Ok(Err(error)) => Error::of_request(&error),
        Err(_) => Error::new(Kind::Unknown, format!("no response within {limit:?}")),
    };
    if error.kind == Kind::Credentials {
        identity.forget();
    }
    Err(error)
}

/// The last causes of an error. The SDK's outer ones, such as "dispatch failure", say nothing.
pub(crate) fn causes(error: &(dyn StdError + 'static)) -> String {
    let chain: Vec<String> = std::iter::successors(Some(error), |&it| it.source()).map(ToString::to_string).collect();
    let last = chain[chain.len().saturating_sub(2).max(1).min(chain.len() - 1)..].join(": ");
    redact(last.lines().next().unwrap_or_default())
}
