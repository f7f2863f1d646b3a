//! `spec.http` of Destinations.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use queuebox_core::{
    settings::{
        EndpointsFrom, HttpMethod, StatusRule,
        auth::{GoogleToken, Proxy},
        http::DestinationSettings,
    },
    template::UrlTemplate,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;
use url::Url;

use crate::{
    check::{Checker, endpoints, http, signing, variables},
    checked::{OutboundAuth, Signing, Tls},
    connectors::definition::{DestinationDefinition, PUBLISH_TIMEOUT},
    crd::{exactly_one, rule, together},
    secret::Reference,
    spec::{
        auth::{GoogleAuthSpec, OutboundAuthSpec, SigningSpec},
        common::{SecretRef, TlsSpec},
    },
    value::{DurationText, POSITIVE_DURATION_PATTERN},
};

/// Sends messages to an HTTP endpoint.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = exactly_one(&["url", "urlFrom", "endpointsFrom"])
    .and(rule("!has(self.endpointsFrom) || !has(self.auth)",
        "auth is unsupported with endpointsFrom"))
    .and(rule("has(self.endpointsFrom) || !has(self.signing) || !has(self.signing.standardWebhooks) || \
        !has(self.signing.hmac)",
        "signing: set at most one of standardWebhooks, hmac"))
    .and(rule("!has(self.signing) || !has(self.signing.standardWebhooks) || \
        has(self.signing.standardWebhooks.secretFrom) != has(self.endpointsFrom)",
        "set exactly one of signing.standardWebhooks.secretFrom, endpointsFrom"))
    .and(rule("!has(self.signing) || !has(self.signing.hmac) || \
        has(self.signing.hmac.secretFrom) != has(self.endpointsFrom)",
        "set exactly one of signing.hmac.secretFrom, endpointsFrom"))
    .and(rule("!has(self.signing) || !has(self.signing.like) || has(self.signing.secretFrom) != has(self.endpointsFrom)",
        "set exactly one of signing.secretFrom, endpointsFrom"))
    .and(rule("!has(self.endpointsFrom) || !has(self.proxy) || \
        (has(self.endpointsFrom.allowPrivateAddresses) && self.endpointsFrom.allowPrivateAddresses)",
        "proxy requires endpointsFrom.allowPrivateAddresses"))))]
pub struct HttpDestinationSpec {
    /// URL that begins with http:// or https://, without credentials. Path and query may contain placeholders, such as
    /// {{ key }}.
    #[schemars(length(min = 1))]
    pub url: Option<String>,
    /// A URL that is a secret, instead of url. It has no placeholders.
    pub url_from: Option<SecretRef>,
    /// Sends each message to the endpoints of its tenant, which a table of the application lists, instead of url.
    pub endpoints_from: Option<EndpointsFromSpec>,
    /// Adds the query of a received webhook to the URL. Its Source needs http.storeQuery. Default false.
    pub forward_query: Option<bool>,
    /// Method of the requests. GET sends no body. Default POST.
    pub method: Option<HttpMethod>,
    /// Longest time of one attempt. Default 30s.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub timeout: Option<DurationText>,
    /// Credentials that are sent.
    pub auth: Option<OutboundAuthSpec>,
    /// Signs each request. With endpointsFrom, the default is standardWebhooks, which you can combine with another method.
    pub signing: Option<SigningSpec>,
    /// Private CA and client certificate.
    pub tls: Option<TlsSpec>,
    /// Forward proxy for all requests, also those for OAuth 2 tokens. HTTP_PROXY and HTTPS_PROXY are not read.
    pub proxy: Option<ProxySpec>,
    /// Response codes after which a message is not retried but becomes a dead letter: numbers from 300 to 599, 4xx or
    /// 5xx.
    pub permanent_statuses: Option<Vec<IntOrString>>,
    /// Response codes from 300 to 599 that count as success like 2xx, such as 409 for a repeat.
    #[schemars(length(max = 64), inner(range(min = 300, max = 599)))]
    pub success_statuses: Option<Vec<u16>>,
    /// JSONata condition that a response with a successful code must also meet. It reads the JSON body, $status,
    /// $headers, and the body as text in $body.
    #[schemars(length(min = 1))]
    pub success_when: Option<String>,
}

/// Customers' endpoints in a table or view.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EndpointsFromSpec {
    /// NAME in the schema of the outbox, or SCHEMA.NAME. "queuebox generate endpoints" prints the table.
    #[schemars(length(min = 1))]
    pub table: String,
    /// Template that gives the tenant of a message, such as {{ headers.tenant }}.
    #[schemars(length(min = 1))]
    pub tenant: String,
    /// Allows addresses that are not on the internet. Default false.
    pub allow_private_addresses: Option<bool>,
    /// Allows URLs that begin with http://. Default false.
    pub allow_http: Option<bool>,
    /// Disables an endpoint whose attempts have all failed for this long. Default 5d.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub disable_after: Option<DurationText>,
    /// For this long after its disabled_at, an endpoint gets its messages as dead letters, which you can replay. Default 7d.
    pub keep_missed_for: Option<DurationText>,
    /// Topic of a message that is published when an endpoint is disabled. By default there is none.
    #[schemars(length(min = 1, max = 255))]
    pub disabled_topic: Option<String>,
    /// Failed attempts after which a copy becomes a dead letter. Default: outbox.maxAttempts if the Relay sets it, else 24,
    /// which take about three days.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub max_attempts: Option<i32>,
    /// Column with a JSON object of each endpoint's own headers. By default there is none.
    #[schemars(length(min = 1, max = 63))]
    pub headers_column: Option<String>,
    /// With false, a message does not wait for earlier ones of its key. Default true.
    pub ordered: Option<bool>,
    /// Topic of a message that is published when an endpoint has been failing for failingAfter. By default there is none.
    #[schemars(length(min = 1, max = 255))]
    pub failing_topic: Option<String>,
    /// Topic of a message that is published when such an endpoint works again. By default there is none.
    #[schemars(length(min = 1, max = 255))]
    pub recovered_topic: Option<String>,
    /// How long all attempts at an endpoint must fail before that is announced. Default 1h.
    #[schemars(extend("pattern" = POSITIVE_DURATION_PATTERN))]
    pub failing_after: Option<DurationText>,
    /// Further networks that no URL may lead to, such as 11.0.0.0/8. They are refused with allowPrivateAddresses too.
    #[schemars(length(max = 256), inner(length(min = 1, max = 64)))]
    pub blocked_networks: Option<Vec<String>>,
}

/// A forward proxy.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = together("username", "passwordFrom")))]
pub struct ProxySpec {
    /// Address of the proxy, such as http://proxy.internal:3128.
    #[schemars(length(min = 1))]
    pub url: String,
    /// User name for Basic authentication at the proxy.
    #[schemars(length(min = 1))]
    pub username: Option<String>,
    /// Its password.
    pub password_from: Option<SecretRef>,
}

/// An HTTP endpoint.
#[derive(Debug, Clone, PartialEq)]
pub struct HttpDestination {
    /// Where messages are sent.
    pub url: HttpUrl,
    pub settings: DestinationSettings,
    /// Credential that is sent.
    pub auth: Option<OutboundAuth>,
    /// Signature that is sent.
    pub signing: Option<Signing>,
    /// TLS files.
    pub tls: Option<Tls>,
    /// Forward proxy.
    pub proxy: Option<Box<Proxy<Reference>>>,
    /// The condition that their responses must meet.
    pub success_when: Option<String>,
}

/// `url`, `urlFrom` or `endpointsFrom`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HttpUrl {
    /// The same for every message.
    Fixed(Url),
    /// With placeholders.
    Template {
        /// Scheme, host and port.
        origin: Url,
        /// Gives path and query.
        template: Box<UrlTemplate>,
    },
    /// `urlFrom`.
    Secret {
        /// The URL.
        reference: Reference,
        /// `tls` is set, and only this URL can use it.
        requires_https: bool,
    },
    /// `endpointsFrom`.
    Endpoints(Box<EndpointsFrom>),
}

impl DestinationDefinition for HttpDestination {
    type Spec = HttpDestinationSpec;

    const MAX_IN_FLIGHT: Option<u32> = Some(64);

    fn check(checker: &Checker<'_>, spec: &Self::Spec) -> Option<Self> {
        let at = "spec.http";
        checker.exactly_one(
            at,
            &[
                ("url", spec.url.is_some()),
                ("urlFrom", spec.url_from.is_some()),
                ("endpointsFrom", spec.endpoints_from.is_some()),
            ],
        );
        let endpoints = endpoints::check(checker, spec).map(Box::new).map(HttpUrl::Endpoints);
        let url = spec.url.as_ref().and_then(|text| url(checker, text));
        let reference = checker.optional_reference(&format!("{at}.urlFrom"), spec.url_from.as_ref());
        let auth = http::outbound_auth(checker, &format!("{at}.auth"), spec.auth.as_ref());
        let auth = auth.or_else(|| google_auth(checker, spec.auth.as_ref()?.google.as_ref()?, url.as_ref()));
        // The token endpoint uses the same files.
        let token_is_encrypted =
            matches!(&auth, Some(OutboundAuth::OAuth2(grant)) if grant.token_url.scheme() == "https");
        let own_tls = spec.tls.as_ref().filter(|_| !token_is_encrypted);
        if let Some(HttpUrl::Fixed(url) | HttpUrl::Template { origin: url, .. }) = &url {
            checker.unused_tls(at, own_tls, url, "https");
        }
        let secret = reference.map(|reference| HttpUrl::Secret { reference, requires_https: own_tls.is_some() });
        let signing = signing::check(checker, spec.signing.as_ref(), url.as_ref(), spec.endpoints_from.is_some());
        let forwards_query = spec.forward_query == Some(true);
        if forwards_query && spec.endpoints_from.is_some() {
            checker.error("spec.http.forwardQuery", "unsupported with endpointsFrom, whose URLs belong to customers");
        }
        let tls = checker.tls(&format!("{at}.tls"), spec.tls.as_ref());
        let proxy = spec.proxy.as_ref().and_then(|spec| proxy(checker, spec)).map(Box::new);
        let permanent_statuses = statuses(checker, spec.permanent_statuses.as_deref().unwrap_or_default());
        let success_statuses = spec.success_statuses.clone().unwrap_or_default();
        for status in success_statuses.iter().filter(|it| permanent_statuses.contains(&StatusRule::Exactly(**it))) {
            checker.error("spec.http.successStatuses", format!("{status} is also in permanentStatuses"));
        }
        if let Some(when) = &spec.success_when {
            checker.expression("spec.http.successWhen", when, variables::OF_RESPONSE);
        }
        Some(Self {
            url: url.or(secret).or(endpoints)?,
            settings: DestinationSettings {
                forwards_query,
                method: spec.method.unwrap_or_default(),
                timeout: spec.timeout.map_or(PUBLISH_TIMEOUT, |timeout| timeout.0),
                permanent_statuses,
                success_statuses,
            },
            auth,
            signing,
            tls,
            proxy,
            success_when: spec.success_when.clone(),
        })
    }

    fn endpoint(&self) -> String {
        let url = match &self.url {
            HttpUrl::Fixed(url) => url.as_str(),
            HttpUrl::Template { template, .. } => template.as_str(),
            HttpUrl::Secret { reference, .. } => return reference.to_string(),
            HttpUrl::Endpoints(from) => &from.table,
        };
        url.split(['?', '#']).next().unwrap_or_default().to_owned()
    }

    fn endpoint_in(spec: &Value) -> Option<&str> {
        spec["url"].as_str().or(spec["endpointsFrom"]["table"].as_str())?.split(['?', '#']).next()
    }
}

fn url(checker: &Checker<'_>, text: &str) -> Option<HttpUrl> {
    let at = "spec.http.url";
    if !text.contains("{{") || !text.contains("://") {
        return http::url(checker, at, text).map(HttpUrl::Fixed);
    }
    let template = UrlTemplate::parse(text).map_err(|error| checker.error(at, error.to_string())).ok()?;
    // The rules of a fixed URL apply to the text around the placeholders.
    http::url(checker, at, text)?;
    Some(HttpUrl::Template { origin: http::url(checker, at, template.origin())?, template: Box::new(template) })
}

fn proxy(checker: &Checker<'_>, spec: &ProxySpec) -> Option<Proxy<Reference>> {
    let at = "spec.http.proxy";
    if spec.username.is_some() != spec.password_from.is_some() {
        checker.error(at, "username and passwordFrom must be set together");
    }
    if spec.username.as_ref().is_some_and(|name| name.contains(':')) {
        checker.error(&format!("{at}.username"), "must not contain a colon");
    }
    let password = checker.optional_reference(&format!("{at}.passwordFrom"), spec.password_from.as_ref());
    let at = format!("{at}.url");
    if spec.url.contains('@') {
        checker.error_with_hint(&at, "must not contain credentials", "use username and passwordFrom");
        return None;
    }
    let url = http::url(checker, &at, &spec.url)?;
    if url.scheme() != "http" {
        checker.error_with_hint(&at, "must begin with http://", "requests to https:// stay encrypted in a tunnel");
    }
    if url.path() != "/" || url.query().is_some() {
        checker.error(&at, "must not contain a path or query");
    }
    Some(Proxy { url, login: spec.username.clone().zip(password) })
}

fn statuses(checker: &Checker<'_>, statuses: &[IntOrString]) -> Vec<StatusRule> {
    let rule = |status: &IntOrString| match status {
        IntOrString::Int(number) => {
            u16::try_from(*number).ok().filter(|it| (300..=599).contains(it)).map(StatusRule::Exactly)
        }
        IntOrString::String(word) if word == "4xx" => Some(StatusRule::ClientErrors),
        IntOrString::String(word) if word == "5xx" => Some(StatusRule::ServerErrors),
        IntOrString::String(_) => None,
    };
    let mut rules = Vec::new();
    for (index, status) in statuses.iter().enumerate() {
        match rule(status) {
            Some(rule) => rules.push(rule),
            None => checker.error(
                &format!("spec.http.permanentStatuses[{index}]"),
                "must be a number from 300 to 599, \"4xx\" or \"5xx\"",
            ),
        }
    }
    rules
}

fn google_auth(checker: &Checker<'_>, spec: &GoogleAuthSpec, url: Option<&HttpUrl>) -> Option<OutboundAuth> {
    let audience = match (&spec.audience, url) {
        (Some(audience), _) => audience.clone(),
        (None, Some(HttpUrl::Fixed(url) | HttpUrl::Template { origin: url, .. })) => url.origin().ascii_serialization(),
        (None, _) => {
            checker.error("spec.http.auth.google.audience", "required without url");
            return None;
        }
    };
    Some(OutboundAuth::Google(GoogleToken::Id { audience }))
}
