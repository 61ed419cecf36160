//! Runs virtual actors on one member, and routes the messages for all of them.
//!
//! [`table`] decides. This file carries out a decision for one message, [`held`] keeps the messages that have to wait,
//! and [`duties`] follows the view and talks to the other members. [`stopping`] and [`lapse`] end activations,
//! [`backlog`] passes on what they leave unhandled, and [`ways`] keeps later messages behind it.
//! docs/internals/virtual-actors.md has the protocol.

mod backlog;
mod duties;
mod held;
pub(super) mod homes;
pub(super) mod inlet;
mod lapse;
mod leaving;
mod messages;
mod retry;
mod stopping;
mod table;
mod trail;
mod transfer;
mod vitals;
mod ways;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use self::held::Held;
use self::homes::{PREFIX, is_child, kind_in, shown};
use self::inlet::Inlet;
use self::table::{Decision, Grant, Table};
use self::trail::Trail;
use self::transfer::Transfers;
pub(super) use self::vitals::HangLimit;
use self::ways::{FLUSH, Lane, RELAY, Ways, relayed_to};
use super::membership::Member;
use super::placement::Placement;
use crate::delivery::Delivery;
use crate::epoch::Epoch;
use crate::lock;
use crate::observer::{Progress, note_in_task};
use crate::pid::Pid;
use crate::remote::{Name, POISON, Packet, PrefixTaken, Remote, Serving};
use crate::send_error::SendError;
use crate::system::{NAME_BYTES_MAX, SpawnError, Throttle};

/// The type name of the packet that activates an actor without a message.
pub(super) const ACTIVATE: &str = "$activate";

/// The type name of a report on a reminder that is being handled. If it is lost, the reminder comes again.
const FIRING: &str = "$firing";

/// Holds up its member's leave until it is dropped, but no longer than a handler can.
pub(super) type LeaveGuard = watch::Receiver<()>;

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
    /// When the last read of the view began.
    read_at: watch::Sender<Option<Instant>>,
    /// A message has shown that there is a newer view.
    is_behind: Notify,
    has_notices: Notify,
    /// The actors that have had a message since they were last seen idle.
    busy: Mutex<Vec<Arc<dyn Inlet>>>,
    transfers: Transfers,
    /// `None` until the member begins to leave.
    losses: Mutex<Option<leaving::Losses>>,
    leave_guards: watch::Sender<()>,
    log: Throttle,
}

struct State {
    table: Table<Arc<dyn Inlet>>,
    kinds: BTreeMap<String, Spawn>,
    held: Held,
    ways: Ways,
    /// Dropping one wakes the messages that wait for that actor's backlog.
    after_backlog: HashMap<Name, watch::Sender<()>>,
    /// The actors whose backlogs are here because they can't start without their journals.
    lacking_journal: HashSet<Name>,
    /// Grows with each message. It shows a leave that actors are still at work.
    dispatched: u64,
    /// The member has left. It only passes messages on.
    is_closed: bool,
}

/// A message for a virtual actor, and how it has come here.
struct Parcel {
    packet: Packet,
    trail: Trail,
    lane: Lane,
}

type Dispatched = Result<Delivery, Box<(Parcel, Awaited)>>;

/// What a message waits for.
enum Awaited {
    End(Pid),
    Backlog(watch::Receiver<()>),
    /// Earlier messages have gone a different way.
    Flush,
    Change,
    /// No member hosts its kind, but one may have joined since the view was read.
    Read,
    /// Its next node can't be reached. It may come back, or leave the view.
    Node,
}

impl Host {
    /// Takes messages for as long as the guards are kept, and holds them until it is [opened](Self::open).
    pub(super) fn new(
        remote: &Remote,
        limits: Limits,
        placements: BTreeMap<String, Arc<dyn Placement>>,
    ) -> Result<(Arc<Self>, [Serving; 3]), PrefixTaken> {
        let table = Table::new(Instant::now(), placements);
        let state = Mutex::new(State {
            table,
            kinds: BTreeMap::new(),
            held: Held::default(),
            ways: Ways::default(),
            after_backlog: HashMap::new(),
            lacking_journal: HashSet::new(),
            dispatched: 0,
            is_closed: false,
        });
        let host = Self {
            remote: remote.clone(),
            limits,
            state,
            changed: watch::Sender::new(()),
            read_at: watch::Sender::new(None),
            is_behind: Notify::new(),
            has_notices: Notify::new(),
            busy: Mutex::default(),
            transfers: Transfers::default(),
            losses: Mutex::default(),
            leave_guards: watch::Sender::new(()),
            log: Throttle::default(),
        };
        let host = Arc::new(host);
        let router = host.clone();
        let relay = host.clone();
        let directory = host.clone();
        let serving = [
            remote.serve(PREFIX, move |from, packet| router.receive(from, packet))?,
            remote
                .serve(RELAY, move |from, it| relay.receive(from, Packet { target: relayed_to(&it.target), ..it }))?,
            remote.serve(messages::DIRECTORY, move |_, packet| directory.hear(packet))?,
        ];
        Ok((host, serving))
    }

    fn receive(self: &Arc<Self>, from: &Name, mut packet: Packet) -> Delivery {
        if is_child(&packet.target) {
            return self.remote.deliver_by_name(packet);
        }
        let trail = Trail::take(&mut packet, from);
        let hops = if trail.is_own(self.remote.node()) { 0 } else { trail.hops.saturating_add(1) };
        let lane = Lane { name: packet.target.clone(), hops };
        let state = lock(&self.state);
        let names = state.table.is_leaving().then(|| (packet.target.clone(), packet.payload.type_name.clone()));
        let delivery = self.route(state, Parcel { packet, trail, lane });
        if let (Some((name, type_name)), Some(Err(reason))) = (names, delivery.outcome()) {
            self.note_dead_letter(&name, &type_name, reason);
        }
        delivery
    }

    /// Sends a packet of this node to the virtual actor that is its target.
    pub(super) fn send(self: &Arc<Self>, packet: Packet) -> Delivery {
        // Checked here, so that the outcome does not depend on where the actor runs.
        if packet.target.len() > NAME_BYTES_MAX || packet.cost() > self.remote.settings().message_bytes_max {
            return Delivery::done(Err(self.remote.refuse(packet, SendError::TooLarge)));
        }
        if self.remote.system().refuses_caller() {
            return Delivery::done(Err(self.remote.refuse(packet, SendError::Stopped)));
        }
        let lane = Lane { name: packet.target.clone(), hops: 0 };
        let state = lock(&self.state);
        // The last host of a kind accepts nothing new once it is leaving. Nor does a tell queue up behind requests that
        // wait for a first host, since its sender would not learn that there is none.
        let would_queue =
            packet.reply_to.is_none() && state.held.has(&lane) && !state.after_backlog.contains_key(&lane.name);
        if (state.table.is_leaving() || would_queue) && state.table.homes().of(&lane.name).is_none() {
            drop(state);
            note_in_task(Progress::Unrouted { target: &lane.name, type_name: &packet.payload.type_name });
            return Delivery::done(Err(self.remote.refuse(packet, SendError::NoRoute)));
        }
        self.route(state, Parcel { packet, trail: Trail::new(self.remote.node().clone()), lane })
    }

    pub(super) fn home(&self, name: &str) -> Option<Member> {
        lock(&self.state).table.homes().of(name).map(|home| home.member().clone())
    }

    /// The node to which this member has last sent its own messages for an actor.
    pub(super) fn last_way(&self, name: &Name) -> Option<Name> {
        lock(&self.state).ways.node(&Lane { name: name.clone(), hops: 0 }).map(|node| Name::clone(node))
    }

    /// The activations that run here, in no order.
    pub(super) fn activations(&self) -> Vec<(Name, Pid, Epoch)> {
        let state = lock(&self.state);
        let running = state.table.hosted().iter().filter(|(_, it)| !it.actor.gate().is_closed());
        running.map(|(name, it)| (name.clone(), it.actor.pid(), it.grant.epoch)).collect()
    }

    pub(super) fn activations_by_kind(&self) -> BTreeMap<String, usize> {
        lock(&self.state).table.hosted_by_kind().clone()
    }

    fn route(self: &Arc<Self>, state: MutexGuard<'_, State>, parcel: Parcel) -> Delivery {
        if state.held.has(&parcel.lane) {
            return self.hold(state, parcel);
        }
        self.dispatch(state, parcel).unwrap_or_else(|waiting| self.hold(lock(&self.state), waiting.0))
    }

    /// Carries out the table's decision. Of a user's code, only spawning runs under the lock.
    fn dispatch(self: &Arc<Self>, mut state: MutexGuard<'_, State>, parcel: Parcel) -> Dispatched {
        if parcel.packet.payload.type_name == FLUSH {
            return Ok(self.pass_marker(state, parcel));
        }
        state.dispatched += u64::from(parcel.packet.payload.type_name != ACTIVATE);
        let lane = &parcel.lane;
        let had_notices = state.table.has_notices();
        let decision = state.table.decide(&lane.name, &parcel.trail, Instant::now());
        if !had_notices {
            self.announce_notices(&state);
        }
        let awaited = match decision {
            Decision::Activate(grant) => return self.activate(state, parcel, grant),
            Decision::Deliver(_) if state.ways.node(lane).is_some() => Awaited::Flush,
            Decision::Deliver(actor) => {
                drop(state);
                return self.deliver(&actor, parcel);
            }
            Decision::Forward(node, _) if self.remote.is_down(&node) => Awaited::Node,
            Decision::Forward(node, note) => match state.ways.take(lane, &node) {
                Some(way) => return Ok(self.forward(state, parcel, &way, note)),
                None => Awaited::Flush,
            },
            Decision::AwaitEnd(actor) => Awaited::End(actor.pid()),
            Decision::AwaitBacklog => {
                Awaited::Backlog(state.after_backlog.entry(lane.name.clone()).or_default().subscribe())
            }
            Decision::AwaitView if !state.is_closed => {
                self.is_behind.notify_one();
                Awaited::Change
            }
            Decision::AwaitChange if !state.is_closed => Awaited::Change,
            Decision::NoRoute if lane.hops == 0 && parcel.packet.reply_to.is_some() && !state.is_closed => {
                Awaited::Read
            }
            Decision::AwaitView | Decision::AwaitChange | Decision::NoRoute => {
                drop(state);
                return Ok(self.refuse(parcel, SendError::NoRoute));
            }
        };
        Err(Box::new((parcel, awaited)))
    }

    /// Uses a grant, or gives it back. Poison activates nothing, since there is nothing to stop.
    fn activate(self: &Arc<Self>, mut state: MutexGuard<'_, State>, parcel: Parcel, grant: Grant) -> Dispatched {
        let name = &parcel.lane.name;
        let is_wanted = parcel.packet.payload.type_name != POISON;
        let spawn = || if self.has_room(&state) { self.spawn(&mut state, name, grant) } else { Err(SendError::Full) };
        let spawned = is_wanted.then(spawn).transpose();
        if !matches!(spawned, Ok(Some(_))) {
            state.table.give_back(name, grant.epoch);
            self.announce_notices(&state);
        }
        let has_old_way = state.ways.node(&parcel.lane).is_some();
        drop(state);
        if let Ok(Some(actor)) = &spawned {
            self.follow(name, actor);
        }
        match spawned {
            Err(reason) => Ok(self.refuse(parcel, reason)),
            Ok(_) if has_old_way => Err(Box::new((parcel, Awaited::Flush))),
            Ok(Some(actor)) => self.deliver(&actor, parcel),
            Ok(None) => Ok(Delivery::done(Ok(()))),
        }
    }

    fn has_room(&self, state: &State) -> bool {
        state.table.hosted().len() + state.table.backlogs() < self.limits.activations_max
    }

    /// Starts an activation, and enters it in the table. The caller has to [follow](Self::follow) it.
    fn spawn(&self, state: &mut State, name: &Name, grant: Grant) -> Result<Arc<dyn Inlet>, SendError> {
        let actor = state.kinds.get(kind_in(name)).ok_or(SendError::NoRoute)?(name, grant.epoch).map_err(|error| {
            self.warn(name, format_args!("it can't be spawned: {error}"));
            match error {
                SpawnError::Refused(_) => SendError::Refused,
                SpawnError::NameLength(_) => SendError::TooLarge,
                _ => SendError::Stopped,
            }
        })?;
        state.table.insert(name.clone(), actor.clone(), grant);
        Ok(actor)
    }

    fn deliver(&self, actor: &Arc<dyn Inlet>, Parcel { packet, trail, lane }: Parcel) -> Dispatched {
        let offered = match &*packet.payload.type_name {
            POISON => {
                actor.pid().poison();
                Ok(Delivery::done(Ok(())))
            }
            ACTIVATE => Ok(Delivery::done(Ok(()))),
            _ if trail.is_delayed() => actor.offer_delayed(packet),
            _ => actor.offer(packet),
        };
        // Its sender is about to flush this detour, and a member on it may be waiting to leave.
        if lane.hops > 1 && offered.as_ref().is_ok_and(|delivery| delivery.outcome().is_none()) {
            actor.overfill();
        }
        self.watch_for_hangs(actor);
        offered.map_err(|packet| Box::new((Parcel { packet: *packet, trail, lane }, Awaited::End(actor.pid()))))
    }

    fn announce_notices(&self, state: &State) {
        if state.table.has_notices() {
            self.has_notices.notify_one();
        }
    }

    fn refuse(&self, parcel: Parcel, reason: SendError) -> Delivery {
        Delivery::done(Err(self.remote.refuse(parcel.packet, reason)))
    }

    fn warn(&self, name: &str, problem: fmt::Arguments<'_>) {
        if let Some(suppressed) = self.log.admit() {
            tracing::warn!(node = %self.remote.node(), suppressed, "virtual actor {}: {problem}", shown(name));
        }
    }
}
