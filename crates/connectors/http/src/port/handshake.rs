//! Requests with which a sender tests a URL. They are answered, and never stored.
//!
//! Invariants:
//! - A response is plain text or JSON, never HTML.
//! - A response has a signature only if the request has a valid one.

use queuebox_core::{
    handshake::{Field, Method, Response, Rule, Value},
    json::raw,
};
use serde_json::value::RawValue;
use url::form_urlencoded;

use super::answer::Answer;
use crate::{
    auth::{AuthError, Authenticator, InboundAuth, Request, refused},
    verify::countersign,
};

/// One way in which the sender of a source tests its URL.
#[derive(Debug, Clone)]
pub struct Handshake {
    rule: Rule,
    authenticator: Option<Authenticator>,
}

impl Handshake {
    /// A request that matches `rule` must pass `auth`, instead of the check of the source.
    pub fn new(rule: Rule, auth: Option<InboundAuth>) -> Self {
        Self { rule, authenticator: auth.map(Authenticator::new) }
    }

    pub(super) fn auth(&self) -> Option<&InboundAuth> {
        self.authenticator.as_ref().map(Authenticator::auth)
    }

    /// Whether a request is this handshake.
    pub(super) fn matches(&self, method: &http::Method, request: Request<'_>) -> bool {
        let wanted_method = match self.rule.method {
            Method::Post => http::Method::POST,
            Method::Get => http::Method::GET,
            Method::Head => http::Method::HEAD,
        };
        *method == wanted_method
            && !self.has_other_form_fields(request.body)
            && self.rule.conditions.iter().all(|(field, wanted)| wanted.is_none() || read(field, request) == *wanted)
            && self.rule.fields().all(|field| read(field, request).is_some())
    }

    /// A rule about a form names all of its fields. Otherwise an event whose text contains `&name=value&` would be lost.
    fn has_other_form_fields(&self, body: &[u8]) -> bool {
        let is_named = |name: &str| self.rule.fields().any(|field| matches!(field, Field::Form(own) if own == name));
        self.rule.fields().any(|field| matches!(field, Field::Form(_)))
            && !form_urlencoded::parse(body).all(|(name, _)| is_named(&name))
    }

    /// Verifies a request that matches, and returns its response.
    pub(super) fn respond(&self, request: Request<'_>) -> Result<Answer, AuthError> {
        if let Some(authenticator) = &self.authenticator {
            authenticator.check_request(request)?;
        }
        Ok(match &self.rule.response {
            Response::Text(value) => {
                Answer::Handshake { content_type: "text/plain; charset=utf-8", body: self.render(value, request)? }
            }
            Response::Json(members) => {
                let mut object = serde_json::Map::new();
                for (name, value) in members {
                    object.insert(name.clone(), self.render(value, request)?.into());
                }
                Answer::Handshake {
                    content_type: "application/json",
                    body: serde_json::Value::from(object).to_string(),
                }
            }
        })
    }

    fn render(&self, value: &Value, request: Request<'_>) -> Result<String, AuthError> {
        match (value, self.auth()) {
            (Value::Fixed(text), _) => Ok(text.clone()),
            (Value::Echo(field), _) => Ok(read(field, request).unwrap_or_default()),
            (Value::Hmac(field), Some(InboundAuth::Signature { secret, schemes })) => {
                countersign(schemes, secret, request, &read(field, request).unwrap_or_default())
            }
            (Value::Hmac(_), _) => Err(refused("the handshake must be signed")),
        }
    }
}

fn read(field: &Field, request: Request<'_>) -> Option<String> {
    match field {
        Field::Query(name) => in_form(request.query?.as_bytes(), name),
        Field::Form(name) => in_form(request.body, name),
        Field::Header(name) => request.headers.get(name).map(|value| super::text(value.as_bytes())),
        Field::Body(path) => in_json(request.body, path),
    }
}

fn in_form(form: &[u8], wanted: &str) -> Option<String> {
    form_urlencoded::parse(form).find(|(name, _)| name == wanted).map(|(_, value)| value.into_owned())
}

/// The text of the string, number or boolean at `path`.
fn in_json(body: &[u8], path: &str) -> Option<String> {
    let mut value: &RawValue = serde_json::from_slice(body).ok()?;
    for step in path.split('.') {
        value = raw::member(value, step).or_else(|| raw::element(value, step.parse().ok()?))?;
    }
    match value.get().as_bytes().first()? {
        b'"' => serde_json::from_str(value.get()).ok(),
        b'{' | b'[' | b'n' => None,
        _ => Some(value.get().to_owned()),
    }
}
