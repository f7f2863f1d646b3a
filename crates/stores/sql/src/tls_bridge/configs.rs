//! TLS at the two ends of a bridge.

use std::sync::Arc;

use tokio_rustls::rustls::{
    ClientConfig, DigitallySignedStruct, Error, ServerConfig, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::aws_lc_rs::{default_provider, sign::any_supported_type},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject as _},
    sign::{CertifiedKey, SingleCertAndKey},
};

use crate::server::Credentials;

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
pub(super) fn towards_server(credentials: &Credentials) -> Result<ClientConfig, String> {
    let builder = ClientConfig::builder_with_provider(default_provider().into()).with_safe_default_protocol_versions();
    let builder =
        builder.map_err(|error| error.to_string())?.dangerous().with_custom_certificate_verifier(Arc::new(AnyServer));
    let (Some(cert), Some(key)) = (&credentials.cert, &credentials.key) else {
        return Ok(builder.with_no_client_auth());
    };
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(cert.as_bytes()).collect();
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).ok().and_then(|key| any_supported_type(&key).ok());
    let (chain, key) = chain.ok().zip(key).ok_or("tls.certFrom and keyFrom must be in PEM format")?;
    Ok(builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, key)))))
}

/// Accepts every server. A signature would only prove that it has the key of a certificate which anyone can make.
#[derive(Debug)]
struct AnyServer;

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        default_provider().signature_verification_algorithms.supported_schemes()
    }
}
