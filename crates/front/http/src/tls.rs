//! HTTPS: a server's certificates, from files that can be read again.
//!
//! The files are read at the start and by [`Tls::replace`]; open connections keep what they started with. If the files
//! can't be read by then, the old certificates stay in use.

use std::path::PathBuf;
use std::sync::{Arc, RwLock};

use quorate_base::network::Stream;
use quorate_base::panics::OrAbort as _;
pub use quorate_tls::files::FileError as TlsError;
pub use quorate_tls::{CipherSuite, TlsVersion};
use quorate_tls::{OwnCertificate, Roots, Setup, files};
use rustls::server::{ClientHello, ResolvesServerCert, ServerConfig};
use rustls::sign::CertifiedKey;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// Where the certificates are, and how TLS is spoken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The server's certificate, followed by its intermediates, PEM.
    pub certificate_file: PathBuf,
    /// Its key, PEM.
    pub key_file: PathBuf,
    /// The CAs for client certificates, PEM.
    pub authority_file: Option<PathBuf>,
    /// A directory of such files.
    pub authority_directory: Option<PathBuf>,
    /// More of them, if the certificate was issued by the servers: the roots of the built-in CA. So the agent
    /// can be its own client.
    pub issuer_file: Option<PathBuf>,
    /// Whether clients need a certificate from one of these CAs.
    pub verify_clients: bool,
    /// The oldest version that is accepted.
    pub version_min: TlsVersion,
    /// The accepted cipher suites of TLS 1.2; empty for all.
    pub cipher_suites: Vec<CipherSuite>,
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
    own: OwnCertificate,
    authorities: Arc<Roots>,
}

impl Tls {
    /// Reads the files.
    pub fn new(files: &TlsFiles) -> Result<Self, TlsError> {
        Ok(Self { current: RwLock::new(read(files)?) })
    }

    /// Reads the same or different files, for new connections.
    pub fn replace(&self, files: &TlsFiles) -> Result<(), TlsError> {
        let fresh = read(files)?;
        *self.current.write().or_abort() = fresh;
        Ok(())
    }

    /// Reads the same files again, for new connections.
    pub fn reread(&self) -> Result<(), TlsError> {
        let mut current = self.current.write().or_abort();
        *current = read(&current.files)?;
        Ok(())
    }

    /// Whether the files no longer have the certificate or the CAs in use. The agent follows the changes of an issued
    /// certificate by itself. Blocking.
    pub fn have_files_changed(&self) -> Result<bool, TlsError> {
        let current = self.current();
        let fresh = read(&current.files)?;
        let is_same =
            current.files.issuer_file.is_some() || fresh.own.certified_key().cert == current.own.certified_key().cert;
        Ok(!is_same || !fresh.authorities.certificates().eq(current.authorities.certificates()))
    }

    /// When the server's certificate expires, in seconds since 1970; `None` if that can't be read.
    pub fn expires_at(&self) -> Option<i64> {
        quorate_tls::expires_at(self.current().own.certificate())
    }

    /// The server's certificate, unless the cluster's servers have issued it.
    pub fn configured_certificate(&self) -> Option<OwnCertificate> {
        let current = self.current();
        current.files.issuer_file.is_none().then_some(current.own)
    }

    /// The configured CAs, even if clients are not verified.
    pub fn authorities(&self) -> Arc<Roots> {
        self.current().authorities
    }

    /// The rules as they are now, for a different server. Its certificate follows when the files are read again.
    pub fn server_config(self: &Arc<Self>) -> Arc<ServerConfig> {
        let mut config = Arc::unwrap_or_clone(self.current().config);
        config.cert_resolver = self.clone();
        Arc::new(config)
    }

    fn current(&self) -> Current {
        self.current.read().or_abort().clone()
    }

    /// Whether clients need a certificate.
    pub fn verifies_clients(&self) -> bool {
        self.current().files.verify_clients
    }

    /// Does the server's part of the handshake.
    pub async fn accept<S: Stream>(&self, stream: S) -> std::io::Result<TlsStream<S>> {
        let config = self.current().config;
        TlsAcceptor::from(config).accept(stream).await
    }
}

impl ResolvesServerCert for Tls {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.current().config.cert_resolver.resolve(hello)
    }
}

fn read(from: &TlsFiles) -> Result<Current, TlsError> {
    let own = files::own_certificate(&from.certificate_file, &from.key_file)?;
    let clients = from.verify_clients.then(|| from.client_roots()).transpose()?;
    let setup = Setup { version_min: from.version_min, cipher_suites: from.cipher_suites.clone(), ..Setup::default() };
    let mut config = setup.server(own.resolver(), clients.map(Arc::new));
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    // These are only monitored. If clients are verified with them, an error has been reported above.
    let authorities = files::roots(from.authority_file.as_deref(), from.authority_directory.as_deref());
    let authorities = Arc::new(authorities.unwrap_or_default());
    Ok(Current { files: Arc::new(from.clone()), config: Arc::new(config), own, authorities })
}

impl TlsFiles {
    /// Reads the CAs of clients.
    pub fn client_roots(&self) -> Result<Roots, TlsError> {
        let mut roots = files::roots(self.authority_file.as_deref(), self.authority_directory.as_deref())?;
        roots.append(files::roots(self.issuer_file.as_deref(), None)?);
        Ok(roots)
    }
}
