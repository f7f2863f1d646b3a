//! Rules of `admin.auth` of a Relay and `http.auth` of a Source.

use std::time::Duration;

use queuebox_core::senders::{self, DefaultKey, Proof, Sender, Success};

use super::{Checker, hmac, http};
use crate::{
    checked::{Accepted, Handshake, InboundAuth},
    spec::{
        auth::{InboundAuthSpec, WebhookSecretSpec},
        senders::{QueryTokenSpec, SourceAuthSpec},
    },
};

const FIVE_MINUTES: Duration = Duration::from_secs(300);

/// What `http.auth` of a Source says about its sender.
#[derive(Default)]
pub(crate) struct SourceAuth {
    pub auth: Option<InboundAuth>,
    pub handshakes: Vec<Handshake>,
    pub success: Success,
    pub key: Option<DefaultKey>,
    pub largest_body_bytes: Option<u64>,
}

pub(crate) fn admin_auth(checker: &Checker<'_>, at: &str, spec: Option<&InboundAuthSpec>) -> Option<InboundAuth> {
    let spec = spec?;
    checker.exactly_one(at, &common_members(spec));
    common(checker, at, spec).auth
}

pub(crate) fn source_auth(checker: &Checker<'_>, at: &str, spec: Option<&SourceAuthSpec>) -> SourceAuth {
    let Some(spec) = spec else { return SourceAuth::default() };
    let members = [
        ("shopify", spec.shopify.is_some()),
        ("slack", spec.slack.is_some()),
        ("svix", spec.svix.is_some()),
        ("paddle", spec.paddle.is_some()),
        ("twilio", spec.twilio.is_some()),
        ("meta", spec.meta.is_some()),
        ("sendgrid", spec.sendgrid.is_some()),
        ("basic", spec.basic.is_some()),
        ("queryToken", spec.query_token.is_some()),
        ("none", spec.none.is_some()),
    ];
    checker.exactly_one(at, &[&common_members(&spec.common)[..], &members].concat());
    let mut found = common(checker, at, &spec.common);
    if let Some(it) = &spec.shopify {
        let at = format!("{at}.shopify");
        let secret = checker.accepted(&at, "secret", &it.secret_from, it.previous_secret_from.as_ref());
        found = signed_by((secret, senders::shopify()), None);
    }
    if let Some(it) = &spec.slack {
        found = signed_by(timed(checker, &format!("{at}.slack"), it, senders::slack), None);
    }
    if let Some(it) = &spec.svix {
        found = signed_by(timed(checker, &format!("{at}.svix"), it, senders::svix), None);
    }
    if let Some(it) = &spec.paddle {
        found = signed_by(timed(checker, &format!("{at}.paddle"), it, senders::paddle), None);
    }
    if let Some(it) = &spec.twilio {
        let at = format!("{at}.twilio");
        let secret = checker.accepted(&at, "secret", &it.secret_from, it.previous_secret_from.as_ref());
        found = signed_by((secret, senders::twilio(&signed_urls(checker, &format!("{at}.url"), &it.url))), None);
    }
    if let Some(it) = &spec.meta {
        let at = format!("{at}.meta");
        let secret = checker.accepted(&at, "secret", &it.secret_from, it.previous_secret_from.as_ref());
        let verify_token = checker.reference(&format!("{at}.verifyTokenFrom"), &it.verify_token_from);
        found = signed_by((secret, senders::meta()), Some(&Accepted { current: verify_token, previous: None }));
    }
    if let Some(it) = &spec.sendgrid {
        let at = format!("{at}.sendgrid");
        let key = checker.accepted(&at, "publicKey", &it.public_key_from, it.previous_public_key_from.as_ref());
        found = signed_by((key, senders::sendgrid(it.tolerance.map(|it| it.0))), None);
    }
    if let Some(it) = &spec.basic {
        let at = format!("{at}.basic");
        if it.username.contains(':') {
            checker.error(&format!("{at}.username"), "must not contain a colon");
        }
        let password = checker.accepted(&at, "password", &it.password_from, it.previous_password_from.as_ref());
        found.auth = Some(InboundAuth::Basic { username: it.username.clone(), password });
    }
    if let Some(it) = &spec.query_token {
        found.auth = Some(query_token(checker, &format!("{at}.queryToken"), it));
    }
    found
}

pub(super) fn query_token(checker: &Checker<'_>, at: &str, spec: &QueryTokenSpec) -> InboundAuth {
    let parameter = spec.parameter.clone().unwrap_or_else(|| "token".to_owned());
    if !parameter.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte)) {
        checker.error(&format!("{at}.parameter"), "must contain only letters, digits, \"-\", \".\" and \"_\"");
    }
    let token = checker.accepted(at, "token", &spec.token_from, spec.previous_token_from.as_ref());
    InboundAuth::QueryToken { token, parameter }
}

impl SourceAuth {
    /// The response to an accepted webhook, given `successStatus`.
    pub(crate) fn success(&self, checker: &Checker<'_>, at: &str, status: Option<u16>) -> Success {
        match (status, self.success) {
            (Some(200), Success::Accepted) => return Success::Ok,
            (None | Some(200), _) | (Some(202), Success::Accepted) => {}
            (Some(202), _) => checker.error_with_hint(at, "the sender of spec.http.auth requires 200", "remove it"),
            (Some(other), _) => checker.error(at, format!("unsupported value {other}: must be one of 200, 202")),
        }
        self.success
    }
}

fn common_members(spec: &InboundAuthSpec) -> [(&'static str, bool); 6] {
    [
        ("bearer", spec.bearer.is_some()),
        ("apiKey", spec.api_key.is_some()),
        ("hmac", spec.hmac.is_some()),
        ("standardWebhooks", spec.standard_webhooks.is_some()),
        ("stripe", spec.stripe.is_some()),
        ("github", spec.github.is_some()),
    ]
}

fn common(checker: &Checker<'_>, at: &str, spec: &InboundAuthSpec) -> SourceAuth {
    let mut found = SourceAuth::default();
    if let Some(it) = &spec.bearer {
        let at = format!("{at}.bearer");
        found.auth =
            Some(InboundAuth::Bearer(checker.accepted(&at, "token", &it.token_from, it.previous_token_from.as_ref())));
    }
    if let Some(it) = &spec.api_key {
        let at = format!("{at}.apiKey");
        let header = it.header_name.clone().unwrap_or_else(|| "X-API-Key".to_owned());
        checker.header_name(&format!("{at}.headerName"), &header);
        let key = checker.accepted(&at, "key", &it.key_from, it.previous_key_from.as_ref());
        found.auth = Some(InboundAuth::ApiKey { key, header });
    }
    if let Some(it) = &spec.hmac {
        let at = format!("{at}.hmac");
        let secret = checker.accepted(&at, "secret", &it.secret_from, it.previous_secret_from.as_ref());
        found.auth =
            Some(InboundAuth::Signature { secret, schemes: vec![hmac::incoming(checker, &at, it, FIVE_MINUTES)] });
    }
    if let Some(it) = &spec.standard_webhooks {
        found = signed_by(timed(checker, &format!("{at}.standardWebhooks"), it, senders::standard_webhooks), None);
    }
    if let Some(it) = &spec.stripe {
        found = signed_by(timed(checker, &format!("{at}.stripe"), it, senders::stripe), None);
    }
    if let Some(it) = &spec.github {
        let at = format!("{at}.github");
        let secret = checker.accepted(&at, "secret", &it.secret_from, it.previous_secret_from.as_ref());
        found = signed_by((secret, senders::github()), None);
    }
    found
}

/// The settings for a row of the table of senders. `token` is the one that its handshake presents, if it has one.
fn signed_by((secret, sender): (Accepted, Sender), token: Option<&Accepted>) -> SourceAuth {
    let auth = Some(InboundAuth::Signature { secret, schemes: sender.schemes });
    let checked_by = |proof| match (proof, token) {
        (Proof::None, _) => None,
        (Proof::Token(name), Some(token)) => {
            Some(InboundAuth::QueryToken { token: token.clone(), parameter: name.to_owned() })
        }
        (Proof::Signature | Proof::Token(_), _) => auth.clone(),
    };
    let handshakes =
        sender.handshakes.into_iter().map(|(rule, proof)| Handshake { rule, auth: checked_by(proof) }).collect();
    SourceAuth {
        auth,
        handshakes,
        success: sender.success,
        key: sender.key,
        largest_body_bytes: sender.largest_body_bytes,
    }
}

/// A sender that signs the time of its requests.
fn timed(
    checker: &Checker<'_>,
    at: &str,
    spec: &WebhookSecretSpec,
    sender: fn(Duration) -> Sender,
) -> (Accepted, Sender) {
    let secret = checker.accepted(at, "secret", &spec.secret_from, spec.previous_secret_from.as_ref());
    (secret, sender(spec.tolerance.map_or(FIVE_MINUTES, |it| it.0)))
}

/// The URL without its port, and with it.
fn signed_urls(checker: &Checker<'_>, at: &str, text: &str) -> Vec<String> {
    let Some(url) = http::url(checker, at, text) else { return Vec::new() };
    // A fragment has settings for Twilio, which neither sends nor signs it.
    if url.query().is_some() {
        checker.error_with_hint(at, "must not contain \"?\"", "remove that part: each request brings its query");
    }
    let (scheme, host, path) = (url.scheme(), url.host_str().unwrap_or_default(), url.path());
    let port = url.port_or_known_default().unwrap_or_default();
    vec![format!("{scheme}://{host}{path}"), format!("{scheme}://{host}:{port}{path}")]
}
