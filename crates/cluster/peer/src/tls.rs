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
//!
//! A node that has joined with a token has no such settings. The cluster [manages](Tls::manage) its certificate and its
//! authorities, and may [revoke](Tls::revoke) those of others. Each datacenter then has authorities of its own, which
//! count only for its servers.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, RwLock};
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_base::network::Stream;
use quorate_base::panics::OrAbort as _;
use quorate_base::{Host, WallClock};
use quorate_tls::{CipherSuite, OwnCertificate, Purpose, Refusal, Roots, Setup, TlsVersion, Trust, Validity};
use rustls::client::{ResolvesClientCert as _, Resumption};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::sign::SingleCertAndKey;
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, ServerConfig};
use tokio::sync::{Notify, watch};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::error::Denial;

/// What a server without a certificate answers to a caller that asks for TLS.
pub(crate) const NO_TLS: &str = "this server has no certificate and accepts only connections without TLS";

/// How TLS is used between nodes. The default is plain connections only.
#[derive(Debug, Default)]
pub struct TlsSettings {
    /// The certificate that this node presents. Without it, it accepts only plain connections.
    pub own: Option<OwnCertificate>,
    /// Who signs the certificates of other nodes.
    pub authorities: Roots,
    /// Whether other nodes must use TLS and present a certificate.
    pub verify_incoming: bool,
    /// Whether to use TLS to reach other nodes, which must present a certificate.
    pub verify_outgoing: bool,
    /// The name that the certificates of servers must be valid for: `server.DATACENTER.DOMAIN` if
    /// `verify_server_hostname` is set. That implies `verify_outgoing`.
    pub server_name: Option<String>,
    /// The oldest version of TLS that is spoken.
    pub version_min: TlsVersion,
    /// The cipher suites of TLS 1.2; empty for all.
    pub cipher_suites: Vec<CipherSuite>,
}

/// What a node has from a cluster that it has joined with a token.
#[derive(Debug, Default)]
pub struct Managed {
    /// `None` while the node is about to join.
    pub own: Option<OwnCertificate>,
    /// Who signs the certificates of this datacenter's nodes.
    pub authorities: Roots,
    /// The name that the certificates of its servers are valid for.
    pub server_name: String,
    /// Who signs the certificates of the servers of each other datacenter.
    pub remote_authorities: BTreeMap<String, Vec<CertificateDer<'static>>>,
    /// Whether some nodes have yet to join. Connections with those are plain.
    pub is_open: bool,
}

/// Why the settings can't be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TlsError {
    /// Other nodes are to be verified, and nobody is trusted to sign their certificates.
    #[error("certificates can't be verified without a CA (ca_file or ca_path)")]
    NoCa,
    /// TLS is required of other nodes, and this one can't speak it.
    #[error("verify_incoming needs a certificate and its key (cert_file and key_file)")]
    NoCertificate,
    /// The name is not a DNS name.
    #[error("{0:?} is not a name that a certificate can be valid for")]
    Name(String),
}

/// How TLS is used between nodes, now.
#[derive(derive_more::Debug)]
#[debug("Tls {{ .. }}")]
pub struct Tls {
    current: Arc<RwLock<Arc<Current>>>,
    /// The datacenter whose servers [`connect`](Self::connect) expects, unless that is this one.
    remote: Option<String>,
    /// The certificate that the servers have issued to this client agent. It outlasts changes of the settings.
    issued: RwLock<Option<Arc<SingleCertAndKey>>>,
    /// Notified when a server refuses this node's certificate.
    refusals: Notify,
    revoked: watch::Sender<IsRevoked>,
    /// Signals that the cluster has closed, or that a different datacenter has new authorities.
    trust_changes: watch::Sender<()>,
}

/// Whether the node with this certificate has lost its access.
pub type IsRevoked = Box<dyn Fn(&CertificateDer<'_>) -> bool + Send + Sync>;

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
    /// Whether these come from the cluster, and not from the settings.
    is_managed: bool,
    /// See [`Managed::is_open`].
    pub(crate) is_open: bool,
    /// See [`Managed::remote_authorities`].
    remote_authorities: BTreeMap<String, Vec<CertificateDer<'static>>>,
}

/// A server's side of TLS.
struct Incoming {
    certificate: Arc<SingleCertAndKey>,
    /// Checks callers against the configured authorities, if they are checked.
    config: Arc<ServerConfig>,
}

impl Tls {
    /// Checks the settings. `host` says when certificates expire.
    pub fn new(host: &Host, settings: TlsSettings) -> Result<Self, TlsError> {
        let current = Arc::new(RwLock::new(Arc::new(Current::new(&host.wall, settings)?)));
        Ok(Self::sharing(current, None))
    }

    fn sharing(current: Arc<RwLock<Arc<Current>>>, remote: Option<String>) -> Self {
        let revoked = watch::Sender::new(Box::new(|_: &CertificateDer<'_>| false) as IsRevoked);
        let trust_changes = watch::Sender::new(());
        Self { current, remote, issued: RwLock::default(), refusals: Notify::new(), revoked, trust_changes }
    }

    /// Returns a handle to [connect](Self::connect) to a different datacenter's servers. It shares these settings,
    /// including later changes.
    pub fn for_datacenter(&self, datacenter: &str) -> Self {
        Self::sharing(self.current.clone(), Some(datacenter.to_owned()))
    }

    /// Uses the settings of `fresh` for new connections, unless the cluster manages them.
    pub fn replace(&self, fresh: &Self) {
        let fresh = fresh.current();
        let mut current = self.current.write().or_abort();
        if !current.is_managed {
            *current = fresh;
        }
    }

    /// Uses what the cluster has issued from now on. Versions and cipher suites stay.
    pub fn manage(&self, managed: Managed) -> Result<(), TlsError> {
        let Managed { own, authorities, server_name, remote_authorities, is_open } = managed;
        let before = self.current();
        let Parts { setup, clock, .. } = &before.parts;
        let issued = own.as_ref().map(OwnCertificate::resolver);
        let settings = TlsSettings {
            verify_incoming: own.is_some(),
            own,
            authorities,
            verify_outgoing: true,
            server_name: Some(server_name),
            version_min: setup.version_min,
            cipher_suites: setup.cipher_suites.clone(),
        };
        let strict = Current::new(&clock.0, settings)?;
        let is_required = strict.is_required && !is_open;
        let has_new_trust = is_open != before.is_open || remote_authorities != before.remote_authorities;
        let current = Current { is_managed: true, is_required, is_open, remote_authorities, ..strict };
        *self.current.write().or_abort() = Arc::new(current);
        *self.issued.write().or_abort() = issued;
        if has_new_trust {
            self.trust_changes.send_replace(());
        }
        Ok(())
    }

    /// Waits until a connection that began `then` must be replaced: the cluster has closed since, or the `remote`
    /// datacenter has new authorities.
    pub(crate) async fn outdated(&self, then: &Current, remote: Option<&str>) {
        let has_changed = |now: &Current| match remote {
            Some(name) => now.remote_authorities.get(name) != then.remote_authorities.get(name),
            None => now.is_open != then.is_open,
        };
        // The sender is in `self`.
        let _ = self.trust_changes.subscribe().wait_for(|()| has_changed(&self.current())).await;
    }

    /// Refuses these callers from now on, and ends their connections.
    pub fn revoke(&self, is_revoked: IsRevoked) {
        drop(self.revoked.send_replace(is_revoked));
    }

    /// Waits until a caller's certificate is revoked. One that has none loses its access when the cluster closes.
    pub(crate) async fn revocation(&self, certificate: Option<&CertificateDer<'_>>) {
        let is_closed = |now: Arc<Current>| now.is_managed && now.is_required;
        // The senders are in `self`.
        match certificate {
            Some(certificate) => drop(self.revoked.subscribe().wait_for(|is_revoked| is_revoked(certificate)).await),
            None => drop(self.trust_changes.subscribe().wait_for(|()| is_closed(self.current())).await),
        }
    }

    pub(crate) fn is_revoked(&self, certificate: &CertificateDer<'_>) -> bool {
        self.revoked.borrow()(certificate)
    }

    /// Presents a certificate that the servers have issued, on new connections and instead of a configured one.
    pub fn present(&self, issued: &OwnCertificate) {
        *self.issued.write().or_abort() = Some(issued.resolver());
    }

    /// Waits for the next time that a server refuses this node's certificate.
    pub async fn refused(&self) {
        self.refusals.notified().await;
    }

    /// Whether TLS is to be used to reach other nodes.
    pub fn is_used(&self) -> bool {
        self.current().is_used()
    }

    /// Does the handshake with a server, for a different protocol. Fails unless TLS is used.
    pub fn connect(&self, stream: Box<dyn Stream>) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let current = self.current();
            if !current.is_used() {
                return Err(io::Error::other("this needs TLS; set verify_outgoing, and ca_file or ca_path"));
            }
            current.connect(stream, self.issued(), self.remote.as_deref()).await
        })
    }

    /// Reports an error of such a connection. An alert counts as a [refusal](Tls::refused).
    pub fn note_error(&self, error: &io::Error) {
        if let Some(rustls::Error::AlertReceived(_)) = quorate_tls::tls_error(error) {
            self.note_refusal();
        }
    }

    /// This node's CAs and certificate as they are now, for connections to other programs.
    pub fn client(&self) -> quorate_tls::Client {
        let current = self.current();
        let configured = || current.incoming.as_ref().map(|incoming| incoming.certificate.clone());
        let own = self.issued().or_else(configured).map(|own| own as _);
        quorate_tls::Client { setup: current.parts.setup.clone(), roots: current.parts.roots.clone(), own }
    }

    /// The configured CAs.
    pub fn authorities(&self) -> Arc<Roots> {
        self.current().parts.roots.clone()
    }

    /// The configured certificate with its intermediates; empty if there is none.
    pub fn configured_chain(&self) -> Vec<CertificateDer<'static>> {
        let current = self.current();
        let configured = current.incoming.as_ref().filter(|_| !current.is_managed);
        configured.map(|incoming| chain_of(&incoming.certificate)).unwrap_or_default()
    }

    /// The certificate that the servers have issued, with its intermediates; empty if there is none.
    pub fn issued_chain(&self) -> Vec<CertificateDer<'static>> {
        self.issued().as_deref().map(chain_of).unwrap_or_default()
    }

    /// Whether the configured CAs accept the configured certificate: now, or at its end if that has passed. It is true
    /// if there is no certificate.
    pub fn trusts_own_certificate(&self) -> bool {
        let Parts { roots, clock, .. } = &self.current().parts;
        let chain = self.configured_chain();
        let Some((own, rest)) = chain.split_first() else { return true };
        let ends = chain.iter().filter_map(|it| u64::try_from(Validity::of(it)?.not_after).ok());
        let time = UnixTime::since_unix_epoch(Duration::from_secs(ends.fold(clock.now().as_secs(), u64::min)));
        [Purpose::Server, Purpose::Client]
            .into_iter()
            .any(|purpose| roots.verify(own, rest, purpose, None, time).is_ok())
    }

    /// Whether a server's certificate must have the name of servers.
    pub fn verifies_server_name(&self) -> bool {
        self.current().server_name.is_some()
    }

    /// Whether callers must use TLS and present a certificate.
    pub fn verifies_callers(&self) -> bool {
        self.current().is_required
    }

    pub(crate) fn note_refusal(&self) {
        self.refusals.notify_waiters();
    }

    pub(crate) fn issued(&self) -> Option<Arc<SingleCertAndKey>> {
        self.issued.read().or_abort().clone()
    }

    pub(crate) fn current(&self) -> Arc<Current> {
        self.current.read().or_abort().clone()
    }
}

fn chain_of(certificate: &SingleCertAndKey) -> Vec<CertificateDer<'static>> {
    certificate.resolve(&[], &[]).map(|key| key.cert.clone()).unwrap_or_default()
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
            return Err(TlsError::NoCa);
        }
        if own.is_none() && verify_incoming {
            return Err(TlsError::NoCertificate);
        }
        let clock = Arc::new(Clock(wall.clone()));
        let setup =
            Setup { version_min: settings.version_min, cipher_suites: settings.cipher_suites, clock: clock.clone() };
        let parts = Parts { roots: Arc::new(authorities), setup, clock };
        let incoming = own.as_ref().map(OwnCertificate::resolver).map(|certificate| Incoming {
            config: parts.server_config(certificate.clone(), verify_incoming.then(|| parts.roots.clone())),
            certificate,
        });
        let trust = if server_name.is_some() { Trust::Verified } else { Trust::AnyName };
        let outgoing = is_outgoing.then(|| parts.client_config(own.as_ref(), trust(parts.roots.clone())));
        Ok(Self {
            parts,
            incoming,
            is_required: verify_incoming,
            outgoing,
            server_name,
            is_managed: false,
            is_open: false,
            remote_authorities: BTreeMap::new(),
        })
    }

    /// Who signs for this datacenter's servers, or for a `remote` one's.
    fn authorities(&self, remote: Option<&str>) -> Arc<Roots> {
        match remote.filter(|_| self.is_managed) {
            Some(name) => Arc::new(self.remote_authorities.get(name).into_iter().flatten().cloned().collect()),
            None => self.parts.roots.clone(),
        }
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

    /// The name in the certificates of this datacenter's servers, or of a `remote` one's, if it is verified.
    fn server_name(&self, remote: Option<&str>) -> Result<Option<ServerName<'static>>, TlsError> {
        let (Some(own), Some(datacenter)) = (&self.server_name, remote) else { return Ok(self.server_name.clone()) };
        let name = format!("server.{datacenter}.{}", own.to_str().splitn(3, '.').nth(2).unwrap_or_default());
        ServerName::try_from(name.clone()).map(Some).map_err(|_| TlsError::Name(name))
    }

    /// Does the TLS handshake on a stream that was opened here. An `issued` certificate replaces the configured one.
    pub(crate) async fn connect(
        &self,
        stream: Box<dyn Stream>,
        issued: Option<Arc<SingleCertAndKey>>,
        remote: Option<&str>,
    ) -> io::Result<Box<dyn Stream>> {
        let Some(mut config) = self.outgoing.clone() else { return Ok(stream) };
        if self.is_managed && remote.is_some() {
            config = self.parts.client_config(None, Trust::Verified(self.authorities(remote)));
        }
        if let Some(issued) = issued {
            Arc::make_mut(&mut config).client_auth_cert_resolver = issued;
        }
        let name = self.server_name(remote).map_err(io::Error::other)?.unwrap_or_else(unnamed);
        let stream = TlsConnector::from(config).connect(name, stream).await?;
        refuse_service(stream.get_ref().1.peer_certificates().unwrap_or_default())?;
        Ok(Box::new(stream))
    }

    /// Does a TLS handshake only to see the other side's certificates, which nothing has verified.
    pub(crate) async fn look(&self, stream: Box<dyn Stream>) -> io::Result<Vec<CertificateDer<'static>>> {
        let config = self.parts.client_config(None, Trust::Anybody);
        let stream = TlsConnector::from(config).connect(unnamed(), stream).await?;
        Ok(stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec())
    }

    /// Does the TLS handshake on a stream that was accepted here. Also returns the other side's certificates.
    /// The certificate of a client agent may be from one of `issuers`.
    pub(crate) async fn accept(
        &self,
        stream: Box<dyn Stream>,
        mut issuers: Vec<CertificateDer<'static>>,
    ) -> io::Result<(Box<dyn Stream>, Vec<CertificateDer<'static>>)> {
        let Some(incoming) = &self.incoming else { return Ok((stream, Vec::new())) };
        issuers.extend(self.remote_authorities.values().flatten().cloned());
        let config = match self.is_required && !issuers.is_empty() {
            true => self.parts.trusting(incoming, issuers),
            false => incoming.config.clone(),
        };
        let stream = TlsAcceptor::from(config).accept(stream).await?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
        refuse_service(&chain)?;
        Ok((Box::new(stream), chain))
    }

    /// Does the TLS handshake on a stream that was accepted here, without asking for a certificate.
    pub(crate) async fn accept_anybody(&self, stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
        let incoming = self.incoming.as_ref().ok_or_else(|| io::Error::other(TlsError::NoCertificate))?;
        let config = self.parts.server_config(incoming.certificate.clone(), None);
        Ok(Box::new(TlsAcceptor::from(config).accept(stream).await?))
    }

    /// Refuses a caller whose certificate is not from the configured authorities.
    pub(crate) fn require_configured_ca(&self, chain: &[CertificateDer<'_>]) -> io::Result<()> {
        let verify = |(own, rest)| self.parts.roots.verify(own, rest, Purpose::Client, None, self.parts.clock.now());
        match chain.split_first().map(verify) {
            Some(Ok(())) => Ok(()),
            _ => Err(io::Error::other(rustls::Error::General("its certificate was not issued to a node".into()))),
        }
    }

    /// Whether a caller's certificate may be a client agent's. The handshake accepts those of other datacenters too.
    pub(crate) fn check_client(&self, chain: &[CertificateDer<'_>]) -> Result<(), Denial> {
        if self.remote_authorities.is_empty() {
            return Ok(());
        }
        self.require_configured_ca(chain).map_err(|_| "its certificate is from a different datacenter".into())
    }

    /// Whether a caller's certificate may be a server's, here or in a `remote` datacenter.
    /// Only the configured authorities count here.
    pub(crate) fn check_server(&self, chain: &[CertificateDer<'_>], remote: Option<&str>) -> Result<(), Denial> {
        if !self.is_required && chain.is_empty() {
            return Ok(());
        }
        let roots = self.authorities(remote);
        let name = self.server_name(remote).map_err(|error| error.to_string())?;
        let (certificate, intermediates) = chain.split_first().ok_or("it has no certificate")?;
        let verify = |name| roots.verify(certificate, intermediates, Purpose::Client, name, self.parts.clock.now());
        match verify(name.as_ref()) {
            Ok(()) => Ok(()),
            Err(Refusal::WrongName { wanted, .. } | Refusal::CommonNameOnly(wanted)) if verify(None).is_ok() => {
                Err(format!("its certificate is not valid for {wanted}, as a server's must be").into())
            }
            Err(_) if self.is_managed => Err("its certificate is not from the CA of its datacenter".into()),
            Err(_) => Err("its certificate was issued to a client agent".into()),
        }
    }
}

/// Without a name to verify, none is sent. An address in its place isn't sent either.
fn unnamed() -> ServerName<'static> {
    ServerName::IpAddress(std::net::Ipv4Addr::UNSPECIFIED.into())
}

/// A service is never a node, even where an operator has given both CAs the same root.
fn refuse_service(chain: &[CertificateDer<'_>]) -> io::Result<()> {
    match chain.first().is_some_and(|certificate| quorate_tls::is_service_identity(certificate)) {
        true => Err(io::Error::other(rustls::Error::General(
            "its certificate was issued to a service, not to a node".into(),
        ))),
        false => Ok(()),
    }
}

/// What both directions have in common.
struct Parts {
    /// The configured authorities.
    roots: Arc<Roots>,
    setup: Setup,
    clock: Arc<Clock>,
}

impl Parts {
    /// A server's side that accepts callers from the configured authorities, and from these.
    fn trusting(&self, incoming: &Incoming, issuers: Vec<CertificateDer<'static>>) -> Arc<ServerConfig> {
        let mut roots = Roots::clone(&self.roots);
        roots.extend(issuers);
        self.server_config(incoming.certificate.clone(), Some(Arc::new(roots)))
    }

    fn server_config(&self, certificate: Arc<SingleCertAndKey>, callers: Option<Arc<Roots>>) -> Arc<ServerConfig> {
        let mut config = self.setup.server(certificate, callers);
        // Connections are long-lived, so nothing is gained by resuming old ones.
        config.send_tls13_tickets = 0;
        config.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
        Arc::new(config)
    }

    fn client_config(&self, own: Option<&OwnCertificate>, trust: Trust) -> Arc<ClientConfig> {
        let mut config = self.setup.client(trust, own.map(|own| own.resolver() as _));
        config.resumption = Resumption::disabled();
        Arc::new(config)
    }
}

/// The host's wall clock, for the library.
#[derive(derive_more::Debug)]
#[debug("Clock")]
struct Clock(Arc<dyn WallClock>);

impl Clock {
    fn now(&self) -> UnixTime {
        UnixTime::since_unix_epoch(Duration::from_millis(self.0.now_ms()))
    }
}

impl TimeProvider for Clock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(self.now())
    }
}
