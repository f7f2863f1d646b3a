//! The secrets in the row of a customer's endpoint: its keys, its own headers, and the login in its URL.
//!
//! No error quotes any of them, not even the name of an invalid header, which may be a whole line with its value.

use std::sync::Arc;

use base64::Engine as _;
use percent_encoding::percent_decode_str;
use queuebox_core::{
    Fault,
    headers::{self, is_hop_by_hop},
    ports::endpoints::{Endpoint, JSON_MAX, SECRET_MAX},
    settings::Encoding,
    signature::{Part, Signatures},
    standard_headers::Protocol,
};
use url::Url;

use super::{Signing, signing::Keys};
use crate::{
    Secret,
    signature::{self, BASE64},
};

const HEADERS_MAX: usize = 64;
const HEADER_BYTES_MAX: usize = 16 << 10;
/// Standard Webhooks asks for keys of at least this length.
const KEY_BYTES_MIN: usize = 24;

fn bad_row(code: &'static str, column: &str, problem: &str) -> Fault {
    Fault::transient(code, format!("the {column} of the endpoint {problem}")).tripping()
}

pub(super) fn signing(signatures: &Arc<Signatures>, row: &Endpoint) -> Result<Signing, Fault> {
    let checked = |column, text: &str| match Keys::of(signatures, text) {
        _ if text.len() > SECRET_MAX => {
            Err(bad_row("endpoint_secret", column, &format!("must have at most {SECRET_MAX} bytes")))
        }
        Err(form) => Err(bad_row("endpoint_secret", column, &format!("must be {form}"))),
        Ok(_) if text.is_empty() => Err(bad_row("endpoint_secret", column, "must not be empty")),
        Ok(_) => Ok(Secret::fixed(text)),
    };
    Ok(Signing {
        signatures: signatures.clone(),
        secret: checked("secret", &row.secret)?,
        previous: row.previous_secret.as_deref().map(|text| checked("previous_secret", text)).transpose()?,
    })
}

/// The headers that an endpoint adds to its requests.
#[derive(Default)]
pub(super) struct OwnHeaders {
    /// A later one replaces an earlier one.
    pub headers: Vec<(String, String)>,
    /// What a response may repeat of them.
    pub secrets: Vec<Arc<str>>,
}

impl OwnHeaders {
    /// Also takes the login out of the `url`.
    pub fn of(row: &Endpoint, url: &mut Url) -> Result<Self, Fault> {
        if row.headers.as_ref().is_some_and(|json| json.len() > JSON_MAX) {
            return Err(bad_row("endpoint_headers", "headers", &format!("must have at most {JSON_MAX} bytes as JSON")));
        }
        let mut own = Self::default();
        if !url.username().is_empty() || url.password().is_some() {
            let login =
                [url.username(), url.password().unwrap_or_default()].map(|it| Vec::from_iter(percent_decode_str(it)));
            own.headers.push(("Authorization".to_owned(), format!("Basic {}", BASE64.encode(login.join(&b':')))));
            own.secrets.extend(login.iter().map(|it| Arc::from(String::from_utf8_lossy(it))));
            remove_login(url);
        }
        own.headers.extend(column(row)?.into_iter().filter(|(name, _)| !is_hop_by_hop(name)));
        for (_, value) in &own.headers {
            // A token may be repeated without its scheme.
            own.secrets.extend([value.trim()].into_iter().chain(value.split_whitespace().next_back()).map(Arc::from));
        }
        Ok(own)
    }
}

pub(super) fn remove_login(url: &mut Url) {
    // These fail only for a URL that cannot have a login.
    let _ = (url.set_username(""), url.set_password(None));
}

fn column(row: &Endpoint) -> Result<Vec<(String, String)>, Fault> {
    let bad = |problem| bad_row("endpoint_headers", "headers", problem);
    let text = row.headers.as_deref().unwrap_or_default().trim();
    if text.len() > HEADER_BYTES_MAX {
        return Err(bad("must have at most 16 KiB"));
    }
    let all = headers::parse(text).map_err(|_| bad("must be a JSON object of strings"))?;
    if all.len() > HEADERS_MAX {
        return Err(bad("must be at most 64"));
    }
    if all.iter().any(|(name, value)| super::headers::parse(name, value).is_err()) {
        return Err(bad("have a name or value that HTTP does not allow"));
    }
    Ok(all)
}

/// What `queuebox doctor` says about the secrets and headers of a row. `taken` has the headers that the manifest sets.
pub fn examine_endpoint(signatures: &Signatures, taken: &[&str], row: &Endpoint) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Err(fault) = signing(&Arc::new(signatures.clone()), row) {
        warnings.push(fault.whole().to_owned());
    } else if let Ok(Keys { standard, hmac }) = Keys::of(signatures, &row.secret) {
        if standard.iter().chain(&hmac).any(|key| key.len() < KEY_BYTES_MIN) {
            warnings.push(format!("the secret is too short: a key should have at least {KEY_BYTES_MIN} bytes"));
        }
        if standard.is_some() && signature::hmac_key(&row.secret, Some(Encoding::Base64)).is_err() {
            warnings
                .push("the secret is not base64, so libraries of Standard Webhooks need it as a raw key".to_owned());
        }
    }
    let standard = Vec::from_iter(Protocol::Http.headers().map(|it| it.name));
    let ours = [&standard, taken, &signatures.headers()].concat();
    let is_ours = |name: &String| is_hop_by_hop(name) || ours.iter().any(|it| it.eq_ignore_ascii_case(name));
    let own = column(row).inspect_err(|fault| warnings.push(fault.whole().to_owned())).unwrap_or_default();
    for name in own.iter().map(|(name, _)| name.to_lowercase()).filter(is_ours) {
        warnings.push(format!("an endpoint cannot set the header {name}, so that is ignored"));
    }
    for part in signatures.hmac.iter().flat_map(|scheme| &scheme.text) {
        if let Part::Header(name) = part
            && !ours.iter().chain(&["host", "user-agent", "content-type"]).any(|it| it.eq_ignore_ascii_case(name))
            && headers::last(&own, name).is_none()
        {
            warnings.push(format!("signedText needs the header {name}, and messages without it become dead letters"));
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use queuebox_core::{
        ports::endpoints::Topics,
        signature::{Algorithm, Scheme},
    };

    use super::*;

    #[test]
    fn a_signed_header_that_nothing_sets_is_a_warning() {
        let scheme = Scheme {
            header: "X-Signature".to_owned(),
            separator: None,
            prefix: String::new(),
            encoding: Encoding::Hex,
            algorithm: Algorithm::Hmac { hash: Default::default(), secret: None },
            timestamp: None,
            text: ["X-Message-Id", "X-Own", "X-Fixed", "X-Mesage-Id"].map(|it| Part::Header(it.to_owned())).into(),
        };
        let row = Endpoint {
            id: "1".to_owned(),
            tenant: "acme".to_owned(),
            url: String::new(),
            secret: "k".repeat(KEY_BYTES_MIN),
            previous_secret: None,
            topics: Topics::All,
            disabled_for: None,
            headers: Some(r#"{"x-own": "1"}"#.to_owned()),
        };
        let warnings = examine_endpoint(&Signatures { standard: None, hmac: vec![scheme] }, &["x-fixed"], &row);
        assert!(matches!(&warnings[..], [only] if only.contains("X-Mesage-Id")), "{warnings:?}");
    }
}
