//! For programs that configure rustls themselves. Quorate's own connections are set up by `quorate-tls`.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, RootCertStore, SignatureScheme,
    WantsVerifier, client::WantsClientCert,
};

/// Accepts certificates issued by a trusted authority, and the certificates of the authorities themselves. A server may
/// use the very certificate that its clients are configured to trust, as made by `openssl req -x509`. Go accepts that;
/// rustls alone does not.
#[derive(Debug)]
struct Trusted {
    authorities: Arc<RootCertStore>,
    webpki: Arc<WebPkiServerVerifier>,
}

/// Completes a configuration that trusts these authorities.
///
/// It verifies by the rules of rustls, because a `RootCertStore` keeps only a part of each certificate. A client with
/// [`TlsSettings`](super::TlsSettings) follows Go's, and so accepts X.509 version 1 and P-521 too.
pub fn trusting(
    builder: ConfigBuilder<ClientConfig, WantsVerifier>,
    provider: Arc<CryptoProvider>,
    authorities: RootCertStore,
) -> ConfigBuilder<ClientConfig, WantsClientCert> {
    let authorities = Arc::new(authorities);
    match WebPkiServerVerifier::builder_with_provider(authorities.clone(), provider).build() {
        Ok(webpki) => builder.dangerous().with_custom_certificate_verifier(Arc::new(Trusted { authorities, webpki })),
        // Without CAs, no certificate is trusted.
        Err(_) => builder.with_root_certificates(authorities),
    }
}

impl Trusted {
    /// Whether a certificate has the name and key of an authority.
    fn is_authority(&self, certificate: &CertificateDer<'_>) -> bool {
        let as_authority = webpki::anchor_from_trusted_cert(certificate);
        as_authority.is_ok_and(|own| self.authorities.roots.contains(&own))
    }
}

impl ServerCertVerifier for Trusted {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let verified = self.webpki.verify_server_cert(certificate, intermediates, name, ocsp_response, now);
        match verified {
            // webpki checks this after the certificate's validity and before its name.
            Err(error) if is_of_authority(&error) && self.is_authority(certificate) => {
                rustls::client::verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.webpki.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.webpki.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki.supported_verify_schemes()
    }
}

/// Whether a certificate was refused because it is an authority's.
fn is_of_authority(error: &rustls::Error) -> bool {
    let rustls::Error::InvalidCertificate(CertificateError::Other(other)) = error else { return false };
    matches!(other.0.downcast_ref(), Some(webpki::Error::CaUsedAsEndEntity))
}
