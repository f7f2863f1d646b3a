//! Reads when our own certificate expires, which rustls does not expose. Nothing here decides whom to trust.

use jiff::Timestamp;
use rustls::pki_types::{CertificateDer, pem::PemObject};

const SEQUENCE: u8 = 0x30;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;

/// Returns when the first certificate in `pem` expires (RFC 5280, section 4.1), or `None` if that cannot be read.
pub(super) fn not_after(pem: &str) -> Option<Timestamp> {
    let der = CertificateDer::from_pem_slice(pem.as_bytes()).ok()?;
    let (_, certificate) = elements(&der).next()?;
    let (_, fields) = elements(certificate).next()?;
    // The first three sequences among the fields are the signature algorithm, the issuer and the validity.
    let (_, validity) = elements(fields).filter(|(tag, _)| *tag == SEQUENCE).nth(2)?;
    let (tag, time) = elements(validity).nth(1)?;
    let time = std::str::from_utf8(time).ok()?;
    // A year with two digits lies between 1950 and 2049.
    let century = match tag {
        UTC_TIME if time < "50" => "20",
        UTC_TIME => "19",
        GENERALIZED_TIME => "",
        _ => return None,
    };
    let (date, clock) = time.split_at_checked(time.len().checked_sub("HHMMSSZ".len())?)?;
    format!("{century}{date}T{clock}").parse().ok()
}

/// Iterates over the tags and contents of consecutive DER elements, and stops at an incomplete one.
fn elements(mut der: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    std::iter::from_fn(move || {
        let (&[tag, first], rest) = der.split_first_chunk::<2>()?;
        // From 0x80 on, the first byte of a length says how many bytes of the length follow.
        let (length, rest) = if first < 0x80 {
            (usize::from(first), rest)
        } else {
            let (bytes, rest) = rest.split_at_checked(usize::from(first - 0x80))?;
            (bytes.iter().fold(0_usize, |length, byte| (length << 8) | usize::from(*byte)), rest)
        };
        let (content, rest) = rest.split_at_checked(length)?;
        der = rest;
        Some((tag, content))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn certificate_until(year: i32) -> String {
        let mut params = rcgen::CertificateParams::default();
        params.not_after = rcgen::date_time_ymd(year, 3, 4);
        params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem()
    }

    #[test]
    fn expiry_is_that_of_the_first_certificate_in_both_time_formats() {
        for year in [1999, 2020, 2049, 2050, 4096] {
            let chain = [certificate_until(year), certificate_until(2001)].concat();
            assert_eq!(not_after(&chain).unwrap().to_string(), format!("{year}-03-04T00:00:00Z"));
        }
    }

    #[test]
    fn unreadable_certificate_has_no_expiry() {
        assert_eq!(not_after("no certificate"), None);
        assert_eq!(not_after("-----BEGIN CERTIFICATE-----\nMIIB/zCC\n-----END CERTIFICATE-----\n"), None);
    }
}
