//! Gives a request the credential that one of our own Sources requires, for `queuebox send --source`.

use std::sync::Arc;

use base64::Engine as _;
use http::{HeaderMap, HeaderName, HeaderValue, Uri};
use queuebox_core::{
    Uuid,
    signature::{Algorithm, Part, Scheme, Signatures},
};
use url::Url;

use super::Signing;
use crate::{
    InboundAuth, Secret,
    signature::{BASE64, hmac_key},
};

/// Adds the credential of `auth` to the URL or to the headers.
///
/// # Errors
/// The secret is missing or invalid, only the real sender can sign, or `headers` has a credential already.
pub fn add_credential(auth: &InboundAuth, url: &mut Url, headers: &mut HeaderMap, body: &[u8]) -> Result<(), String> {
    match auth {
        InboundAuth::Bearer(token) => add(headers, "Authorization", &format!("Bearer {}", value(&token.current)?)),
        InboundAuth::ApiKey { key, header } => add(headers, header, &value(&key.current)?),
        InboundAuth::Basic { username, password } => {
            let login = BASE64.encode(format!("{username}:{}", value(&password.current)?));
            add(headers, "Authorization", &format!("Basic {login}"))
        }
        InboundAuth::QueryToken { token, parameter } => {
            url.query_pairs_mut().append_pair(parameter, &value(&token.current)?);
            Ok(())
        }
        InboundAuth::Signature { secret, schemes } => {
            sign(schemes.first().ok_or("it has no signature")?, &secret.current, url, headers, body)
        }
    }
}

fn sign(scheme: &Scheme, secret: &Secret, url: &mut Url, headers: &mut HeaderMap, body: &[u8]) -> Result<(), String> {
    let Algorithm::Hmac { secret: encoding, .. } = scheme.algorithm else {
        return Err("it has only the public key, so only the real sender can sign".to_owned());
    };
    hmac_key(&value(secret)?, encoding).map_err(|form| format!("the secret is not {form}"))?;
    let signatures = Signatures { standard: None, hmac: vec![scheme.clone()] };
    let own_headers = signatures.headers();
    own_headers.iter().try_for_each(|name| must_be_absent(headers, name))?;
    for part in &scheme.text {
        // Such a header has the id of the request.
        if let Part::Header(name) = part
            && !headers.contains_key(name)
            && !own_headers.iter().any(|own| own.eq_ignore_ascii_case(name))
        {
            add(headers, name, &Uuid::new_v4().to_string())?;
        }
    }
    let signing = Signing { signatures: Arc::new(signatures), secret: secret.clone(), previous: None };
    let target = Uri::try_from(url.as_str()).map_err(|error| format!("invalid URL: {error}"))?;
    let target = signing.with_body_digest(target, headers, body).map_err(|fault| fault.whole().to_owned())?;
    url.set_query(target.query());
    signing.sign(headers, &Uuid::nil(), target.query(), body).map_err(|fault| fault.whole().to_owned())
}

fn value(secret: &Secret) -> Result<Arc<str>, String> {
    secret.current().map_err(|error| error.to_string())
}

fn must_be_absent(headers: &HeaderMap, name: &str) -> Result<(), String> {
    if headers.contains_key(name) {
        return Err(format!("the header {name} belongs to its credential, so you cannot set it"));
    }
    Ok(())
}

fn add(headers: &mut HeaderMap, name: &str, text: &str) -> Result<(), String> {
    must_be_absent(headers, name)?;
    let (Ok(parsed), Ok(value)) = (HeaderName::try_from(name), HeaderValue::from_str(text)) else {
        return Err(format!("the secret contains a character that is not allowed in the header {name}"));
    };
    headers.insert(parsed, value);
    Ok(())
}
