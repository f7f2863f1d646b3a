//! Signatures of requests that QueueBox sends (contract 10.2): Standard Webhooks, an HMAC in any form that our own
//! sources can check, or both.

use std::{borrow::Cow, sync::Arc};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Uri, header};
use queuebox_core::{
    Class, Fault, Uuid,
    message::Format,
    ports::Delivery,
    settings::{Encoding, TimestampUnit},
    signature::{Algorithm, BODY_DIGEST_PARAMETER, Part, Scheme, Signatures},
};
use sha2::{Digest as _, Sha256};

use super::{secret_fault, values};
use crate::{Secret, query, signature, verify};

/// `Destination.spec.http.signing`, with the secrets of the manifest or of one endpoint.
#[derive(Debug, Clone)]
pub struct Signing {
    /// How requests are signed.
    pub signatures: Arc<Signatures>,
    /// The current secret.
    pub secret: Secret,
    /// Adds a second entry to each header that can have several, so that receivers can rotate at any time.
    pub previous: Option<Secret>,
}

/// The keys that one secret gives.
pub(super) struct Keys<'a> {
    pub standard: Option<Cow<'a, [u8]>>,
    pub hmac: Option<Cow<'a, [u8]>>,
}

impl<'a> Keys<'a> {
    /// The error is the form that the secret must have.
    pub fn of(signatures: &Signatures, secret: &'a str) -> Result<Self, &'static str> {
        let hmac = match signatures.hmac.first().map(|scheme| scheme.algorithm) {
            Some(Algorithm::Hmac { secret: encoding, .. }) => Some(signature::hmac_key(secret, encoding)?),
            _ => None,
        };
        // A secret that was made for the other signature need not be base64. Then both have the same key.
        let standard = |_| signature::hmac_key(secret, Some(Encoding::Base64)).or_else(|form| hmac.clone().ok_or(form));
        Ok(Self { standard: signatures.standard.map(standard).transpose()?, hmac })
    }
}

impl Signing {
    /// Adds the digest of the body to the query, if the signature covers other bodies than forms only in that way.
    pub(super) fn with_body_digest(&self, target: Uri, headers: &HeaderMap, body: &[u8]) -> Result<Uri, Fault> {
        let is_form = || {
            let content_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
            content_type.is_some_and(|it| queuebox_core::headers::has_prefix(it, "application/x-www-form-urlencoded"))
        };
        if !self.signatures.hmac.iter().any(Scheme::signs_query) || body.is_empty() || is_form() {
            return Ok(target);
        }
        query::append(target, Some(&format!("{BODY_DIGEST_PARAMETER}={}", signature::hex(&Sha256::digest(body)))))
    }

    /// Adds the signature headers. They replace headers of the row with the same names.
    pub(super) fn sign(
        &self,
        headers: &mut HeaderMap,
        id: &Uuid,
        query: Option<&str>,
        body: &[u8],
    ) -> Result<(), Fault> {
        let secrets: Result<Vec<_>, _> =
            std::iter::once(&self.secret).chain(&self.previous).map(Secret::current).collect();
        let secrets = secrets.map_err(|error| secret_fault(&error))?;
        let keys: Result<Vec<_>, _> = secrets.iter().map(|secret| Keys::of(&self.signatures, secret)).collect();
        let keys = keys.map_err(|form| secret_fault(&format!("http.signing: the secret is not {form}")))?;
        let now = jiff::Timestamp::now();
        if let Some(prefix) = self.signatures.standard {
            let (id, time) = (id.hyphenated().to_string(), now.as_second().to_string());
            let entry = |key| format!("v1,{}", signature::standard_webhooks(key, id.as_bytes(), time.as_bytes(), body));
            let entries: Vec<_> = keys.iter().filter_map(|it| it.standard.as_deref()).map(entry).collect();
            for (name, value) in prefix.headers().into_iter().zip([id, time, entries.join(" ")]) {
                set(headers, name, &value)?;
            }
        }
        self.signatures.hmac.iter().try_for_each(|scheme| sign_hmac(scheme, &keys, headers, now, query, body))
    }

    /// Fails if no request can be signed. A missing header concerns only the message that lacks it.
    pub(super) fn probe(&self) -> Result<(), Fault> {
        let signed = self.sign(&mut HeaderMap::new(), &Uuid::nil(), None, &[]);
        signed.or_else(|fault| if fault.class == Class::Refused { Ok(()) } else { Err(fault) })
    }

    pub(super) fn secrets(&self) -> Vec<Arc<str>> {
        values(std::iter::once(&self.secret).chain(&self.previous))
    }
}

/// Returns the body to sign. A forwarded webhook loses the spaces that a database adds to JSON, because many handlers
/// verify JSON that they have parsed and written again.
pub(super) fn body_of(delivery: &Delivery) -> Bytes {
    let is_forwarded = queuebox_core::headers::last(&delivery.headers, queuebox_core::headers::INBOX_ID).is_some();
    if is_forwarded && delivery.format == Format::Json {
        without_spaces(&delivery.payload)
    } else {
        delivery.payload.clone()
    }
}

/// Removes the white space outside of strings. A parser would also change numbers and escapes.
fn without_spaces(json: &[u8]) -> Bytes {
    let mut compact = Vec::with_capacity(json.len());
    let mut is_in_string = false;
    let mut bytes = json.iter().copied();
    while let Some(byte) = bytes.next() {
        if is_in_string || !byte.is_ascii_whitespace() {
            compact.push(byte);
        }
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => compact.extend(bytes.next()),
            _ => {}
        }
    }
    compact.into()
}

fn sign_hmac(
    scheme: &Scheme,
    keys: &[Keys<'_>],
    headers: &mut HeaderMap,
    now: jiff::Timestamp,
    query: Option<&str>,
    body: &[u8],
) -> Result<(), Fault> {
    let Algorithm::Hmac { hash, .. } = scheme.algorithm else {
        return Err(secret_fault(&"http.signing: must be an HMAC"));
    };
    let (mut time, mut entries) = (String::new(), Vec::new());
    if let Some(rule) = &scheme.timestamp {
        time = if rule.unit == TimestampUnit::Seconds { now.as_second() } else { now.as_millisecond() }.to_string();
        let entry = format!("{}{time}", rule.prefix.as_deref().unwrap_or_default());
        if scheme.separator.is_some() && rule.header.eq_ignore_ascii_case(&scheme.header) {
            entries.push(entry);
        } else {
            set(headers, &rule.header, &entry)?;
        }
    }
    let query_and_form = if scheme.signs_query() {
        verify::query_and_form(verify::Request { query, headers, body, now })
            .map_err(|error| Fault::refused("url", format!("http.signing: {error}")))?
    } else {
        String::new()
    };
    let mut text = Vec::with_capacity(scheme.text.len());
    for part in &scheme.text {
        text.push(match part {
            Part::Text(text) => text.as_bytes(),
            Part::Timestamp => time.as_bytes(),
            Part::Body => body,
            Part::Header(name) => headers.get(name).map(HeaderValue::as_bytes).ok_or_else(|| {
                Fault::refused("header", format!("http.signing.hmac.signedText: the request has no header {name}"))
            })?,
            Part::QueryAndForm => query_and_form.as_bytes(),
        });
    }
    let count = if scheme.separator.is_some() { keys.len() } else { 1 };
    for key in keys.iter().take(count).filter_map(|it| it.hmac.as_deref()) {
        entries.push(format!(
            "{}{}",
            scheme.prefix,
            signature::encode(scheme.encoding, &signature::mac(hash, key, &text))
        ));
    }
    set(headers, &scheme.header, &entries.join(&String::from_iter(scheme.separator)))
}

fn set(headers: &mut HeaderMap, name: &str, text: &str) -> Result<(), Fault> {
    let (Ok(parsed), Ok(value)) = (HeaderName::try_from(name), HeaderValue::from_str(text)) else {
        return Err(secret_fault(&format!(
            "http.signing: the signature contains a character that is not allowed in header {name}; check signaturePrefix"
        )));
    };
    headers.insert(parsed, value);
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_spaces_between_values_are_removed() {
        let compact = super::without_spaces(br#" {"a \" b": ["\\", " ", 1.10], "\u00eb": 12345678901234567890}"#);
        assert_eq!(compact, r#"{"a \" b":["\\"," ",1.10],"\u00eb":12345678901234567890}"#);
    }
}
