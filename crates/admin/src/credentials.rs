//! The credentials of a request to the admin API or the console, and how long a stream may rely on them.

use std::{sync::Arc, time::Duration};

use axum::http::{HeaderMap, Method};

use crate::Role;

/// How often an open stream checks that its caller still has access.
const RECHECK_EVERY: Duration = Duration::from_secs(5);

/// Checks credentials. The error names the check that failed, never a credential.
pub type AdminAuth = Arc<dyn Fn(&Credentials) -> Result<Role, String> + Send + Sync>;

/// What a request presents.
#[derive(Clone)]
pub struct Credentials {
    /// Its headers.
    pub headers: HeaderMap,
    /// What a signature covers instead of the body alone: method, path and query, a line break, and the body.
    pub signed: Vec<u8>,
    /// When it was received. The time in a signature is compared with it.
    pub received_at: jiff::Timestamp,
}

impl Credentials {
    pub(crate) fn of(method: &Method, path_and_query: &str, headers: &HeaderMap, body: &[u8]) -> Self {
        let signed = [format!("{method} {path_and_query}\n").as_bytes(), body].concat();
        Self { headers: headers.clone(), signed, received_at: jiff::Timestamp::now() }
    }
}

/// Returns when `has_access` no longer holds.
pub(crate) async fn revocation<F: Future<Output = bool>>(has_access: impl Fn() -> F) {
    loop {
        tokio::time::sleep(RECHECK_EVERY).await;
        if !has_access().await {
            return;
        }
    }
}
