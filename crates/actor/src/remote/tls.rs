//! TLS between nodes. Both ends show a certificate.

use std::sync::Arc;
use std::{fmt, io};

use quorate_tls::{OwnCertificate, Roots, Setup, TlsVersion, Trust, pem};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::network::Stream;

/// The certificates of a node.
///
/// A node with TLS talks only to nodes whose certificates come from one of its authorities. The dialling node also
/// checks that the certificate is for the host that it dialled, or for [`Tls::server_name`]. The accepting node checks
/// only the authority. So every holder of such a certificate is trusted in full: use an authority of the cluster's own.
///
/// ```no_run
/// # async fn example(system: quorate_actor::System) -> Result<(), Box<dyn std::error::Error>> {
/// use quorate_actor::remote::{Remote, Tls};
/// use std::fs::read;
///
/// let tls = Tls::from_pem(&read("ca.pem")?, &read("node.pem")?, &read("node-key.pem")?)?;
/// let remote = Remote::builder(&system).listen("10.0.0.7:8090").tls(tls).start().await?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct Tls {
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
    server_name: Option<ServerName<'static>>,
}

/// What is wrong with the certificates, the key or the server name.
#[derive(Clone, Debug, thiserror::Error)]
#[error("can't use the {what}: {why}")]
pub struct TlsError {
    what: &'static str,
    why: String,
}

fn about<E: fmt::Display>(what: &'static str) -> impl Fn(E) -> TlsError {
    move |error| TlsError { what, why: error.to_string() }
}

fn certificates(text: &[u8], what: &'static str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    pem::certificates(text).map_err(|_| about(what)("found no certificate in PEM format"))
}

/// Puts the error of a handshake into words.
fn explained(error: io::Error) -> io::Error {
    match quorate_tls::tls_error(&error) {
        Some(of_tls) => io::Error::new(error.kind(), quorate_tls::explain(of_tls)),
        None => error,
    }
}

impl Tls {
    /// TLS 1.3 from the authorities to trust, this node's chain of certificates, and its key.
    ///
    /// The certificate must be fit for both server and client authentication. Each trusted certificate that signs
    /// others must be a CA and must not have expired.
    pub fn from_pem(authorities: &[u8], chain: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        let roots = Arc::new(Roots::from_iter(certificates(authorities, "authorities")?));
        let chain = certificates(chain, "certificate")?;
        let own = pem::private_key(key).and_then(|key| OwnCertificate::new(chain, &key)).map_err(about("key"))?;
        let setup = Setup { version_min: TlsVersion::V1_3, ..Setup::default() };
        let mut server = setup.server(own.resolver(), Some(roots.clone()));
        let mut client = setup.client(Trust::Verified(roots), Some(own.resolver()));
        // gRPC, and so Proto.Actor, insists on this name. Our own wire does not look at it.
        server.alpn_protocols = vec![b"h2".to_vec()];
        client.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Self::from_configs(Arc::new(client), Arc::new(server)))
    }

    /// TLS as you have set it up with rustls, for example with revocation lists or certificates that rotate.
    /// It is then up to `server` to demand a client certificate.
    pub fn from_configs(client: Arc<ClientConfig>, server: Arc<ServerConfig>) -> Self {
        Self { client, server, server_name: None }
    }

    /// Expects this name in the certificate of every node, in place of its host. For nodes whose addresses change.
    pub fn server_name(mut self, name: &str) -> Result<Self, TlsError> {
        self.server_name = Some(name.to_owned().try_into().map_err(about("server name"))?);
        Ok(self)
    }

    pub(super) async fn connect(&self, node: &str, stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
        let host = node.rsplit_once(':').map_or(node, |(host, _)| host).trim_matches(['[', ']']);
        let name = match &self.server_name {
            Some(name) => name.clone(),
            None => host.to_owned().try_into().map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?,
        };
        Ok(Box::new(TlsConnector::from(self.client.clone()).connect(name, stream).await.map_err(explained)?))
    }

    pub(super) async fn accept(&self, stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
        Ok(Box::new(TlsAcceptor::from(self.server.clone()).accept(stream).await.map_err(explained)?))
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("server_name", &self.server_name).finish_non_exhaustive()
    }
}
