//! A running virtual actor as its host sees it: packets go in, and those that it has not handled come back out.

use std::any::type_name;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::future::BoxFuture;

use super::homes::{is_users, shown};
use super::vitals::{HangLimit, Load, Phase, Vitals};
use crate::actor::keeper::Keeper;
use crate::cluster::Cluster;
use crate::gate::Gate;
use crate::mailbox::inbox::Inbox;
use crate::observer::{Observer, Progress};
use crate::persistence::PersistenceError;
use crate::remote::{Name, Packet, Protocol};
use crate::stall::{Period, Stall};
use crate::system::System;
use crate::{Actor, Address, AskError, Delivery, Envelope, Epoch, Failure, Pid, Props, SendError, SpawnError, lock};

/// By how many messages a detour may overfill a mailbox. The queues of two connections hold about as many small ones.
const OVERFILL_MAX: usize = 16_384;
/// For how long the default strategy repeats a start. Slow failures never reach its limit, and askers would time out.
const RESTARTS_TIME_MAX: Duration = Duration::from_secs(1);

/// A running virtual actor, with its type erased.
pub(in crate::cluster) trait Inlet: Send + Sync {
    fn pid(&self) -> Pid;
    fn cluster(&self) -> &Cluster;
    fn actor_type(&self) -> &'static str;
    /// Gives the packet back if the actor is stopping.
    fn offer(&self, packet: Packet) -> Result<Delivery, Box<Packet>>;
    /// Offers a message that was accepted earlier, so its sender would not learn of a full mailbox. Gives the packet
    /// back if the actor is stopping.
    fn offer_delayed(&self, packet: Packet) -> Result<Delivery, Box<Packet>>;
    /// Lets in the messages that wait for room.
    fn overfill(&self);
    /// Gives it the messages of its predecessor, whatever the size of its mailbox.
    fn refill(&self, packets: Vec<Packet>);
    fn load(&self) -> Load;
    fn gate(&self) -> &Arc<Gate>;
    fn stall(&self) -> &Stall;
    fn vitals(&self) -> MutexGuard<'_, Vitals>;
    /// Whether it is on the host's list of busy actors.
    fn is_listed(&self) -> &AtomicBool;
    /// Call it when the actor has ended.
    fn remains(&self, name: &Name) -> Remains;
}

impl dyn Inlet + '_ {
    /// Whether its start is waiting for a call of its journal.
    pub(super) fn starts_with_journal(&self) -> bool {
        self.vitals().phase == Phase::Starting && self.stall().is_in_call()
    }

    /// Whether it has no handler running, no future and no child.
    pub(super) fn is_at_rest(&self) -> bool {
        self.load().is_idle && !self.gate().is_shared()
    }

    /// Whether it or one of its descendants has a handler running, or a future.
    pub(super) fn is_working(&self) -> bool {
        !self.load().is_idle || self.gate().has_work()
    }
}

/// What an activation has left unhandled.
pub(in crate::cluster) struct Remains {
    pub(super) packets: Vec<Packet>,
    /// These are dead letters.
    pub(super) unencodable: usize,
    /// Whether it has left less than it was given.
    pub(super) has_progressed: bool,
}

pub(in crate::cluster) fn spawn<A: Actor<Message: Protocol>>(
    cluster: &Cluster,
    name: &Name,
    epoch: Epoch,
    hang_limit: HangLimit,
    props: Props<A>,
) -> Result<Arc<dyn Inlet>, SpawnError> {
    let record = Arc::new(Record {
        cluster: cluster.clone(),
        epoch,
        is_users: is_users(name),
        has_strategy: props.has_strategy(),
        vitals: Mutex::new(Vitals::new(hang_limit)),
        polls: AtomicU32::new(0),
        gate: Arc::default(),
        stall: Stall::default(),
        unhandled: Mutex::default(),
    });
    let address = cluster.system().spawn_named(name, props.fenced(epoch).kept_by(record.clone()))?;
    Ok(Arc::new(Running::<A> { address, record, given: AtomicUsize::new(0), is_listed: AtomicBool::new(false) }))
}

struct Running<A: Actor> {
    address: Address<A::Message>,
    record: Arc<Record<A::Message>>,
    /// How many messages it was given.
    given: AtomicUsize,
    is_listed: AtomicBool,
}

/// What the actor's own task writes.
struct Record<M> {
    cluster: Cluster,
    epoch: Epoch,
    is_users: bool,
    has_strategy: bool,
    vitals: Mutex<Vitals>,
    polls: AtomicU32,
    gate: Arc<Gate>,
    stall: Stall,
    unhandled: Mutex<Vec<Envelope<M>>>,
}

impl<M: Send> Observer for Record<M> {
    fn note(&self, progress: Progress<'_>) {
        // The handler may wrap the error or ignore it, so its outcome would not show the loss.
        if let Progress::Unrouted { target, type_name } = progress
            && self.is_users
        {
            self.cluster.0.host.note_dead_letter(target, type_name, SendError::NoRoute);
        }
        let mut vitals = lock(&self.vitals);
        vitals.note(progress, self.epoch);
        if vitals.lacks_journal {
            self.stall.inherit(Period::until_now());
        }
    }

    fn note_poll(&self) {
        self.polls.store(self.polls.load(Relaxed).wrapping_add(1), Relaxed);
    }

    fn gate(&self) -> &Arc<Gate> {
        &self.gate
    }

    fn stall(&self) -> &Stall {
        &self.stall
    }

    fn find_stall(&self, actor: Pid) -> BoxFuture<'_, Option<Period>> {
        Box::pin(self.cluster.remote().find_stall(actor))
    }

    fn system(&self) -> &System {
        self.cluster.system()
    }
}

impl<M: Send> Keeper<M> for Record<M> {
    fn is_fatal(&self, failure: &Failure) -> bool {
        if let Some(PersistenceError::Fenced { fence, .. }) = failure.downcast_ref() {
            self.note(Progress::Fenced(*fence));
        }
        let vitals = lock(&self.vitals);
        // A restart would have the same epoch.
        vitals.fence.is_some() || (!self.has_strategy && vitals.starting_for >= RESTARTS_TIME_MAX)
    }

    fn note_failed(&self, name: &str, failure: &Failure) -> Option<SendError> {
        // The cluster repeats its own requests.
        if !self.is_users {
            return None;
        }
        if !is_failed_call(failure) {
            return Some(SendError::Failed);
        }
        self.cluster.0.host.note_loss(1, format_args!("{} failed on a message: {failure}", shown(name)));
        Some(SendError::Stopped)
    }

    fn keep(&self, messages: Vec<Envelope<M>>) {
        lock(&self.unhandled).splice(..0, messages);
    }
}

/// Any other failure is the actor's own answer to its message.
fn is_failed_call(failure: &Failure) -> bool {
    use PersistenceError::{Conflict, Fenced, NotOpen, Storage};

    matches!(failure.downcast_ref(), Some(Storage(_) | Fenced { .. } | Conflict { .. } | NotOpen))
        || failure.downcast_ref::<AskError>().is_some()
}

impl<A: Actor> Running<A> {
    fn inbox(&self) -> &Inbox<A::Message> {
        &self.address.cell().expect("it was spawned here").inbox
    }
}

impl<A: Actor<Message: Protocol>> Inlet for Running<A> {
    fn pid(&self) -> Pid {
        self.address.pid()
    }

    fn cluster(&self) -> &Cluster {
        &self.record.cluster
    }

    fn stall(&self) -> &Stall {
        &self.record.stall
    }

    fn actor_type(&self) -> &'static str {
        type_name::<A>()
    }

    fn offer(&self, packet: Packet) -> Result<Delivery, Box<Packet>> {
        self.cluster().remote().offer_to(&self.address, packet).inspect(|_| _ = self.given.fetch_add(1, Relaxed))
    }

    fn offer_delayed(&self, packet: Packet) -> Result<Delivery, Box<Packet>> {
        if !self.inbox().fails_within(OVERFILL_MAX) {
            return self.offer(packet);
        }
        let remote = self.cluster().remote();
        let name = packet.target.clone();
        let failed = |error| Ok(Delivery::done(Err(error)));
        match remote.decode(packet).map(|message| self.inbox().refill(vec![message])) {
            Ok(Ok(())) => {
                self.given.fetch_add(1, Relaxed);
                Ok(Delivery::done(Ok(())))
            }
            Ok(Err(mut refused)) => remote.repack(name, refused.remove(0)).map_or_else(failed, |it| Err(Box::new(it))),
            Err(error) => failed(error),
        }
    }

    fn overfill(&self) {
        self.inbox().overfill(OVERFILL_MAX);
    }

    fn refill(&self, packets: Vec<Packet>) {
        let messages: Vec<_> = packets.into_iter().filter_map(|it| self.cluster().remote().decode(it).ok()).collect();
        self.given.fetch_add(messages.len(), Relaxed);
        if let Err(messages) = self.inbox().refill(messages) {
            self.record.keep(messages);
        }
    }

    fn load(&self) -> Load {
        let inbox = self.inbox();
        let is_parent = self.address.cell().is_some_and(|cell| cell.marks_local.load(Relaxed));
        let polls = self.record.polls.load(Relaxed);
        Load { messages: inbox.counts().0, is_open: inbox.is_open(), is_idle: inbox.awaits_letters(), is_parent, polls }
    }

    fn gate(&self) -> &Arc<Gate> {
        &self.record.gate
    }

    fn vitals(&self) -> MutexGuard<'_, Vitals> {
        lock(&self.record.vitals)
    }

    fn is_listed(&self) -> &AtomicBool {
        &self.is_listed
    }

    fn remains(&self, name: &Name) -> Remains {
        let messages = std::mem::take(&mut *lock(&self.record.unhandled));
        let count = messages.len();
        let packets: Vec<_> =
            messages.into_iter().filter_map(|it| self.cluster().remote().repack(name, it).ok()).collect();
        Remains { unencodable: count - packets.len(), packets, has_progressed: count < self.given.load(Relaxed) }
    }
}
