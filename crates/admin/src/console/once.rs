//! Carries out a confirmation once, however often a browser sends it.
//!
//! After a double click or a reload, the second request would find its messages gone, and report that nothing has happened.
//! So it gets the response of the first. That one goes on although the browser has dropped it.

use std::{collections::VecDeque, sync::Arc};

use axum::{
    body::{Body, Bytes, to_bytes},
    extract::{Request, State},
    http::{Method, StatusCode, response::Parts},
    middleware::Next,
    response::{IntoResponse, Response},
};
use futures::future::{BoxFuture, FutureExt as _, Shared};
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};

use super::confirmation::FORM_BYTES_MAX;

/// The field of a form that differs each time its page is shown.
pub(super) const FIELD: &str = "once";
/// A worker keeps the responses to this many confirmations.
const KEPT_MAX: usize = 64;

type RequestDigest = [u8; 32];
/// `None` if the request has panicked.
type Pending = Shared<BoxFuture<'static, Option<(Parts, Bytes)>>>;

type Confirmation = (RequestDigest, Pending);

/// The recent confirmations, by the digest of their requests. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Confirmations(Arc<Mutex<VecDeque<Confirmation>>>);

impl Confirmations {
    fn start_or_join(&self, digest: RequestDigest, request: Request, next: Next) -> Pending {
        let mut recent = self.0.lock();
        if let Some((_, pending)) = recent.iter().find(|(known, _)| *known == digest) {
            return pending.clone();
        }
        let task = tokio::spawn(async move {
            let (parts, body) = next.run(request).await.into_parts();
            Some((parts, to_bytes(body, usize::MAX).await.ok()?))
        });
        let pending = task.map(|ended| ended.ok().flatten()).boxed().shared();
        recent.truncate(KEPT_MAX - 1);
        recent.push_front((digest, pending.clone()));
        pending
    }
}

pub(super) async fn only_once(State(confirmations): State<Confirmations>, request: Request, next: Next) -> Response {
    if request.method() != Method::POST {
        return next.run(request).await;
    }
    let (parts, body) = request.into_parts();
    let Ok(form) = to_bytes(body, FORM_BYTES_MAX).await else { return StatusCode::PAYLOAD_TOO_LARGE.into_response() };
    let digest = Sha256::new().chain_update(parts.uri.to_string()).chain_update(&form).finalize().into();
    let is_confirmation = url::form_urlencoded::parse(&form).any(|(name, _)| name == FIELD);
    let request = Request::from_parts(parts, Body::from(form));
    if !is_confirmation {
        return next.run(request).await;
    }
    let response = confirmations.start_or_join(digest, request, next).await;
    let response = response.map_or_else(
        || StatusCode::INTERNAL_SERVER_ERROR.into_response(),
        |(parts, body)| Response::from_parts(parts, Body::from(body)),
    );
    // The user may try again after a failure.
    if response.status().is_client_error() || response.status().is_server_error() {
        confirmations.0.lock().retain(|(known, _)| *known != digest);
    }
    response
}
