//! Rules of `auth.hmac` and `signing.hmac`, which describe a signature with the same fields.

use std::time::Duration;

use queuebox_core::{
    settings::{Encoding, SignaturePayloadFormat, TimestampUnit},
    signature::{Algorithm, Part, Scheme, Timestamp},
};

use super::{Checker, http};
use crate::spec::auth::{HmacSigningSpec, HmacSpec};

/// The scheme of `auth.hmac`, which also has a tolerance.
pub(super) fn incoming(checker: &Checker<'_>, at: &str, spec: &HmacSpec, default_tolerance: Duration) -> Scheme {
    if spec.timestamp_tolerance.is_some() && spec.timestamp_header.is_none() {
        checker.warning(&format!("{at}.timestampTolerance"), "has no effect without timestampHeader");
    }
    let spec = spec.clone();
    let shared = HmacSigningSpec {
        secret_from: None,
        header_name: spec.header_name,
        algorithm: spec.algorithm,
        signature_prefix: spec.signature_prefix,
        timestamp_header: spec.timestamp_header,
        signature_payload_format: spec.signature_payload_format,
        signed_text: spec.signed_text,
        signature_encoding: spec.signature_encoding,
        secret_encoding: spec.secret_encoding,
        separator: spec.separator,
        timestamp_prefix: spec.timestamp_prefix,
        timestamp_unit: spec.timestamp_unit,
    };
    scheme(checker, at, &shared, Some(spec.timestamp_tolerance.map_or(default_tolerance, |it| it.0)))
}

pub(super) fn scheme(checker: &Checker<'_>, at: &str, spec: &HmacSigningSpec, tolerance: Option<Duration>) -> Scheme {
    let header = spec.header_name.clone().unwrap_or_else(|| "X-Signature".to_owned());
    let prefix = spec.signature_prefix.clone().unwrap_or_else(|| "sha256=".to_owned());
    let format = spec.signature_payload_format;
    checker.header_name(&format!("{at}.headerName"), &header);
    if let Some(name) = &spec.timestamp_header {
        checker.header_name(&format!("{at}.timestampHeader"), name);
    } else if format == Some(SignaturePayloadFormat::TimestampDotBody) {
        checker.error(&format!("{at}.signaturePayloadFormat"), "TimestampDotBody requires timestampHeader");
    }
    let about_time =
        [("timestampUnit", spec.timestamp_unit.is_some()), ("timestampPrefix", spec.timestamp_prefix.is_some())];
    for (field, _) in about_time.iter().filter(|(_, given)| *given && spec.timestamp_header.is_none()) {
        checker.warning(&format!("{at}.{field}"), "has no effect without timestampHeader");
    }
    let separator = spec.separator.as_ref().and_then(|text| text.chars().next());
    if let Some(separator) = separator {
        check_separator(checker, at, separator, [Some(&prefix), spec.timestamp_prefix.as_ref()]);
    }
    let shares_header = spec.timestamp_header.as_ref().is_some_and(|name| name.eq_ignore_ascii_case(&header));
    if shares_header && separator.is_some() != spec.timestamp_prefix.is_some() {
        checker.error(at, "separator and timestampPrefix must be set together if time and signature share a header");
    }
    checker
        .at_most_one(at, &[("signedText", spec.signed_text.is_some()), ("signaturePayloadFormat", format.is_some())]);
    let text = match &spec.signed_text {
        Some(template) => signed_text(checker, &format!("{at}.signedText"), template, spec),
        None if format == Some(SignaturePayloadFormat::Body) || spec.timestamp_header.is_none() => vec![Part::Body],
        None => vec![Part::Timestamp, Part::text("."), Part::Body],
    };
    Scheme {
        header,
        separator,
        prefix,
        encoding: spec.signature_encoding.unwrap_or(Encoding::Hex),
        algorithm: Algorithm::Hmac { hash: spec.algorithm.unwrap_or_default(), secret: spec.secret_encoding },
        timestamp: spec.timestamp_header.clone().map(|header| Timestamp {
            header,
            prefix: spec.timestamp_prefix.clone(),
            unit: spec.timestamp_unit.unwrap_or(TimestampUnit::Milliseconds),
            tolerance,
        }),
        text,
    }
}

/// A separator within an entry would cut it, and no request could match.
fn check_separator(checker: &Checker<'_>, at: &str, separator: char, prefixes: [Option<&String>; 2]) {
    let at = format!("{at}.separator");
    if separator != ' ' && (!separator.is_ascii_punctuation() || "+/=".contains(separator)) {
        checker.error(&at, "must be a space, or a punctuation mark other than +, / and =");
    } else if prefixes.into_iter().flatten().any(|prefix| prefix.contains(separator)) {
        checker.error(&at, "must not occur in signaturePrefix or timestampPrefix");
    }
}

fn signed_text(checker: &Checker<'_>, at: &str, template: &str, spec: &HmacSigningSpec) -> Vec<Part> {
    let parts = match Part::parse(template) {
        Ok(parts) => parts,
        Err(error) => {
            checker.error(at, error.to_string());
            return Vec::new();
        }
    };
    if !parts.contains(&Part::Body) {
        checker.error(at, "must contain {{ body }}, or one signature would be valid for every body");
    }
    if parts.contains(&Part::Timestamp) && spec.timestamp_header.is_none() {
        checker.error(at, "{{ timestamp }} requires timestampHeader");
    }
    for part in &parts {
        if let Part::Header(name) = part
            && !http::is_token(name)
        {
            checker.error(at, format!("invalid header name {name:?}"));
        }
    }
    parts
}
