//! TLS towards receivers: system roots or a private CA, and client certificates. Both are read again when they
//! change. A private CA replaces the system roots for the destination itself. For its token endpoint, which usually
//! belongs to another company, it is added to them.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use jiff::Timestamp;
use parking_lot::Mutex;
use queuebox_tls::{Pem, SystemRoots};
use rustls::ClientConfig;

use super::expiry;
use crate::{Secret, SecretError, TlsFiles};

/// Why the TLS configuration is invalid. Names the field, never its content.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum TlsError {
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error(transparent)]
    Pem(#[from] queuebox_tls::TlsError),
    #[error("tls.certFrom: the client certificate expired at {0}; renew it")]
    Expired(Timestamp),
}

/// Builds a [`ClientConfig`] when the PEM files have changed, and otherwise returns the last one.
#[derive(Debug)]
pub(crate) struct Tls {
    files: TlsFiles,
    system_roots: SystemRoots,
    built: Mutex<Option<(Texts, Arc<ClientConfig>)>>,
    generation: AtomicU64,
}

#[derive(PartialEq, Eq, Default)]
struct Texts {
    ca: Option<Arc<str>>,
    cert: Option<Arc<str>>,
    key: Option<Arc<str>>,
}

impl std::fmt::Debug for Texts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Texts(***)")
    }
}

impl Tls {
    pub(crate) fn new(files: TlsFiles, system_roots: SystemRoots) -> Self {
        Self { files, system_roots, built: Mutex::new(None), generation: AtomicU64::new(0) }
    }

    /// Increases when the files change or the client certificate has expired. Connections of an older generation are
    /// not used again.
    pub(crate) fn generation(&self) -> u64 {
        self.generation.load(Relaxed)
    }

    /// The configuration for a new connection.
    pub(crate) fn config(&self) -> Result<Arc<ClientConfig>, TlsError> {
        let texts = self.read()?;
        // Servers such as nginx complete the handshake with an expired certificate, and then respond with 400 to each
        // request. That would use up the attempts of all messages, so kept connections are given up as well.
        if let Some(end) = texts.cert.as_deref().and_then(expiry::not_after)
            && end <= Timestamp::now()
        {
            self.generation.fetch_add(1, Relaxed);
            return Err(TlsError::Expired(end));
        }
        let mut built = self.built.lock();
        if let Some((known, config)) = built.as_ref()
            && *known == texts
        {
            return Ok(config.clone());
        }
        let config = Arc::new(self.build(&texts)?);
        if built.is_some() {
            self.generation.fetch_add(1, Relaxed);
        }
        *built = Some((texts, config.clone()));
        Ok(config)
    }

    fn read(&self) -> Result<Texts, SecretError> {
        let read = |secret: &Option<Secret>| secret.as_ref().map(Secret::current).transpose();
        Ok(Texts { ca: read(&self.files.ca)?, cert: read(&self.files.cert)?, key: read(&self.files.key)? })
    }

    fn build(&self, texts: &Texts) -> Result<ClientConfig, TlsError> {
        let pem = Pem { ca: texts.ca.as_deref(), cert: texts.cert.as_deref(), key: texts.key.as_deref() };
        let mut config = pem.client_config(self.system_roots)?;
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(config)
    }
}
