//! Rules of URLs, paths, header names and authentication blocks.

use queuebox_core::settings::auth::OAuth2;
use url::Url;

use super::Checker;
use crate::{
    checked::OutboundAuth,
    spec::auth::{OAuth2Spec, OutboundAuthSpec},
};

/// A token of HTTP: what a header may be called.
pub(super) fn is_token(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte))
}

/// A value that a header can carry.
pub(super) fn is_header_value(text: &str) -> bool {
    text.chars().all(|character| character == '\t' || !character.is_control())
}

/// A segment that leads elsewhere, also percent-encoded.
fn has_dot_segment(path: &str) -> bool {
    path.split(['/', '\\']).any(|segment| {
        let segment = segment.to_ascii_lowercase().replace("%2e", ".");
        segment == "." || segment == ".."
    })
}

/// The path of an http source, or the base path.
pub(crate) fn check_route_path(checker: &Checker<'_>, at: &str, path: &str) {
    if path.is_empty() {
        return;
    }
    if path.contains(['?', '#']) || path.chars().any(|character| character.is_whitespace() || character.is_control()) {
        checker.error(at, "must not contain \"?\", \"#\" or spaces");
    }
    if !path.is_ascii() {
        let encoded = Url::parse("http://host").ok().map(|mut url| {
            url.set_path(path);
            url.path().to_owned()
        });
        checker.error_with_hint(
            at,
            "must be ASCII, because senders percent-encode other characters",
            &format!("use {}", encoded.unwrap_or_default()),
        );
    }
    if path.contains("//") || has_dot_segment(path) {
        checker.error(at, "must not contain empty, \".\" or \"..\" segments");
    }
    if path.contains(['{', '}']) {
        checker.error(at, "must not contain braces: paths have no placeholders");
    }
}

/// An absolute http or https URL (contract 13.3).
pub(crate) fn url(checker: &Checker<'_>, at: &str, text: &str) -> Option<Url> {
    if text.is_empty() {
        return None;
    }
    let fail = |message: &str| {
        checker.error(at, message);
        None
    };
    if !text.contains("://") {
        checker.error_with_hint(at, "must be an absolute URL", &format!("did you mean http://{text}?"));
        return None;
    }
    let Ok(url) = Url::parse(text) else { return fail("must be an absolute URL, such as https://host/path") };
    if !matches!(url.scheme(), "http" | "https") {
        return fail("must begin with http:// or https://");
    }
    if url.host_str().is_none_or(str::is_empty) {
        return fail("must contain a host");
    }
    if !url.username().is_empty() || url.password().is_some() {
        checker.error_with_hint(at, "must not contain credentials", "use auth.basic with passwordFrom");
        return None;
    }
    // The parser has resolved dot segments already, so they are looked for in the text.
    let path = text.splitn(4, '/').nth(3).unwrap_or_default();
    if has_dot_segment(path.split(['?', '#']).next().unwrap_or_default()) {
        return fail("must not contain \".\" or \"..\" segments");
    }
    if url.fragment().is_some_and(|fragment| !fragment.is_empty()) {
        checker.warning(at, "the part after \"#\" is not sent");
    }
    Some(url)
}

/// Checks the field `endpoint` of a cloud service, and returns it without a slash at its end.
pub(crate) fn endpoint(checker: &Checker<'_>, at: &str, text: &str) -> Option<String> {
    plain_url(checker, &format!("{at}.endpoint"), text).map(|url| url.as_str().trim_end_matches('/').to_owned())
}

pub(crate) fn plain_url(checker: &Checker<'_>, at: &str, text: &str) -> Option<Url> {
    if text.contains(['@', '?', '#']) {
        checker.error(at, "must not contain credentials or parameters");
        return None;
    }
    url(checker, at, text)
}

pub(crate) fn outbound_auth(checker: &Checker<'_>, at: &str, auth: Option<&OutboundAuthSpec>) -> Option<OutboundAuth> {
    let auth = auth?;
    checker.at_most_one(
        at,
        &[
            ("bearer", auth.bearer.is_some()),
            ("basic", auth.basic.is_some()),
            ("header", auth.header.is_some()),
            ("oauth2", auth.oauth2.is_some()),
            ("google", auth.google.is_some()),
        ],
    );
    let mut found = None;
    if let Some(it) = &auth.bearer {
        found = Some(OutboundAuth::Bearer(checker.reference(&format!("{at}.bearer.tokenFrom"), &it.token_from)));
    }
    if let Some(it) = &auth.basic {
        if it.username.contains(':') {
            checker.error(&format!("{at}.basic.username"), "must not contain a colon");
        }
        let password = checker.reference(&format!("{at}.basic.passwordFrom"), &it.password_from);
        found = Some(OutboundAuth::Basic { username: it.username.clone(), password });
    }
    if let Some(it) = &auth.header {
        let name = it.name.clone().unwrap_or_else(|| "Authorization".to_owned());
        checker.header_name(&format!("{at}.header.name"), &name);
        let value = checker.reference(&format!("{at}.header.valueFrom"), &it.value_from);
        found = Some(OutboundAuth::Header { name, value });
    }
    auth.oauth2.as_ref().and_then(|it| oauth2(checker, &format!("{at}.oauth2"), it)).or(found)
}

pub(crate) fn oauth2(checker: &Checker<'_>, at: &str, spec: &OAuth2Spec) -> Option<OutboundAuth> {
    let secret = checker.optional_reference(&format!("{at}.clientSecretFrom"), spec.client_secret_from.as_ref());
    let assertion =
        checker.optional_reference(&format!("{at}.clientAssertionFrom"), spec.client_assertion_from.as_ref());
    checker.exactly_one(at, &[("clientSecretFrom", secret.is_some()), ("clientAssertionFrom", assertion.is_some())]);
    if assertion.is_none() && spec.client_id.is_none() {
        checker.error(&format!("{at}.clientId"), "required");
    }
    if assertion.is_some() && spec.client_authentication.is_some() {
        checker.warning(&format!("{at}.clientAuthentication"), "has no effect with clientAssertionFrom");
    }
    Some(OutboundAuth::OAuth2(OAuth2 {
        token_url: url(checker, &format!("{at}.tokenUrl"), &spec.token_url)?,
        client_id: spec.client_id.clone().unwrap_or_default(),
        is_assertion: assertion.is_some(),
        client_secret: assertion.or(secret)?,
        scope: spec.scope.clone(),
        extra_params: spec.extra_params.clone().unwrap_or_default(),
        client_authentication: spec.client_authentication.unwrap_or_default(),
    }))
}
