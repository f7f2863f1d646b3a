//! Reads when our own certificate expires, which rustls does not expose. Nothing here decides whom to trust.

use jiff::Timestamp;
use rustls::pki_types::{CertificateDer, pem::PemObject};

/// Returns when the first certificate in `pem` expires, or `None` if that cannot be read.
pub(super) fn not_after(pem: &str) -> Option<Timestamp> {
    let der = CertificateDer::from_pem_slice(pem.as_bytes()).ok()?;
    let (_, certificate) = x509_parser::parse_x509_certificate(&der).ok()?;
    Timestamp::from_second(certificate.validity().not_after.timestamp()).ok()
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
