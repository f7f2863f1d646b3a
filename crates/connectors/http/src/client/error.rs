//! Why a client cannot be created, or a request has no response.

use super::{proxy::TunnelError, tls::TlsError};
use crate::SecretError;

/// Why there is no response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SendError {
    #[error("the host name {host} cannot be resolved: {reason}")]
    Resolve { host: String, reason: String },
    #[error("{host} has only private addresses ({addresses}), and blockPrivateAddresses forbids them")]
    Private { host: String, addresses: String },
    #[error("no connection to {server}: {reason}")]
    Connect { server: String, reason: String },
    #[error("no connection to {server} within {limit_ms} ms (half of the time-out)")]
    ConnectTimeout { server: String, limit_ms: u128 },
    #[error("the proxy {proxy} opened no tunnel to {server}: {reason}")]
    Tunnel { proxy: String, server: String, reason: TunnelError },
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error("the TLS handshake with {server} failed: {reason}")]
    Handshake { server: String, reason: String },
    #[error("{server} refused the TLS connection: {reason}")]
    CertificateRefused { server: String, reason: String },
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("the connection was lost: {reason}")]
    Lost { reason: String, began: bool },
    #[error("the message may have changed while it waited")]
    Stale,
}

/// An invalid URL.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct UrlError(pub(super) String);

/// Joins an error and its causes, at most five.
pub(crate) fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    for _ in 0..4 {
        let Some(error) = cause else { break };
        let next = error.to_string();
        if !text.ends_with(&next) {
            text.push_str(": ");
            text.push_str(&next);
        }
        cause = error.source();
    }
    text
}
