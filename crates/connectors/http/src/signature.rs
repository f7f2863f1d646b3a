//! Signatures of webhooks, for checking and for signing.

use std::borrow::Cow;

use base64::{
    Engine as _,
    alphabet::STANDARD,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use hmac::{Hmac, KeyInit, Mac};
use queuebox_core::settings::{Encoding, HmacAlgorithm};
use sha1::Sha1;
use sha2::{Sha256, Sha512};

/// HMAC over the concatenated `parts`.
pub(crate) fn mac(algorithm: HmacAlgorithm, key: &[u8], parts: &[&[u8]]) -> Vec<u8> {
    match algorithm {
        HmacAlgorithm::HmacSha256 => sum::<Hmac<Sha256>>(key, parts),
        HmacAlgorithm::HmacSha512 => sum::<Hmac<Sha512>>(key, parts),
        HmacAlgorithm::HmacSha1 => sum::<Hmac<Sha1>>(key, parts),
    }
}

fn sum<M: Mac + KeyInit>(key: &[u8], parts: &[&[u8]]) -> Vec<u8> {
    // HMAC accepts keys of every length, so this error cannot occur. An empty result would match no signature.
    let Ok(mut mac) = <M as KeyInit>::new_from_slice(key) else { return Vec::new() };
    for part in parts {
        mac.update(part);
    }
    mac.finalize().into_bytes().to_vec()
}

/// Lower-case hexadecimal.
pub(crate) fn hex(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    bytes
        .iter()
        .flat_map(|byte| [DIGITS[usize::from(byte >> 4)], DIGITS[usize::from(byte & 15)]])
        .map(char::from)
        .collect()
}

/// Base64 with or without padding, since users copy secrets manually.
pub(crate) const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The key of a Standard Webhooks secret, with or without `whsec_`.
fn standard_webhooks_key(secret: &str) -> Option<Vec<u8>> {
    let secret = secret.trim();
    BASE64.decode(secret.strip_prefix("whsec_").unwrap_or(secret)).ok().filter(|key| !key.is_empty())
}

/// The key that a secret spells, or the form that the secret must have.
pub(crate) fn hmac_key(secret: &str, encoding: Option<Encoding>) -> Result<Cow<'_, [u8]>, &'static str> {
    let (key, form) = match encoding {
        None => return Ok(secret.as_bytes().into()),
        Some(Encoding::Hex) => (decode(Encoding::Hex, secret.trim().as_bytes()), "hexadecimal"),
        Some(Encoding::Base64) => (standard_webhooks_key(secret), "valid base64 (with or without whsec_)"),
    };
    key.filter(|key| !key.is_empty()).map(Cow::Owned).ok_or(form)
}

pub(crate) fn encode(encoding: Encoding, bytes: &[u8]) -> String {
    if encoding == Encoding::Hex { hex(bytes) } else { BASE64.encode(bytes) }
}

pub(crate) fn decode(encoding: Encoding, text: &[u8]) -> Option<Vec<u8>> {
    let digit = |byte: u8| u8::try_from(char::from(byte).to_digit(16)?).ok();
    match encoding {
        Encoding::Hex => text.chunks(2).map(|pair| Some((digit(pair[0])? << 4) | digit(*pair.get(1)?)?)).collect(),
        Encoding::Base64 => BASE64.decode(text).ok(),
    }
}

/// The value of one `v1` entry, without `v1,`.
pub(crate) fn standard_webhooks(key: &[u8], id: &[u8], timestamp: &[u8], body: &[u8]) -> String {
    BASE64.encode(mac(HmacAlgorithm::HmacSha256, key, &[id, b".", timestamp, b".", body]))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Test case 2 of RFC 4231.
    #[test]
    fn hmac_of_rfc_4231() {
        let parts: [&[u8]; 2] = [b"what do ya want ", b"for nothing?"];
        assert_eq!(
            hex(&mac(HmacAlgorithm::HmacSha256, b"Jefe", &parts)),
            "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843"
        );
        assert_eq!(
            hex(&mac(HmacAlgorithm::HmacSha512, b"Jefe", &parts)),
            "164b7a7bfcf819e2e395fbe73b56e0a387bd64222e831fd610270cd7ea2505549758bf75c05a994a6d034f65f8f0e6fdcaeab1a34d4a6b4b636e070a38bce737"
        );
    }
}
