//! Access tokens for `OAUTHBEARER`.
//!
//! The client library keeps one token for new logins, and asks for the next one on the thread that polls it. We say
//! that each token expires in a few seconds. So a rotated or renewed one is used soon, and nothing here has to know
//! when it really expires.

use std::{
    error::Error,
    fmt::Debug,
    sync::{Arc, mpsc},
    time::{Duration, SystemTime},
};

use async_trait::async_trait;
use parking_lot::Mutex;
use queuebox_core::{Secret, redact::redact_with};
use rdkafka::{client::OAuthToken, types::RDKafkaErrorCode};
use tokio::runtime::Handle;

use crate::config::{Cluster, Sasl};

/// The lifetime that the library is told. It still uses a token after that, if it gets no other.
const LIFETIME: Duration = Duration::from_secs(5);

/// Longest wait for the first token. Without one, the polling thread has nothing else to do.
const FIRST_MAX: Duration = Duration::from_secs(5);

/// Longest wait for a later token, during which no record is acknowledged or read.
const NEXT_MAX: Duration = Duration::from_millis(50);

/// The library's words before our reason. The redaction would take that reason for a token.
const LIBRARY_PREFIX: &str = "Failed to acquire SASL OAUTHBEARER token: ";

/// Where access tokens come from. It is asked every few seconds, so it should cache.
#[async_trait]
pub trait TokenSource: Debug + Send + Sync {
    /// A token that is valid now, or the reason without any secret.
    async fn current(&self) -> Result<Arc<str>, String>;

    /// A broker has refused a login, so a cached token should be replaced.
    fn report_refusal(&self);
}

#[async_trait]
impl TokenSource for Secret {
    async fn current(&self) -> Result<Arc<str>, String> {
        Secret::current(self).map_err(|error| error.to_string())
    }

    fn report_refusal(&self) {
        Secret::report_refusal(self);
    }
}

/// The tokens of one client.
pub(crate) struct Tokens {
    source: Arc<dyn TokenSource>,
    runtime: Handle,
    /// The last response of the source, also if it came too late for the call that asked.
    last: Mutex<Option<Result<Arc<str>, String>>>,
}

impl Tokens {
    /// `None` if the cluster has another login.
    pub(crate) fn of(cluster: &Cluster, runtime: &Handle) -> Option<Arc<Self>> {
        let Some(Sasl::Token(source)) = &cluster.sasl else { return None };
        Some(Arc::new(Self { source: source.clone(), runtime: runtime.clone(), last: Mutex::default() }))
    }

    /// Why the source gave no token the last time. The library reports each reason only once.
    pub(crate) fn failure(&self) -> Option<String> {
        self.last.lock().clone()?.err()
    }

    async fn renew(&self) {
        let token = self.source.current().await.and_then(|token| {
            // The library's own error would contain the token.
            let is_valid = !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic());
            is_valid.then_some(token).ok_or_else(|| "it must be one word of ASCII characters".to_owned())
        });
        *self.last.lock() = Some(token.map_err(|reason| format!("no access token is available; {reason}")));
    }
}

/// Responds to the library. Blocks.
pub(crate) fn generate(tokens: Option<&Arc<Tokens>>) -> Result<OAuthToken, Box<dyn Error>> {
    let tokens = tokens.ok_or("the login has no access token")?;
    let wait = if matches!(*tokens.last.lock(), Some(Ok(_))) { NEXT_MAX } else { FIRST_MAX };
    let ((done, is_done), shared) = (mpsc::channel(), tokens.clone());
    tokens.runtime.spawn(async move {
        shared.renew().await;
        let _ = done.send(());
    });
    let _ = is_done.recv_timeout(wait);
    let token =
        tokens.last.lock().clone().ok_or("no access token is available; its endpoint has not responded yet")??;
    #[expect(clippy::disallowed_methods, reason = "the library compares it with the clock of the system")]
    let expires = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)? + LIFETIME;
    let lifetime_ms = i64::try_from(expires.as_millis())?;
    Ok(OAuthToken { token: token.to_string(), principal_name: "queuebox".to_owned(), lifetime_ms })
}

/// Tells the source of the tokens if this error of the library is a refused login. Returns its text for users.
pub(crate) fn handle_error(tokens: Option<&Tokens>, code: RDKafkaErrorCode, text: &str) -> String {
    if let Some(own_reason) = text.strip_prefix(LIBRARY_PREFIX) {
        return own_reason.to_owned();
    }
    let is_refusal = matches!(code, RDKafkaErrorCode::Authentication | RDKafkaErrorCode::SaslAuthenticationFailed);
    let Some(tokens) = tokens.filter(|_| is_refusal) else { return text.to_owned() };
    let token = tokens.last.lock().clone().and_then(Result::ok);
    tokens.source.report_refusal();
    redact_with(text, token.as_deref().as_slice())
}
