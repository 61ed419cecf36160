//! Runs virtual actors on one member, and routes the messages for all of them.
//!
//! [`table`] decides. This file carries out a decision for one message, [`held`] keeps the messages that have to wait,
//! and [`duties`] follows the view and talks to the other members. docs/internals/virtual-actors.md has the protocol.

mod duties;
mod held;
pub(super) mod homes;
mod messages;
mod table;
mod trail;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use self::held::Held;
use self::homes::{PREFIX, is_child, kind_in};
use self::table::{Decision, Grant, Table};
use self::trail::{Note, Trail};
use super::membership::Member;
use super::placement::Placement;
use crate::delivery::{Delivery, SendError};
use crate::epoch::Epoch;
use crate::lock;
use crate::pid::Pid;
use crate::remote::{ANY_INCARNATION, Name, POISON, Packet, PrefixTaken, Remote, Serving};
use crate::system::{NAME_BYTES_MAX, SpawnError};

/// The type name of the packet that activates an actor without a message.
pub(super) const ACTIVATE: &str = "$activate";

/// A running virtual actor, with its message type erased.
pub(super) trait Inlet: Send + Sync {
    fn pid(&self) -> Pid;
    /// Gives the packet back if the actor is stopping.
    fn offer(&self, packet: Packet) -> Result<Delivery, Box<Packet>>;
}

/// Spawns an actor of one kind under a name.
pub(super) type Spawn = Box<dyn Fn(&Name, Epoch) -> Result<Arc<dyn Inlet>, SpawnError> + Send>;

/// See the methods of the same names on [`ClusterBuilder`](super::ClusterBuilder).
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) activations_max: usize,
    pub(super) hold_timeout: Duration,
    pub(super) handover_timeout: Duration,
}

pub(super) struct Host {
    remote: Remote,
    limits: Limits,
    state: Mutex<State>,
    /// Wakes the messages that wait for a view, for it to settle, or for a lease.
    changed: watch::Sender<()>,
    /// A message has shown that there is a newer view.
    is_behind: Notify,
    has_notices: Notify,
}

struct State {
    table: Table<Arc<dyn Inlet>>,
    kinds: BTreeMap<String, Spawn>,
    held: Held,
    /// The member has left. It only passes messages on.
    is_closed: bool,
}

/// A message for a virtual actor, and how it has come here.
struct Parcel {
    packet: Packet,
    trail: Trail,
}

/// What a message waits for.
enum Awaited {
    End(Pid),
    Change,
    /// Its next node can't be reached. It may come back, or leave the view.
    Node,
}

impl Host {
    /// Takes messages for as long as the guards are kept, and holds them until it is [opened](Self::open).
    pub(super) fn new(
        remote: &Remote,
        limits: Limits,
        placements: BTreeMap<String, Arc<dyn Placement>>,
    ) -> Result<(Arc<Self>, [Serving; 2]), PrefixTaken> {
        let table = Table::new(Instant::now(), placements);
        let state = Mutex::new(State { table, kinds: BTreeMap::new(), held: Held::default(), is_closed: false });
        let (changed, is_behind, has_notices) = Default::default();
        let host = Arc::new(Self { remote: remote.clone(), limits, state, changed, is_behind, has_notices });
        let (router, directory) = (host.clone(), host.clone());
        let actors = remote.serve(PREFIX, move |from, mut packet| {
            if is_child(&packet.target) {
                return router.remote.deliver_by_name(packet);
            }
            let trail = Trail::take(&mut packet, from);
            router.route(Parcel { packet, trail })
        })?;
        Ok((host, [actors, remote.serve(messages::DIRECTORY, move |_, packet| directory.hear(packet))?]))
    }

    /// Sends a packet of this node to the virtual actor that is its target.
    pub(super) fn send(self: &Arc<Self>, packet: Packet) -> Delivery {
        // Checked here, so that the outcome does not depend on where the actor runs.
        if packet.target.len() > NAME_BYTES_MAX || packet.cost() > self.remote.settings().message_bytes_max {
            return Delivery::done(Err(self.remote.refuse(packet, SendError::TooLarge)));
        }
        self.route(Parcel { packet, trail: Trail::new(self.remote.node().clone()) })
    }

    pub(super) fn home(&self, name: &str) -> Option<Member> {
        lock(&self.state).table.homes().of(name).map(|home| home.member().clone())
    }

    /// The activations here, in no order.
    pub(super) fn activations(&self) -> Vec<(Name, Pid, Epoch)> {
        let state = lock(&self.state);
        state.table.hosted().iter().map(|(name, it)| (name.clone(), it.actor.pid(), it.grant.epoch)).collect()
    }

    pub(super) fn activations_by_kind(&self) -> BTreeMap<String, usize> {
        lock(&self.state).table.hosted_by_kind().clone()
    }

    fn route(self: &Arc<Self>, parcel: Parcel) -> Delivery {
        let state = lock(&self.state);
        if state.held.has(&parcel.packet.target) {
            return self.hold(state, parcel);
        }
        self.dispatch(state, parcel).unwrap_or_else(|waiting| self.hold(lock(&self.state), waiting.0))
    }

    /// Carries out the table's decision. Only spawning is done under the lock.
    fn dispatch(
        self: &Arc<Self>,
        mut state: std::sync::MutexGuard<'_, State>,
        parcel: Parcel,
    ) -> Result<Delivery, Box<(Parcel, Awaited)>> {
        let (name, had_notices) = (&parcel.packet.target, state.table.has_notices());
        let mut decision = state.table.decide(name, &parcel.trail, Instant::now());
        let (view, is_closed) = (state.table.homes().view.number, state.is_closed);
        let activated = match decision {
            Decision::Activate(grant) => Some(self.activate(&mut state, &parcel.packet, grant)),
            _ => None,
        };
        if !had_notices && state.table.has_notices() {
            self.has_notices.notify_one();
        }
        drop(state);
        match activated {
            Some(Ok(Some(actor))) => decision = Decision::Deliver(self.follow(name, actor)),
            Some(Ok(None)) => return Ok(Delivery::done(Ok(()))),
            Some(Err(reason)) => decision = Decision::Refuse(reason),
            None => {}
        }
        let awaited = match decision {
            Decision::Deliver(actor) => return deliver(&*actor, parcel),
            Decision::Forward(node, _) if self.remote.is_down(&node) => Awaited::Node,
            Decision::Forward(node, note) => return Ok(self.forward(parcel, &node, view, note)),
            Decision::Refuse(reason) => return Ok(self.refuse(parcel, reason)),
            _ if is_closed => return Ok(self.refuse(parcel, SendError::NoRoute)),
            Decision::AwaitEnd(actor) => Awaited::End(actor.pid()),
            Decision::AwaitView => {
                self.is_behind.notify_one();
                Awaited::Change
            }
            Decision::AwaitChange | Decision::Activate(_) => Awaited::Change,
        };
        Err(Box::new((parcel, awaited)))
    }

    /// Uses a grant, or gives it back. `None` if the packet is poison, since there is nothing to stop.
    fn activate(&self, state: &mut State, packet: &Packet, grant: Grant) -> Result<Option<Arc<dyn Inlet>>, SendError> {
        let (name, is_wanted) = (&packet.target, packet.payload.type_name != POISON);
        let actor = is_wanted.then(|| self.spawn(state, name, grant.epoch)).transpose();
        match &actor {
            Ok(Some(actor)) => state.table.insert(name.clone(), actor.clone(), grant),
            _ => state.table.give_back(name, grant),
        }
        actor
    }

    fn spawn(&self, state: &State, name: &Name, epoch: Epoch) -> Result<Arc<dyn Inlet>, SendError> {
        if state.table.hosted().len() >= self.limits.activations_max {
            return Err(SendError::Full);
        }
        state.kinds.get(kind_in(name)).ok_or(SendError::NoRoute)?(name, epoch).map_err(|error| match error {
            SpawnError::Refused(_) => SendError::Refused,
            SpawnError::NameLength(_) => SendError::TooLarge,
            _ => SendError::Stopped,
        })
    }

    /// Has a new activation removed from the table when it ends.
    fn follow(self: &Arc<Self>, name: &Name, actor: Arc<dyn Inlet>) -> Arc<dyn Inlet> {
        let (host, name) = (self.clone(), name.clone());
        actor.pid().0.watch(Box::new(move |_| {
            let mut state = lock(&host.state);
            let _ended = state.table.remove(&name);
            if state.table.has_notices() {
                host.has_notices.notify_one();
            }
            drop(state);
        }));
        actor
    }

    fn forward(&self, Parcel { mut packet, trail }: Parcel, node: &Name, view: u64, note: Note) -> Delivery {
        // The receiver can tell all else about a message that comes straight from its sender.
        if trail.hops > 0 || note != Note::None || trail.origin != self.remote.node() {
            Trail { origin: trail.origin, view, hops: trail.hops + 1, note }.put(&mut packet);
        }
        self.remote.send(node, Packet { incarnation: ANY_INCARNATION, ..packet })
    }

    fn refuse(&self, parcel: Parcel, reason: SendError) -> Delivery {
        Delivery::done(Err(self.remote.refuse(parcel.packet, reason)))
    }
}

fn deliver(actor: &dyn Inlet, Parcel { packet, trail }: Parcel) -> Result<Delivery, Box<(Parcel, Awaited)>> {
    let offered = match &*packet.payload.type_name {
        POISON => {
            actor.pid().poison();
            Ok(Delivery::done(Ok(())))
        }
        ACTIVATE => Ok(Delivery::done(Ok(()))),
        _ => actor.offer(packet),
    };
    offered.map_err(|packet| Box::new((Parcel { packet: *packet, trail }, Awaited::End(actor.pid()))))
}
