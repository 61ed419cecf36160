//! The messages that can't go on yet: their actor is moving, the view has not settled, or a node is down.
//!
//! Each actor with such messages has a queue and a task. While the queue exists, all messages for that actor go through
//! it, so they stay in order. Messages for other actors pass.

use std::collections::{HashMap, VecDeque};
use std::pin::Pin;
use std::sync::{Arc, MutexGuard};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, timeout, timeout_at};

use super::{Awaited, Host, Parcel, State};
use crate::delivery::{Delivery, SendError, Wait};
use crate::lock;
use crate::remote::Name;

/// How many messages are held for one actor before senders have to wait. A default mailbox holds as many.
const QUEUE_MAX: usize = 1_024;
/// How many bytes are held in all before senders have to wait. That is a small message for each of 200,000 actors.
const BYTES_MAX: usize = 64 << 20;
/// How often a message looks whether a node is back.
const NODE_PAUSE: Duration = Duration::from_millis(250);

#[derive(Default)]
pub(super) struct Held {
    queues: HashMap<Name, VecDeque<Waiting>>,
    bytes: usize,
    last_ticket: u64,
}

struct Waiting {
    ticket: u64,
    parcel: Parcel,
    arrived: Instant,
    /// Dropping it releases the sender, if one waits.
    _sender: Option<oneshot::Sender<()>>,
}

impl Held {
    pub(super) fn has(&self, name: &Name) -> bool {
        !self.queues.is_empty() && self.queues.contains_key(name)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// The next message for an actor. If there is none, its queue ends.
    fn pop(&mut self, name: &Name) -> Option<Waiting> {
        let Some(waiting) = self.queues.get_mut(name)?.pop_front() else {
            self.queues.remove(name);
            return None;
        };
        self.bytes -= waiting.parcel.packet.cost();
        Some(waiting)
    }

    /// Undoes [`pop`](Self::pop).
    fn put_back(&mut self, waiting: Waiting) {
        self.bytes += waiting.parcel.packet.cost();
        self.queues.entry(waiting.parcel.packet.target.clone()).or_default().push_front(waiting);
    }

    fn withdraw(&mut self, name: &Name, ticket: u64) -> Option<Parcel> {
        let queue = self.queues.get_mut(name)?;
        let parcel = queue.remove(queue.binary_search_by_key(&ticket, |it| it.ticket).ok()?)?.parcel;
        self.bytes -= parcel.packet.cost();
        Some(parcel)
    }
}

impl Host {
    pub(super) fn hold(self: &Arc<Self>, mut state: MutexGuard<'_, State>, parcel: Parcel) -> Delivery {
        let (held, name) = (&mut state.held, parcel.packet.target.clone());
        let is_first = !held.has(&name);
        held.last_ticket += 1;
        held.bytes += parcel.packet.cost();
        let (ticket, queue) = (held.last_ticket, held.queues.entry(name.clone()).or_default());
        let (sender, turn) = (queue.len() >= QUEUE_MAX || held.bytes > BYTES_MAX).then(oneshot::channel).unzip();
        queue.push_back(Waiting { ticket, parcel, arrived: Instant::now(), _sender: sender });
        drop(state);
        if is_first {
            self.remote.system().spawn_task(self.clone().release(name.clone()));
        }
        match turn {
            Some(turn) => Delivery::waiting(Turn { host: self.clone(), name, ticket, turn }),
            None => Delivery::done(Ok(())),
        }
    }

    /// Sends on the messages for one actor, until none is left.
    async fn release(self: Arc<Self>, name: Name) {
        let (mut changed, mut moved_at) = (self.changed.subscribe(), Instant::now());
        loop {
            changed.mark_unchanged();
            let Some(waiting) = lock(&self.state).held.pop(&name) else { return };
            // The time that it spent behind a slow actor does not count.
            let deadline = waiting.arrived.max(moved_at) + self.limits.hold_timeout;
            match self.dispatch(lock(&self.state), waiting.parcel).map_err(|stuck| *stuck) {
                Ok(delivery) => {
                    drop(waiting._sender);
                    // A failure is a dead letter already.
                    let _ = delivery.await;
                    moved_at = Instant::now();
                }
                Err((parcel, awaited)) if Instant::now() < deadline => {
                    lock(&self.state).held.put_back(Waiting { parcel, ..waiting });
                    drop(timeout_at(deadline, awaited.comes(&mut changed)).await);
                }
                Err((parcel, Awaited::Node)) => drop(self.refuse(parcel, SendError::Unreachable)),
                Err((parcel, _)) => drop(self.refuse(parcel, SendError::NoRoute)),
            }
        }
    }
}

impl Awaited {
    async fn comes(self, changed: &mut watch::Receiver<()>) {
        match self {
            Self::End(pid) => drop(pid.terminated().await),
            Self::Change => drop(changed.changed().await),
            Self::Node => drop(timeout(NODE_PAUSE, changed.changed()).await),
        }
    }
}

/// A sender's wait until its message has left the queue.
struct Turn {
    host: Arc<Host>,
    name: Name,
    ticket: u64,
    turn: oneshot::Receiver<()>,
}

impl Turn {
    fn withdraw(&self) -> Result<(), SendError> {
        let parcel = lock(&self.host.state).held.withdraw(&self.name, self.ticket);
        parcel.map_or(Ok(()), |parcel| self.host.refuse(parcel, SendError::Full).now())
    }
}

impl Future for Turn {
    type Output = Result<(), SendError>;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        let _ = ready!(Pin::new(&mut self.turn).poll(task));
        Poll::Ready(Ok(()))
    }
}

impl Wait for Turn {
    fn give_up(self: Pin<&mut Self>) -> Result<(), SendError> {
        self.withdraw()
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let _ = self.withdraw();
    }
}
