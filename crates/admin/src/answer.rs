//! Responses of the management port: JSON, with `{"error":"…"}` for every error (contract 12.3).

use axum::{
    Json,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use queuebox_core::redact::redact;
use serde_json::{Value, json};

use crate::replay::RequestError;

/// An error for a client. It is redacted before it is sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    pub status: StatusCode,
    pub error: String,
}

impl Failure {
    pub fn new(status: StatusCode, error: impl Into<String>) -> Self {
        Self { status, error: error.into() }
    }

    /// 400 with the prefix that the contract defines.
    pub fn invalid(problem: impl std::fmt::Display) -> Self {
        Self::new(StatusCode::BAD_REQUEST, format!("Invalid request: {problem}"))
    }

    pub fn not_found() -> Self {
        Self::new(StatusCode::NOT_FOUND, "Not found")
    }

    /// `{"success":false,"error":"…"}`, the format of the transform test.
    pub fn of_test(self) -> Response {
        let body = json!({ "success": false, "error": redact(&self.error) });
        (self.status, Json(body)).into_response()
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let challenge =
            (self.status == StatusCode::UNAUTHORIZED).then_some([("www-authenticate", r#"Bearer realm="admin""#)]);
        (self.status, challenge, Json(json!({ "error": redact(&self.error) }))).into_response()
    }
}

impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Self {
        let status = match error {
            RequestError::NoFilter(_) | RequestError::Invalid(_) => StatusCode::BAD_REQUEST,
            RequestError::NotFound(_) => StatusCode::NOT_FOUND,
            RequestError::WrongState(_) | RequestError::Outdated(_) | RequestError::Incomplete { .. } => {
                StatusCode::CONFLICT
            }
            RequestError::Database { .. } => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, error.to_string())
    }
}

pub(crate) type Answer = Result<Json<Value>, Failure>;
