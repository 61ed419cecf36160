//! The encryption of connections to database servers.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use tokio_rustls::TlsConnector;

use crate::{Tls, TlsMode};

/// Fails with a sentence if the certificates can't be used.
pub(crate) fn connector(tls: &Tls) -> Result<TlsConnector, String> {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let anybody = Arc::new(Anybody(provider.signature_verification_algorithms));
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| error.to_string())?;
    let builder = if tls.mode == TlsMode::Verified {
        builder.with_root_certificates(authorities(tls)?)
    } else {
        builder.dangerous().with_custom_certificate_verifier(anybody)
    };
    let mut config = match &tls.client {
        None => builder.with_no_client_auth(),
        Some(client) => {
            let key = PrivateKeyDer::from_pem_slice(&client.key_pem)
                .map_err(|_| "the key for database servers is not a private key in PEM")?;
            (builder.with_client_auth_cert(CertificateDer::pem_slice_iter(&client.chain_pem).flatten().collect(), key))
                .map_err(|error| format!("the certificate for database servers can't be used with its key: {error}"))?
        }
    };
    // Sessions are remembered by host, and one host may have several servers.
    config.resumption = rustls::client::Resumption::disabled();
    Ok(Arc::new(config).into())
}

fn authorities(tls: &Tls) -> Result<RootCertStore, &'static str> {
    let mut store = RootCertStore::empty();
    store.add_parsable_certificates(match &tls.authorities_pem {
        Some(pem) => CertificateDer::pem_slice_iter(pem).flatten().collect(),
        None => rustls_native_certs::load_native_certs().certs,
    });
    if store.is_empty() {
        Err("there is no authority to verify the certificates of database servers with")
    } else {
        Ok(store)
    }
}

/// Accepts any certificate whose key the server has.
#[derive(Debug)]
struct Anybody(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for Anybody {
    fn verify_server_cert(
        &self,
        _: &CertificateDer,
        _: &[CertificateDer],
        _: &ServerName,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
