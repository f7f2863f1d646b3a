//! Keeps the token in a request's URL out of its message.
//!
//! Leaving out the parameter is not enough. Proxies repeat the URL in headers such as `X-Original-URI`, and some senders
//! repeat it in the body.

use percent_encoding::percent_decode_str;
use queuebox_core::{
    headers::RECEIVED_QUERY,
    ports::Received,
    signature::{BODY_DIGEST_PARAMETER, Scheme},
    standard_headers::is_stale_digest,
};
use url::form_urlencoded;

use super::{Handshake, HttpSource};
use crate::{
    auth::{InboundAuth, query_token},
    query::{self, Parameter},
};

/// A shorter token may occur in a message by chance, so it is masked only after the name of its parameter.
const UNIQUE_BYTES_MIN: usize = 16;

/// Gives a message its query if the source stores it, and masks the tokens of that query everywhere in the message.
pub(super) fn apply_query(source: &HttpSource, query: Option<&str>, received: &mut Received) {
    let checks = || source.auth.iter().chain(source.handshakes.iter().filter_map(Handshake::auth));
    let stored =
        query::without(query.filter(|_| source.settings.stores_query), |name| checks().any(|it| belongs_to(it, name)));
    received.set_origin(RECEIVED_QUERY, &stored);
    for auth in checks() {
        if let InboundAuth::QueryToken { token, parameter } = auth
            && let Ok(given) = query_token(token, parameter, query)
        {
            mask(received, given);
        }
    }
}

/// Whether a parameter is a part of the check, and not of the message.
fn belongs_to(auth: &InboundAuth, name: &str) -> bool {
    match auth {
        InboundAuth::QueryToken { parameter, .. } => name == parameter,
        InboundAuth::Signature { schemes, .. } => {
            name == BODY_DIGEST_PARAMETER && schemes.iter().any(Scheme::signs_query)
        }
        InboundAuth::Bearer(_) | InboundAuth::ApiKey { .. } | InboundAuth::Basic { .. } => false,
    }
}

fn mask(received: &mut Received, token: Parameter<'_>) {
    let prefixes = if token.value().len() < UNIQUE_BYTES_MIN {
        ["=", "%3D", "%3d", r"\u003d"].map(|equals| format!("{}{equals}", token.name())).to_vec()
    } else {
        vec![String::new()]
    };
    for spelling in spellings(token) {
        for prefix in &prefixes {
            // The length stays, because a binary body may depend on it.
            let masked = format!("{prefix}{}", "*".repeat(spelling.len()));
            replace(received, &format!("{prefix}{spelling}"), &masked);
        }
    }
}

/// The token as it is written in the URL and decoded, each also as a form and as JSON may escape it.
fn spellings(token: Parameter<'_>) -> Vec<String> {
    let written = token.written_value();
    let mut all = Vec::new();
    for text in [written.into(), percent_decode_str(written).decode_utf8_lossy(), token.value()] {
        let encoded: String = form_urlencoded::byte_serialize(text.as_bytes()).collect();
        all.push(with_lower_case_escapes(&encoded));
        all.push(encoded);
        all.push(text.replace('/', r"\/"));
        all.push(text.into_owned());
    }
    // An escaped spelling comes before the plain one that it may contain.
    all.sort_by_cached_key(|text| (std::cmp::Reverse(text.len()), text.clone()));
    all.dedup();
    all
}

/// Turns `%2F` into `%2f`, as some proxies write it.
fn with_lower_case_escapes(encoded: &str) -> String {
    let mut text = encoded.to_owned();
    for (at, _) in encoded.match_indices('%') {
        if let Some(digits) = text.get_mut(at + 1..at + 3) {
            digits.make_ascii_lowercase();
        }
    }
    text
}

fn replace(received: &mut Received, secret: &str, masked: &str) {
    let texts = received.headers.iter_mut().flat_map(|(name, value)| [name, value]).chain(&mut received.correlation_id);
    for text in texts.filter(|text| text.contains(secret)) {
        *text = text.replace(secret, masked);
    }
    if received.body.utf8_chunks().any(|chunk| chunk.valid().contains(secret)) {
        let mut body = Vec::with_capacity(received.body.len());
        for chunk in received.body.utf8_chunks() {
            body.extend_from_slice(chunk.valid().replace(secret, masked).as_bytes());
            body.extend_from_slice(chunk.invalid());
        }
        received.body = body.into();
        received.headers.retain(|(name, _)| !is_stale_digest(name, []));
    }
}
