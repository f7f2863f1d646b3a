//! The data port: receives webhooks, and handles them in the order of contract 6.1.
//!
//! Steps 1 to 5 (stopping, sizes, time, credentials, rate) are here. Filter, attributes, transform and storage are
//! the engine's intake, which all sources share.
//!
//! Invariants:
//! - A 2xx is sent only after the intake has confirmed the message, or for a handshake, which is no message.
//! - A body never exceeds its limits: per request, in time, and over all sources.
//! - Every response of an inbox path has the header `X-Correlation-Id`.

mod answer;
mod body;
mod budget;
mod encoding;
mod finish_on_drop;
mod handshake;
mod header_case;
mod rate;
mod serve;
mod url_secrets;

use std::{
    collections::HashMap,
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use http::{HeaderMap, HeaderName, Method, Request, Response, Version, header, request::Parts};
use hyper::body::Incoming;
use queuebox_core::{
    Uuid,
    ports::{Intake, Received},
    senders::Success,
    settings::http::SourceSettings,
};
use tokio_util::task::TaskTracker;
use tower::ServiceExt;

use self::{
    answer::{Answer, PortBody},
    header_case::{HeaderCase, spelled},
    rate::RateLimit,
};
pub use budget::ByteBudget;
pub use handshake::Handshake;

use crate::auth::{self, AuthError, Authenticator, InboundAuth};

const CORRELATION_ID: HeaderName = HeaderName::from_static("x-correlation-id");
const CORRELATION_ID_CHARS_MAX: usize = 128;

/// The Relay's settings of the data port.
#[derive(Clone)]
pub struct DataPortConfig {
    /// `inbox.basePath`, such as `/inbox`.
    pub base_path: String,
    /// `inbox.maxBodySize` in bytes. A body of exactly this size is accepted.
    pub body_bytes_max: usize,
    /// `inbox.bodyTimeout`: from the end of the headers to the end of the body.
    pub body_timeout: Duration,
    /// `http.idleTimeout`: a connection that sends no complete header block for this long is closed.
    pub idle_timeout: Duration,
    /// `inbox.maxBytesInFlight`, shared by all sources of the process.
    pub budget: ByteBudget,
    /// Limits the header blocks of all requests that are being received or handled. They are not authenticated yet,
    /// so a connection that exceeds it is closed.
    pub heads: ByteBudget,
    /// Number of live workers of the Relay. They share the rate limits.
    pub workers: Arc<dyn Fn() -> usize + Send + Sync>,
    /// Connections that may be open at the same time. More wait in the backlog of the socket.
    pub connections_max: usize,
    /// Handles everything except `GET /` and the inbox paths: the management routes of a single-file configuration.
    pub fallback: Option<axum::Router>,
    /// Is called for each webhook that gets an error.
    pub on_rejected: Arc<dyn Fn(Rejected<'_>) + Send + Sync>,
}

/// A webhook that got an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rejected<'a> {
    /// `None` if no source has its path.
    pub source: Option<&'a str>,
    /// The HTTP status.
    pub status: u16,
    /// Why, and what to do. It contains nothing of the request.
    pub reason: &'a str,
    /// Whether the port had no memory left for it, so that nothing may be wrong with the request.
    pub is_overload: bool,
}

impl Default for DataPortConfig {
    fn default() -> Self {
        Self {
            base_path: "/inbox".to_owned(),
            body_bytes_max: 1 << 20,
            body_timeout: Duration::from_secs(30),
            idle_timeout: Duration::from_secs(75),
            budget: ByteBudget::new(64 << 20),
            heads: ByteBudget::new(32 << 20),
            workers: Arc::new(|| 1),
            connections_max: 4096,
            fallback: None,
            on_rejected: Arc::new(|_| {}),
        }
    }
}

/// A checked `Source.spec.http`.
#[derive(Debug, Clone)]
pub struct HttpSource {
    /// Name of the source, for logs.
    pub name: String,
    pub settings: SourceSettings,
    /// `paused`: every request gets 503.
    pub paused: bool,
    /// `http.auth`. Without it every request is accepted.
    pub auth: Option<InboundAuth>,
    /// How the sender tests the URL.
    pub handshakes: Vec<Handshake>,
    /// `http.cloudEvents`: an `OPTIONS` request may ask for permission to send events.
    pub takes_cloud_events: bool,
}

impl HttpSource {
    /// A source that accepts every request.
    pub fn new(name: impl Into<String>, path: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            settings: SourceSettings {
                path: path.into(),
                stores_query: false,
                explains_errors: true,
                success: Success::Accepted,
                requests_per_minute: None,
            },
            paused: false,
            auth: None,
            handshakes: Vec::new(),
            takes_cloud_events: false,
        }
    }
}

/// Two sources have the same path.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the sources {first} and {second} have the same path {path}")]
pub struct SamePath {
    /// The path, with the base path.
    pub path: String,
    /// One source.
    pub first: String,
    /// The other.
    pub second: String,
}

/// The data port. Serve it with [`DataPort::serve`].
pub struct DataPort {
    config: DataPortConfig,
    routes: HashMap<String, Route>,
    /// Responses close their connections, so that a load balancer has none left when the port closes.
    stopping: AtomicBool,
    refusing: AtomicBool,
    requests: TaskTracker,
    /// Another data port has taken over the socket.
    replaced: tokio_util::sync::CancellationToken,
}

struct Route {
    source: HttpSource,
    intake: Arc<dyn Intake>,
    authenticator: Option<Authenticator>,
    rate: Option<RateLimit>,
    /// Headers that are not forwarded: credentials of every kind, and what the check reads.
    secret_headers: Vec<HeaderName>,
}

impl DataPort {
    /// Creates routes for `sources`, each with the intake that stores its messages.
    pub fn new(config: DataPortConfig, sources: Vec<(HttpSource, Arc<dyn Intake>)>) -> Result<Self, SamePath> {
        let mut routes: HashMap<String, Route> = HashMap::new();
        for (source, intake) in sources {
            let path = format!("{}{}", config.base_path.trim_end_matches('/'), source.settings.path);
            if let Some(other) = routes.get(&path) {
                return Err(SamePath { path, first: other.source.name.clone(), second: source.name });
            }
            routes.insert(path, Route::new(source, intake));
        }
        Ok(Self {
            config,
            routes,
            stopping: AtomicBool::new(false),
            refusing: AtomicBool::new(false),
            requests: TaskTracker::new(),
            replaced: Default::default(),
        })
    }

    async fn handle(&self, request: Request<Incoming>, spelling: HeaderCase) -> Response<PortBody> {
        // RFC 9112, 3.2: anything else may be an attempt to confuse the proxies before us.
        if request.version() == Version::HTTP_11 && request.headers().get_all(header::HOST).iter().count() != 1 {
            let reason = "An HTTP/1.1 request must have exactly one Host header".to_owned();
            let (head, body) = request.into_parts();
            body::drain_in_background(&head, body, spelling);
            if let Some(route) = self.route(head.uri.path()).filter(|_| is_webhook(&head.method)) {
                (self.config.on_rejected)(Rejected {
                    source: Some(&route.source.name),
                    status: 400,
                    reason: &reason,
                    is_overload: false,
                });
            }
            return Answer::BadRequest(reason).response(None, self.is_refusing());
        }
        let Some(route) = self.route(request.uri().path()) else {
            return self.elsewhere(request, spelling).await;
        };
        // Counted from here on, so that a stop waits for it.
        let _in_progress = self.requests.token();
        let correlation_id = correlation_id(request.headers());
        let handshake = route.handshake_without_body(&request);
        let is_from_sender = is_webhook(request.method()) || handshake.is_some();
        let answer = if request.method() == Method::POST {
            route.receive(self, request, spelling, correlation_id.clone()).await
        } else {
            handshake.unwrap_or(Answer::OtherMethod)
        };
        if is_from_sender {
            self.report(Some(&route.source.name), &answer);
        }
        answer.response_as(&route.source, &correlation_id, self.is_refusing())
    }

    fn report(&self, source: Option<&str>, answer: &Answer) {
        if let Some((status, reason)) = answer.rejection() {
            let is_overload = matches!(answer, Answer::TooManyBytes);
            (self.config.on_rejected)(Rejected { source, status: status.as_u16(), reason: &reason, is_overload });
        }
    }

    /// The source of a path. A slash at the end is ignored, unless a source has the path with it.
    fn route(&self, path: &str) -> Option<&Route> {
        self.route_at(path).or_else(|| self.route_at(path.strip_suffix('/')?))
    }

    /// The source of exactly this path, which may contain percent-encoded characters.
    fn route_at(&self, path: &str) -> Option<&Route> {
        let decoded = || percent_encoding::percent_decode_str(path).decode_utf8().ok();
        self.routes.get(path).or_else(|| self.routes.get(decoded()?.as_ref()))
    }

    async fn elsewhere(&self, request: Request<Incoming>, spelling: HeaderCase) -> Response<PortBody> {
        if request.method() == Method::GET && request.uri().path() == "/" {
            return Answer::Running.response(None, self.is_refusing());
        }
        // The management routes have errors of their own.
        let is_ours = self.config.fallback.is_none() || !is_management(request.uri().path());
        if request.method() == Method::POST && is_ours {
            self.report(None, &Answer::NotFound);
        }
        match &self.config.fallback {
            None => {
                let (head, body) = request.into_parts();
                body::drain_in_background(&head, body, spelling);
                Answer::NotFound.response(None, self.is_refusing())
            }
            Some(router) => {
                let Ok(response) = router.clone().oneshot(request.map(axum::body::Body::new)).await;
                response.map(PortBody::Right)
            }
        }
    }

    fn is_refusing(&self) -> bool {
        self.refusing.load(std::sync::atomic::Ordering::Relaxed)
    }
}

impl Route {
    fn new(source: HttpSource, intake: Arc<dyn Intake>) -> Self {
        let authenticator = source.auth.clone().map(Authenticator::new);
        let mut secret_headers = vec![header::AUTHORIZATION, header::PROXY_AUTHORIZATION, header::COOKIE];
        secret_headers.extend(authenticator.iter().flat_map(Authenticator::headers));
        let rate = source.settings.requests_per_minute.map(RateLimit::new);
        Self { source, intake, authenticator, rate, secret_headers }
    }

    async fn receive(
        &self,
        port: &DataPort,
        request: Request<Incoming>,
        spelling: HeaderCase,
        correlation_id: String,
    ) -> Answer {
        let (mut head, mut body) = request.into_parts();
        let (mut held, is_gzip) = match self.read(port, &head, &mut body).await {
            Ok(read) => read,
            Err(answer) => {
                body::drain_in_background(&head, body, spelling);
                return answer;
            }
        };
        if let Err(answer) = self.let_in(port, &head, held.bytes()) {
            return answer;
        }
        if is_gzip {
            head.headers.remove(header::CONTENT_ENCODING);
            held = match encoding::gunzip(held, port.config.body_bytes_max).await {
                Ok(decoded) => decoded,
                Err(answer) => return answer,
            };
        }
        let mut received = Received {
            body: held.bytes().clone(),
            headers: self.headers(&head.headers, &spelling),
            correlation_id: Some(correlation_id),
            was_compressed: is_gzip,
            ..Received::default()
        };
        url_secrets::apply_query(&self.source, head.uri.query(), &mut received);
        let mut admissions = self.intake.admit(vec![received]).await;
        match admissions.pop() {
            Some(admission) => Answer::of(admission, &self.source.name),
            None => Answer::StorageFailed,
        }
    }

    /// Steps 1 to 3: checks that need no credentials. Returns the body as it was sent, and whether that is gzip.
    async fn read(&self, port: &DataPort, head: &Parts, body: &mut Incoming) -> Result<(body::Held, bool), Answer> {
        if port.is_refusing() {
            return Err(Answer::ShuttingDown);
        }
        if self.source.paused {
            return Err(Answer::Paused);
        }
        let limit = port.config.body_bytes_max;
        if declared_length(&head.headers).is_some_and(|length| length > limit as u64) {
            return Err(Answer::TooLarge(limit));
        }
        let is_gzip = encoding::is_gzip(&head.headers)?;
        Ok((body::read(body, limit, port.config.body_timeout, &port.config.budget).await?, is_gzip))
    }

    /// Steps 4 and 5. The error is the response to a request that goes no further, which a handshake doesn't either.
    fn let_in(&self, port: &DataPort, head: &Parts, body: &[u8]) -> Result<(), Answer> {
        let request =
            auth::Request { query: head.uri.query(), headers: &head.headers, body, now: jiff::Timestamp::now() };
        if let Some(answer) = self.handshake(&head.method, request) {
            return Err(answer);
        }
        if let Some(authenticator) = &self.authenticator {
            authenticator.check_request(request).map_err(|error| self.refusal(error))?;
        }
        match &self.rate {
            Some(rate) => rate.take((port.config.workers)()).map_err(Answer::RateLimited),
            None => Ok(()),
        }
    }

    /// The response to a request with another method than `POST`, if it is a handshake.
    fn handshake_without_body(&self, request: &Request<Incoming>) -> Option<Answer> {
        let (method, headers) = (request.method(), request.headers());
        if method == Method::POST {
            return None;
        }
        // Any origin may send CloudEvents, because `auth` checks each event.
        if method == Method::OPTIONS && self.source.takes_cloud_events && headers.contains_key("webhook-request-origin")
        {
            return Some(Answer::Permission { requests_per_minute: self.source.settings.requests_per_minute });
        }
        self.handshake(
            method,
            auth::Request { query: request.uri().query(), headers, body: &[], now: jiff::Timestamp::now() },
        )
    }

    /// The response of the first handshake that a request matches.
    fn handshake(&self, method: &Method, request: auth::Request<'_>) -> Option<Answer> {
        let handshake = self.source.handshakes.iter().find(|it| it.matches(method, request))?;
        if self.source.paused {
            return Some(Answer::Paused);
        }
        let response = handshake.respond(request);
        // This shows a rule that also matches events. Requests of strangers must not fill the log.
        let is_verified =
            || handshake.auth().is_some() || self.authenticator.iter().all(|it| it.check_request(request).is_ok());
        if response.is_ok() && is_verified() {
            tracing::info!(source = %self.source.name, %method, "responded to a handshake, and stored nothing");
            if !request.body.is_empty() {
                self.intake.report_handshake();
            }
        }
        Some(response.unwrap_or_else(|error| self.refusal(error)))
    }

    fn refusal(&self, error: AuthError) -> Answer {
        if let AuthError::Refused(reason) = error {
            return Answer::Unauthorized(reason);
        }
        tracing::error!(source = %self.source.name, %error, "cannot read the secret for this source; rejecting requests with 503");
        Answer::CannotCheck
    }

    fn headers(&self, given: &HeaderMap, spelling: &HeaderCase) -> Vec<(String, String)> {
        let names = spelling.names();
        let open = given.iter().filter(|(name, _)| !self.secret_headers.contains(name));
        open.map(|(name, value)| (spelled(&names, name), text(value.as_bytes()))).collect()
    }
}

/// Health checks and browsers only read.
fn is_webhook(method: &Method) -> bool {
    !method.is_safe()
}

/// The management routes that take a `POST`.
fn is_management(path: &str) -> bool {
    matches!(path.split('/').nth(1), Some("admin" | "console"))
}

/// Header values are read as UTF-8, or as Latin-1 if they are not valid.
fn text(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) => text.to_owned(),
        Err(_) => bytes.iter().copied().map(char::from).collect(),
    }
}

/// hyper has already refused requests with contradictory or invalid lengths.
fn declared_length(headers: &HeaderMap) -> Option<u64> {
    headers.get(header::CONTENT_LENGTH)?.to_str().ok()?.trim().parse().ok()
}

/// The received id without control characters, at most 128 characters, or a new one.
fn correlation_id(headers: &HeaderMap) -> String {
    let given = headers.get_all(CORRELATION_ID).iter().next_back().map(|value| text(value.as_bytes()));
    let clean = given.map(|given| {
        let kept: String = given.chars().filter(|c| !c.is_control()).collect();
        kept.trim().chars().take(CORRELATION_ID_CHARS_MAX).collect::<String>()
    });
    clean.filter(|id| !id.is_empty()).unwrap_or_else(|| Uuid::new_v4().hyphenated().to_string())
}
