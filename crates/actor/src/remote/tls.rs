//! TLS between nodes. Both ends show a certificate.

use std::sync::Arc;
use std::{fmt, io};

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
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

fn certificates(pem: &[u8], what: &'static str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let all: Vec<_> = CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>().map_err(about(what))?;
    if all.is_empty() { Err(about(what)("found no certificate in PEM format")) } else { Ok(all) }
}

impl Tls {
    /// TLS 1.3 from the authorities to trust, this node's chain of certificates, and its key.
    ///
    /// The certificate must be fit for both server and client authentication.
    pub fn from_pem(authorities: &[u8], chain: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        let mut roots = RootCertStore::empty();
        for authority in certificates(authorities, "authorities")? {
            roots.add(authority).map_err(about("authorities"))?;
        }
        let roots = Arc::new(roots);
        let chain = certificates(chain, "certificate")?;
        let key = PrivateKeyDer::from_pem_slice(key).map_err(about("key"))?;
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
        let mut server = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(about("version of TLS"))?
            .with_client_cert_verifier(verifier.build().map_err(about("authorities"))?)
            .with_single_cert(chain.clone(), key.clone_key())
            .map_err(about("key"))?;
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(about("version of TLS"))?
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, key)
            .map_err(about("key"))?;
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
        Ok(Box::new(TlsConnector::from(self.client.clone()).connect(name, stream).await?))
    }

    pub(super) async fn accept(&self, stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
        Ok(Box::new(TlsAcceptor::from(self.server.clone()).accept(stream).await?))
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("server_name", &self.server_name).finish_non_exhaustive()
    }
}
