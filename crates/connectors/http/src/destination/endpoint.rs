//! Where a destination sends: to one URL, to a URL for each message, to a URL that is a secret, or to customers.
//!
//! Invariant: the host never depends on a message. A template gives only the path and the query.

use std::{borrow::Cow, sync::Arc};

use http::Uri;
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use queuebox_core::{
    Fault, OmittedHeaders, ports::Delivery, redact::redact_with, signature::Signatures, template::UrlTemplate,
};
use queuebox_tls::SystemRoots;
use url::{Position, Url};

use super::{ConfigError, HttpDestinationConfig, Signing, customers::Customers, headers, secret_fault};
use crate::{Secret, client::Client};

/// `http.url`, `http.urlFrom` or `http.endpointsFrom`.
#[derive(Debug, Clone)]
pub enum Target {
    /// The same URL for every message.
    Fixed(Url),
    /// A URL with placeholders.
    Template {
        /// Scheme, host and port.
        origin: Url,
        /// Gives path and query.
        template: UrlTemplate,
    },
    /// A URL of which no part may be shown.
    Secret {
        /// The URL.
        url: Secret,
        /// The manifest has TLS settings that only this URL can use.
        requires_https: bool,
    },
    /// Each message comes with its endpoint.
    Customers {
        /// Whether its URL may begin with `http://`.
        allows_http: bool,
        /// What is signed with its secret.
        signatures: Signatures,
    },
}

/// The connections to one origin, and what all requests to it share.
pub(super) struct Endpoint {
    pub(super) client: Client,
    pub(super) headers: headers::Base,
    pub(super) url: Url,
    /// No part of the URL may be shown, except for the host if it `shows_host`.
    pub(super) is_secret: bool,
    pub(super) shows_host: bool,
    pub(super) signing: Option<Signing>,
    /// The values of a customer's own headers and login.
    pub(super) credentials: Vec<Arc<str>>,
    pub(super) template: Option<UrlTemplate>,
}

/// The endpoint of a destination. That of a secret is replaced when the secret changes.
pub(super) enum Endpoints {
    Fixed(Arc<Endpoint>),
    Secret(Box<SecretUrl>),
    Customers(Box<Customers>),
}

pub(super) struct SecretUrl {
    url: Secret,
    requires_https: bool,
    config: HttpDestinationConfig,
    /// The last value of the secret, and its endpoint.
    last: Mutex<Option<(Arc<str>, Arc<Endpoint>)>>,
}

impl Endpoints {
    pub(super) fn new(config: &HttpDestinationConfig) -> Result<Self, ConfigError> {
        let endpoint = match &config.target {
            Target::Fixed(url) => Endpoint::new(config, url, false)?,
            Target::Template { origin, template } => {
                Endpoint { template: Some(template.clone()), ..Endpoint::new(config, origin, false)? }
            }
            Target::Customers { allows_http, signatures } => {
                return Ok(Self::Customers(Box::new(Customers::new(config, *allows_http, signatures))));
            }
            Target::Secret { url, requires_https } => {
                let (url, requires_https) = (url.clone(), *requires_https);
                let secret = SecretUrl { url, requires_https, config: config.clone(), last: Mutex::new(None) };
                return Ok(Self::Secret(Box::new(secret)));
            }
        };
        Ok(Self::Fixed(Arc::new(endpoint)))
    }

    pub(super) fn current(&self) -> Result<Cow<'_, Arc<Endpoint>>, Fault> {
        match self {
            Self::Fixed(endpoint) => Ok(Cow::Borrowed(endpoint)),
            Self::Secret(secret) => secret.current().map(Cow::Owned),
            Self::Customers(_) => Err(Fault::refused("endpoint", "the message has no endpoint")),
        }
    }

    pub(super) fn close(&self) {
        match self {
            Self::Fixed(endpoint) => endpoint.client.close(),
            Self::Customers(customers) => customers.close(),
            Self::Secret(secret) => secret.last.lock().iter().for_each(|(_, endpoint)| endpoint.client.close()),
        }
    }
}

impl std::fmt::Debug for Endpoints {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Fixed(endpoint) => endpoint.client.fmt(f),
            Self::Secret(secret) => secret.url.fmt(f),
            Self::Customers(_) => f.write_str("Customers"),
        }
    }
}

impl SecretUrl {
    fn current(&self) -> Result<Arc<Endpoint>, Fault> {
        let text = self.url.current().map_err(|error| secret_fault(&error))?;
        let mut last = self.last.lock();
        if let Some((_, endpoint)) = last.as_ref().filter(|(known, _)| *known == text) {
            return Ok(endpoint.clone());
        }
        let endpoint = self.open(&text).map_err(|reason| secret_fault(&format!("http.urlFrom: {reason}")))?;
        Ok(last.insert((text, Arc::new(endpoint))).1.clone())
    }

    fn open(&self, text: &str) -> Result<Endpoint, String> {
        let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or("must be an absolute URL that begins with http:// or https://")?;
        if !url.username().is_empty() || url.password().is_some() {
            return Err("must not contain a user name or password; use auth.basic".to_owned());
        }
        if text.contains("{{") {
            return Err("must not contain placeholders; only url can have them".to_owned());
        }
        if self.requires_https && url.scheme() != "https" {
            return Err("must begin with https://, because tls is set".to_owned());
        }
        Endpoint::new(&self.config, &url, true).map_err(|error| match error {
            ConfigError::Header(error) => error.to_string(),
            _ => "contains a host or path that HTTP does not allow".to_owned(),
        })
    }
}

impl Endpoint {
    fn new(config: &HttpDestinationConfig, url: &Url, is_secret: bool) -> Result<Self, ConfigError> {
        let client = config.client(url.clone(), SystemRoots::Default, is_secret).map_err(ConfigError::Url)?;
        Ok(Self {
            signing: config.signing.clone(),
            ..Self::with_client(&config.headers, &config.omitted_headers, client, url.clone(), is_secret)?
        })
    }

    pub(super) fn with_client(
        headers: &[(String, String)],
        omitted: &OmittedHeaders,
        client: Client,
        url: Url,
        is_secret: bool,
    ) -> Result<Self, ConfigError> {
        let headers = headers::Base::new(client.host(), headers, omitted).map_err(ConfigError::Header)?;
        Ok(Self {
            client,
            headers,
            url,
            is_secret,
            shows_host: false,
            signing: None,
            credentials: Vec::new(),
            template: None,
        })
    }

    /// The keys of its signatures, its credentials, and the parts of a secret URL.
    pub(super) fn secrets(&self) -> Vec<Arc<str>> {
        let mut secrets = if self.is_secret { parts(&self.url) } else { Vec::new() };
        secrets.retain(|part| !self.shows_host || Some(&**part) != self.url.host_str());
        secrets.extend(self.signing.iter().flat_map(Signing::secrets));
        secrets.extend_from_slice(&self.credentials);
        secrets
    }

    /// Path and query for all messages of a request. Transforms can give them different ones.
    pub(super) fn common_target(&self, deliveries: &[Delivery]) -> Result<Uri, Fault> {
        let (Some(_), [first, others @ ..]) = (&self.template, deliveries) else {
            return Ok(self.client.target().clone());
        };
        let target = self.target(first)?;
        for other in others {
            if self.target(other)? != target {
                return Err(Fault::refused("url", "the messages of a batch have different URLs"));
            }
        }
        Ok(target)
    }

    /// Path and query for one message.
    fn target(&self, delivery: &Delivery) -> Result<Uri, Fault> {
        delivery.demand_json_if(|| self.template.as_ref().is_some_and(UrlTemplate::needs_payload))?;
        let Some(template) = &self.template else { return Ok(self.client.target().clone()) };
        let refused = |error: &dyn std::fmt::Display| Fault::refused("url", format!("http.url: {error}"));
        let target = template.render(&delivery.into()).map_err(|error| refused(&error))?;
        Uri::try_from(target).map_err(|error| refused(&error))
    }

    /// `fault` without the parts of a secret URL. The error of a TLS handshake names the host, for example.
    pub(super) fn redact(&self, mut fault: Fault) -> Fault {
        if self.is_secret && !self.shows_host {
            let secrets = self.secrets();
            let secrets: Vec<&str> = secrets.iter().map(AsRef::as_ref).collect();
            fault = fault.reworded(|text| redact_with(text, &secrets));
        }
        fault
    }
}

/// What a receiver may repeat of a URL. Any of these can be the secret part.
fn parts(url: &Url) -> Vec<Arc<str>> {
    let whole = [url.as_str(), &url[Position::BeforePath..Position::AfterQuery], url.path()];
    let values = url.query().unwrap_or_default().split('&').map(|pair| pair.split_once('=').map_or(pair, |it| it.1));
    let written = whole.into_iter().chain(url.host_str()).chain(url.path().split('/')).chain(values);
    written.flat_map(|part| [part.into(), percent_decode_str(part).decode_utf8_lossy().into()]).collect()
}
