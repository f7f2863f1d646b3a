//! OAuth 2 access tokens for protocols other than HTTP.

use std::{sync::Arc, time::Duration};

use queuebox_tls::SystemRoots;

use super::{ConfigError, HttpDestinationConfig, OAuth2, OutboundAuth, Target, TokenIssuer, auth::Credential};
use crate::{Secret, SecretError, TlsFiles, client::progress::Progress};

/// How often the token of a secret is checked for its end. This is also the pause after a failed request.
const CHECK_EVERY: Duration = Duration::from_secs(2);
/// The longest wait for the token of a cloud identity.
const ISSUE_MAX: Duration = Duration::from_secs(30);

/// Gets tokens with client credentials. It shares the cache of the HTTP destinations.
#[derive(Debug)]
pub struct AccessTokens {
    credential: Credential,
    timeout: Duration,
    /// The field of the manifest that errors name.
    field: &'static str,
}

impl AccessTokens {
    /// The CA of `tls` is trusted in addition to those of the system.
    pub fn new(grant: OAuth2, tls: TlsFiles, block_private_addresses: bool) -> Result<Self, String> {
        let defaults = HttpDestinationConfig::new(Target::Fixed(grant.token_url.clone()));
        let config = HttpDestinationConfig { tls, block_private_addresses, ..defaults };
        let client = |url| config.client(url, SystemRoots::Always, false);
        match Credential::new(Some(&OutboundAuth::OAuth2(grant)), &config.tokens, None, client) {
            Ok(credential) => Ok(Self { credential, timeout: config.settings.timeout, field: "oauth2" }),
            Err(ConfigError::TokenUrl(reason)) => Err(format!("oauth2.tokenUrl: {reason}")),
            Err(other) => Err(other.to_string()),
        }
    }

    /// Caches and renews the tokens of a cloud identity, which the manifest selects with `field`.
    pub fn issued_by(issuer: Arc<dyn TokenIssuer>, field: &'static str) -> Self {
        Self { credential: Credential::issued_by(issuer), timeout: ISSUE_MAX, field }
    }

    /// A secret whose value is the current token. A secret is read without waiting, so a task renews the token.
    pub async fn into_secret(self) -> Result<Secret, String> {
        let (renewed, token) = tokio::sync::watch::channel(Ok(self.current().await?));
        let tokens = Arc::new(self);
        let renewing = tokens.clone();
        tokio::spawn(async move {
            while renewed.send(renewing.current().await).is_ok() {
                tokio::time::sleep(CHECK_EVERY).await;
            }
        });
        let field = tokens.field;
        let failed = move |reason| SecretError { reference: format!("the token of {field}"), reason };
        Ok(Secret::renewable(move || token.borrow().clone().map_err(failed), move || tokens.report_refusal()))
    }

    /// Drops the cached token, because a server has refused a login. Its replacement is kept for a while in any case.
    pub fn report_refusal(&self) {
        self.credential.report_refusal();
    }

    /// A token that is valid now, or the reason without any secret.
    pub async fn current(&self) -> Result<Arc<str>, String> {
        let progress = Progress::new();
        let used = tokio::time::timeout(self.timeout, self.credential.current(&progress))
            .await
            .map_err(|_| format!("the token endpoint did not respond within {}s", self.timeout.as_secs()))?
            .map_err(|fault| fault.detail)?;
        let token = used.header().and_then(|(_, value)| value.to_str().ok()?.strip_prefix("Bearer "));
        token.map(Arc::from).ok_or_else(|| "the token endpoint returned one that is not ASCII".to_owned())
    }
}
