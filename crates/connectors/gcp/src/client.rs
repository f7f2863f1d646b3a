//! The requests for one topic or subscription.
//!
//! A client stands for a connection. A request without messages opens it, and it is lost after a failure that the next
//! request would meet too. The next client has new sockets and new credentials.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use http::{HeaderMap, header};
use queuebox_connect::Session;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

use crate::{
    fault::{Error, Kind},
    identity::{Identity, failed_login},
    target::Target,
};

/// The longest wait for a response that has no messages.
pub(crate) const RESPONSE_MAX: Duration = Duration::from_secs(10);
const CONNECT_MAX: Duration = Duration::from_secs(5);
/// A pull may be silent for long, so only pings show that its connection is dead.
const PING_EVERY: Duration = Duration::from_secs(30);

pub(crate) struct Client {
    target: Arc<Target>,
    http: reqwest::Client,
    identity: Option<Identity>,
    is_lost: AtomicBool,
}

impl Session for Client {
    fn is_usable(&self) -> bool {
        !self.is_lost.load(Relaxed)
    }
}

impl Client {
    /// Logs in and sends an empty request, because the roles of publishers and subscribers may read no settings.
    pub async fn open(target: Arc<Target>) -> Result<Self, Error> {
        let identity = if target.needs_login() { Some(Identity::load().await) } else { None };
        let identity = identity.transpose().map_err(|reason| Error::new(Kind::Credentials, reason))?;
        let client = Self { http: http_client(&target.url)?, target, identity, is_lost: AtomicBool::new(false) };
        match client.call::<Value>(client.target.access.harmless_method, json!({}), RESPONSE_MAX).await {
            Err(error) if error.kind != Kind::Invalid => Err(error.without_messages()),
            _ => Ok(client),
        }
    }

    /// Also asks for the permission, since Pub/Sub may refuse an empty request before it looks at that. Returns a
    /// remark for `queuebox doctor`.
    pub async fn examine(target: Arc<Target>) -> Result<String, Error> {
        let client = Self::open(target).await?;
        let Some(Identity { name, .. }) = &client.identity else {
            return Ok(format!("{} gets no login", client.target.url));
        };
        let permission = client.target.access.permission;
        match client.call::<Value>("testIamPermissions", json!({ "permissions": [permission] }), RESPONSE_MAX).await {
            Ok(granted) if granted["permissions"][0] == permission => Ok(format!("{name} has {permission}")),
            Ok(_) => {
                let reason = format!("the permission is missing, or the {} is", client.target.access.noun);
                Err(Error::new(Kind::Denied, reason).of_identity(Some(name)))
            }
            Err(error) => Err(error.without_messages()),
        }
    }

    pub async fn call<T: DeserializeOwned>(&self, method: &str, body: Value, limit: Duration) -> Result<T, Error> {
        let deadline = Instant::now() + limit;
        self.post(method, self.login(deadline).await?, body.to_string(), deadline).await
    }

    /// Returns the headers for [`Client::post`]. This may wait for a token.
    pub async fn login(&self, deadline: Instant) -> Result<HeaderMap, Error> {
        let Some(identity) = &self.identity else { return Ok(HeaderMap::new()) };
        let headers = timeout_at(deadline, identity.headers()).await;
        headers.unwrap_or_else(|_| Err(failed_login("no response in time"))).map_err(|reason| {
            self.is_lost.store(true, Relaxed);
            Error::new(Kind::Credentials, reason)
        })
    }

    pub async fn post<T: DeserializeOwned>(
        &self,
        method: &str,
        login: HeaderMap,
        body: String,
        deadline: Instant,
    ) -> Result<T, Error> {
        let result = timeout_at(deadline, self.exchange(method, login, body)).await;
        result.unwrap_or_else(|_| Err(Error::new(Kind::Unknown, "timed out waiting for the response"))).map_err(
            |error| {
                self.is_lost.fetch_or(!error.is_of_one_request(), Relaxed);
                error.of_identity(self.identity.as_ref().map(|identity| identity.name.as_str()))
            },
        )
    }

    async fn exchange<T: DeserializeOwned>(&self, method: &str, login: HeaderMap, body: String) -> Result<T, Error> {
        let authorization = login.get(header::AUTHORIZATION).cloned();
        let request = self.http.post(format!("{}:{method}", self.target.url)).headers(login);
        let response = request.header(header::CONTENT_TYPE, "application/json").body(body).send().await?;
        let status = response.status();
        let body = response.bytes().await?;
        if status.is_success() {
            let foreign = |_| Error::new(Kind::Unknown, "the response is not one of Pub/Sub; check endpoint");
            return serde_json::from_slice(&body).map_err(foreign);
        }
        let mut text = String::from_utf8_lossy(&body).into_owned();
        if let Some(token) = authorization.as_ref().and_then(|value| value.to_str().ok()?.split_whitespace().nth(1)) {
            text = text.replace(token, "***");
        }
        Err(Error::of_response(status.as_u16(), &text))
    }
}

/// With TLS, the client uses HTTP/2 where it can, so the requests of many keys share a connection.
pub(crate) fn http_client(url: &str) -> reqwest::Result<reqwest::Client> {
    let builder = reqwest::Client::builder()
        .user_agent(concat!("queuebox/", env!("CARGO_PKG_VERSION")))
        .redirect(reqwest::redirect::Policy::none())
        .connect_timeout(CONNECT_MAX)
        .http2_keep_alive_interval(PING_EVERY);
    if url.starts_with("http://") { builder.no_proxy().tls_certs_only([]).build() } else { builder.build() }
}
