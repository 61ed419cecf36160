//! Greets the nodes that connect to this one, and refuses those that don't belong here.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_base::network::Stream;
use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::consul::{ConsulConnection, ConsulHandler, Opening};
use crate::enrol::{self, Registrar};
use crate::error::Denial;
use crate::greet::{self, GreetError};
use crate::identity::{Identity, Role};
use crate::inbound::{Handler, Peer};
use crate::local::Local;
use crate::quota::{ConnectionPermit, Limits, Quota};
use crate::secret::Statement;
use crate::tls::{Current, NO_TLS};
use crate::turns::Turns;
use crate::wire::{Challenge, ENROLMENT, Greeting, PROTOCOL, SECURED, VERSION_NEWEST, VERSION_OLDEST};
use crate::wrong_protocol;

/// How long a refused caller may take to read why.
const DENIAL_TIMEOUT: Duration = Duration::from_secs(1);

const ONLY_TLS: &str = "this server accepts only connections with TLS (its verify_incoming is set); set verify_outgoing on the calling node";
const NO_SECRET: &str = "the calling node doesn't have this server's gossip key, or has called for a different server";
const NO_ENROLMENT: &str = "this server issues no certificates: its cluster was not made with -init, and has neither auto_encrypt.allow_tls nor auto_config.authorization";

/// What this node needs to greet others.
pub(crate) struct Greeter {
    local: Arc<Local>,
    turns: Turns,
    calls_max: u32,
    servers: Arc<Quota>,
    clients: Arc<Quota>,
    /// For the servers of other datacenters; `None` if they are refused.
    remote_servers: Option<Arc<Quota>>,
    registrar: Option<Arc<dyn Registrar>>,
    consul: Option<ConsulService>,
}

/// The handler and the quota for connections that speak Consul's protocol.
struct ConsulService {
    handler: Arc<dyn ConsulHandler>,
    quota: Quota,
}

/// A connection that will be served.
pub(crate) enum Greeted {
    Node(Accepted),
    Consul(ConsulSession, ConnectionPermit),
}

/// A Consul connection that is being served.
pub(crate) struct ConsulSession {
    pub(crate) serving: BoxFuture<'static, ()>,
    /// See [`ConsulConnection::closing`].
    pub(crate) closing: watch::Sender<bool>,
}

impl ConsulService {
    fn serve(&self, stream: Box<dyn Stream>, address: SocketAddr, protocol: u8) -> ConsulSession {
        let (sender, closing) = watch::channel(false);
        ConsulSession {
            serving: self.handler.serve(ConsulConnection { stream, address, protocol, closing }),
            closing: sender,
        }
    }
}

/// A connection whose other side belongs here.
pub(crate) struct Accepted {
    pub(crate) stream: Box<dyn Stream>,
    pub(crate) peer: Peer,
    pub(crate) certificate: Option<CertificateDer<'static>>,
    /// What it was checked with.
    pub(crate) tls: Arc<Current>,
    /// The quota of its role.
    pub(crate) quota: Arc<Quota>,
    pub(crate) permit: ConnectionPermit,
}

/// Why a connection carries no calls, for the log.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotAccepted {
    #[error("it is {0}")]
    WrongProtocol(&'static str),
    #[error("{0}")]
    Denied(String),
    /// Its certificate is not accepted, or it doesn't accept ours.
    #[error("TLS failed: {0}")]
    Tls(String),
    /// Nothing is wrong: it asked for a certificate, and got one.
    #[error("it was an enrolment")]
    Enrolled,
    /// It ended, or sent nonsense. Port scanners do that.
    #[error(transparent)]
    Failed(GreetError),
}

impl From<GreetError> for NotAccepted {
    fn from(error: GreetError) -> Self {
        match error {
            GreetError::Tls(_) => Self::Tls(error.to_string()),
            error => Self::Failed(error),
        }
    }
}

impl From<std::io::Error> for NotAccepted {
    fn from(error: std::io::Error) -> Self {
        GreetError::from(error).into()
    }
}

impl Greeter {
    pub(crate) fn new(local: Arc<Local>, limits: Limits, handler: &dyn Handler) -> Self {
        let turns = Turns::new(local.host.clone());
        let [servers, clients] = [(); 2].map(|()| Arc::new(Quota::new(limits)));
        let remote_servers = handler.serves_other_datacenters().then(|| Arc::new(Quota::new(limits)));
        Self {
            local,
            turns,
            calls_max: limits.calls_per_connection_max,
            servers,
            clients,
            remote_servers,
            registrar: handler.registrar(),
            consul: handler.consul_handler().map(|handler| ConsulService { handler, quota: Quota::new(limits) }),
        }
    }

    /// Identifies the caller and checks that it may connect.
    pub(crate) async fn greet(&self, mut stream: Box<dyn Stream>, address: SocketAddr) -> Result<Greeted, NotAccepted> {
        let first = stream.read_u8().await?;
        match self.consul.as_ref().and_then(|consul| Some((consul, consul.handler.opening(first)?))) {
            Some((consul, opening)) => self.greet_consul(consul, (first, opening), stream, address).await,
            None => self.greet_node(first, stream, address).await.map(Greeted::Node),
        }
    }

    /// Consul's protocol can't tell a caller why it is refused, so the reason is only logged.
    async fn greet_consul(
        &self,
        consul: &ConsulService,
        (mut first, opening): (u8, Opening),
        mut stream: Box<dyn Stream>,
        address: SocketAddr,
    ) -> Result<Greeted, NotAccepted> {
        let tls = self.local.tls.current();
        let denied = |text: &str| Err(NotAccepted::Denied(text.to_owned()));
        match opening {
            Opening::Requests if tls.is_required => return denied(ONLY_TLS),
            Opening::Tls | Opening::Enrolment if !tls.is_offered() => return denied(NO_TLS),
            Opening::Enrolment if self.registrar.is_none() => return denied(NO_ENROLMENT),
            Opening::Requests => {}
            Opening::Tls => {
                (stream, _) = self.secure(&tls, stream).await?;
                first = stream.read_u8().await?;
                if consul.handler.opening(first) != Some(Opening::Requests) {
                    return denied(&format!("it sent byte {first} inside TLS, which announces nothing that is served"));
                }
            }
            Opening::Enrolment => {
                let stream = self.turns.run(tls.accept_anybody(stream)).await?;
                let ConsulSession { serving, closing: _closing } = consul.serve(stream, address, first);
                serving.await;
                return Err(NotAccepted::Enrolled);
            }
        }
        let permit = consul.quota.connect(address.ip()).map_err(|Denial(reason)| NotAccepted::Denied(reason))?;
        Ok(Greeted::Consul(consul.serve(stream, address, first), permit))
    }

    /// Does the TLS handshake. Also returns the caller's certificates, which were issued to a node.
    async fn secure(
        &self,
        tls: &Current,
        stream: Box<dyn Stream>,
    ) -> std::io::Result<(Box<dyn Stream>, Vec<CertificateDer<'static>>)> {
        let issuers = self.registrar.as_ref().map(|registrar| registrar.issuers()).unwrap_or_default();
        let (stream, chain) = self.turns.run(tls.accept(stream, issuers)).await?;
        if self.registrar.as_ref().zip(chain.first()).is_some_and(|(registrar, own)| !registrar.is_for_agent(own)) {
            tls.require_configured_ca(&chain)?;
        }
        Ok((stream, chain))
    }

    async fn greet_node(
        &self,
        mut first: u8,
        mut stream: Box<dyn Stream>,
        address: SocketAddr,
    ) -> Result<Accepted, NotAccepted> {
        let tls = self.local.tls.current();
        let mut chain = Vec::new();
        if first == ENROLMENT {
            return self.enrol(&tls, stream, address).await;
        }
        if first == SECURED {
            if !tls.is_offered() {
                return deny(stream, NO_TLS.to_owned()).await;
            }
            greet::write(&mut stream, &[], &Greeting::Secured).await?;
            (stream, chain) = self.secure(&tls, stream).await?;
            first = stream.read_u8().await?;
        } else if first == PROTOCOL && tls.is_required {
            // Read first: unread bytes would reset the connection, and the caller would never see the reason.
            greet::read(&mut stream).await?;
            return deny(stream, ONLY_TLS.to_owned()).await;
        }
        if first != PROTOCOL {
            return Err(NotAccepted::WrongProtocol(wrong_protocol::name(first).unwrap_or("TLS within TLS")));
        }
        let Greeting::Hello { oldest, newest, identity } = greet::read(&mut stream).await? else {
            return deny(stream, "it did not begin with a hello".to_owned()).await;
        };
        let here = self.local.identity();
        if chain.is_empty() && !self.has_secret(&mut stream, &identity, &here).await? {
            return deny(stream, NO_SECRET.to_owned()).await;
        }
        let accepted = choose_version(oldest, newest).and_then(|version| {
            let quota = self.quota_of(&here, &identity)?;
            if chain.first().is_some_and(|own| self.local.tls.is_revoked(own)) {
                return Err(format!("{identity} was removed from the cluster").into());
            }
            let remote = Some(&*identity.datacenter).filter(|there| *there != here.datacenter);
            let (role, checked) = match identity.role {
                Role::Server => ("a server", tls.check_server(&chain, remote)),
                Role::Client => ("a client agent", tls.check_client(&chain)),
            };
            checked.map_err(|doubt| format!("{identity} is not accepted as {role}: {doubt}"))?;
            Ok((version, quota, quota.connect(address.ip())?))
        });
        let (version, quota, permit) = match accepted {
            Ok(accepted) => accepted,
            Err(Denial(text)) => return deny(stream, text).await,
        };
        let welcome = Greeting::Welcome { version, calls_max: self.calls_max, identity: here };
        greet::write(&mut stream, &[], &welcome).await?;
        let certificate = chain.into_iter().next();
        Ok(Accepted { stream, peer: Peer { identity, address }, certificate, tls, quota: quota.clone(), permit })
    }

    /// Whether the caller proves the cluster's secret, or needs none.
    async fn has_secret(
        &self,
        stream: &mut Box<dyn Stream>,
        caller: &Identity,
        here: &Identity,
    ) -> Result<bool, GreetError> {
        let Some(secret) = self.local.secret.get().filter(|secret| secret.is_required_of(caller)) else {
            return Ok(true);
        };
        let mut challenge = Challenge::default();
        self.local.host.random.fill(&mut challenge);
        greet::write(stream, &[], &Greeting::Challenge(challenge)).await?;
        let Greeting::Proofs(proofs) = greet::read(stream).await? else { return Ok(false) };
        Ok(Statement::new(&challenge, caller.id, here.id).is_proved(&**secret, &proofs))
    }

    /// The quota of a caller, if it belongs here.
    fn quota_of(&self, here: &Identity, caller: &Identity) -> Result<&Arc<Quota>, Denial> {
        match (caller.role, &self.remote_servers) {
            (Role::Server, Some(quota)) if caller.datacenter != here.datacenter => Ok(quota),
            (Role::Server, _) => check_local(here, caller).map(|()| &self.servers),
            (Role::Client, _) => check_local(here, caller).map(|()| &self.clients),
        }
    }

    /// Answers a request for a certificate. That ends the connection, whatever the answer.
    async fn enrol<T>(&self, tls: &Current, stream: Box<dyn Stream>, address: SocketAddr) -> Result<T, NotAccepted> {
        let Some(registrar) = self.registrar.as_deref().filter(|_| tls.is_offered()) else {
            return deny(stream, NO_ENROLMENT.to_owned()).await;
        };
        let stream = self.turns.run(enrol::secure(tls, stream)).await?;
        Err(enrol::answer(registrar, stream, address).await?.map_or(NotAccepted::Enrolled, NotAccepted::Denied))
    }
}

/// The newest version that both sides speak.
fn choose_version(oldest: u8, newest: u8) -> Result<u8, Denial> {
    let version = newest.min(VERSION_NEWEST);
    if version >= oldest.max(VERSION_OLDEST) {
        return Ok(version);
    }
    Err(format!(
        "this server speaks versions {VERSION_OLDEST} to {VERSION_NEWEST} of the protocol between nodes, and the calling \
         node {oldest} to {newest}; upgrade the older one"
    ).into())
}

/// Whether the caller is of this datacenter and cluster.
fn check_local(here: &Identity, caller: &Identity) -> Result<(), Denial> {
    if here.datacenter != caller.datacenter {
        let here = &here.datacenter;
        let there = &caller.datacenter;
        return Err(format!("this server is in datacenter {here:?}, and the calling node in {there:?}").into());
    }
    if let (Some(here), Some(there)) = (here.cluster, caller.cluster)
        && here != there
    {
        return Err(format!(
            "the calling node belongs to a different cluster ({there}) than this server ({here}); \
             to move a server from one to the other, stop it, move its data directory aside and start it again"
        )
        .into());
    }
    Ok(())
}

/// Tells the caller why it is refused.
async fn deny<T>(mut stream: Box<dyn Stream>, text: String) -> Result<T, NotAccepted> {
    let denial = Greeting::Denial(text.clone());
    let told = async {
        greet::write(&mut stream, &[], &denial).await?;
        stream.shutdown().await?;
        // Until the caller has closed the connection, it may not have read the reason.
        while stream.read(&mut [0; 256]).await? > 0 {}
        std::io::Result::Ok(())
    };
    // The log has the reason, whether the caller reads it or not.
    let _ = timeout(DENIAL_TIMEOUT, told).await;
    Err(NotAccepted::Denied(text))
}
