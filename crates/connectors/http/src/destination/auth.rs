//! Credentials for requests that QueueBox sends (contract 10.2): bearer, basic, any header, OAuth2 client
//! credentials, and tokens of a cloud identity.
//!
//! Access tokens are cached per client, secret, URL, scope and parameters. A token is renewed in the background from half of its
//! lifetime on, and used until it ends. A refusal drops the cached token once. If the new one is refused too,
//! it is kept for a while, so that a receiver that refuses everything doesn't cause a storm at the token endpoint.
//! For the same reason, attempts share a failure to get a token, and a 403 that a new token does not cure is ignored.

use std::{
    collections::{BTreeMap, HashMap},
    hash::BuildHasher,
    sync::{Arc, LazyLock},
    time::Duration,
};

use base64::Engine as _;
use bytes::Bytes;
use http::{HeaderName, HeaderValue, Method, Request, StatusCode, header};
use http_body_util::Full;
use parking_lot::{Mutex, MutexGuard};
pub use queuebox_core::settings::auth::{OAuth2, OutboundAuth};
use queuebox_core::{Fault, settings::ClientAuthentication};
use tokio::{sync::OwnedMutexGuard, time::Instant};
use url::{Url, form_urlencoded};

use super::{ConfigError, answer, classify, headers::USER_AGENT, secret_fault, token_response, values};
use crate::{
    Secret,
    client::{
        Client, UrlError,
        progress::{Phase, Progress},
    },
};

/// A token must still be valid when it arrives. So it is not used in its last tenth, or in this time if that is shorter.
const TRANSIT_MAX: Duration = Duration::from_secs(5);
/// The longest wait for a renewal, and the longest pause before the next try.
const RENEWAL_MAX: Duration = Duration::from_secs(30);
/// Minimum time before a token that replaced a refused one is dropped again.
const DROP_AGAIN_AFTER: Duration = Duration::from_secs(30);
/// Each 403 that a new token has not cured doubles the time in which that status drops none, up to this. The client may get
/// the missing right, which only a new token has.
const FORBIDDEN_PAUSE_MAX: Duration = Duration::from_secs(3_600);
/// The longest `Retry-After` of a token endpoint that is honoured.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(900);
/// `expires_in` counts whole seconds, so a token with 0 has ended after this time.
const LAST_SECOND: Duration = Duration::from_secs(1);
/// The longest lifetime of a token whose provider always says 0.
const ZERO_LIFE_MAX: Duration = Duration::from_secs(300);

/// Access tokens of a process. Cheap to clone; clones share the tokens.
#[derive(Debug, Clone, Default)]
pub struct TokenCache(Arc<Mutex<HashMap<TokenKey, Arc<Slot>>>>);

/// It has a hash of the secret.
type TokenKey = (String, u64, String, Option<String>, BTreeMap<String, String>);

#[derive(Debug, Default)]
struct Slot {
    /// Locked while a token is fetched, so that other attempts wait for that token.
    token: Arc<tokio::sync::Mutex<()>>,
    state: Mutex<TokenState>,
}

#[derive(Default)]
struct TokenState {
    token: Option<Token>,
    /// The last token was refused.
    refused: bool,
    /// Since when each response has said that its token has no time left.
    zero_since: Option<Instant>,
    /// Why the last request for a token has failed. That holds for all who ask before this time.
    failure: Option<(Fault, Instant)>,
    /// Since when a 403 drops no token, and for how long.
    forbidden_pause: Option<(Instant, Duration)>,
}

impl std::fmt::Debug for TokenState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TokenState").field("cached", &self.token.is_some()).finish_non_exhaustive()
    }
}

#[derive(Clone)]
struct Token {
    value: Arc<str>,
    header: HeaderValue,
    fetched: Instant,
    renew_at: Instant,
    usable_until: Instant,
    /// This token replaced a refused one, and has not been accepted yet.
    on_trial: bool,
}

/// Gets the tokens of a cloud identity, whose library this crate does not know.
#[async_trait::async_trait]
pub trait TokenIssuer: std::fmt::Debug + Send + Sync {
    /// Returns a new token and its lifetime, or the reason without any secret.
    async fn issue(&self) -> Result<(String, Duration), String>;
}

/// The credential of a destination.
#[derive(Debug)]
pub(super) enum Credential {
    None,
    Bearer(Secret),
    Basic { username: String, password: Secret },
    Header { name: HeaderName, value: Secret },
    OAuth2(Arc<Grant>),
}

/// The credential that one request used.
#[derive(Debug)]
pub(super) struct Used {
    header: Option<(HeaderName, HeaderValue)>,
}

impl Used {
    pub(super) fn header(&self) -> Option<&(HeaderName, HeaderValue)> {
        self.header.as_ref()
    }

    /// What a response may quote of it. By then the token may be dropped, or the secret rotated.
    pub(super) fn secrets(&self) -> Vec<Arc<str>> {
        let Some((_, value)) = &self.header else { return Vec::new() };
        let value = String::from_utf8_lossy(value.as_bytes());
        let login =
            value.strip_prefix("Basic ").and_then(|it| base64::engine::general_purpose::STANDARD.decode(it).ok());
        let password = login.as_deref().and_then(|login| Some(str::from_utf8(login).ok()?.split_once(':')?.1));
        let without_scheme = value.split_once(' ').map(|(_, rest)| rest);
        [value.split_whitespace().next_back(), without_scheme, password].into_iter().flatten().map(Arc::from).collect()
    }
}

impl Credential {
    pub(super) fn new(
        auth: Option<&OutboundAuth>,
        tokens: &TokenCache,
        issuer: Option<Arc<dyn TokenIssuer>>,
        client: impl FnOnce(Url) -> Result<Client, UrlError>,
    ) -> Result<Self, ConfigError> {
        Ok(match auth.cloned() {
            None => Self::None,
            Some(OutboundAuth::Bearer(token)) => Self::Bearer(token),
            Some(OutboundAuth::Basic { username, password }) => Self::Basic { username, password },
            Some(OutboundAuth::Header { name, value }) => {
                Self::Header { name: name.parse().map_err(|_| ConfigError::AuthHeader(name))?, value }
            }
            Some(OutboundAuth::OAuth2(config)) => {
                let client = client(config.token_url.clone()).map_err(ConfigError::TokenUrl)?;
                let slot = tokens.slot(&config);
                Self::OAuth2(Arc::new(Grant {
                    origin: Origin::Endpoint(Box::new(TokenEndpoint { config, client })),
                    slot,
                }))
            }
            Some(OutboundAuth::Google(_)) => Self::issued_by(issuer.ok_or(ConfigError::NoIssuer)?),
        })
    }

    pub(super) fn issued_by(issuer: Arc<dyn TokenIssuer>) -> Self {
        Self::OAuth2(Arc::new(Grant { origin: Origin::Issuer(issuer), slot: Arc::default() }))
    }

    /// The header for the next request.
    pub(super) async fn current(&self, progress: &Progress) -> Result<Used, Fault> {
        let read = |secret: &Secret| secret.current().map_err(|error| secret_fault(&error));
        let header = match self {
            Self::None => None,
            Self::Bearer(token) => Some((header::AUTHORIZATION, sensitive(&format!("Bearer {}", read(token)?))?)),
            Self::Basic { username, password } => {
                Some((header::AUTHORIZATION, sensitive(&basic(username, &read(password)?))?))
            }
            Self::Header { name, value } => Some((name.clone(), sensitive(&read(value)?)?)),
            Self::OAuth2(grant) => Some((header::AUTHORIZATION, grant.current(progress).await?)),
        };
        Ok(Used { header })
    }

    /// Records whether the receiver accepted the credential. Returns whether it refused a token that the next request
    /// will not use. `is_repeat` says that it has just refused the same request with another token.
    pub(super) fn answered(&self, used: &Used, status: StatusCode, is_repeat: bool) -> bool {
        let (Self::OAuth2(grant), Some((_, header))) = (self, &used.header) else { return false };
        if is_repeat {
            grant.slot.repeated(status == StatusCode::FORBIDDEN);
        }
        if status == StatusCode::FORBIDDEN && grant.slot.lock().ignores_forbidden() {
            return false;
        }
        let is_refused = matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN);
        grant.slot.answered(header, is_refused);
        is_refused && grant.slot.usable().as_ref() != Some(header)
    }

    /// Records a refused login for a client that does not know which token it has used.
    pub(super) fn report_refusal(&self) {
        if let Self::OAuth2(grant) = self
            && let Some(header) = grant.slot.usable()
        {
            grant.slot.answered(&header, true);
        }
    }

    /// Values that must not appear in any text.
    pub(super) fn secrets(&self) -> Vec<Arc<str>> {
        match self {
            Self::None => Vec::new(),
            Self::Bearer(secret) | Self::Header { value: secret, .. } => values([secret]),
            Self::Basic { username, password } => values([password])
                .into_iter()
                .flat_map(|password| [format!("{username}:{password}").into(), password])
                .collect(),
            Self::OAuth2(grant) => {
                let mut known = grant.endpoint().map(|it| values([&it.config.client_secret])).unwrap_or_default();
                known.extend(grant.slot.lock().token.as_ref().map(|token| token.value.clone()));
                known
            }
        }
    }

    pub(super) fn close(&self) {
        if let Self::OAuth2(grant) = self
            && let Some(endpoint) = grant.endpoint()
        {
            endpoint.client.close();
        }
    }
}

fn basic(username: &str, password: &str) -> String {
    format!("Basic {}", base64::engine::general_purpose::STANDARD.encode(format!("{username}:{password}")))
}

fn sensitive(text: &str) -> Result<HeaderValue, Fault> {
    let mut value =
        HeaderValue::from_str(text).or_else(|_| HeaderValue::from_bytes(text.as_bytes())).map_err(|_| {
            secret_fault(
                &"http.auth: the credential contains a character that is not allowed in a header, such as a line break",
            )
        })?;
    value.set_sensitive(true);
    Ok(value)
}

static PROCESS: LazyLock<TokenCache> = LazyLock::new(TokenCache::default);

impl TokenCache {
    /// The tokens of this process: one for all destinations with the same client, secret, URL, scope and parameters.
    pub fn process() -> Self {
        PROCESS.clone()
    }

    fn slot(&self, config: &OAuth2) -> Arc<Slot> {
        // Without a client id, nothing tells whether two assertions belong to the same client.
        let Some(secret) = config.client_secret.current().ok().filter(|_| !config.client_id.is_empty()) else {
            return Arc::default();
        };
        let mut slots = self.0.lock();
        let (client, secret) = (config.client_id.clone(), slots.hasher().hash_one(secret));
        let key = (client, secret, config.token_url.to_string(), config.scope.clone(), config.extra_params.clone());
        slots.entry(key).or_default().clone()
    }
}

impl TokenState {
    fn ignores_forbidden(&self) -> bool {
        self.forbidden_pause.is_some_and(|(since, pause)| since.elapsed() < pause)
    }
}

impl Slot {
    fn lock(&self) -> MutexGuard<'_, TokenState> {
        self.state.lock()
    }

    fn usable(&self) -> Option<HeaderValue> {
        let state = self.lock();
        state.token.as_ref().filter(|token| Instant::now() < token.usable_until).map(|token| token.header.clone())
    }

    /// Returns the lock for fetching if a renewal is due, and sets the time of the next try.
    fn begin_renewal(&self) -> Option<OwnedMutexGuard<()>> {
        let (mut state, now) = (self.lock(), Instant::now());
        let token = state.token.as_mut().filter(|token| token.renew_at <= now)?;
        let fetching = self.token.clone().try_lock_owned().ok()?;
        token.renew_at = now + ((token.usable_until - token.fetched) / 10).min(RENEWAL_MAX);
        Some(fetching)
    }

    /// Returns how long a new token may be used, or the time at which to ask for another one instead.
    ///
    /// Some providers repeat a token until it ends, and say 0 in its last second. Others always say 0, and mean that it
    /// has no end. So a token with 0 is trusted for as long as its provider has been saying that.
    fn life(&self, stated: Duration) -> Result<Duration, Instant> {
        let mut state = self.lock();
        if !stated.is_zero() {
            state.zero_since = None;
            return Ok(stated);
        }
        let since = *state.zero_since.get_or_insert_with(Instant::now);
        if since.elapsed() < LAST_SECOND {
            state.token = None;
            return Err(since + LAST_SECOND);
        }
        Ok(since.elapsed().min(ZERO_LIFE_MAX))
    }

    fn store(&self, value: &str, life: Duration) -> Result<HeaderValue, Fault> {
        let header = sensitive(&format!("Bearer {value}"))?;
        let now = Instant::now();
        let mut state = self.lock();
        state.token = Some(Token {
            value: value.into(),
            header: header.clone(),
            fetched: now,
            renew_at: now + life / 2,
            usable_until: now + life - (life / 10).min(TRANSIT_MAX),
            on_trial: std::mem::take(&mut state.refused),
        });
        Ok(header)
    }

    /// Takes the response to a request that was repeated with a new token.
    fn repeated(&self, is_forbidden: bool) {
        let mut state = self.lock();
        if !is_forbidden {
            state.forbidden_pause = None;
        } else if !state.ignores_forbidden() {
            let pause = state.forbidden_pause.map_or(DROP_AGAIN_AFTER, |(_, last)| (last * 2).min(FORBIDDEN_PAUSE_MAX));
            state.forbidden_pause = Some((Instant::now(), pause));
        }
    }

    /// A refusal drops the token that was used, once. It drops neither a token that another attempt has fetched
    /// meanwhile, nor the new one that was fetched because of a refusal.
    fn answered(&self, used: &HeaderValue, refused: bool) {
        let mut state = self.lock();
        let Some(token) = state.token.as_mut().filter(|token| token.header == *used) else { return };
        if !refused {
            token.on_trial = false;
        } else if !token.on_trial || token.fetched.elapsed() >= DROP_AGAIN_AFTER {
            state.token = None;
            state.refused = true;
        }
    }
}

/// The tokens of one destination.
#[derive(Debug)]
pub(super) struct Grant {
    origin: Origin,
    slot: Arc<Slot>,
}

#[derive(Debug)]
enum Origin {
    Endpoint(Box<TokenEndpoint>),
    Issuer(Arc<dyn TokenIssuer>),
}

/// The server that takes the client credentials.
#[derive(Debug)]
struct TokenEndpoint {
    config: OAuth2,
    client: Client,
}

impl Grant {
    fn endpoint(&self) -> Option<&TokenEndpoint> {
        match &self.origin {
            Origin::Endpoint(endpoint) => Some(endpoint),
            Origin::Issuer(_) => None,
        }
    }

    async fn current(self: &Arc<Self>, progress: &Progress) -> Result<HeaderValue, Fault> {
        if let Some(header) = self.slot.usable() {
            if let Some(fetching) = self.slot.begin_renewal() {
                tokio::spawn(self.clone().renew(fetching));
            }
            return Ok(header);
        }
        progress.enter(Phase::FetchingToken);
        let asked_at = Instant::now();
        let _one_at_a_time = self.slot.token.lock().await;
        if let Some(header) = self.slot.usable() {
            return Ok(header);
        }
        Box::pin(self.fetch_unless_failed(asked_at)).await
    }

    async fn renew(self: Arc<Self>, _fetching: OwnedMutexGuard<()>) {
        let reason = match tokio::time::timeout(RENEWAL_MAX, Box::pin(self.fetch_unless_failed(Instant::now()))).await {
            Ok(Ok(_)) => return,
            Ok(Err(fault)) => fault.detail,
            Err(_) => "the token endpoint did not respond".to_owned(),
        };
        let client = self.endpoint().map(|it| &it.config.client_id);
        let host = self.endpoint().and_then(|it| it.config.token_url.host_str());
        tracing::warn!(client, host, "cannot renew the access token, using the old one until it ends: {reason}");
    }

    async fn fetch_unless_failed(&self, asked_at: Instant) -> Result<HeaderValue, Fault> {
        let known = self.slot.lock().failure.clone().filter(|(_, until)| asked_at < *until);
        if let Some((fault, _)) = known {
            return Err(fault);
        }
        self.fetch().await.map_err(|mut fault| {
            let pause = fault.retry_after.take().unwrap_or_default().min(RETRY_AFTER_MAX);
            self.slot.lock().failure = Some((fault.clone(), Instant::now() + pause));
            fault
        })
    }

    async fn fetch(&self) -> Result<HeaderValue, Fault> {
        loop {
            let (token, stated) = match &self.origin {
                Origin::Endpoint(endpoint) => endpoint.ask().await?,
                Origin::Issuer(issuer) => {
                    issuer.issue().await.map_err(|reason| Fault::not_connected("token", reason))?
                }
            };
            match self.slot.life(stated) {
                Ok(life) => return self.slot.store(&token, life),
                Err(ask_again_at) => tokio::time::sleep_until(ask_again_at).await,
            }
        }
    }
}

impl TokenEndpoint {
    /// Sends one request to the token endpoint. Returns the token and the lifetime that the response states.
    async fn ask(&self) -> Result<(String, Duration), Fault> {
        // Has its own progress: the phase of the attempt stays "fetching the access token", and no byte of the
        // message was sent.
        let progress = Progress::new();
        let secret = self.config.client_secret.current().map_err(|error| secret_fault(&error))?;
        let request = self.request(&secret)?;
        let login = request.headers().get(header::AUTHORIZATION).cloned();
        let mut answer =
            self.client.send(request, || self.request(&secret).ok(), None, &progress).await.map_err(|error| {
                Fault::not_connected("token", format!("OAuth2 sign-in failed, {}", classify(&error).detail))
            })?;
        let body = answer::read(&mut answer.body, token_response::BYTES_MAX).await;
        let (status, retry_after) = (answer.head.status, answer::requested_pause(&answer.head.headers));
        if body.is_whole {
            self.client.keep(answer);
        }
        let login = login.as_ref().and_then(|it| it.to_str().ok()?.strip_prefix("Basic "));
        let sent: Vec<&str> = [&*secret].into_iter().chain(login).collect();
        token_response::parse(status, &body, &sent).map_err(|fault| Fault { retry_after, ..fault })
    }

    fn request(&self, secret: &str) -> Result<Request<Full<Bytes>>, Fault> {
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.append_pair("grant_type", "client_credentials");
        let login = match self.config.client_authentication {
            _ if self.config.is_assertion => {
                if !self.config.client_id.is_empty() {
                    form.append_pair("client_id", &self.config.client_id);
                }
                form.append_pair("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer");
                form.append_pair("client_assertion", secret);
                None
            }
            ClientAuthentication::Form => {
                form.append_pair("client_id", &self.config.client_id);
                form.append_pair("client_secret", secret);
                None
            }
            ClientAuthentication::Basic => {
                // Unlike in plain Basic authentication, both are form-encoded first (RFC 6749 2.3.1).
                let encode = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
                Some(sensitive(&basic(&encode(&self.config.client_id), &encode(secret)))?)
            }
        };
        if let Some(scope) = &self.config.scope {
            form.append_pair("scope", scope);
        }
        for (name, value) in &self.config.extra_params {
            form.append_pair(name, value);
        }
        let mut request = Request::new(Full::new(Bytes::from(form.finish())));
        *request.method_mut() = Method::POST;
        *request.uri_mut() = self.client.target().clone();
        let headers = request.headers_mut();
        headers.insert(header::HOST, self.client.host().clone());
        headers.insert(header::USER_AGENT, USER_AGENT);
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded"));
        headers.insert(header::ACCEPT, HeaderValue::from_static("application/json"));
        headers.extend(login.map(|login| (header::AUTHORIZATION, login)));
        Ok(request)
    }
}
