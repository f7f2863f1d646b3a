//! TLS at the two ends of a bridge.

use std::sync::Arc;

use tokio_rustls::rustls::{
    ClientConfig, DigitallySignedStruct, Error, RootCertStore, ServerConfig, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor,
    },
    crypto::{
        WebPkiSupportedAlgorithms,
        aws_lc_rs::{default_provider, sign::any_supported_type},
        verify_tls12_signature, verify_tls13_signature,
    },
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject as _},
    server::ParsedCertificate,
    sign::{CertifiedKey, SingleCertAndKey},
};

use crate::server::{Credentials, TlsMode};

/// What stands before the 32 bytes of an Ed25519 key in PKCS #8 (RFC 8410).
const KEY_START: [u8; 16] = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];
/// A certificate up to its public key of 44 bytes: version 3, serial number 1, and no algorithm, issuer, validity or subject.
const CERTIFICATE_START: [u8; 20] = [0x30, 67, 0x30, 60, 0xa0, 3, 2, 1, 2, 2, 1, 1, 0x30, 0, 0x30, 0, 0x30, 0, 0x30, 0];
/// The rest of it: no algorithm, and no signature.
const CERTIFICATE_END: [u8; 5] = [0x30, 0, 3, 1, 0];

/// Makes a new key. The driver reads nothing else from the certificate.
pub(super) fn towards_driver() -> Result<ServerConfig, Error> {
    let (provider, mut secret) = (default_provider(), [0; 32]);
    provider.secure_random.fill(&mut secret)?;
    let key = PrivateKeyDer::Pkcs8([&KEY_START[..], &secret].concat().into());
    let public = any_supported_type(&key)?.public_key().map(|public| public.to_vec()).unwrap_or_default();
    let certificate = [&CERTIFICATE_START[..], &public, &CERTIFICATE_END].concat();
    let builder = ServerConfig::builder_with_provider(provider.into()).with_safe_default_protocol_versions()?;
    builder.with_no_client_auth().with_single_cert(vec![certificate.into()], key)
}

/// The client's own certificate is not parsed, so it may have version 1 too. No error quotes the key.
pub(super) fn towards_server(mode: TlsMode, credentials: &Credentials) -> Result<ClientConfig, String> {
    let builder = ClientConfig::builder_with_provider(default_provider().into()).with_safe_default_protocol_versions();
    let builder = builder
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Verifier::new(mode, credentials.ca.as_deref())?));
    let (Some(cert), Some(key)) = (&credentials.cert, &credentials.key) else {
        return Ok(builder.with_no_client_auth());
    };
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(cert.as_bytes()).collect();
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).ok().and_then(|key| any_supported_type(&key).ok());
    let (chain, key) = chain.ok().zip(key).ok_or("tls.certFrom and keyFrom must be in PEM format")?;
    Ok(builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, key)))))
}

#[derive(Debug)]
enum Verifier {
    /// A signature would only prove that the server has the key of a certificate which anyone can make.
    AnyServer,
    /// Checks everything but the host name.
    IssuedBy(RootCertStore),
}

impl Verifier {
    fn new(mode: TlsMode, ca: Option<&str>) -> Result<Self, &'static str> {
        if matches!(mode, TlsMode::Prefer | TlsMode::Require) {
            return Ok(Self::AnyServer);
        }
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(ca.unwrap_or_default().as_bytes()).flatten());
        if roots.is_empty() { Err("tls.caFrom has no certificate in PEM format") } else { Ok(Self::IssuedBy(roots)) }
    }
}

fn algorithms() -> WebPkiSupportedAlgorithms {
    default_provider().signature_verification_algorithms
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Self::IssuedBy(roots) = self {
            let certificate = ParsedCertificate::try_from(certificate)?;
            verify_server_cert_signed_by_trust_anchor(&certificate, roots, intermediates, now, algorithms().all)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match self {
            Self::AnyServer => Ok(HandshakeSignatureValid::assertion()),
            Self::IssuedBy(_) => verify_tls12_signature(message, certificate, signature, &algorithms()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match self {
            Self::AnyServer => Ok(HandshakeSignatureValid::assertion()),
            Self::IssuedBy(_) => verify_tls13_signature(message, certificate, signature, &algorithms()),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        algorithms().supported_schemes()
    }
}
