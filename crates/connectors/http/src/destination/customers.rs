//! Requests to customers' endpoints, whose URLs and secrets come from strangers with each message.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use queuebox_core::{Class, Fault, FaultCode, Signal, ports::endpoints, signature::Signatures};
use queuebox_tls::SystemRoots;
use tokio::sync::Semaphore;
use url::{Host, Position, Url};

use super::{
    HttpDestinationConfig,
    credentials::{self, OwnHeaders},
    endpoint::Endpoint,
};
use crate::client::{Client, ClientConfig, SendError, UrlError, lookups::BoundedLookups, progress::Progress, tls::Tls};

/// Connections that all endpoints together keep without a request.
const IDLE_MAX: usize = 512;

pub(super) struct Customers {
    config: HttpDestinationConfig,
    allows_http: bool,
    signatures: Arc<Signatures>,
    tls: Arc<Tls>,
    idle: Arc<Semaphore>,
    /// One for each scheme, host and port.
    clients: Mutex<HashMap<String, Client>>,
}

impl Customers {
    pub(super) fn new(config: &HttpDestinationConfig, allows_http: bool, signatures: &Signatures) -> Self {
        Self {
            config: HttpDestinationConfig {
                resolver: Arc::new(BoundedLookups::new(config.resolver.clone())),
                ..config.clone()
            },
            allows_http,
            signatures: Arc::new(signatures.clone()),
            tls: Arc::new(Tls::new(config.tls.clone(), SystemRoots::Default)),
            idle: Arc::new(Semaphore::new(IDLE_MAX)),
            clients: Mutex::default(),
        }
    }

    /// Checks our own files and secrets, which all endpoints need.
    fn check_secrets(&self) -> Result<(), Fault> {
        self.config
            .proxy
            .as_ref()
            .map(crate::client::proxy::authorization)
            .transpose()
            .map_err(|error| super::secret_fault(&error))?;
        let has_files = self.config.tls.ca.is_some() || self.config.tls.cert.is_some();
        has_files.then(|| self.tls.config()).transpose().map(drop).map_err(|error| super::secret_fault(&error))
    }

    /// Checks what all endpoints need: our secrets, and a connection to our proxy.
    pub(super) async fn probe(&self) -> Result<(), Fault> {
        self.check_secrets()?;
        let Some(proxy) = &self.config.proxy else { return Ok(()) };
        // The client of an `http` URL connects to the proxy, and asks it for no tunnel.
        let client =
            self.client(&proxy.url).map_err(|error| Fault::not_connected(FaultCode::Proxy, error.to_string()))?;
        let (progress, limit) = (Progress::new(), self.config.settings.timeout);
        let connected = tokio::time::timeout(limit, client.connect(&progress, false)).await;
        connected.map_err(|_| super::timed_out(&progress, limit))?.map_err(|error| of_proxy(super::classify(&error)))
    }

    /// Implements [`Destination::reaches`](queuebox_core::ports::Destination::reaches).
    pub(super) async fn reaches(&self, url: &str) -> Option<bool> {
        let mut url = self.parse(url).ok()?;
        credentials::remove_login(&mut url);
        match self.client(&url).ok()?.connect(&Progress::new(), false).await {
            Ok(()) => Some(true),
            Err(SendError::Private { .. }) => None,
            Err(error) => Some(!super::classify(&error).is_unreachable()),
        }
    }

    /// A bad row fails like an attempt, so that its messages are delivered once it is corrected.
    pub(super) fn open(&self, row: &endpoints::Endpoint) -> Result<Endpoint, Fault> {
        let mut url = self.parse(&row.url)?;
        let signing = credentials::signing(&self.signatures, row)?;
        let OwnHeaders { mut headers, secrets } = OwnHeaders::of(row, &mut url)?;
        headers.retain(|(name, _)| !self.config.omitted_headers.contains(name));
        // Those of the manifest come later, so that a customer cannot replace them.
        headers.extend_from_slice(&self.config.headers);
        let client = self.client(&url).map_err(|_| bad_url("has a host or path that HTTP does not allow"))?;
        let endpoint = Endpoint::with_client(&headers, &self.config.omitted_headers, client, url, true)
            .map_err(|error| Fault::refused("header", error.to_string()))?;
        Ok(Endpoint { signing: Some(signing), shows_host: true, credentials: secrets, ..endpoint })
    }

    /// Names an endpoint, unless it would be refused. Its host is not looked up.
    pub(super) fn preview(&self, row: &endpoints::Endpoint) -> Result<String, Fault> {
        let address = match self.open(row)?.url.host() {
            Some(Host::Ipv4(address)) => Some(address.into()),
            Some(Host::Ipv6(address)) => Some(address.into()),
            host => (host == Some(Host::Domain("localhost"))).then_some([127, 0, 0, 1].into()),
        };
        if address.is_some_and(|address| self.config.guard().refuses(address)) {
            return Err(Fault::transient(FaultCode::PrivateAddress, "the url of the endpoint has a private address"));
        }
        Ok(format!("endpoint {}", row.id))
    }

    fn parse(&self, text: &str) -> Result<Url, Fault> {
        if text.len() > endpoints::URL_MAX {
            return Err(bad_url("must have at most 2048 bytes"));
        }
        let url = Url::parse(text).map_err(|_| bad_url("must be an absolute URL"))?;
        match url.scheme() {
            "http" if !self.allows_http => {
                Err(bad_url("must use HTTPS").with_advice("endpointsFrom.allowHttp is not set"))
            }
            "http" | "https" => Ok(url),
            _ => Err(bad_url("must use HTTPS")),
        }
    }

    fn client(&self, url: &Url) -> Result<Client, UrlError> {
        let (origin, mut clients) = (&url[..Position::BeforePath], self.clients.lock());
        if let Some(client) = clients.get(origin) {
            return client.for_url(url);
        }
        // At most half of this many clients have a connection.
        if clients.len() >= (IDLE_MAX + self.config.idle_connections_max) * 2 {
            clients.retain(|_, client| !client.is_unused());
        }
        let config = self.config.client_config(url.clone(), SystemRoots::Default, false);
        let client = Client::new(ClientConfig { tls: self.tls.clone(), idle: self.idle.clone(), ..config })?;
        clients.insert(origin.to_owned(), client.clone());
        Ok(client)
    }

    /// Customers read the errors of their attempts, so those name neither our proxy nor the addresses of internal names.
    pub(super) fn classify(&self, error: &SendError) -> Fault {
        let fault = super::classify(error);
        let reworded = |what: &str, advice: &str| Fault::not_connected(fault.code, what).with_advice(advice);
        match error {
            SendError::Tunnel { reason, .. } if fault.code != FaultCode::ProxyLogin => {
                reworded("no connection to the host of the endpoint", &format!("the proxy opened no tunnel: {reason}"))
            }
            SendError::Private { .. } => {
                let advice = if self.config.blocked_networks.is_empty() {
                    "endpointsFrom.allowPrivateAddresses is not set"
                } else {
                    "see blockedNetworks and allowPrivateAddresses of endpointsFrom"
                };
                reworded("the host of the endpoint has no public address", advice)
            }
            _ => fault,
        }
    }

    /// A failure to connect is a failed attempt of one endpoint, unless our own secrets or our proxy have caused it.
    pub(super) async fn blame(&self, mut fault: Fault) -> Fault {
        let has_proxy = self.config.proxy.is_some();
        if fault.class != Class::NotConnected || self.check_secrets().is_err() {
            return fault;
        }
        match fault.code {
            // With a proxy, the worker resolves and connects to no other host.
            FaultCode::Resolve | FaultCode::Connect | FaultCode::ConnectTimeout if has_proxy => return of_proxy(fault),
            FaultCode::ProxyLogin | FaultCode::Stale => return fault,
            FaultCode::Timeout => match Box::pin(self.probe()).await {
                Ok(()) => fault.code = FaultCode::ConnectTimeout,
                Err(ours) => return ours,
            },
            _ => {}
        }
        let signal = if fault.code == FaultCode::ConnectTimeout { Signal::TimedOut } else { Signal::Failed };
        // The host of a customer is the application's data.
        let summary = format!("no connection to the endpoint ({})", fault.code);
        Fault { class: Class::Transient, signal, ..fault.summarized(summary) }
    }

    pub(super) fn close(&self) {
        self.clients.lock().drain().for_each(|(_, client)| client.close());
    }
}

fn of_proxy(fault: Fault) -> Fault {
    Fault { detail: format!("cannot reach http.proxy: {fault}"), ..fault }
}

fn bad_url(reason: &str) -> Fault {
    Fault::transient(FaultCode::EndpointUrl, format!("the url of the endpoint {reason}")).tripping()
}
