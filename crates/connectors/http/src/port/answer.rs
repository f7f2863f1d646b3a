//! The responses of contract 6.9, each with its exact body.

use std::{borrow::Cow, time::Duration};

use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode, header};
use http_body_util::{Either, Full};
use queuebox_core::{
    Uuid,
    ports::{Admission, source::Refusal},
    senders::Success,
};

use super::{CORRELATION_ID, HttpSource};
use crate::InboundAuth;

const ANY: HeaderValue = HeaderValue::from_static("*");

/// Our own responses are complete. Those of the fallback router may stream.
pub(super) type PortBody = Either<Full<Bytes>, axum::body::Body>;

#[derive(Debug, Clone)]
pub(super) enum Answer {
    Running,
    Handshake {
        content_type: &'static str,
        body: String,
    },
    /// To a sender of CloudEvents.
    Permission {
        requests_per_minute: Option<u32>,
    },
    Stored(Uuid),
    Filtered,
    Duplicate,
    Split {
        stored: usize,
        duplicates: usize,
        filtered: usize,
    },
    BadRequest(String),
    InvalidGzip,
    Unauthorized(String),
    NotFound,
    OtherMethod,
    TimedOut,
    TooLarge(usize),
    BatchTooLarge(String),
    Encoded,
    TransformFailed(String),
    TooSlow(String),
    RateLimited(Duration),
    StorageFailed,
    ShuttingDown,
    Paused,
    TooManyBytes,
    CannotCheck,
}

impl Answer {
    pub(super) fn of(admission: Admission, source: &str) -> Self {
        match admission {
            Admission::Stored(id) => Self::Stored(id),
            Admission::Duplicate => Self::Duplicate,
            Admission::Filtered => Self::Filtered,
            Admission::Split { stored, duplicates, filtered } => Self::Split { stored, duplicates, filtered },
            Admission::Refused { kind: Refusal::TooLarge, reason } => Self::BatchTooLarge(reason),
            Admission::Refused { kind: Refusal::NotJson | Refusal::BadAttribute, reason } => Self::BadRequest(reason),
            Admission::Refused { kind: Refusal::Transform, reason } => Self::TransformFailed(reason),
            Admission::Refused { kind: Refusal::TimedOut, reason } => Self::TooSlow(reason),
            Admission::Failed(fault) => {
                tracing::warn!(source, code = %fault.code, error = %fault.detail, "webhook was not stored");
                Self::StorageFailed
            }
        }
    }

    /// The status of an error, and its reason for the owner of the source. Reasons that may quote the request are only
    /// for its sender.
    pub(super) fn rejection(&self) -> Option<(StatusCode, Cow<'static, str>)> {
        let reason = match self {
            Self::Running | Self::Handshake { .. } | Self::Stored(_) | Self::Filtered | Self::Duplicate => return None,
            Self::Permission { .. } | Self::Split { .. } => return None,
            Self::BadRequest(_) => {
                "the request is not valid JSON, or lacks a value that the Source needs; the response says which".into()
            }
            Self::Unauthorized(reason) => {
                format!("{reason}; compare spec.http.auth of the Source with the sender's settings").into()
            }
            Self::NotFound => {
                "no Source has the path; compare the sender's URL with the paths in the worker's log".into()
            }
            Self::OtherMethod => "the method is not POST".into(),
            Self::TimedOut => "the body did not arrive within inbox.bodyTimeout".into(),
            Self::TooLarge(limit) => format!(
                "the body exceeds {limit} bytes; raise inbox.maxBodySize, or the memory limit if that has lowered it"
            )
            .into(),
            Self::BatchTooLarge(_) => "the request would be too large in the database; the response says why".into(),
            Self::Encoded => "the body is compressed, but not with gzip; change that at the sender".into(),
            Self::InvalidGzip => "the body is not gzip, although its Content-Encoding says so".into(),
            Self::TransformFailed(_) => "the transform of the Source failed; the response says why".into(),
            Self::TooSlow(_) => "an expression of the Source ran out of time or memory; the response says which".into(),
            Self::RateLimited(_) => "more requests arrive than spec.http.rateLimit of the Source allows".into(),
            Self::StorageFailed => "the database did not store it".into(),
            Self::ShuttingDown => "the worker is stopping".into(),
            Self::Paused => "the Source is paused".into(),
            Self::TooManyBytes => "the bodies of all requests exceed inbox.maxBytesInFlight".into(),
            Self::CannotCheck => "the secret of the Source cannot be read".into(),
        };
        Some((self.clone().parts().0, reason))
    }

    /// The response in the form that the sender of a source demands.
    pub(super) fn response_as(self, source: &HttpSource, correlation_id: &str, closing: bool) -> Response<PortBody> {
        let handshake_type = if let Self::Handshake { content_type, .. } = &self { Some(*content_type) } else { None };
        let mut response = self.response(Some(correlation_id), closing);
        if let Some(content_type) = handshake_type {
            let headers = response.headers_mut();
            headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
            headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
            return response;
        }
        if !response.status().is_success() {
            return as_error_of(source, response);
        }
        let success = source.settings.success;
        if success == Success::Accepted {
            return response;
        }
        if success != Success::AcceptedEmpty {
            *response.status_mut() = StatusCode::OK;
        }
        let body = match success {
            Success::Accepted | Success::Ok => return response,
            Success::Empty | Success::AcceptedEmpty => {
                response.headers_mut().remove(header::CONTENT_TYPE);
                ""
            }
            Success::Twiml => {
                response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("text/xml"));
                r#"<?xml version="1.0" encoding="UTF-8"?><Response/>"#
            }
        };
        response.map(|_| Either::Left(Full::new(Bytes::from(body))))
    }

    /// `closing` asks the client to open a new connection for its next request.
    pub(super) fn response(self, correlation_id: Option<&str>, closing: bool) -> Response<PortBody> {
        let retry_after = match &self {
            Self::RateLimited(pause) => Some(whole_seconds(*pause)),
            _ => None,
        };
        let takes_post_only = matches!(self, Self::OtherMethod);
        let allowed_rate = match &self {
            Self::Permission { requests_per_minute: rate } => Some(rate.map_or(ANY, HeaderValue::from)),
            _ => None,
        };
        let (status, json) = self.parts();
        let is_json = json.starts_with('{');
        let mut response = Response::new(Either::Left(Full::new(Bytes::from(json))));
        *response.status_mut() = status;
        let headers = response.headers_mut();
        if is_json {
            headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        }
        if let Some(id) = correlation_id.and_then(|id| HeaderValue::from_bytes(id.as_bytes()).ok()) {
            headers.insert(CORRELATION_ID, id);
        }
        if let Some(seconds) = retry_after {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(seconds));
        }
        if let Some(rate) = &allowed_rate {
            headers.insert("webhook-allowed-origin", ANY);
            headers.insert("webhook-allowed-rate", rate.clone());
        }
        if takes_post_only || allowed_rate.is_some() {
            headers.insert(header::ALLOW, HeaderValue::from_static("POST"));
        }
        if closing {
            headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }

    fn parts(self) -> (StatusCode, String) {
        match self {
            Self::Running => (StatusCode::OK, "QueueBox is running!".to_owned()),
            Self::Handshake { body, .. } => (StatusCode::OK, body),
            Self::Stored(id) => (StatusCode::ACCEPTED, format!(r#"{{"messageId":"{id}"}}"#)),
            Self::Filtered => (StatusCode::ACCEPTED, r#"{"status":"filtered"}"#.to_owned()),
            Self::Duplicate => (StatusCode::OK, r#"{"status":"duplicate"}"#.to_owned()),
            Self::Permission { .. } => (StatusCode::OK, String::new()),
            Self::Split { stored, duplicates, filtered } => {
                let is_repeat = duplicates > 0 && stored + filtered == 0;
                let counts = format!(r#"{{"stored":{stored},"duplicates":{duplicates},"filtered":{filtered}}}"#);
                (if is_repeat { StatusCode::OK } else { StatusCode::ACCEPTED }, counts)
            }
            Self::InvalidGzip => (StatusCode::BAD_REQUEST, error("Request body is not valid gzip")),
            Self::BatchTooLarge(reason) => (StatusCode::PAYLOAD_TOO_LARGE, error(&reason)),
            Self::BadRequest(reason) => (StatusCode::BAD_REQUEST, error(&reason)),
            Self::Unauthorized(reason) => (StatusCode::UNAUTHORIZED, error(&reason)),
            Self::NotFound => (StatusCode::NOT_FOUND, error("No source at this path")),
            Self::OtherMethod => (StatusCode::METHOD_NOT_ALLOWED, error("Only POST is allowed")),
            Self::TimedOut => (StatusCode::REQUEST_TIMEOUT, error("Request body was not received in time")),
            Self::TooLarge(limit) => {
                (StatusCode::PAYLOAD_TOO_LARGE, error(&format!("Request body exceeds {limit} bytes")))
            }
            Self::Encoded => (StatusCode::UNSUPPORTED_MEDIA_TYPE, error("Content-Encoding is not supported")),
            Self::TransformFailed(reason) => {
                (StatusCode::UNPROCESSABLE_ENTITY, error(&format!("Transform failed: {reason}")))
            }
            Self::TooSlow(reason) => (StatusCode::SERVICE_UNAVAILABLE, error(&reason)),
            Self::RateLimited(_) => (StatusCode::TOO_MANY_REQUESTS, String::new()),
            Self::StorageFailed => (StatusCode::INTERNAL_SERVER_ERROR, error("Storage failed")),
            Self::ShuttingDown => (StatusCode::SERVICE_UNAVAILABLE, error("QueueBox is shutting down")),
            Self::Paused => (StatusCode::SERVICE_UNAVAILABLE, error("Source is paused")),
            Self::TooManyBytes => (StatusCode::SERVICE_UNAVAILABLE, error("Too many bytes in flight")),
            Self::CannotCheck => (StatusCode::SERVICE_UNAVAILABLE, error("Credentials cannot be checked")),
        }
    }
}

/// Adapts the response to a rejected request to the settings of its source.
fn as_error_of(source: &HttpSource, mut response: Response<PortBody>) -> Response<PortBody> {
    // Some senders present their password only after this challenge.
    if response.status() == StatusCode::UNAUTHORIZED {
        let challenge = match source.auth {
            Some(InboundAuth::Basic { .. }) => r#"Basic realm="webhooks""#,
            Some(InboundAuth::Bearer(_)) => r#"Bearer realm="webhooks""#,
            _ => r#"QueueBox realm="webhooks""#,
        };
        response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
    }
    if !source.settings.explains_errors {
        response.headers_mut().remove(header::CONTENT_TYPE);
        *response.body_mut() = Either::Left(Full::default());
    }
    response
}

fn error(reason: &str) -> String {
    serde_json::json!({ "error": reason }).to_string()
}

/// Rounded up, at least one.
fn whole_seconds(pause: Duration) -> u64 {
    (pause.as_secs() + u64::from(pause.subsec_nanos() > 0)).max(1)
}
