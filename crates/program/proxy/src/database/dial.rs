//! Finds a server that greets, and waits for one during a failover.

use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use tokio::io::AsyncReadExt as _;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::Targets;
use super::refusal::Refusal;
use crate::config::Endpoint;
use crate::socket::{self, Stream};

/// How long a connection waits for a server. That outlasts the failover of a frozen primary, and ends before the 10 s
/// after which most drivers give up, so that they get the reason.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(8);
/// How long a switch holds new connections back. One that is stuck must not keep readers from the old primary.
pub(super) const HOLD_MAX: Duration = Duration::from_secs(5);
/// How long a server may take to greet while there are others to try.
const GREETING_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause after all servers have failed, unless the targets change sooner.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// Room for a greeting. The relay forwards the rest of a longer one.
const GREETING_BYTES: usize = 256;

/// A connection to a server, with what that has said first.
pub(super) struct Greeted {
    pub(super) endpoint: Endpoint,
    pub(super) server: Stream,
    pub(super) greeting: Vec<u8>,
}

pub(super) struct Dialer {
    targets: watch::Receiver<Targets>,
    /// Whether the current switch has taken longer than [`HOLD_MAX`].
    is_overdue: watch::Sender<bool>,
    /// Servers take turns.
    turn: AtomicUsize,
}

impl Dialer {
    pub(super) fn new(targets: watch::Receiver<Targets>) -> Self {
        Self { targets, is_overdue: watch::Sender::new(false), turn: AtomicUsize::new(0) }
    }

    /// Ends the hold of each switch that takes too long. Runs for as long as there are targets.
    pub(super) async fn time_switches(&self) {
        let mut targets = self.targets.clone();
        while targets.wait_for(|targets| targets.is_switching).await.is_ok() {
            if timeout(HOLD_MAX, switch_ended(&mut targets)).await.is_err() {
                self.is_overdue.send_replace(true);
                switch_ended(&mut targets).await;
                self.is_overdue.send_replace(false);
            }
        }
    }

    pub(super) async fn dial(&self) -> Result<Greeted, Refusal> {
        let deadline = Instant::now() + WAIT_MAX;
        let turn = self.turn.fetch_add(1, Relaxed);
        let mut targets = self.targets.clone();
        let mut refusal = Refusal::Switching;
        let dialing = async {
            loop {
                let current = targets.borrow_and_update().clone();
                tokio::select! {
                    biased;
                    Ok(()) = targets.changed() => {}
                    greeted = self.dial_any(&current, turn, &mut refusal) => return greeted,
                }
            }
        };
        timeout_at(deadline, dialing).await.map_err(|_| refusal)
    }

    /// Tries these targets until one greets. `refusal` says why none has so far.
    async fn dial_any(&self, targets: &Targets, turn: usize, refusal: &mut Refusal) -> Greeted {
        let servers = &targets.servers;
        if servers.is_empty() {
            *refusal = Refusal::NoServer(targets.why_empty.clone());
            return std::future::pending().await;
        }
        if targets.is_switching {
            *refusal = Refusal::Switching;
            // The sender is in `self`.
            let _ = self.is_overdue.subscribe().wait_for(|is_overdue| *is_overdue).await;
        }
        // The only server is never hung up on: a busy one would count that against this host.
        let limit = if servers.len() == 1 { WAIT_MAX } else { GREETING_TIMEOUT };
        *refusal = Refusal::Silent(servers[turn % servers.len()].clone());
        loop {
            for endpoint in servers.iter().cycle().skip(turn % servers.len()).take(servers.len()) {
                match timeout(limit, greet(endpoint)).await {
                    Ok(Ok(greeted)) => return greeted,
                    Ok(Err(error)) => *refusal = Refusal::Failed(endpoint.clone(), error),
                    Err(_) => *refusal = Refusal::Silent(endpoint.clone()),
                }
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

async fn switch_ended(targets: &mut watch::Receiver<Targets>) {
    // Without a sender, nothing changes any more.
    let _ = targets.wait_for(|targets| !targets.is_switching).await;
}

async fn greet(endpoint: &Endpoint) -> io::Result<Greeted> {
    let mut server = socket::connect(endpoint).await?;
    let mut greeting = Vec::with_capacity(GREETING_BYTES);
    if server.read_buf(&mut greeting).await? == 0 {
        return Err(io::Error::new(ErrorKind::UnexpectedEof, "it closed the connection without a greeting"));
    }
    Ok(Greeted { endpoint: endpoint.clone(), server, greeting })
}
