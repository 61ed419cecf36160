//! The messages that can't go on yet: their actor is moving, the view has not settled, or a node is down.
//!
//! Each [`Lane`] with such messages has a queue and a task. While the queue exists, all messages of that lane go through
//! it, so they stay in order. Other messages pass.

use std::collections::{HashMap, VecDeque};
use std::pin::Pin;
use std::sync::{Arc, MutexGuard};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::table::HOPS_MAX;
use super::ways::{FLUSH, Lane};
use super::{Awaited, Host, Parcel, State};
use crate::delivery::{Delivery, Wait};
use crate::lock;
use crate::remote::{Name, Packet};
use crate::send_error::SendError;

/// How many messages are held for one actor before senders have to wait. A default mailbox holds as many.
const QUEUE_MAX: usize = 1_024;
/// How many bytes are held in all before senders have to wait. That is a small message for each of 200,000 actors.
const BYTES_MAX: usize = 64 << 20;
/// How often a message looks whether a node is back.
const NODE_PAUSE: Duration = Duration::from_millis(250);
/// How long a request for a kind without a host waits for the view to be read. By default a read times out by then.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// Makes that read begin after the request has arrived, also on a coarse or paused clock.
const READ_DELAY: Duration = Duration::from_millis(1);

#[derive(Default)]
pub(super) struct Held {
    queues: HashMap<Lane, VecDeque<Waiting>>,
    bytes: usize,
    last_ticket: u64,
    /// The hold time-out starts no earlier than this. It keeps moving during an outage of the provider.
    pub(super) outage_until: Option<Instant>,
}

struct Waiting {
    ticket: u64,
    parcel: Parcel,
    arrived: Instant,
    /// Dropping it releases the sender, if one waits.
    _sender: Option<oneshot::Sender<()>>,
}

impl Held {
    pub(super) fn has(&self, lane: &Lane) -> bool {
        !self.queues.is_empty() && self.queues.contains_key(lane)
    }

    pub(super) fn has_any_for(&self, name: &Name) -> bool {
        (0..=HOPS_MAX + 1).any(|hops| self.has(&Lane { name: name.clone(), hops }))
    }

    /// Whether a message for this actor has used up a quarter of its hops.
    pub(super) fn has_far_travelled(&self, name: &Name) -> bool {
        (HOPS_MAX / 4..=HOPS_MAX + 1).any(|hops| self.has(&Lane { name: name.clone(), hops }))
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// The next message for an actor. If there is none, its queue ends.
    fn pop(&mut self, lane: &Lane) -> Option<Waiting> {
        let Some(waiting) = self.queues.get_mut(lane)?.pop_front() else {
            self.queues.remove(lane);
            return None;
        };
        self.bytes -= waiting.parcel.packet.cost();
        Some(waiting)
    }

    /// Undoes [`pop`](Self::pop).
    fn put_back(&mut self, waiting: Waiting) {
        self.bytes += waiting.parcel.packet.cost();
        self.queues.entry(waiting.parcel.lane.clone()).or_default().push_front(waiting);
    }

    /// Takes out some of the messages for an actor, but no marker.
    pub(super) fn take_if(&mut self, name: &Name, is_wanted: impl Fn(&Packet) -> bool) -> Vec<Packet> {
        let is_taken = |packet: &Packet| is_wanted(packet) && packet.payload.type_name != FLUSH;
        let mut packets = Vec::new();
        for hops in 0..=HOPS_MAX {
            let Some(queue) = self.queues.get_mut(&Lane { name: name.clone(), hops }) else { continue };
            let (taken, rest) = queue.drain(..).partition::<VecDeque<_>, _>(|it| is_taken(&it.parcel.packet));
            *queue = rest;
            packets.extend(taken.into_iter().map(|it| it.parcel.packet));
        }
        self.bytes -= packets.iter().map(Packet::cost).sum::<usize>();
        packets
    }

    fn withdraw(&mut self, lane: &Lane, ticket: u64) -> Option<Parcel> {
        let queue = self.queues.get_mut(lane)?;
        let parcel = queue.remove(queue.binary_search_by_key(&ticket, |it| it.ticket).ok()?)?.parcel;
        self.bytes -= parcel.packet.cost();
        Some(parcel)
    }
}

impl Host {
    pub(super) fn hold(self: &Arc<Self>, mut state: MutexGuard<'_, State>, mut parcel: Parcel) -> Delivery {
        parcel.trail.note_delay();
        let held = &mut state.held;
        let lane = parcel.lane.clone();
        let is_first = !held.has(&lane);
        held.last_ticket += 1;
        held.bytes += parcel.packet.cost();
        let ticket = held.last_ticket;
        let queue = held.queues.entry(lane.clone()).or_default();
        let (sender, turn) = (queue.len() >= QUEUE_MAX || held.bytes > BYTES_MAX).then(oneshot::channel).unzip();
        queue.push_back(Waiting { ticket, parcel, arrived: Instant::now(), _sender: sender });
        drop(state);
        if is_first {
            self.remote.system().spawn_task(self.clone().release(lane.clone()));
        }
        match turn {
            Some(turn) => Delivery::waiting(Turn { host: self.clone(), lane, ticket, turn }),
            None => Delivery::done(Ok(())),
        }
    }

    /// Sends on the messages for one actor, until none is left.
    async fn release(self: Arc<Self>, lane: Lane) {
        let mut changed = self.changed.subscribe();
        let mut moved_at = Instant::now();
        loop {
            changed.mark_unchanged();
            let Some(waiting) = lock(&self.state).held.pop(&lane) else { return };
            // The time that it spent behind a slow actor does not count, and neither does an outage.
            let outage_until = lock(&self.state).held.outage_until.unwrap_or(moved_at);
            let deadline = waiting.arrived.max(moved_at).max(outage_until) + self.limits.hold_timeout;
            let type_name = waiting.parcel.packet.payload.type_name.clone();
            let read_by = deadline.min(waiting.arrived + READ_TIMEOUT);
            let was_read = *self.read_at.borrow() > Some(waiting.arrived);
            let delivery = match self.dispatch(lock(&self.state), waiting.parcel).map_err(|stuck| *stuck) {
                Ok(delivery) => delivery,
                Err((parcel, Awaited::Node)) if Instant::now() >= deadline => {
                    self.refuse(parcel, SendError::Unreachable)
                }
                Err((parcel, Awaited::Change)) if Instant::now() >= deadline => self.refuse(parcel, SendError::NoRoute),
                Err((parcel, Awaited::Read)) if was_read || Instant::now() >= read_by => {
                    self.refuse(parcel, SendError::NoRoute)
                }
                Err((parcel, awaited)) => {
                    lock(&self.state).held.put_back(Waiting { parcel, ..waiting });
                    if matches!(awaited, Awaited::Node | Awaited::Change | Awaited::Read) {
                        let deadline = if matches!(awaited, Awaited::Read) { read_by } else { deadline };
                        drop(timeout_at(deadline, self.wait_for(awaited, &lane, &mut changed)).await);
                    } else {
                        self.wait_for(awaited, &lane, &mut changed).await;
                        moved_at = Instant::now();
                    }
                    continue;
                }
            };
            drop(waiting._sender);
            match delivery.await {
                Ok(()) => moved_at = Instant::now(),
                // It is a dead letter already.
                Err(reason) => self.note_dead_letter(&lane.name, &type_name, reason),
            }
        }
    }

    async fn wait_for(&self, awaited: Awaited, lane: &Lane, changed: &mut watch::Receiver<()>) {
        match awaited {
            Awaited::End(pid) => tokio::select! {
                biased;
                // The table follows a moment later.
                _ = pid.terminated() => tokio::task::yield_now().await,
                _ = changed.changed() => {}
            },
            Awaited::Backlog(mut gone) => drop(gone.changed().await),
            Awaited::Flush => Box::pin(self.flush(lane)).await,
            Awaited::Change => drop(changed.changed().await),
            Awaited::Read => {
                let mut read_at = self.read_at.subscribe();
                sleep(READ_DELAY).await;
                self.is_behind.notify_one();
                drop(read_at.changed().await);
            }
            Awaited::Node => drop(timeout(NODE_PAUSE, changed.changed()).await),
        }
    }
}

/// A sender's wait until its message has left the queue.
struct Turn {
    host: Arc<Host>,
    lane: Lane,
    ticket: u64,
    turn: oneshot::Receiver<()>,
}

impl Turn {
    fn withdraw(&self, reason: SendError) -> Result<(), SendError> {
        let parcel = lock(&self.host.state).held.withdraw(&self.lane, self.ticket);
        parcel.map_or(Ok(()), |parcel| self.host.refuse(parcel, reason).now())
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
    fn give_up(self: Pin<&mut Self>, reason: SendError) -> Result<(), SendError> {
        self.withdraw(reason)
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let _ = self.withdraw(SendError::Full);
    }
}
