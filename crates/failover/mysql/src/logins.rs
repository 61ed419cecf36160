//! Logs in to servers, and never hangs up in the middle of that.
//!
//! A server counts each login that breaks off, and blocks our host after `max_connect_errors` of them. A frozen one would
//! find hundreds in its backlog when it continues, just when it has to be fenced. So a login goes on after its caller has
//! given up, and no new one begins while a few such are waiting.

use std::collections::HashMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::Host;
use quorate_mysql_wire::{Greeting, Login, LoginOptions, Step};
use quorate_topology::{InstanceKey, Symptom};
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::failure::Failure;
use crate::link::Link;
use crate::wire::{check, login_options};
use crate::{Account, InvalidSettings, Settings, TlsMode, tls};

/// The most packets of a server in one login. The longest has four.
const LOGIN_STEPS_MAX: usize = 8;
/// How many abandoned logins at one address hold up new ones. A single one may just be stuck.
const ABANDONED_MAX: usize = 2;
/// How long an abandoned login is kept. It ends sooner when the server answers, dies or can't be reached.
const ABANDONED_TIMEOUT: Duration = Duration::from_secs(6 * 3_600);

/// Who logs in where.
pub(crate) struct Applicant {
    pub(crate) key: InstanceKey,
    pub(crate) account: Account,
    /// Whether the server may be sent the password, and not only a proof of it.
    pub(crate) is_trusted: bool,
}

/// The logins of this process.
pub(crate) struct Logins {
    mode: TlsMode,
    tls: Option<TlsConnector>,
    host: Host,
    /// How many are waiting at each address without a caller.
    abandoned: watch::Sender<HashMap<SocketAddr, usize>>,
}

impl Logins {
    pub(crate) fn new(settings: &Settings, host: Host) -> Result<Arc<Self>, InvalidSettings> {
        let mode = settings.tls.mode;
        let tls = (mode != TlsMode::Off).then(|| tls::connector(&settings.tls)).transpose()?;
        Ok(Arc::new(Self { mode, tls, host, abandoned: watch::Sender::default() }))
    }

    /// Logs in at the first address that accepts a connection.
    pub(crate) async fn log_in(
        self: &Arc<Self>,
        applicant: Applicant,
        addresses: &[SocketAddr],
    ) -> Result<Link, Failure> {
        let (address, link) = self.reach(addresses).await?;
        let (sender, outcome) = oneshot::channel();
        self.host.spawn(self.clone().finish(link, applicant, address, sender));
        outcome.await.unwrap_or_else(|_| Err(Failure::new(Symptom::Untried, "this agent is stopping")))
    }

    async fn reach(&self, addresses: &[SocketAddr]) -> Result<(SocketAddr, Link), Failure> {
        let mut failure = Failure::new(Symptom::Untried, "the name has no address");
        for address in addresses {
            let has_room = |all: &HashMap<_, usize>| all.get(address).is_none_or(|count| *count < ABANDONED_MAX);
            drop(self.abandoned.subscribe().wait_for(has_room).await);
            match self.connect(*address).await {
                Ok(link) => return Ok((*address, link)),
                // A refusal over IPv4 says more than our own lack of IPv6.
                Err(error) if failure.symptom == Symptom::Untried => failure = error,
                Err(_) => {}
            }
        }
        Err(failure)
    }

    async fn connect(&self, address: SocketAddr) -> Result<Link, Failure> {
        Ok(Link::new(self.host.network.connect_with_keepalive(Ipv4Addr::UNSPECIFIED.into(), address).await?, 0))
    }

    /// Carries a login to its end, whether or not the caller still waits.
    async fn finish(
        self: Arc<Self>,
        link: Link,
        applicant: Applicant,
        address: SocketAddr,
        mut caller: oneshot::Sender<Result<Link, Failure>>,
    ) {
        let mut login = pin!(self.authenticate(link, &applicant, address));
        let outcome = tokio::select! {
            biased;
            outcome = &mut login => Ok(outcome),
            () = caller.closed() => {
                self.abandoned.send_modify(|all| *all.entry(address).or_default() += 1);
                let outcome = timeout(ABANDONED_TIMEOUT, login).await;
                self.abandoned.send_modify(|all| {
                    all.entry(address).and_modify(|count| *count -= 1);
                    all.retain(|_, count| *count > 0);
                });
                outcome
            }
        };
        if let Ok(Err(Ok(unwanted))) = outcome.map(|outcome| caller.send(outcome)) {
            unwanted.close().await;
        }
    }

    async fn authenticate(&self, link: Link, applicant: &Applicant, address: SocketAddr) -> Result<Link, Failure> {
        let (mut link, mut login) = self.open(link, applicant, address).await?;
        link.send(&login.request()).await?;
        for _ in 0..LOGIN_STEPS_MAX {
            match login.step(check(link.receive().await?)?)? {
                Step::Done => return Ok(link),
                Step::Wait => {}
                Step::Send(packet) => link.send(&packet).await?,
            }
        }
        Err("the server does not end the login".to_owned().into())
    }

    /// Reads the greeting, and starts TLS.
    async fn open<'a>(
        &self,
        mut link: Link,
        applicant: &'a Applicant,
        address: SocketAddr,
    ) -> Result<(Link, Login<'a>), Failure> {
        let options = LoginOptions { withholds_password: !applicant.is_trusted, ..login_options(&applicant.account) };
        let mut tls = self.tls.as_ref();
        let mut seed = [0; _];
        self.host.random.fill(&mut seed);
        loop {
            let greeting = Greeting::read(check(link.receive().await?)?)?;
            let mut login = Login::new(&greeting, options, seed);
            let connector = match tls.take() {
                Some(connector) if greeting.offers_tls() => connector,
                Some(_) if self.mode != TlsMode::Preferred => return Err("it does not offer TLS".to_owned().into()),
                _ => return Ok((link, login)),
            };
            link.send(&login.start_tls()).await?;
            match link.encrypted(connector, &applicant.key).await {
                // Old servers have only versions or ciphers that we don't.
                Err(_) if self.mode == TlsMode::Preferred => link = self.connect(address).await?,
                result => return Ok((result?, login)),
            }
        }
    }
}
