//! Rules of `http.handshakes` of a Source.

use queuebox_core::{
    handshake::{Field, Method, Response, Rule, Value},
    headers::SECRET_HEADERS,
    signature::Algorithm,
};

use super::{Checker, inbound_auth::query_token};
use crate::{
    checked::{Handshake, InboundAuth},
    spec::handshake::HandshakeSpec,
};

/// Checks the handshakes of a Source whose events must pass `source_auth`.
pub(crate) fn all(checker: &Checker<'_>, specs: &[HandshakeSpec], source_auth: Option<&InboundAuth>) -> Vec<Handshake> {
    let mut handshakes = Vec::new();
    for (index, spec) in specs.iter().enumerate() {
        let at = format!("spec.http.handshakes[{index}]");
        let skips_auth = spec.skip_auth == Some(true);
        checker.at_most_one(&at, &[("skipAuth", skips_auth), ("queryToken", spec.query_token.is_some())]);
        let auth = match &spec.query_token {
            Some(token) => Some(query_token(checker, &format!("{at}.queryToken"), token)),
            None if skips_auth => None,
            None => source_auth.cloned(),
        };
        let Some(rule) = rule(checker, &at, spec) else { continue };
        let handshake = Handshake { rule, auth };
        check_method(checker, &at, &handshake);
        check_signatures(checker, &at, &handshake);
        for field in handshake.rule.fields() {
            if let Field::Header(name) = field {
                checker.header_name(&at, name);
            }
            if is_credential(field, source_auth) || is_credential(field, handshake.auth.as_ref()) {
                checker.error(&at, "must not read a header or parameter that has a credential");
            }
        }
        handshakes.push(handshake);
    }
    handshakes
}

fn rule(checker: &Checker<'_>, at: &str, spec: &HandshakeSpec) -> Option<Rule> {
    let responses = [("responseText", spec.response_text.is_some()), ("responseJson", spec.response_json.is_some())];
    checker.at_most_one(at, &responses);
    let condition = |(name, wanted): (&String, &String)| {
        let field = Field::parse(name).map_err(|error| checker.error(&format!("{at}.when"), error)).ok()?;
        Some((field, (wanted != "*").then(|| wanted.clone())))
    };
    let value = |field: &str, text: &str| {
        Value::parse(text).map_err(|error| checker.error(&format!("{at}.{field}"), error)).ok()
    };
    let member = |(name, text): (&String, &String)| Some((name.clone(), value(&format!("responseJson.{name}"), text)?));
    let conditions: Option<Vec<_>> = spec.when.iter().flatten().map(condition).collect();
    let response = match (&spec.response_text, &spec.response_json) {
        (Some(text), _) => Response::Text(value("responseText", text)?),
        (None, Some(members)) => Response::Json(members.iter().map(member).collect::<Option<_>>()?),
        (None, None) => Response::EMPTY,
    };
    Some(Rule { method: spec.method.unwrap_or_default(), conditions: conditions?, response })
}

fn check_method(checker: &Checker<'_>, at: &str, Handshake { rule, auth }: &Handshake) {
    if rule.method == Method::Post {
        if rule.fields().next().is_none() {
            checker.error_with_hint(at, "matches every event, so none would be stored", "set when, or another method");
        }
        return;
    }
    if rule.fields().any(Field::is_in_body) {
        checker.error(at, "reads the body, which only POST has");
    }
    if rule.method == Method::Head && rule.response != Response::EMPTY {
        checker.error_with_hint(at, "the response to HEAD has no body", "remove responseText and responseJson");
    }
    if matches!(auth, Some(InboundAuth::Signature { .. })) {
        checker.warning(at, "needs a signature, which few senders add without a body (set skipAuth or queryToken)");
    }
}

/// A stranger who could choose the text of an HMAC could have any event signed.
fn check_signatures(checker: &Checker<'_>, at: &str, handshake: &Handshake) {
    let is_signed = matches!(&handshake.auth, Some(InboundAuth::Signature { schemes, .. })
        if schemes.iter().all(|scheme| matches!(scheme.algorithm, Algorithm::Hmac { .. })));
    for value in handshake.rule.values() {
        match value {
            Value::Hmac(_) if !is_signed => checker.error_with_hint(
                at,
                "{{ hmac … }} needs a request that is verified by its own HMAC",
                "set http.auth.hmac, and remove skipAuth and queryToken",
            ),
            Value::Hmac(field) if !matches!(field, Field::Body(_)) => {
                checker.error(at, "{{ hmac … }} takes only body.PATH, which the signature of the request covers");
            }
            _ => {}
        }
    }
}

fn is_credential(field: &Field, auth: Option<&InboundAuth>) -> bool {
    match (field, auth) {
        (Field::Query(name), Some(InboundAuth::QueryToken { parameter, .. })) => name == parameter,
        (Field::Header(name), _) => {
            let own = auth.map(InboundAuth::headers).unwrap_or_default();
            own.into_iter().chain(SECRET_HEADERS).any(|secret| secret.eq_ignore_ascii_case(name))
        }
        _ => false,
    }
}
