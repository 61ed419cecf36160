//! TLS for checks: shared configurations, and the handshake.

use std::sync::{Arc, OnceLock};

use quorate_tls::{Client, Roots, Setup, Trust, describe, tls_error};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::RunError;
use crate::definition::Tls;
use crate::settings::AgentTls;

/// The protocol to negotiate in the TLS handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Alpn {
    /// None is negotiated.
    Anything,
    /// HTTP/2.
    Http2,
}

/// The configurations, made when they are first needed. One that verifies reads the machine's root certificates.
#[derive(Default)]
pub(crate) struct TlsConfigs {
    /// By protocol, then by whether certificates are accepted without verifying.
    made: [[OnceLock<Arc<ClientConfig>>; 2]; 2],
    /// The agent's own TLS, if checks use it. Its certificate may be renewed, so such configurations are not kept.
    of_agent: Option<AgentTls>,
    machine_roots: OnceLock<Arc<Roots>>,
}

impl TlsConfigs {
    pub(super) fn new(of_agent: Option<AgentTls>) -> Self {
        Self { of_agent, ..Self::default() }
    }

    fn get(&self, alpn: Alpn, skip_verify: bool) -> Arc<ClientConfig> {
        let trust = |own_roots: Option<Arc<Roots>>| match skip_verify {
            true => Trust::Anybody,
            false => {
                Trust::Verified(own_roots.unwrap_or_else(|| self.machine_roots.get_or_init(|| roots().into()).clone()))
            }
        };
        if let Some(of_agent) = &self.of_agent {
            let Client { setup, roots, own } = (of_agent.current)();
            return Arc::new(with_alpn(alpn, setup.client(trust(Some(roots).filter(|roots| !roots.is_empty())), own)));
        }
        let slot = &self.made[usize::from(alpn == Alpn::Http2)][usize::from(skip_verify)];
        slot.get_or_init(|| Arc::new(config(alpn, trust(None)))).clone()
    }

    /// Makes a handshake with a server whose name is `host`, unless the check names a different one.
    pub(super) async fn connect(
        &self,
        stream: TcpStream,
        host: &str,
        tls: &Tls,
        alpn: Alpn,
    ) -> Result<TlsStream<TcpStream>, RunError> {
        let usual = self.of_agent.as_ref().and_then(|own| own.server_name.as_deref()).unwrap_or(host);
        let name = if tls.server_name.is_empty() { usual } else { &tls.server_name };
        let name = ServerName::try_from(name.to_owned()).map_err(|_| format!("tls: {name:?} is not a server name"))?;
        let connector = TlsConnector::from(self.get(alpn, tls.skip_verify));
        connector.connect(name, stream).await.map_err(RunError::Handshake)
    }
}

/// Explains a refused handshake: the server's alert doesn't say what it lacks.
const OFFERED: &str = "this agent offers TLS 1.2 and 1.3 with ECDHE and AES-GCM or ChaCha20-Poly1305, and the server may \
                       support none of these";

/// Whether a handshake has failed because the other side doesn't speak TLS.
pub(super) fn is_not_tls(error: &std::io::Error) -> bool {
    use rustls::InvalidMessage::{InvalidContentType, UnknownProtocolVersion};
    matches!(tls_error(error), Some(rustls::Error::InvalidMessage(InvalidContentType | UnknownProtocolVersion)))
}

pub(super) fn words(error: &std::io::Error) -> String {
    use rustls::AlertDescription::{HandshakeFailure, InsufficientSecurity, ProtocolVersion};
    match tls_error(error) {
        Some(
            error @ (rustls::Error::PeerIncompatible(_)
            | rustls::Error::AlertReceived(HandshakeFailure | InsufficientSecurity | ProtocolVersion)),
        ) => format!("{} ({OFFERED})", describe(error)),
        Some(error) => describe(error),
        None => super::dial::words(error),
    }
}

fn config(alpn: Alpn, trust: Trust) -> ClientConfig {
    with_alpn(alpn, Setup::default().client(trust, None))
}

fn with_alpn(alpn: Alpn, mut config: ClientConfig) -> ClientConfig {
    if alpn == Alpn::Http2 {
        config.alpn_protocols = vec![b"h2".to_vec()];
    }
    config
}

/// The machine's root certificates.
fn roots() -> Roots {
    let (roots, errors) = quorate_tls::files::machine_roots();
    for error in errors {
        tracing::warn!(%error, "can't read some of the machine's root certificates");
    }
    roots
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
    use rustls::pki_types::pem::PemObject as _;
    use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
    use rustls::sign::{CertifiedKey, Signer, SigningKey, SingleCertAndKey};
    use rustls::version::{TLS12, TLS13};
    use rustls::{ServerConfig, SignatureAlgorithm, SignatureScheme};
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    /// The outcome of a handshake.
    async fn shake_hands(client: ClientConfig, server: ServerConfig, name: &str) -> String {
        let (here, there) = tokio::io::duplex(1 << 16);
        let name = ServerName::try_from(name.to_owned()).unwrap();
        let connector = TlsConnector::from(Arc::new(client));
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(server));
        let (connected, _) = tokio::join!(connector.connect(name, here), acceptor.accept(there));
        connected.map_or_else(|error| words(&error), |_| "trusted".to_owned())
    }

    /// A key that the provider can't sign with, so its signatures are zeroes.
    #[derive(Clone, Copy, Debug)]
    struct Unsupported(SignatureAlgorithm, SignatureScheme);

    impl SigningKey for Unsupported {
        fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
            offered.contains(&self.scheme()).then(|| Box::new(*self) as Box<dyn Signer>)
        }

        fn algorithm(&self) -> SignatureAlgorithm {
            self.0
        }
    }

    impl Signer for Unsupported {
        fn sign(&self, _: &[u8]) -> Result<Vec<u8>, rustls::Error> {
            Ok(vec![0; 139])
        }

        fn scheme(&self) -> SignatureScheme {
            self.1
        }
    }

    #[tokio::test]
    async fn any_certificate_is_accepted_without_verification() {
        // openssl x509 -req -signkey: version 1, with a P-521 key.
        let p521 = Unsupported(SignatureAlgorithm::ECDSA, SignatureScheme::ECDSA_NISTP521_SHA512);
        let p521 = (include_str!("../../testdata/x509-v1-p521.pem"), p521);
        // openssl req -x509 -newkey rsa:1024
        let rsa = Unsupported(SignatureAlgorithm::RSA, SignatureScheme::RSA_PSS_SHA256);
        let rsa = (include_str!("../../testdata/rsa-1024.pem"), rsa);
        for ((pem, signer), version) in [(p521, &TLS12), (p521, &TLS13), (rsa, &TLS12), (rsa, &TLS13)] {
            let old = CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
            let key = CertifiedKey::new(vec![old], Arc::new(signer));
            let server = ServerConfig::builder_with_provider(Setup::default().provider())
                .with_protocol_versions(&[version])
                .unwrap()
                .with_no_client_auth()
                .with_cert_resolver(Arc::new(SingleCertAndKey::from(key)));
            let outcome = shake_hands(config(Alpn::Anything, Trust::Anybody), server, "x").await;
            assert_eq!(outcome, "trusted", "{version:?}, {signer:?}");
        }
    }

    #[tokio::test]
    async fn a_refused_handshake_says_what_was_offered() {
        let (here, mut there) = tokio::io::duplex(1 << 16);
        // What a server with only older suites sends: a fatal alert, number 40.
        there.write_all(&[21, 3, 3, 0, 2, 2, 40]).await.unwrap();
        let connector = TlsConnector::from(Arc::new(config(Alpn::Anything, Trust::Anybody)));
        let error = connector.connect(ServerName::try_from("x").unwrap(), here).await.unwrap_err();
        assert_eq!(words(&error), format!("remote error: tls: handshake failure ({OFFERED})"));
    }

    /// The outcome of a handshake with a server that has this certificate, when the client trusts `trusted`.
    async fn handshake(
        of: (&CertificateDer<'static>, &KeyPair),
        trusted: &CertificateDer<'static>,
        name: &str,
    ) -> String {
        let key = PrivatePkcs8KeyDer::from(of.1.serialize_der());
        let provider = Setup::default().provider();
        let server =
            rustls::ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
        let server = server.with_no_client_auth().with_single_cert(vec![of.0.clone()], key.into()).unwrap();
        let roots = Roots::from_iter([trusted.clone()]);
        shake_hands(config(Alpn::Anything, Trust::Verified(roots.into())), server, name).await
    }

    /// A CA's own certificate, for `localhost`, as `openssl req -x509` makes it.
    fn authority() -> (CertificateDer<'static>, KeyPair) {
        let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        (params.self_signed(&key).unwrap().der().clone(), key)
    }

    #[tokio::test]
    async fn a_server_may_have_the_trusted_certificate_itself() {
        let (own, key) = authority();
        let (other, _) = authority();
        assert_eq!(handshake((&own, &key), &own, "localhost").await, "trusted");
        let words = handshake((&own, &key), &own, "elsewhere").await;
        assert_eq!(words, "tls: failed to verify certificate: x509: certificate is valid for localhost, not elsewhere");
        let words = handshake((&own, &key), &other, "localhost").await;
        assert_eq!(words, "tls: failed to verify certificate: x509: certificate signed by unknown authority");
    }
}
