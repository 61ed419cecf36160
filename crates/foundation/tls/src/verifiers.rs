//! What rustls asks during a handshake: whether a certificate is accepted, and whether the other side has its key.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, PeerMisbehaved, SignatureScheme};

use crate::certificate::Certificate;
use crate::chain::Roots;
use crate::public_key::{Algorithm, PublicKey, SCHEMES};
use crate::refusal::Purpose;

type Signed = Result<HandshakeSignatureValid, Error>;

/// The schemes that can be verified.
pub fn schemes() -> Vec<SignatureScheme> {
    SCHEMES.iter().map(|(scheme, _)| *scheme).collect()
}

fn key_of(certificate: &[u8]) -> Result<PublicKey<'_>, Error> {
    Certificate::parse(certificate).and_then(|parsed| parsed.key()).map_err(|_| CertificateError::BadEncoding.into())
}

/// In TLS 1.2 a scheme for ECDSA names only the hash, and goes with any curve.
pub fn verify_tls12(message: &[u8], certificate: &[u8], signed: &DigitallySignedStruct) -> Signed {
    let algorithm =
        Algorithm::of_scheme(signed.scheme).ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
    match key_of(certificate)?.has_signed(algorithm, message, signed.signature()) {
        true => Ok(HandshakeSignatureValid::assertion()),
        false => Err(CertificateError::BadSignature.into()),
    }
}

/// TLS 1.3 has one scheme for each curve, and only PSS for RSA.
pub fn verify_tls13(message: &[u8], certificate: &[u8], signed: &DigitallySignedStruct) -> Signed {
    let is_allowed = match key_of(certificate)? {
        PublicKey::Rsa(_) => matches!(Algorithm::of_scheme(signed.scheme), Some(Algorithm::RsaPss(_))),
        PublicKey::Ecdsa(curve, _) => signed.scheme == curve.scheme(),
        PublicKey::Ed25519(_) => signed.scheme == SignatureScheme::ED25519,
    };
    if !is_allowed {
        return Err(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme.into());
    }
    verify_tls12(message, certificate, signed)
}

/// Verifies servers.
#[derive(Debug)]
pub(crate) struct ServerVerifier {
    pub(crate) roots: Arc<Roots>,
    pub(crate) checks_name: bool,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let name = self.checks_name.then_some(name);
        let verified = self.roots.verify(certificate, intermediates, Purpose::Server, name, now);
        verified.map(|()| ServerCertVerified::assertion()).map_err(|refusal| refusal.into_rustls(now))
    }

    fn verify_tls12_signature(&self, message: &[u8], of: &CertificateDer<'_>, it: &DigitallySignedStruct) -> Signed {
        verify_tls12(message, of, it)
    }

    fn verify_tls13_signature(&self, message: &[u8], of: &CertificateDer<'_>, it: &DigitallySignedStruct) -> Signed {
        verify_tls13(message, of, it)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        schemes()
    }
}

/// Demands a certificate of clients, and verifies it.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    roots: Arc<Roots>,
    subjects: Vec<DistinguishedName>,
}

impl ClientVerifier {
    pub(crate) fn new(roots: Arc<Roots>) -> Self {
        Self { subjects: roots.subjects(), roots }
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.roots.verify(certificate, intermediates, Purpose::Client, None, now);
        verified.map(|()| ClientCertVerified::assertion()).map_err(|refusal| refusal.into_rustls(now))
    }

    fn verify_tls12_signature(&self, message: &[u8], of: &CertificateDer<'_>, it: &DigitallySignedStruct) -> Signed {
        verify_tls12(message, of, it)
    }

    fn verify_tls13_signature(&self, message: &[u8], of: &CertificateDer<'_>, it: &DigitallySignedStruct) -> Signed {
        verify_tls13(message, of, it)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        schemes()
    }
}

/// Accepts any certificate, without verifying that the server has its key: an attacker could present a certificate of
/// their own anyway. So it also accepts what is common on old devices, such as RSA keys of 1024 bits.
#[derive(Debug)]
pub struct AnyCertificate(Arc<CryptoProvider>);

impl AnyCertificate {
    /// Uses the algorithms of this provider.
    pub fn new(provider: Arc<CryptoProvider>) -> Self {
        Self(provider)
    }
}

impl ServerCertVerifier for AnyCertificate {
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

    fn verify_tls12_signature(&self, _: &[u8], _: &CertificateDer<'_>, _: &DigitallySignedStruct) -> Signed {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(&self, _: &[u8], _: &CertificateDer<'_>, _: &DigitallySignedStruct) -> Signed {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        const NOT_VERIFIED: [SignatureScheme; 3] = [
            SignatureScheme::ECDSA_NISTP521_SHA512,
            SignatureScheme::RSA_PKCS1_SHA1,
            SignatureScheme::ECDSA_SHA1_Legacy,
        ];
        let mut schemes = self.0.signature_verification_algorithms.supported_schemes();
        schemes.extend(NOT_VERIFIED);
        schemes
    }
}
