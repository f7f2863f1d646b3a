//! Requests to customers' endpoints, whose URLs and secrets come from strangers with each message.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use queuebox_core::{Class, Fault, Signal, ports::endpoints};
use queuebox_tls::SystemRoots;
use tokio::sync::Semaphore;
use url::{Position, Url};

use super::{HttpDestinationConfig, Signing, endpoint::Endpoint};
use crate::{
    Secret,
    client::{Client, ClientConfig, UrlError, lookups::BoundedLookups, tls::Tls},
    signature,
};

const URL_BYTES_MAX: usize = 2_048;
/// Connections that all endpoints together keep without a request.
const IDLE_MAX: usize = 512;

pub(super) struct Customers {
    config: HttpDestinationConfig,
    allows_http: bool,
    tls: Arc<Tls>,
    idle: Arc<Semaphore>,
    /// One for each scheme, host and port.
    clients: Mutex<HashMap<String, Client>>,
}

impl Customers {
    pub(super) fn new(config: &HttpDestinationConfig, allows_http: bool) -> Self {
        Self {
            config: HttpDestinationConfig {
                resolver: Arc::new(BoundedLookups::new(config.resolver.clone())),
                ..config.clone()
            },
            allows_http,
            tls: Arc::new(Tls::new(config.tls.clone(), SystemRoots::Default)),
            idle: Arc::new(Semaphore::new(IDLE_MAX)),
            clients: Mutex::default(),
        }
    }

    /// Checks our own files and secrets, which all endpoints need.
    pub(super) fn check_secrets(&self) -> Result<(), Fault> {
        self.config
            .proxy
            .as_ref()
            .map(super::Proxy::authorization)
            .transpose()
            .map_err(|error| super::secret_fault(&error))?;
        let has_files = self.config.tls.ca.is_some() || self.config.tls.cert.is_some();
        has_files.then(|| self.tls.config()).transpose().map(drop).map_err(|error| super::secret_fault(&error))
    }

    /// A bad row fails like an attempt, so that its messages are delivered once it is corrected.
    pub(super) fn open(&self, row: &endpoints::Endpoint) -> Result<Endpoint, Fault> {
        let bad_url =
            |reason: &str| Fault::transient("endpoint_url", format!("the url of the endpoint {reason}")).tripping();
        let url = self.parse(&row.url).map_err(bad_url)?;
        let signing = Signing::StandardWebhooks {
            secret: key("secret", &row.secret)?,
            previous: row.previous_secret.as_deref().map(|text| key("previous_secret", text)).transpose()?,
        };
        let client = self.client(&url).map_err(|_| bad_url("has a host or path that HTTP does not allow"))?;
        let endpoint = Endpoint::with_client(&self.config, client, url, true)
            .map_err(|error| Fault::refused("header", error.to_string()))?;
        Ok(Endpoint { signing: Some(signing), shows_host: true, ..endpoint })
    }

    fn parse(&self, text: &str) -> Result<Url, &'static str> {
        if text.len() > URL_BYTES_MAX {
            return Err("must have at most 2048 bytes");
        }
        let url = Url::parse(text).map_err(|_| "must be an absolute URL")?;
        match url.scheme() {
            _ if !url.username().is_empty() || url.password().is_some() => Err("must not contain credentials"),
            "http" if !self.allows_http => Err("must use HTTPS, because endpointsFrom.allowHttp is not set"),
            "http" | "https" => Ok(url),
            _ => Err("must use HTTPS"),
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

    /// A failure to connect is a failed attempt of one endpoint, unless our own secrets have caused it.
    pub(super) fn blame(&self, mut fault: Fault) -> Fault {
        if fault.class != Class::NotConnected || self.check_secrets().is_err() {
            return fault;
        }
        if fault.code == "private_address" {
            // Customers read the delivery log, and must not learn the addresses of internal names from it.
            "the host of the endpoint has no public address, and endpointsFrom.allowPrivateAddresses is not set"
                .clone_into(&mut fault.detail);
        }
        let signal = if fault.code.ends_with("timeout") { Signal::TimedOut } else { Signal::Failed };
        Fault { class: Class::Transient, signal, ..fault }
    }

    pub(super) fn close(&self) {
        self.clients.lock().drain().for_each(|(_, client)| client.close());
    }
}

fn key(column: &str, text: &str) -> Result<Secret, Fault> {
    if signature::standard_webhooks_key(text).is_some_and(|key| !key.is_empty()) {
        return Ok(Secret::fixed(text));
    }
    Err(Fault::transient(
        "endpoint_secret",
        format!("the {column} of the endpoint must be base64, with or without whsec_"),
    )
    .tripping())
}
