//! HTTP as a destination: one request per attempt, and what its outcome means (contract 7.4, 7.5).
//!
//! Invariants:
//! - One request per attempt, and a second one if an access token has ended early.
//! - Redirects are never followed, and only a 2xx or one of `successStatuses` completes.
//! - The whole attempt ends within its time-out, whatever the receiver does, and its fault names the phase.
//! - No fault contains a secret: known values are removed from what receivers respond, then the text is redacted.

mod access_tokens;
mod answer;
pub mod auth;
mod batch;
mod credentials;
mod customers;
mod endpoint;
mod headers;
mod signing;
mod success;
mod test_webhook;
mod token_response;

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use http::{Method, Request, StatusCode, Version};
use http_body_util::Full;
use hyper::body::Body as _;
pub use queuebox_core::settings::{StatusRule, auth::Proxy};
use queuebox_core::{
    Class, Fault, FaultCode, OmittedHeaders, Signal,
    headers::RECEIVED_QUERY,
    ports::{Delivery, Destination, destination::Outgoing, endpoints},
    settings::{BatchSettings, HttpMethod, http::DestinationSettings},
};
use tokio::time::{Instant, timeout_at};
use url::Url;

use queuebox_tls::SystemRoots;

use self::endpoint::{Endpoint, Endpoints};
pub use self::{
    access_tokens::AccessTokens,
    auth::{OAuth2, OutboundAuth, TokenCache, TokenIssuer},
    batch::BodyTransform,
    credentials::examine_endpoint,
    endpoint::Target,
    headers::HeaderError,
    signing::Signing,
    success::SuccessCondition,
    test_webhook::add_credential,
};
pub use crate::client::UrlError;
use crate::{
    Resolve, Secret, SystemResolver, TlsFiles,
    client::{
        Answer, Client, ClientConfig, SendError,
        address::Guard,
        progress::{Phase, Progress},
        proxy::{self, TunnelError},
        tls::{Tls, TlsError},
    },
    query,
};

/// A checked `Destination.spec.http`, with the settings that come from the Relay.
#[derive(Clone)]
pub struct HttpDestinationConfig {
    /// Where messages are sent.
    pub target: Target,
    pub settings: DestinationSettings,
    /// Forward proxy, also for the token endpoint.
    pub proxy: Option<Proxy>,
    /// `Destination.spec.headers`.
    pub headers: Vec<(String, String)>,
    /// `Destination.spec.omitHeaders`.
    pub omitted_headers: OmittedHeaders,
    /// Credential that is sent with each request.
    pub auth: Option<OutboundAuth>,
    /// Gets the tokens if `auth` is a cloud identity.
    pub token_issuer: Option<Arc<dyn TokenIssuer>>,
    /// Signature of each request.
    pub signing: Option<Signing>,
    /// Private CA and client certificate.
    pub tls: TlsFiles,
    /// The condition that their responses must meet.
    pub success_when: Option<Arc<dyn SuccessCondition>>,
    /// Each body is a batch, also that of a single message. `headers` names its content type.
    pub batch: Option<BatchSettings>,
    /// Makes that body from its elements.
    pub batch_transform: Option<Arc<dyn BodyTransform>>,
    /// The elements that it gets have their payloads as strings.
    pub batch_has_text: bool,
    /// The memory for all large responses that `success_when` judges at a time.
    pub response_bytes_max: u64,
    /// Bytes of an error response to keep.
    pub error_body_bytes_max: usize,
    /// Refuses private addresses, at each connection.
    pub block_private_addresses: bool,
    /// Further networks that are refused.
    pub blocked_networks: Arc<[ipnet::IpNet]>,
    /// Idle connections to keep: the number of requests that run at the same time.
    pub idle_connections_max: usize,
    /// Cache of access tokens. By default all destinations of the process share one.
    pub tokens: TokenCache,
    /// Resolves host names.
    pub resolver: Arc<dyn Resolve>,
}

impl HttpDestinationConfig {
    /// The defaults of the manifest for `target`.
    pub fn new(target: Target) -> Self {
        Self {
            target,
            settings: DestinationSettings {
                forwards_query: false,
                method: HttpMethod::default(),
                timeout: Duration::from_secs(30),
                permanent_statuses: Vec::new(),
                success_statuses: Vec::new(),
            },
            proxy: None,
            headers: Vec::new(),
            omitted_headers: OmittedHeaders::default(),
            auth: None,
            token_issuer: None,
            signing: None,
            tls: TlsFiles::default(),
            success_when: None,
            batch: None,
            batch_transform: None,
            batch_has_text: false,
            response_bytes_max: 64 << 20,
            error_body_bytes_max: 2048,
            block_private_addresses: false,
            blocked_networks: Arc::default(),
            idle_connections_max: 64,
            tokens: TokenCache::process(),
            resolver: Arc::new(SystemResolver),
        }
    }

    fn guard(&self) -> Guard {
        Guard { blocks_private: self.block_private_addresses, networks: self.blocked_networks.clone() }
    }

    fn client(&self, url: Url, system_roots: SystemRoots, is_secret: bool) -> Result<Client, UrlError> {
        Client::new(self.client_config(url, system_roots, is_secret))
    }

    fn client_config(&self, url: Url, system_roots: SystemRoots, is_secret: bool) -> ClientConfig {
        ClientConfig {
            url,
            is_secret,
            proxy: self.proxy.clone(),
            connect_timeout: self.settings.timeout / 2,
            idle: Arc::new(tokio::sync::Semaphore::new(self.idle_connections_max)),
            guard: self.guard(),
            resolver: self.resolver.clone(),
            tls: Arc::new(Tls::new(self.tls.clone(), system_roots)),
        }
    }
}

/// Why a configuration is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The destination's own URL.
    #[error("http.url: {0}")]
    Url(UrlError),
    /// The URL of the token endpoint.
    #[error("http.auth.oauth2.tokenUrl: {0}")]
    TokenUrl(UrlError),
    /// `auth` is a cloud identity, and `token_issuer` is missing.
    #[error("http.auth.google: nothing issues its tokens")]
    NoIssuer,
    /// The name of the header with the credential.
    #[error("invalid header name {0:?}")]
    AuthHeader(String),
    /// A configured header that HTTP does not allow.
    #[error("headers: {0}")]
    Header(HeaderError),
}

/// A destination that is an HTTP endpoint.
#[derive(Debug)]
pub struct HttpDestination {
    endpoints: Endpoints,
    forwards_query: bool,
    method: Method,
    timeout: Duration,
    auth: auth::Credential,
    proxy: Option<Proxy>,
    permanent: Vec<StatusRule>,
    success_statuses: Vec<u16>,
    success_when: Option<Arc<dyn SuccessCondition>>,
    batch: Option<batch::Form>,
    responses: success::ResponseMemory,
    error_body_bytes_max: usize,
    is_signed: bool,
}

impl HttpDestination {
    /// Checks what can be checked without a connection.
    pub fn new(config: HttpDestinationConfig) -> Result<Self, ConfigError> {
        let endpoints = Endpoints::new(&config)?;
        let token_client = |url| config.client(url, SystemRoots::Always, false);
        let auth =
            auth::Credential::new(config.auth.as_ref(), &config.tokens, config.token_issuer.clone(), token_client)?;
        Ok(Self {
            endpoints,
            forwards_query: config.settings.forwards_query,
            method: match config.settings.method {
                HttpMethod::Post => Method::POST,
                HttpMethod::Put => Method::PUT,
                HttpMethod::Patch => Method::PATCH,
                HttpMethod::Delete => Method::DELETE,
                HttpMethod::Get => Method::GET,
            },
            timeout: config.settings.timeout,
            success_statuses: config.settings.success_statuses,
            auth,
            proxy: config.proxy,
            permanent: config.settings.permanent_statuses,
            success_when: config.success_when,
            batch: config.batch.map(|settings| batch::Form {
                settings,
                transform: config.batch_transform,
                has_text: config.batch_has_text,
                omitted_headers: config.omitted_headers,
            }),
            responses: success::ResponseMemory::new(config.response_bytes_max),
            error_body_bytes_max: config.error_body_bytes_max,
            is_signed: config.signing.is_some(),
        })
    }

    async fn body(&self, deliveries: &[Delivery]) -> Result<Bytes, Fault> {
        match (&self.batch, deliveries) {
            _ if self.method == Method::GET => Ok(Bytes::new()),
            (Some(form), _) => Box::pin(batch::body(deliveries, form)).await,
            (None, [one]) if self.is_signed => Ok(signing::body_of(one)),
            (None, [one]) => Ok(one.payload.clone()),
            (None, _) => Err(Fault::refused("batch", "this destination takes one message at a time")),
        }
    }

    async fn attempt(&self, endpoint: &Endpoint, deliveries: &[Delivery]) -> Result<StatusCode, Fault> {
        let body = self.body(deliveries).await?;
        let budget = deliveries.iter().map(|delivery| delivery.time_left).fold(self.timeout, Duration::min);
        let deadline = Instant::now() + budget;
        let mut may_repeat = true;
        let (mut answer, credential) = loop {
            let progress = Progress::new();
            let exchanged = timeout_at(deadline, self.exchange(endpoint, deliveries, &body, &progress)).await;
            let (answer, credential) = exchanged.map_err(|_| timed_out(&progress, budget))??;
            let status = if self.is_success(answer.head.status) { StatusCode::OK } else { answer.head.status };
            let is_outdated = self.auth.answered(&credential, status, !may_repeat);
            if !(is_outdated && std::mem::take(&mut may_repeat)) {
                break (answer, credential);
            }
        };
        if !self.is_success(answer.head.status) {
            return Err(Box::pin(self.fault(endpoint, answer, &credential, deadline, budget)).await);
        }
        let status = answer.head.status;
        let Some(condition) = &self.success_when else {
            return finish(&endpoint.client, answer, deadline, budget).await.map(|()| status);
        };
        // The deadline is for the receiver. The condition has its own limit, in which waiting for a processor does not count.
        let read = Box::pin(timeout_at(deadline, self.responses.read(&mut answer.body))).await;
        let (body, _memory) = read.map_err(|_| did_not_end(status, budget))?;
        Box::pin(self.judge(&**condition, endpoint, answer, body, &credential)).await.map(|()| status)
    }

    fn is_success(&self, status: StatusCode) -> bool {
        status.is_success() || self.success_statuses.contains(&status.as_u16())
    }

    async fn judge(
        &self,
        condition: &dyn SuccessCondition,
        endpoint: &Endpoint,
        answer: Answer,
        body: answer::Kept,
        used: &auth::Used,
    ) -> Result<(), Fault> {
        let is_whole = body.is_whole;
        let result = success::judge(condition, &answer.head, &body).await.map_err(|reason| {
            let secrets = [self.secrets(endpoint), used.secrets()].concat();
            success::fault(&reason, &answer.head, body, &self.rule(endpoint, &secrets))
        });
        if is_whole {
            endpoint.client.keep(answer);
        }
        result
    }

    fn rule<'a>(&'a self, endpoint: &'a Endpoint, secrets: &'a [Arc<str>]) -> answer::Rule<'a> {
        answer::Rule {
            permanent: &self.permanent,
            url: (!endpoint.is_secret).then_some(&endpoint.url),
            is_url_fixed: endpoint.template.is_none(),
            secrets: secrets.iter().map(AsRef::as_ref).collect(),
            body_bytes_max: self.error_body_bytes_max,
        }
    }

    /// Sends the request, and waits for status and headers of the response.
    async fn exchange(
        &self,
        endpoint: &Endpoint,
        deliveries: &[Delivery],
        body: &Bytes,
        progress: &Progress,
    ) -> Result<(Answer, auth::Used), Fault> {
        let credential = self.auth.current(progress).await?;
        let request = || self.request(endpoint, deliveries, body, credential.header());
        let answer = endpoint.client.send(request()?, || request().ok(), deliveries.first(), progress).await;
        let answer = answer.map_err(|error| match &self.endpoints {
            Endpoints::Customers(customers) => customers.classify(&error),
            _ => endpoint.redact(classify(&error)),
        });
        Ok((answer?, credential))
    }

    /// Path and query of a request.
    fn target(&self, endpoint: &Endpoint, deliveries: &[Delivery]) -> Result<http::Uri, Fault> {
        let target = endpoint.common_target(deliveries)?;
        match deliveries {
            [one] if self.forwards_query => {
                query::append(target, queuebox_core::headers::last(&one.headers, RECEIVED_QUERY))
            }
            _ => Ok(target),
        }
    }

    fn request(
        &self,
        endpoint: &Endpoint,
        deliveries: &[Delivery],
        body: &Bytes,
        credential: Option<&(http::HeaderName, http::HeaderValue)>,
    ) -> Result<Request<Full<Bytes>>, Fault> {
        let mut target = self.target(endpoint, deliveries)?;
        let (id, mut headers) = match (&self.batch, deliveries) {
            (None, [one]) => (one.id, endpoint.headers.of(one, credential).map_err(header_fault)?),
            _ => (batch::id(deliveries), endpoint.headers.of_batch(credential)),
        };
        if self.method == Method::GET {
            headers.remove(http::header::CONTENT_TYPE);
        } else if body.is_empty() {
            // hyper would leave it out, and some servers then respond with 411.
            headers.insert(http::header::CONTENT_LENGTH, 0.into());
        }
        if self.success_when.is_some() {
            // Without this header, a server may compress the body that the condition reads.
            headers.entry(http::header::ACCEPT_ENCODING).or_insert(http::HeaderValue::from_static("identity"));
        }
        if let Some(signing) = &endpoint.signing {
            target = signing.with_body_digest(target, &headers, body)?;
            signing.sign(&mut headers, &id, target.query(), body)?;
        }
        let mut request = Request::new(Full::new(body.clone()));
        *request.method_mut() = self.method.clone();
        *request.uri_mut() = target;
        *request.version_mut() = Version::HTTP_11;
        *request.headers_mut() = headers;
        Ok(request)
    }

    /// Reads the part of an error response that helps.
    async fn fault(
        &self,
        endpoint: &Endpoint,
        mut answer: Answer,
        used: &auth::Used,
        deadline: Instant,
        budget: Duration,
    ) -> Fault {
        let secrets = [self.secrets(endpoint), used.secrets()].concat();
        let rule = self.rule(endpoint, &secrets);
        let body = timeout_at(deadline, answer::read(&mut answer.body, rule.keep())).await.map_err(|_| {
            format!("its body did not end within {} ms; timed out while {}", budget.as_millis(), Phase::Reading)
        });
        let fault = rule.fault(&answer.head, &body);
        if body.is_ok_and(|body| body.is_whole) {
            endpoint.client.keep(answer);
        }
        fault
    }

    /// Values that we sent to the receiver or its proxy, and that they may echo.
    fn secrets(&self, endpoint: &Endpoint) -> Vec<Arc<str>> {
        let mut known = self.auth.secrets();
        known.extend(endpoint.secrets());
        known.extend(self.proxy.iter().flat_map(proxy::secrets));
        known
    }

    async fn connect(&self, is_kept: bool) -> Result<(), Fault> {
        if let Endpoints::Customers(customers) = &self.endpoints {
            return customers.probe().await;
        }
        let (endpoint, progress) = (self.endpoints.current()?, Progress::new());
        let probing = async {
            self.auth.current(&progress).await?;
            if let Some(signing) = &endpoint.signing {
                signing.probe()?;
            }
            endpoint.client.connect(&progress, is_kept).await.map_err(|error| endpoint.redact(classify(&error)))
        };
        let ended = timeout_at(Instant::now() + self.timeout, probing).await;
        ended.unwrap_or_else(|_| Err(timed_out(&progress, self.timeout)))
    }
}

#[async_trait]
impl Destination for HttpDestination {
    fn kind(&self) -> &'static str {
        "http"
    }

    async fn preview(&self, row: Option<&endpoints::Endpoint>, delivery: &Delivery) -> Result<Outgoing, Fault> {
        let deliveries = std::slice::from_ref(delivery);
        let url = match (&self.endpoints, row) {
            (Endpoints::Fixed(endpoint), _) => {
                if self.batch.is_none() {
                    endpoint.headers.of(delivery, None).map_err(header_fault)?;
                }
                format!("{}{}", endpoint.url.origin().ascii_serialization(), self.target(endpoint, deliveries)?)
            }
            (Endpoints::Customers(customers), Some(row)) => customers.preview(row)?,
            _ => String::new(),
        };
        let body = self.body(deliveries).await?;
        Ok(Outgoing { address: format!("{} {url}", self.method), body })
    }

    async fn publish(&self, delivery: Delivery) -> Result<(), Fault> {
        let endpoint = self.endpoints.current()?;
        self.attempt(&endpoint, std::slice::from_ref(&delivery)).await.map(drop)
    }

    async fn publish_batch(&self, deliveries: Vec<Delivery>) -> Result<(), Fault> {
        let endpoint = self.endpoints.current()?;
        self.attempt(&endpoint, &deliveries).await.map(drop)
    }

    async fn publish_to(&self, row: &endpoints::Endpoint, delivery: Delivery) -> Result<u16, Fault> {
        let Endpoints::Customers(customers) = &self.endpoints else {
            return Err(Fault::refused("endpoint", "this destination has no endpoints"));
        };
        match self.attempt(&customers.open(row)?, std::slice::from_ref(&delivery)).await {
            Ok(status) => Ok(status.as_u16()),
            Err(fault) => Err(customers.blame(fault).await),
        }
    }

    async fn reaches(&self, url: &str) -> Option<bool> {
        let Endpoints::Customers(customers) = &self.endpoints else { return None };
        customers.reaches(url).await
    }

    fn drop_idle_connections(&self) {
        if let Ok(endpoint) = self.endpoints.current() {
            endpoint.client.drop_idle_connections();
        }
    }

    /// Connects, completes TLS, and checks credential and signature. Sends no request, since that would be a
    /// delivery.
    async fn probe(&self) -> Result<(), Fault> {
        self.connect(true).await
    }

    /// No request follows, and an open connection would occupy a receiver that serves one at a time.
    async fn examine(&self) -> Result<Option<String>, Fault> {
        let has_customers = matches!(self.endpoints, Endpoints::Customers(_));
        self.connect(false).await.map(|()| has_customers.then(|| "no customer's endpoint was contacted".to_owned()))
    }

    async fn close(&self) {
        self.endpoints.close();
        self.auth.close();
    }
}

/// Reads a 2xx to its end.
async fn finish(client: &Client, mut answer: Answer, deadline: Instant, budget: Duration) -> Result<(), Fault> {
    if answer.body.is_end_stream() {
        client.keep(answer);
        return Ok(());
    }
    match Box::pin(timeout_at(deadline, answer::read(&mut answer.body, 0))).await {
        Ok(body) => {
            if body.is_whole {
                client.keep(answer);
            }
            Ok(())
        }
        Err(_) => Err(did_not_end(answer.head.status, budget)),
    }
}

/// The whole response belongs to the attempt (contract 7.5), so without its end it is not complete.
fn did_not_end(status: StatusCode, budget: Duration) -> Fault {
    let what = format!("{}, but the response did not end", status_name(status));
    out_of_time(Class::Ambiguous, Phase::Reading, budget, &what)
}

fn header_fault(error: HeaderError) -> Fault {
    let hint = match error {
        HeaderError::Column(name) => format!("correct the column {name} of the row"),
        _ => "correct the header in the row, or remove it".to_owned(),
    };
    Fault::refused("header", format!("{error}; {hint}"))
}

fn timed_out(progress: &Progress, budget: Duration) -> Fault {
    let class = if progress.began() { Class::Ambiguous } else { Class::NotConnected };
    out_of_time(class, progress.phase(), budget, "no response")
}

fn out_of_time(class: Class, phase: Phase, budget: Duration, what: &str) -> Fault {
    let detail = format!("{what} within {} ms", budget.as_millis());
    let signal = if class == Class::NotConnected { Signal::None } else { Signal::TimedOut };
    Fault::new(class, FaultCode::Timeout, detail).with_advice(&format!("timed out while {phase}")).with_signal(signal)
}

/// The breaker counts only what the receiver may have seen.
fn failure(class: Class, code: FaultCode, detail: String) -> Fault {
    let fault = Fault::new(class, code, detail);
    if class == Class::NotConnected { fault } else { fault.tripping() }
}

/// What a failed exchange means. Without a connection the message never reached the receiver (contract 7.5).
fn classify(error: &SendError) -> Fault {
    let (class, code) = match error {
        SendError::Tls(TlsError::Secret(error)) | SendError::Secret(error) => return secret_fault(error),
        SendError::Stale => return Fault::stale(),
        SendError::Resolve { .. } => (Class::NotConnected, FaultCode::Resolve),
        SendError::Private { .. } => (Class::NotConnected, FaultCode::PrivateAddress),
        SendError::Connect { .. } => (Class::NotConnected, FaultCode::Connect),
        SendError::ConnectTimeout { .. } => (Class::NotConnected, FaultCode::ConnectTimeout),
        SendError::Tunnel { reason: TunnelError::LoginRefused, .. } => (Class::NotConnected, FaultCode::ProxyLogin),
        SendError::Tunnel { .. } => (Class::NotConnected, FaultCode::Proxy),
        SendError::Handshake { .. } | SendError::CertificateRefused { .. } | SendError::Tls(_) => {
            (Class::NotConnected, FaultCode::Other("tls"))
        }
        SendError::Lost { began: true, .. } => (Class::Ambiguous, FaultCode::Other("connection_lost")),
        SendError::Lost { began: false, .. } => (Class::NotConnected, FaultCode::Other("connection_lost")),
    };
    let fault = failure(class, code, queuebox_core::redact::redact(&error.to_string()));
    match error {
        SendError::ConnectTimeout { .. } => fault.with_advice(&format!("timed out while {}", Phase::Connecting)),
        SendError::CertificateRefused { .. } => fault.with_advice("check the client certificate in tls.certFrom"),
        _ => fault,
    }
}

/// Our own secret is missing or invalid. The message was never sent, so it waits without using up attempts
/// (contract 7.5).
pub(crate) fn secret_fault(error: &dyn std::fmt::Display) -> Fault {
    Fault::not_connected("secret", error.to_string())
}

pub(crate) fn status_name(status: StatusCode) -> String {
    match status.canonical_reason() {
        Some(reason) => format!("HTTP {} {reason}", status.as_u16()),
        None => format!("HTTP {}", status.as_u16()),
    }
}

/// The current values of `secrets`. Secrets that cannot be read were not sent, so no response can contain them.
pub(crate) fn values<'a>(secrets: impl IntoIterator<Item = &'a Secret>) -> Vec<Arc<str>> {
    secrets.into_iter().filter_map(|secret| secret.current().ok()).collect()
}
