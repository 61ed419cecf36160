//! The link to one node: at most one connection that takes calls, opened when it is needed and kept.
//!
//! A task runs while there is a connection or an attempt to open one. After a failure, attempts back off. Calls fail
//! immediately during a pause, with the error of the last attempt; the caller knows best what to do instead. The task
//! ends when there is no connection, unless the node is [monitored](crate::Monitor).
//!
//! A node that returns is found soon: it connects to this one, which ends the pause.

mod state;

use std::sync::Arc;
use std::time::Duration;

use quorate_base::Host;
use quorate_base::network::Stream;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::dial::{Dialler, Target};
use crate::drive::drive;
use crate::error::{CallError, Outcome};
use crate::local::changed;
use crate::outbound::Outbound;
use state::{Connection, STABLE_AFTER, pause};

pub use state::Reach;
pub(crate) use state::State;

/// Starts the tasks of links on the runtime on which this was made, whichever thread makes the call that needs them. So
/// connections don't stall with that thread.
#[derive(Clone)]
pub(crate) struct Spawner(mpsc::UnboundedSender<Arc<Link>>);

impl Spawner {
    pub(crate) fn new(host: &Host) -> Self {
        // Each link is in it at most once.
        let (sender, mut links) = mpsc::unbounded_channel::<Arc<Link>>();
        let spawner = host.clone();
        host.spawn(async move {
            while let Some(link) = links.recv().await {
                spawner.spawn(link.run());
            }
        });
        Self(sender)
    }
}

/// The link to one node.
pub(crate) struct Link {
    dialler: Arc<Dialler>,
    spawner: Spawner,
    state: watch::Sender<State>,
}

impl Link {
    pub(crate) fn new(dialler: Arc<Dialler>, spawner: Spawner, target: Target) -> Arc<Self> {
        Arc::new(Self { dialler, spawner, state: watch::Sender::new(State::new(target)) })
    }

    /// Whether there is anything to lose if this is forgotten.
    pub(crate) fn is_in_use(&self) -> bool {
        self.state.borrow().has_task
    }

    /// The connection, which is opened first if there is none.
    pub(crate) async fn open(self: &Arc<Self>, target: &Target, deadline: Instant) -> Result<Arc<Outbound>, CallError> {
        if let State { connection: Connection::Open(connection), target: known, .. } = &*self.state.borrow()
            && !connection.is_over()
            && known == target
        {
            return Ok(connection.clone());
        }
        let mut states = self.state.subscribe();
        loop {
            self.need(target);
            // A connection that is over is replaced by its task in a moment.
            let settled = states.wait_for(|state| match &state.connection {
                Connection::Open(connection) => !connection.is_over(),
                Connection::Opening { .. } => false,
                Connection::Closed | Connection::Failed { .. } => true,
            });
            let late = |_| CallError::TimedOut { outcome: Outcome::NotTaken };
            // The sender is in `self`, so there is always an answer.
            let Ok(state) = timeout_at(deadline, settled).await.map_err(late)? else { continue };
            match &state.connection {
                Connection::Open(connection) => return Ok(connection.clone()),
                Connection::Failed { error, .. } => return Err(error.clone().into()),
                Connection::Closed | Connection::Opening { .. } => {}
            }
        }
    }

    /// Starts connecting, unless there is already a connection or an attempt.
    fn need(self: &Arc<Self>, target: &Target) {
        let now = Instant::now();
        let mut begins = false;
        self.state.send_if_modified(|state| {
            let has_news = state.update(target);
            begins = state.need(now);
            begins || has_news
        });
        if begins {
            // An error means that the host has stopped, and this task with it.
            let _ = self.spawner.0.send(self.clone());
        }
    }

    /// The node has connected to this one.
    pub(crate) fn returned(&self) {
        self.state.send_modify(State::returned);
    }

    /// The current connection takes no new calls.
    pub(crate) fn close_connection(&self) {
        if let Connection::Open(connection) = &self.state.borrow().connection {
            connection.close();
        }
    }

    /// Keeps the node connected from now on, and drops connections that are silent for this long.
    pub(crate) fn monitor(self: &Arc<Self>, target: &Target, silence: Duration) -> watch::Receiver<State> {
        self.state.send_modify(|state| state.add_monitor(silence));
        self.need(target);
        self.state.subscribe()
    }

    pub(crate) fn end_monitor(&self, silence: Duration) {
        self.state.send_modify(|state| state.remove_monitor(silence));
    }

    /// Opens connections, one after the other, for as long as that is wanted.
    async fn run(self: Arc<Self>) {
        let local = &self.dialler.local;
        let pause = |out_for| pause(out_for, local.identity().role, &*local.host.random);
        while self.begin_attempt().await {
            let target = self.state.borrow().target.clone();
            // Subscribe before the greeting, which carries the current identity.
            let mut identities = local.identities();
            let tls = local.tls.current();
            let dialled = tokio::select! {
                // Boxed, because otherwise an open connection would keep the memory of the TLS handshake.
                dialled = Box::pin(self.dialler.dial(&target)) => dialled,
                () = self.outdated() => continue,
            };
            let continues = match dialled {
                Ok((stream, connection)) => {
                    let opened_at = Instant::now();
                    self.drive(stream, connection.clone(), target.address);
                    self.state.send_modify(|state| state.opened(&connection));
                    let has_lasted = tokio::select! {
                        biased;
                        () = changed(&mut identities) => {
                            // The next connection carries the new identity.
                            connection.close();
                            true
                        }
                        () = local.tls.outdated(&tls, self.dialler.remote.as_deref()) => {
                            connection.close();
                            true
                        }
                        () = connection.over() => opened_at.elapsed() >= STABLE_AFTER,
                    };
                    self.change(|state| state.closed(has_lasted, Instant::now(), pause))
                }
                Err(error) => self.change(|state| state.failed(error, Instant::now(), pause)),
            };
            if !continues {
                return;
            }
        }
    }

    /// Waits until the next attempt may be made. Returns whether it should be.
    async fn begin_attempt(&self) -> bool {
        let mut states = self.state.subscribe();
        loop {
            let retry_at = match &states.borrow_and_update().connection {
                Connection::Failed { retry_at, .. } => *retry_at,
                _ => break,
            };
            tokio::select! {
                () = sleep_until(retry_at) => break,
                // The node may have moved or returned.
                _ = states.changed() => {}
            }
        }
        self.change(|state| state.begin_attempt(Instant::now()))
    }

    /// Waits until a new attempt has better chances than the current one.
    async fn outdated(&self) {
        let until = |state: &State| match state.connection {
            Connection::Opening { until, .. } => until,
            _ => None,
        };
        let mut states = self.state.subscribe();
        // The sender is in `self`, so there is always a time.
        let until = states.wait_for(|state| until(state).is_some()).await.ok().and_then(|state| until(&state));
        sleep_until(until.unwrap_or_else(Instant::now)).await;
    }

    /// Carries the bytes of a connection until it ends, which may be long after it took its last call.
    fn drive(&self, stream: Box<dyn Stream>, connection: Arc<Outbound>, address: String) {
        let local = self.dialler.local.clone();
        self.dialler.local.host.spawn(async move {
            let _open = local.metrics.outgoing.enter();
            let ended = drive(stream, &*connection, &local.metrics).await;
            tracing::debug!(address, reason = %ended, "a connection to a node ended");
            connection.end(&ended);
        });
    }

    /// Changes the state. Returns what `change` does.
    fn change(&self, change: impl FnOnce(&mut State) -> bool) -> bool {
        let mut result = false;
        self.state.send_modify(|state| result = change(state));
        result
    }
}
