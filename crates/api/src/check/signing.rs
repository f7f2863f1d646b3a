//! Rules of `http.signing` of a Destination.

use std::time::Duration;

use queuebox_core::{
    senders,
    settings::HeaderPrefix,
    signature::{Scheme, Signatures},
};
use url::Position;

use super::{Checker, hmac};
use crate::{
    checked::{Accepted, Signing},
    connectors::http::HttpUrl,
    spec::auth::{KnownSender, SigningSpec},
};

const AT: &str = "spec.http.signing";

/// Endpoints bring their own secrets, and get the standard signature unless the manifest names a method.
pub(crate) fn check(
    checker: &Checker<'_>,
    spec: Option<&SigningSpec>,
    url: Option<&HttpUrl>,
    has_endpoints: bool,
) -> Option<Signing> {
    let Some(spec) = spec.filter(|spec| **spec != SigningSpec::default()) else {
        return has_endpoints.then_some(Signing { signatures: Signatures::STANDARD, secrets: None });
    };
    check_methods(checker, spec, has_endpoints);
    let secrets = secrets(checker, spec, has_endpoints);
    let standard = spec.standard_webhooks.as_ref().map(|it| it.header_prefix.unwrap_or_default());
    let hmac = spec.hmac.iter().map(|it| hmac::scheme(checker, &format!("{AT}.hmac"), it, None)).collect();
    let mut signatures = Signatures { standard, hmac };
    if let Some(sender) = spec.like {
        add_those_of(sender, url, &mut signatures);
        if signatures.hmac.iter().any(Scheme::signs_query) && !matches!(url, Some(HttpUrl::Fixed(_))) {
            checker
                .error(&format!("{AT}.like"), "this sender signs the URL, so it needs http.url without placeholders");
        }
        if spec.previous_secret_from.is_some() && signatures.hmac.iter().any(|scheme| scheme.separator.is_none()) {
            let message = "the header of this sender has room for only one signature";
            checker.error_with_hint(&format!("{AT}.previousSecretFrom"), message, "remove it");
        }
    }
    for name in signatures.standard.into_iter().flat_map(HeaderPrefix::headers) {
        if signatures.headers().iter().filter(|it| it.eq_ignore_ascii_case(name)).count() > 1 {
            checker
                .error(&format!("{AT}.hmac"), format!("must not use the header {name}, which standardWebhooks sets"));
        }
    }
    Some(Signing { signatures, secrets })
}

fn check_methods(checker: &Checker<'_>, spec: &SigningSpec, has_endpoints: bool) {
    let mut exclusive = vec![("hmac", spec.hmac.is_some()), ("like", spec.like.is_some())];
    if !has_endpoints || spec.like == Some(KnownSender::Svix) {
        exclusive.insert(0, ("standardWebhooks", spec.standard_webhooks.is_some()));
    }
    checker.at_most_one(AT, &exclusive);
    if spec.like.is_none() && (spec.secret_from.is_some() || spec.previous_secret_from.is_some()) {
        let hint = "standardWebhooks and hmac have their own";
        checker.error_with_hint(AT, "secretFrom and previousSecretFrom require like", hint);
    }
}

fn secrets(checker: &Checker<'_>, spec: &SigningSpec, has_endpoints: bool) -> Option<Accepted> {
    let methods = [
        spec.standard_webhooks
            .as_ref()
            .map(|it| ("standardWebhooks", &it.secret_from, it.previous_secret_from.as_ref())),
        spec.hmac.as_ref().map(|it| ("hmac", &it.secret_from, None)),
        spec.like.map(|_| ("like", &spec.secret_from, spec.previous_secret_from.as_ref())),
    ];
    let mut secrets = None;
    for (method, secret, previous) in methods.into_iter().flatten() {
        let at = if method == "like" { AT.to_owned() } else { format!("{AT}.{method}") };
        match (secret, has_endpoints) {
            (Some(secret), false) => secrets = Some(checker.accepted(&at, "secret", secret, previous)),
            (None, false) => checker.error(&format!("{at}.secretFrom"), "required"),
            (None, true) if previous.is_none() => {}
            (_, true) => checker.error_with_hint(
                AT,
                "with endpointsFrom, each request is signed with the secret of its endpoint",
                &format!("remove the secrets of {method}"),
            ),
        }
    }
    secrets
}

/// Adds the signatures of a row of the table of senders.
fn add_those_of(sender: KnownSender, url: Option<&HttpUrl>, signatures: &mut Signatures) {
    let signed_url = match url {
        Some(HttpUrl::Fixed(url)) => &url[..Position::AfterPath],
        _ => "",
    };
    let row = match sender {
        KnownSender::Github => senders::github(),
        KnownSender::Meta => senders::meta(),
        KnownSender::Paddle => senders::paddle(Duration::ZERO),
        KnownSender::Shopify => senders::shopify(),
        KnownSender::Slack => senders::slack(Duration::ZERO),
        KnownSender::Stripe => senders::stripe(Duration::ZERO),
        KnownSender::Twilio => senders::twilio(&[signed_url.to_owned()]),
        // The standard signature also sets the header with the id, which this sender signs.
        KnownSender::Svix => {
            signatures.standard = Some(HeaderPrefix::Svix);
            return;
        }
    };
    signatures.hmac = row.into_signatures();
    // Only receivers have a tolerance. Without it, `queuebox diff` finds a scheme equal to its description in `hmac`.
    for timestamp in signatures.hmac.iter_mut().filter_map(|scheme| scheme.timestamp.as_mut()) {
        timestamp.tolerance = None;
    }
}
