//! TLS: certificates from files, and how it is spoken.
//!
//! The files are read at the start and by [`Tls::replace`]; open connections keep what they started with. If the files
//! can't be read by then, the old certificates stay in use.
//!
//! `ring` is the only cryptography in this workspace.

mod files;

use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock};

use rustls::crypto::{CryptoProvider, ring};
use rustls::server::{ClientHello, ResolvesServerCert, ServerConfig, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{RootCertStore, SupportedProtocolVersion};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

pub use self::files::{TlsError, authorities, own_certificate};

/// Where the certificates are, and how TLS is spoken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The server's certificate, followed by its intermediates, PEM.
    pub certificate_file: PathBuf,
    /// Its key, PEM.
    pub key_file: PathBuf,
    /// The authorities for client certificates, PEM.
    pub authority_file: Option<PathBuf>,
    /// A directory of such files.
    pub authority_directory: Option<PathBuf>,
    /// More of them, if the certificate was issued by the servers: the roots of the built-in authority. So the agent can
    /// be its own client.
    pub issuer_file: Option<PathBuf>,
    /// Whether clients need a certificate from one of these authorities.
    pub verify_clients: bool,
    /// The oldest version that is accepted.
    pub version_min: TlsVersion,
    /// The accepted cipher suites of TLS 1.2; empty for all.
    pub cipher_suites: Vec<CipherSuite>,
}

/// A version of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsVersion {
    /// 1.2
    V1_2,
    /// 1.3
    V1_3,
}

impl TlsVersion {
    /// This version and all later ones.
    pub fn and_later(self) -> Vec<&'static SupportedProtocolVersion> {
        match self {
            Self::V1_2 => vec![&rustls::version::TLS12, &rustls::version::TLS13],
            Self::V1_3 => vec![&rustls::version::TLS13],
        }
    }
}

/// A cipher suite of TLS 1.2.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CipherSuite(rustls::CipherSuite);

impl CipherSuite {
    /// The suite with this IANA name, if it is supported.
    pub fn by_name(name: &str) -> Option<Self> {
        // The older names of these two lack the hash.
        let name = match name {
            "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305" => "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
            "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305" => "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
            name => name,
        };
        let suites = ring::ALL_CIPHER_SUITES.iter().filter(|suite| suite.tls13().is_none());
        suites.map(|suite| suite.suite()).find(|suite| suite.as_str() == Some(name)).map(Self)
    }
}

/// The cryptography, with the suites of TLS 1.3 and these of TLS 1.2; with all if there are none.
pub fn provider(suites: &[CipherSuite]) -> CryptoProvider {
    let mut provider = ring::default_provider();
    if !suites.is_empty() {
        provider
            .cipher_suites
            .retain(|known| known.tls13().is_some() || suites.iter().any(|wanted| wanted.0 == known.suite()));
    }
    provider
}

/// TLS on the server's side.
#[derive(Debug)]
pub struct Tls {
    current: RwLock<Current>,
}

/// What new connections start with.
#[derive(Clone, Debug)]
struct Current {
    files: Arc<TlsFiles>,
    config: Arc<ServerConfig>,
    /// When the server's certificate expires.
    expires_at: Option<i64>,
}

impl Tls {
    /// Reads the files.
    pub fn new(files: &TlsFiles) -> Result<Self, TlsError> {
        Ok(Self { current: RwLock::new(read(files)?) })
    }

    /// Reads the same or different files, for new connections.
    pub fn replace(&self, files: &TlsFiles) -> Result<(), TlsError> {
        let fresh = read(files)?;
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = fresh;
        Ok(())
    }

    /// Reads the same files again, for new connections.
    pub fn reread(&self) -> Result<(), TlsError> {
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        *current = read(&current.files)?;
        Ok(())
    }

    /// When the server's certificate expires, in seconds since 1970; `None` if that can't be read.
    pub fn expires_at(&self) -> Option<i64> {
        self.current().expires_at
    }

    /// The rules as they are now, for a different server. Its certificate follows when the files are read again.
    pub fn server_config(self: &Arc<Self>) -> Arc<ServerConfig> {
        let mut config = Arc::unwrap_or_clone(self.current().config);
        config.cert_resolver = self.clone();
        Arc::new(config)
    }

    fn current(&self) -> Current {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) async fn accept(&self, stream: TcpStream) -> std::io::Result<TlsStream<TcpStream>> {
        let config = self.current().config;
        TlsAcceptor::from(config).accept(stream).await
    }
}

impl ResolvesServerCert for Tls {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.current().config.cert_resolver.resolve(hello)
    }
}

fn read(files: &TlsFiles) -> Result<Current, TlsError> {
    let provider = Arc::new(provider(&files.cipher_suites));
    let (certificate, _) = own_certificate(&files.certificate_file, &files.key_file, &provider)?;
    let expires_at = expiry(&certificate);
    let builder = ServerConfig::builder_with_provider(provider.clone());
    let builder = builder.with_protocol_versions(&files.version_min.and_later());
    let builder = builder.map_err(|error| TlsError::new(&files.certificate_file, error))?;
    let builder = if files.verify_clients {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities(
            files.authority_file.as_deref(),
            files.authority_directory.as_deref(),
        )?);
        roots.add_parsable_certificates(authorities(files.issuer_file.as_deref(), None)?);
        let culprit = files.authority_file.as_ref().or(files.authority_directory.as_ref());
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build();
        let wrong = |error| TlsError::new(culprit.unwrap_or(&files.certificate_file), error);
        builder.with_client_cert_verifier(verifier.map_err(wrong)?)
    } else {
        builder.with_no_client_auth()
    };
    let mut config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(certificate)));
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(Current { files: Arc::new(files.clone()), config: Arc::new(config), expires_at })
}

fn expiry(certificate: &CertifiedKey) -> Option<i64> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate.cert.first()?).ok()?;
    Some(certificate.validity().not_after.timestamp())
}
