//! TLS between nodes. Both ends show a certificate.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::{fmt, io};

use quorate_tls::{OwnCertificate, Roots, Setup, TlsVersion, Trust, pem};
use rustls::CertificateError::NotValidForNameContext;
use rustls::Error::InvalidCertificate;
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::network::{Credentials, Stream};

/// The certificates of a node.
///
/// A node with TLS talks only to nodes whose certificates come from one of its CAs. In both directions, a node's
/// certificate must be for the host in its name, so no node can pass for one on a different host. Certificates name no
/// ports. A node that is let in can reach all actors, so use a CA of the cluster's own.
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
    binding: Binding,
}

/// When a peer's certificate must be for its host.
#[derive(Clone, Copy, PartialEq)]
enum Binding {
    Off,
    UnlessShared,
    Required,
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
        Self { client, server, server_name: None, binding: Binding::UnlessShared }
    }

    /// Expects this name in the certificate of every node. For nodes whose addresses change.
    ///
    /// If this node's certificate also names its host, it expects the same of its peers, in both directions. Two kinds
    /// of certificates still pass for any node: one with no other name, and one that also names this node's host.
    /// [`require_node_names`](Self::require_node_names) refuses those too.
    pub fn server_name(mut self, name: &str) -> Result<Self, TlsError> {
        self.server_name = Some(name.to_owned().try_into().map_err(about("server name"))?);
        Ok(self)
    }

    /// Lets in a caller whose certificate is not for the host that it advertises. Each holder of a certificate can
    /// then pass for any node. Use it while you replace such certificates, or if your own verifier checks identities.
    /// With a [`server_name`](Self::server_name), that name is then enough for a node that is dialled.
    #[must_use]
    pub fn allow_any_caller_name(self) -> Self {
        Self { binding: Binding::Off, ..self }
    }

    /// Talks only to nodes whose certificates are for their hosts, even with a [`server_name`](Self::server_name).
    /// A caller without a certificate is refused too. Of this and `allow_any_caller_name`, the last call counts.
    #[must_use]
    pub fn require_node_names(self) -> Self {
        Self { binding: Binding::Required, ..self }
    }

    pub(super) async fn connect(&self, me: &str, node: &str, stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
        let name = self.server_name.clone().map_or_else(|| host_of(node), Ok)?;
        let stream = TlsConnector::from(self.client.clone()).connect(name, stream).await.map_err(explained)?;
        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        // Without the shared name, the verifier has judged the host, perhaps by rules of the program's own.
        let needs_check = self.binding == Binding::Required || certificate.is_some_and(|it| self.has_server_name(it));
        if needs_check && !self.may_be(me, node, certificate) {
            let problem = format!("the certificate of {node} is not for its host; see Tls::server_name");
            return Err(io::Error::new(io::ErrorKind::InvalidData, problem));
        }
        Ok(Box::new(stream))
    }

    pub(super) async fn accept(&self, me: &str, stream: Box<dyn Stream>) -> io::Result<(Box<dyn Stream>, Credentials)> {
        let stream = TlsAcceptor::from(self.server.clone()).accept(stream).await.map_err(explained)?;
        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first).cloned();
        let tls = self.clone();
        let me = me.to_owned();
        Ok((Box::new(stream), Credentials(Box::new(move |node| tls.may_be(&me, node, certificate.as_ref())))))
    }

    /// Whether the holder of a verified certificate may be this node.
    fn may_be(&self, me: &str, node: &str, certificate: Option<&CertificateDer<'static>>) -> bool {
        // There is none only if the program's own configuration demands none.
        let Some(certificate) = certificate else { return self.binding != Binding::Required };
        let is_for_host = host_of(node).is_ok_and(|host| is_for(certificate, &host));
        match self.binding {
            Binding::Off => true,
            Binding::UnlessShared => is_for_host || self.is_shared(me, certificate),
            Binding::Required => is_for_host,
        }
    }

    fn has_server_name(&self, certificate: &CertificateDer<'static>) -> bool {
        self.server_name.as_ref().is_some_and(|name| is_for(certificate, name))
    }

    /// Whether a certificate is meant for any node. Its other names alone can't tell: they may be aliases, or the names
    /// of pods that advertise their IP addresses. This node's own certificate shows whether the CA names hosts.
    fn is_shared(&self, me: &str, certificate: &CertificateDer<'static>) -> bool {
        let my_host = host_of(me).ok().filter(|host| Some(host) != self.server_name.as_ref());
        let names_hosts = self
            .own_certificate()
            .zip(my_host)
            .is_some_and(|(own, host)| is_for(&own, &host) && !is_for(certificate, &host));
        self.has_server_name(certificate) && (!names_hosts || has_one_name(certificate))
    }

    fn own_certificate(&self) -> Option<CertificateDer<'static>> {
        let schemes = self.client.crypto_provider().signature_verification_algorithms.supported_schemes();
        self.client.client_auth_cert_resolver.resolve(&[], &schemes)?.cert.first().cloned()
    }
}

/// rustls lists the names of a certificate only when one does not match.
fn has_one_name(certificate: &CertificateDer<'static>) -> bool {
    let nobody = ServerName::from(IpAddr::from(Ipv4Addr::BROADCAST));
    matches!(
        ParsedCertificate::try_from(certificate).and_then(|parsed| verify_server_name(&parsed, &nobody)),
        Err(InvalidCertificate(NotValidForNameContext { presented, .. })) if presented.len() == 1
    )
}

fn host_of(node: &str) -> io::Result<ServerName<'static>> {
    let host = node.rsplit_once(':').map_or(node, |(host, _)| host).trim_matches(['[', ']']);
    host.to_owned().try_into().map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))
}

fn is_for(certificate: &CertificateDer<'static>, name: &ServerName<'_>) -> bool {
    ParsedCertificate::try_from(certificate).is_ok_and(|parsed| verify_server_name(&parsed, name).is_ok())
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("server_name", &self.server_name).finish_non_exhaustive()
    }
}
