//! Authentication of HTTP requests, in both directions.

use std::collections::BTreeMap;

use url::Url;

use super::ClientAuthentication;
use crate::{Secret, signature::Scheme};

/// A secret, and the previous one while it is being rotated. Both are accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Accepted<S = Secret> {
    pub current: S,
    pub previous: Option<S>,
}

impl From<Secret> for Accepted {
    fn from(current: Secret) -> Self {
        Self { current, previous: None }
    }
}

impl<S> Accepted<S> {
    pub fn map_secrets<T>(&self, open: &impl Fn(&S) -> T) -> Accepted<T> {
        Accepted { current: open(&self.current), previous: self.previous.as_ref().map(open) }
    }
}

/// The check of incoming requests: `auth` of a Source or of the admin API (contract 10.1).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InboundAuth<S = Secret> {
    Bearer(Accepted<S>),
    ApiKey {
        key: Accepted<S>,
        /// The name of the header, as the manifest spells it.
        header: String,
    },
    Basic {
        username: String,
        password: Accepted<S>,
    },
    QueryToken {
        token: Accepted<S>,
        parameter: String,
    },
    /// `hmac`, and the signatures of well-known senders.
    Signature {
        /// The secret, or the public key.
        secret: Accepted<S>,
        /// A request must satisfy one of these schemes.
        schemes: Vec<Scheme>,
    },
}

impl<S> InboundAuth<S> {
    /// The headers that carry the credential. They are secrets, so they are neither stored nor forwarded (contract 6.3).
    /// Ids and times that a signature only covers are not among them: `webhook-id` is the key of Standard Webhooks.
    pub fn headers(&self) -> Vec<&str> {
        match self {
            Self::Bearer(_) | Self::Basic { .. } => vec!["Authorization"],
            Self::QueryToken { .. } => Vec::new(),
            Self::ApiKey { header, .. } => vec![header],
            Self::Signature { schemes, .. } => schemes.iter().map(|scheme| scheme.header.as_str()).collect(),
        }
    }

    pub fn map_secrets<T>(&self, open: &impl Fn(&S) -> T) -> InboundAuth<T> {
        match self {
            Self::Bearer(token) => InboundAuth::Bearer(token.map_secrets(open)),
            Self::ApiKey { key, header } => InboundAuth::ApiKey { key: key.map_secrets(open), header: header.clone() },
            Self::Basic { username, password } => {
                InboundAuth::Basic { username: username.clone(), password: password.map_secrets(open) }
            }
            Self::QueryToken { token, parameter } => {
                InboundAuth::QueryToken { token: token.map_secrets(open), parameter: parameter.clone() }
            }
            Self::Signature { secret, schemes } => {
                InboundAuth::Signature { secret: secret.map_secrets(open), schemes: schemes.clone() }
            }
        }
    }
}

/// The credential of outgoing requests: `http.auth` of a Destination (contract 10.2).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OutboundAuth<S = Secret> {
    Bearer(S),
    Basic { username: String, password: S },
    Header { name: String, value: S },
    OAuth2(OAuth2<S>),
    Google(GoogleToken),
}

/// A token of the worker's Google identity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GoogleToken {
    /// An ID token, with which a receiver such as Cloud Run learns who calls it.
    Id { audience: String },
    /// An access token that is the password at Cloud SQL.
    CloudSql,
}

impl<S> OutboundAuth<S> {
    pub fn map_secrets<T>(&self, open: &impl Fn(&S) -> T) -> OutboundAuth<T> {
        match self {
            Self::Bearer(token) => OutboundAuth::Bearer(open(token)),
            Self::Basic { username, password } => {
                OutboundAuth::Basic { username: username.clone(), password: open(password) }
            }
            Self::Header { name, value } => OutboundAuth::Header { name: name.clone(), value: open(value) },
            Self::OAuth2(grant) => OutboundAuth::OAuth2(grant.map_secrets(open)),
            Self::Google(token) => OutboundAuth::Google(token.clone()),
        }
    }
}

/// The client credentials grant of OAuth 2.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OAuth2<S = Secret> {
    /// The id is empty if only the assertion names the client.
    pub client_id: String,
    /// `clientSecretFrom` or `clientAssertionFrom`.
    pub client_secret: S,
    /// Whether `client_secret` is a JWT (RFC 7523 2.2).
    pub is_assertion: bool,
    pub token_url: Url,
    pub scope: Option<String>,
    /// Further fields of the form, such as `audience`.
    pub extra_params: BTreeMap<String, String>,
    pub client_authentication: ClientAuthentication,
}

impl<S> OAuth2<S> {
    pub fn map_secrets<T>(&self, open: &impl Fn(&S) -> T) -> OAuth2<T> {
        OAuth2 {
            client_id: self.client_id.clone(),
            client_secret: open(&self.client_secret),
            is_assertion: self.is_assertion,
            token_url: self.token_url.clone(),
            scope: self.scope.clone(),
            extra_params: self.extra_params.clone(),
            client_authentication: self.client_authentication,
        }
    }
}

/// A forward proxy: `http.proxy` of a Destination.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proxy<S = Secret> {
    /// The address of the proxy, which begins with `http://`.
    pub url: Url,
    /// The user name and the password.
    pub login: Option<(String, S)>,
}

impl<S> Proxy<S> {
    pub fn map_secrets<T>(&self, open: &impl Fn(&S) -> T) -> Proxy<T> {
        let login = self.login.as_ref().map(|(username, password)| (username.clone(), open(password)));
        Proxy { url: self.url.clone(), login }
    }
}
