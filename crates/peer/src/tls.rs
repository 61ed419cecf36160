//! TLS between nodes: which certificates are presented, and which are accepted.
//!
//! The settings are Consul's: `verify_incoming`, `verify_outgoing` and `verify_server_hostname`. They can be
//! [replaced](Tls::replace) at any time, for new connections; open ones keep what they started with. Without them,
//! connections are plain.
//!
//! A certificate is checked against our own authorities and, if `verify_server_hostname` is set, must be valid for
//! `server.DATACENTER.DOMAIN`. Addresses play no role, because they change. A connection *to* a server is checked by
//! the caller. A connection *from* a node that says it is a server is checked here, so that a client agent's
//! certificate is not enough to take part in elections.
//!
//! Servers may also issue certificates to client agents ([`Registrar`](crate::Registrar)). The authorities behind those
//! count only where a server checks a caller, and a caller that needs them is never accepted as a server.

use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;
use std::{fmt, io};

use quorate_base::network::Stream;
use quorate_base::{Host, WallClock};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::time_provider::TimeProvider;
use rustls::{
    ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig, SignatureScheme, SupportedProtocolVersion,
};
use tokio::sync::Notify;
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// How TLS is used between nodes.
#[derive(Debug)]
pub struct TlsSettings {
    /// The certificate that this node presents. Without it, it accepts only plain connections.
    pub own: Option<OwnCertificate>,
    /// Who signs the certificates of other nodes.
    pub authorities: Vec<CertificateDer<'static>>,
    /// Whether other nodes must use TLS and present a certificate.
    pub verify_incoming: bool,
    /// Whether to use TLS to reach other nodes, which must present a certificate.
    pub verify_outgoing: bool,
    /// The name that the certificates of servers must be valid for: `server.DATACENTER.DOMAIN` if
    /// `verify_server_hostname` is set. That implies `verify_outgoing`.
    pub server_name: Option<String>,
    /// The versions of TLS that are spoken.
    pub versions: Vec<&'static SupportedProtocolVersion>,
    /// The cryptography, with the cipher suites that may be used.
    pub provider: CryptoProvider,
}

/// A certificate with its key.
#[derive(Debug)]
pub struct OwnCertificate {
    /// The certificate, followed by its intermediates.
    pub chain: Vec<CertificateDer<'static>>,
    /// Its key.
    pub key: PrivateKeyDer<'static>,
}

impl Default for TlsSettings {
    /// Plain connections only.
    fn default() -> Self {
        Self {
            own: None,
            authorities: Vec::new(),
            verify_incoming: false,
            verify_outgoing: false,
            server_name: None,
            versions: rustls::DEFAULT_VERSIONS.to_vec(),
            provider: ring::default_provider(),
        }
    }
}

/// Why the settings can't be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TlsError {
    /// Other nodes are to be verified, and nobody is trusted to sign their certificates.
    #[error("certificates can't be verified without an authority (ca_file or ca_path)")]
    NoAuthority,
    /// TLS is required of other nodes, and this one can't speak it.
    #[error("verify_incoming needs a certificate and its key (cert_file and key_file)")]
    NoCertificate,
    /// The name is not a DNS name.
    #[error("{0:?} is not a name that a certificate can be valid for")]
    Name(String),
    /// The certificate, its key or an authority can't be used.
    #[error("{0}")]
    Unusable(String),
}

/// How TLS is used between nodes, now.
pub struct Tls {
    current: RwLock<Arc<Current>>,
    /// The certificate that the servers have issued to this client agent. It outlasts changes of the settings.
    issued: RwLock<Option<Arc<SingleCertAndKey>>>,
    /// Notified when a server refuses this node's certificate.
    refusals: Notify,
}

/// What new connections start with.
pub(crate) struct Current {
    parts: Parts,
    /// What callers who ask for TLS get.
    incoming: Option<Incoming>,
    /// Whether callers must ask for it.
    pub(crate) is_required: bool,
    /// Whether, and how, to use TLS to reach others.
    outgoing: Option<Arc<ClientConfig>>,
    server_name: Option<ServerName<'static>>,
}

/// A server's side of TLS.
struct Incoming {
    certificate: Arc<SingleCertAndKey>,
    /// Checks callers against the configured authorities; `None` if callers are not checked.
    verifier: Option<Arc<dyn ClientCertVerifier>>,
    /// Made of those two.
    config: Arc<ServerConfig>,
}

impl Tls {
    /// Checks the settings. `host` says when certificates expire.
    pub fn new(host: &Host, settings: TlsSettings) -> Result<Self, TlsError> {
        let current = Current::new(&host.wall, settings)?;
        Ok(Self { current: RwLock::new(Arc::new(current)), issued: RwLock::default(), refusals: Notify::new() })
    }

    /// Uses the settings of `fresh` for new connections.
    pub fn replace(&self, fresh: &Self) {
        let fresh = fresh.current();
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = fresh;
    }

    /// Presents a certificate that the servers have issued, on new connections and instead of a configured one.
    pub fn present(&self, issued: &OwnCertificate) -> Result<(), TlsError> {
        let issued = self.current().parts.resolver(issued)?;
        *self.issued.write().unwrap_or_else(PoisonError::into_inner) = Some(issued);
        Ok(())
    }

    /// Waits for the next time that a server refuses this node's certificate.
    pub async fn refused(&self) {
        self.refusals.notified().await;
    }

    pub(crate) fn note_refusal(&self) {
        self.refusals.notify_waiters();
    }

    pub(crate) fn issued(&self) -> Option<Arc<SingleCertAndKey>> {
        self.issued.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn current(&self) -> Arc<Current> {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").finish_non_exhaustive()
    }
}

impl Current {
    fn new(wall: &Arc<dyn WallClock>, settings: TlsSettings) -> Result<Self, TlsError> {
        let TlsSettings { own, authorities, verify_incoming, verify_outgoing, .. } = settings;
        let server_name = settings.server_name.map(|name| match ServerName::try_from(name.clone()) {
            Ok(ServerName::DnsName(dns)) => Ok(ServerName::DnsName(dns)),
            _ => Err(TlsError::Name(name)),
        });
        let server_name = server_name.transpose()?;
        let is_outgoing = verify_outgoing || server_name.is_some();
        if authorities.is_empty() && (verify_incoming || is_outgoing) {
            return Err(TlsError::NoAuthority);
        }
        let mut roots = RootCertStore::empty();
        for authority in authorities {
            roots.add(authority).map_err(unusable)?;
        }
        if own.is_none() && verify_incoming {
            return Err(TlsError::NoCertificate);
        }
        let parts = Parts {
            roots: Arc::new(roots),
            provider: Arc::new(settings.provider),
            versions: settings.versions,
            clock: Arc::new(Clock(wall.clone())),
        };
        let incoming = own.as_ref().map(|own| parts.incoming(own, verify_incoming)).transpose()?;
        let outgoing = is_outgoing.then(|| parts.outgoing(own, server_name.clone())).transpose()?;
        Ok(Self { parts, incoming, is_required: verify_incoming, outgoing, server_name })
    }

    /// Whether callers can use TLS.
    pub(crate) fn is_offered(&self) -> bool {
        self.incoming.is_some()
    }

    /// Whether TLS is to be used to reach others.
    pub(crate) fn is_used(&self) -> bool {
        self.outgoing.is_some()
    }

    /// Whether nobody but a server can answer on a connection that is opened here.
    pub(crate) fn verifies_servers(&self) -> bool {
        self.server_name.is_some()
    }

    /// Does the TLS handshake on a stream that was opened here. An `issued` certificate replaces the configured one.
    pub(crate) async fn connect(
        &self,
        stream: Box<dyn Stream>,
        issued: Option<Arc<SingleCertAndKey>>,
    ) -> io::Result<Box<dyn Stream>> {
        let Some(mut config) = self.outgoing.clone() else { return Ok(stream) };
        if let Some(issued) = issued {
            Arc::make_mut(&mut config).client_auth_cert_resolver = issued;
        }
        // Without a name to verify, none is sent. An address in its place isn't sent either.
        let unnamed = || ServerName::IpAddress(std::net::Ipv4Addr::UNSPECIFIED.into());
        let name = self.server_name.clone().unwrap_or_else(unnamed);
        Ok(Box::new(TlsConnector::from(config).connect(name, stream).await?))
    }

    /// Does the TLS handshake on a stream that was accepted here. Also returns why the other side can't be a server, if
    /// that was verified. The certificate of a client agent may be from one of `issuers`.
    pub(crate) async fn accept(
        &self,
        stream: Box<dyn Stream>,
        issuers: Vec<CertificateDer<'static>>,
    ) -> io::Result<(Box<dyn Stream>, Option<String>)> {
        let Some(incoming) = &self.incoming else { return Ok((stream, None)) };
        let config = match incoming.verifier.is_some() && !issuers.is_empty() {
            true => self.parts.trusting(incoming, issuers).map_err(io::Error::other)?,
            false => incoming.config.clone(),
        };
        let stream = TlsAcceptor::from(config).accept(stream).await?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let doubt = incoming.verifier.as_deref().and_then(|verifier| self.check_server(verifier, chain).err());
        Ok((Box::new(stream), doubt))
    }

    /// Does the TLS handshake on a stream that was accepted here, without asking for a certificate.
    pub(crate) async fn accept_anybody(&self, stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
        let incoming = self.incoming.as_ref().ok_or_else(|| io::Error::other(TlsError::NoCertificate))?;
        let config = self.parts.server_config(incoming.certificate.clone(), None).map_err(io::Error::other)?;
        Ok(Box::new(TlsAcceptor::from(config).accept(stream).await?))
    }

    /// Whether a caller's certificate may be a server's. `configured` knows only the configured authorities.
    fn check_server(&self, configured: &dyn ClientCertVerifier, chain: &[CertificateDer<'_>]) -> Result<(), String> {
        let (certificate, intermediates) = chain.split_first().ok_or("it has no certificate")?;
        let verified = configured.verify_client_cert(certificate, intermediates, self.parts.clock.now());
        verified.map_err(|_| "its certificate was issued to a client agent")?;
        let Some(name) = &self.server_name else { return Ok(()) };
        let named = ParsedCertificate::try_from(certificate).and_then(|parsed| verify_server_name(&parsed, name));
        named.map_err(|_| format!("its certificate is not valid for {}, as a server's must be", name.to_str()))
    }
}

fn unusable(error: impl fmt::Display) -> TlsError {
    TlsError::Unusable(error.to_string())
}

/// What both directions have in common.
struct Parts {
    roots: Arc<RootCertStore>,
    provider: Arc<CryptoProvider>,
    versions: Vec<&'static SupportedProtocolVersion>,
    clock: Arc<Clock>,
}

impl Parts {
    /// Presents the certificate, which must contain the public half of the key. The library's own check of that refuses
    /// X.509 version 1. A node may have such a certificate for HTTPS, and never be asked for it here.
    fn resolver(&self, own: &OwnCertificate) -> Result<Arc<SingleCertAndKey>, TlsError> {
        let key = self.provider.key_provider.load_private_key(own.key.clone_key()).map_err(unusable)?;
        let certificate = own.chain.first().ok_or_else(|| unusable("there is a key, but no certificate"))?;
        if key.public_key().is_some_and(|public| !certificate.windows(public.len()).any(|bytes| bytes == &*public)) {
            return Err(unusable("the key does not belong to the certificate"));
        }
        Ok(Arc::new(CertifiedKey::new(own.chain.clone(), key).into()))
    }

    fn incoming(&self, own: &OwnCertificate, verify: bool) -> Result<Incoming, TlsError> {
        let certificate = self.resolver(own)?;
        let verifier = verify.then(|| self.verifier(self.roots.clone())).transpose()?;
        Ok(Incoming { config: self.server_config(certificate.clone(), verifier.clone())?, certificate, verifier })
    }

    /// A server's side that accepts callers from the configured authorities, and from these.
    fn trusting(
        &self,
        incoming: &Incoming,
        issuers: Vec<CertificateDer<'static>>,
    ) -> Result<Arc<ServerConfig>, TlsError> {
        let mut roots = RootCertStore::clone(&self.roots);
        roots.add_parsable_certificates(issuers);
        self.server_config(incoming.certificate.clone(), Some(self.verifier(Arc::new(roots))?))
    }

    fn verifier(&self, roots: Arc<RootCertStore>) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
        WebPkiClientVerifier::builder_with_provider(roots, self.provider.clone()).build().map_err(unusable)
    }

    fn server_config(
        &self,
        certificate: Arc<SingleCertAndKey>,
        verifier: Option<Arc<dyn ClientCertVerifier>>,
    ) -> Result<Arc<ServerConfig>, TlsError> {
        let builder = ServerConfig::builder_with_details(self.provider.clone(), self.clock.clone());
        let builder = builder.with_protocol_versions(&self.versions).map_err(unusable)?;
        let builder = match verifier {
            Some(verifier) => builder.with_client_cert_verifier(verifier),
            None => builder.with_no_client_auth(),
        };
        let mut config = builder.with_cert_resolver(certificate);
        // Connections are long-lived, so nothing is gained by resuming old ones.
        config.send_tls13_tickets = 0;
        config.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
        Ok(Arc::new(config))
    }

    fn outgoing(
        &self,
        own: Option<OwnCertificate>,
        name: Option<ServerName<'static>>,
    ) -> Result<Arc<ClientConfig>, TlsError> {
        let algorithms = self.provider.signature_verification_algorithms;
        let verifier = Arc::new(ServerVerifier { roots: self.roots.clone(), algorithms, name });
        let builder = ClientConfig::builder_with_details(self.provider.clone(), self.clock.clone());
        let builder = builder.with_protocol_versions(&self.versions).map_err(unusable)?;
        let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
        let mut config = match own {
            Some(own) => builder.with_client_cert_resolver(self.resolver(&own)?),
            None => builder.with_no_client_auth(),
        };
        config.resumption = Resumption::disabled();
        Ok(Arc::new(config))
    }
}

/// The host's wall clock, for the library.
struct Clock(Arc<dyn WallClock>);

impl Clock {
    fn now(&self) -> UnixTime {
        UnixTime::since_unix_epoch(Duration::from_millis(self.0.now_ms()))
    }
}

impl fmt::Debug for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Clock")
    }
}

impl TimeProvider for Clock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(self.now())
    }
}

/// Accepts the certificates that our authorities have signed and, if there is a name, are valid for it. The library's
/// own verifier always wants a name.
#[derive(Debug)]
struct ServerVerifier {
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
    name: Option<ServerName<'static>>,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let certificate = ParsedCertificate::try_from(certificate)?;
        let algorithms = self.algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&certificate, &self.roots, intermediates, now, algorithms)?;
        if let Some(name) = &self.name {
            verify_server_name(&certificate, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
