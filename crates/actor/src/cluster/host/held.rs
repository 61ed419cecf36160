//! The messages that can't go on yet: their actor is moving, the view has not settled, or a node is down.
//!
//! Each actor with such messages has a queue and a task. While the queue exists, all messages for that actor go through
//! it, so they stay in order. Messages for other actors pass.

use std::collections::{HashMap, VecDeque};
use std::pin::Pin;
use std::sync::{Arc, MutexGuard};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::sync::oneshot;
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
    fn pop(&mut self, name: &Name) -> Option<Parcel> {
        let Some(Waiting { parcel, .. }) = self.queues.get_mut(name)?.pop_front() else {
            self.queues.remove(name);
            return None;
        };
        self.bytes -= parcel.packet.cost();
        Some(parcel)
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
        queue.push_back(Waiting { ticket, parcel, _sender: sender });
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
        let (mut changed, mut deadline) = (self.changed.subscribe(), None);
        let mut next = lock(&self.state).held.pop(&name);
        while let Some(parcel) = next {
            changed.mark_unchanged();
            match self.dispatch(lock(&self.state), parcel) {
                Ok(delivery) => {
                    // A failure is a dead letter already.
                    let _ = delivery.await;
                    deadline = None;
                }
                Err(waiting) => {
                    let (parcel, awaited) = *waiting;
                    let wait = async {
                        match &awaited {
                            Awaited::End(pid) => drop(pid.terminated().await),
                            Awaited::Change => drop(changed.changed().await),
                            Awaited::Node => drop(timeout(NODE_PAUSE, changed.changed()).await),
                        }
                    };
                    let deadline = *deadline.get_or_insert_with(|| Instant::now() + self.limits.hold_timeout);
                    if Instant::now() < deadline && timeout_at(deadline, wait).await.is_ok() {
                        next = Some(parcel);
                        continue;
                    }
                    let reason =
                        if matches!(awaited, Awaited::Node) { SendError::Unreachable } else { SendError::NoRoute };
                    drop(self.refuse(parcel, reason));
                }
            }
            next = lock(&self.state).held.pop(&name);
        }
    }
}

/// A sender's wait for its message to be the next of its queue.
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
