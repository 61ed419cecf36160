//! Opens connections to other nodes.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::Duration;

use quorate_base::network::Stream;
use quorate_base::{Account, Host};
use tokio::io::AsyncWriteExt as _;
use tokio::time::timeout;
use uuid::Uuid;

use crate::error::{DialError, DialProblem};
use crate::greet::{self, GreetError};
use crate::identity::Identity;
use crate::local::Local;
use crate::machine::Budget;
use crate::outbound::Outbound;
use crate::secret::Statement;
use crate::wire::{Greeting, PROTOCOL, SECURED, VERSION_NEWEST, VERSION_OLDEST};

/// How long a name server may take.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(5);
/// How many of a name's addresses are tried.
const ADDRESSES_MAX: usize = 8;
/// How long to wait for a connection. The kernel answers for a busy process, so only the network takes time. It
/// retransmits a lost SYN after one second, and then less and less often; a new attempt is better.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the other side may take to greet us. It may be busy.
const GREETING_TIMEOUT: Duration = Duration::from_secs(3);

/// A node to call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// Its identity. If a different node answers, the call fails.
    pub id: Uuid,
    /// Its name, if that must match, too. A node may have changed its name since it was last heard of.
    pub name: Option<String>,
    /// Where it is, as `host:port`. A name is resolved for each attempt.
    pub address: String,
}

/// What this node needs to open connections.
pub(crate) struct Dialler {
    pub(crate) local: Arc<Local>,
    /// Where answers are charged while they arrive.
    pub(crate) account: Arc<Account>,
    /// The datacenter whose servers are called, unless it is this node's.
    pub(crate) remote: Option<String>,
}

impl Dialler {
    /// Connects to a node and makes sure that it is the right one. The connection must still be driven.
    pub(crate) async fn dial(&self, target: &Target) -> Result<(Box<dyn Stream>, Arc<Outbound>), DialError> {
        let failed = |problem| DialError { address: target.address.clone(), problem };
        let addresses = resolve(&self.local.host, &target.address).await.map_err(failed)?;
        let (stream, address) = connect(&self.local.host, &addresses).await.map_err(failed)?;
        let greeting = async { self.greet(self.secure(stream, address).await?, target).await };
        let greeted = timeout(GREETING_TIMEOUT, greeting).await;
        let late = |_| DialProblem::NotGreeted("it took too long to answer".to_owned());
        let (stream, calls_max) = greeted.map_err(late).and_then(|greeted| greeted).map_err(failed)?;
        let budget = Budget::new(self.account.clone(), address.ip());
        Ok((stream, Outbound::new(calls_max as usize, budget)))
    }

    /// Greets the other side. Returns how many calls it allows at a time.
    async fn greet(&self, mut stream: Box<dyn Stream>, target: &Target) -> Result<(Box<dyn Stream>, u32), DialProblem> {
        let hello = Greeting::Hello { oldest: VERSION_OLDEST, newest: VERSION_NEWEST, identity: self.local.identity() };
        greet::write(&mut stream, &[PROTOCOL], &hello).await.map_err(GreetError::from)?;
        let mut answer = greet::read(&mut stream).await.inspect_err(|error| self.notice_refusal(error))?;
        if let Greeting::Challenge(challenge) = &answer {
            let statement = Statement::new(challenge, self.local.identity().id, target.id);
            let proofs = self.local.secret.get().map(|secret| statement.prove(&**secret)).unwrap_or_default();
            greet::write(&mut stream, &[], &Greeting::Proofs(proofs)).await.map_err(GreetError::from)?;
            answer = greet::read(&mut stream).await?;
        }
        match answer {
            Greeting::Welcome { version, calls_max, identity } => {
                if !(VERSION_OLDEST..=VERSION_NEWEST).contains(&version) {
                    return Err(DialProblem::NotGreeted(format!("it chose version {version}, which is unknown here")));
                }
                check_identity(&identity, target)?;
                let datacenter = self.remote.clone().unwrap_or_else(|| self.local.identity().datacenter);
                if identity.datacenter != datacenter {
                    let found = format!("{identity} of datacenter {:?}", identity.datacenter);
                    return Err(DialProblem::WrongNode { found, wanted: format!("a server of {datacenter:?}") });
                }
                Ok((stream, calls_max))
            }
            Greeting::Denial(text) => Err(DialProblem::Denied(text)),
            _ => Err(unexpected()),
        }
    }

    /// Does the TLS handshake, if TLS is to be used.
    async fn secure(&self, stream: Box<dyn Stream>, address: SocketAddr) -> Result<Box<dyn Stream>, DialProblem> {
        let tls = self.local.tls.current();
        if !tls.is_used() {
            return Ok(stream);
        }
        let secured = async {
            let stream = request_tls(stream, SECURED).await?;
            let secured = tls.connect(stream, self.local.tls.issued(), self.remote.as_deref()).await;
            Ok(secured.map_err(GreetError::from).inspect_err(|error| self.notice_refusal(error))?)
        };
        match secured.await {
            // That server has yet to join, or has a root that this node has yet to fetch.
            Err(_) if tls.is_open => Ok(connect(&self.local.host, &[address]).await?.0),
            secured => secured,
        }
    }

    /// A server that refuses our certificate sends an alert: in TLS 1.2 during the handshake, in 1.3 after it.
    fn notice_refusal(&self, error: &GreetError) {
        if let GreetError::Tls(rustls::Error::AlertReceived(_)) = error {
            self.local.tls.note_refusal();
        }
    }
}

/// The addresses that `host:port` stands for.
pub async fn resolve(host: &Host, address: &str) -> Result<Vec<SocketAddr>, DialProblem> {
    if let Ok(address) = address.parse() {
        return Ok(vec![address]);
    }
    let name = address.to_owned();
    let resolved = host.offload(move || name.to_socket_addrs().map(|found| found.take(ADDRESSES_MAX).collect()));
    let late = || io::Error::from(io::ErrorKind::TimedOut);
    let resolved = timeout(RESOLVE_TIMEOUT, resolved).await.ok().flatten().unwrap_or_else(|| Err(late()));
    resolved.map_err(|error| DialProblem::Unresolved(error.to_string()))
}

/// Connects to the first address that answers.
pub(crate) async fn connect(
    host: &Host,
    addresses: &[SocketAddr],
) -> Result<(Box<dyn Stream>, SocketAddr), DialProblem> {
    let mut problem = None;
    for address in addresses {
        let connected = timeout(CONNECT_TIMEOUT, host.network.connect(*address)).await;
        match connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            Ok(stream) => return Ok((stream, *address)),
            // Report that nobody listens only if every address refuses.
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
                problem.get_or_insert(DialProblem::NobodyListens);
            }
            Err(error) => problem = Some(DialProblem::Unreachable(error.to_string())),
        }
    }
    Err(problem.unwrap_or_else(|| DialProblem::Unresolved("the name has no address".to_owned())))
}

/// Sends the first byte of a protocol that needs TLS, and waits until the server is ready for the handshake.
pub(crate) async fn request_tls(mut stream: Box<dyn Stream>, protocol: u8) -> Result<Box<dyn Stream>, DialProblem> {
    stream.write_all(&[protocol]).await.map_err(GreetError::from)?;
    match greet::read(&mut stream).await? {
        Greeting::Secured => Ok(stream),
        Greeting::Denial(text) => Err(DialProblem::Denied(text)),
        _ => Err(unexpected()),
    }
}

fn unexpected() -> DialProblem {
    DialProblem::NotGreeted("it sent the wrong greeting".to_owned())
}

fn check_identity(found: &Identity, target: &Target) -> Result<(), DialProblem> {
    let is_wanted = found.id == target.id && target.name.as_ref().is_none_or(|name| *name == found.name);
    if is_wanted {
        return Ok(());
    }
    let wanted = match &target.name {
        Some(name) => format!("{name:?} ({})", target.id),
        None => target.id.to_string(),
    };
    Err(DialProblem::WrongNode { found: found.to_string(), wanted })
}

impl From<GreetError> for DialProblem {
    fn from(error: GreetError) -> Self {
        match error {
            GreetError::Tls(_) => Self::Tls(error.to_string()),
            GreetError::Closed => Self::NotGreeted(format!("{error}; it may not be a Quorate server")),
            error => Self::NotGreeted(error.to_string()),
        }
    }
}
