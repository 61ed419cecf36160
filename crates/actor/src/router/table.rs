//! The routees of a router, and the route that leads to them.
//!
//! **Invariant:** nothing is sent, watched or dropped under the lock. Each of those can run code that uses the router.

use std::sync::{Arc, Mutex};

use super::routing::{Routing, Rule, score};
use super::{ROUTEES_MAX, RouterError};
use crate::address::{Address, Route};
use crate::delivery::Delivery;
use crate::envelope::Envelope;
use crate::lock;
use crate::pid::{Pid, Watch};
use crate::send_error::SendError;
use crate::system::{DeadLetter, System};

pub(super) struct Table<M>(Mutex<State<M>>);

struct State<M> {
    routees: Vec<Routee<M>>,
    /// Whose turn it is in a round robin.
    turn: usize,
    is_closed: bool,
}

struct Routee<M> {
    address: Address<M>,
    pid: Pid,
    /// Decides which keys it gets.
    hash: u64,
    watch: Option<Watch>,
}

impl<M: Send + 'static> Table<M> {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self(Mutex::new(State { routees: Vec::new(), turn: 0, is_closed: false })))
    }

    /// Adds a routee until it ends, or for good if it is only a name. False if it is there already.
    pub(super) fn add(self: &Arc<Self>, address: Address<M>, hash: u64) -> Result<bool, RouterError> {
        let pid = address.pid();
        let mut state = lock(&self.0);
        match state.routees.len() {
            _ if state.is_closed => return Err(RouterError::Stopped),
            _ if state.position(&pid).is_some() => return Ok(false),
            ROUTEES_MAX => return Err(RouterError::TooMany(ROUTEES_MAX + 1)),
            _ => state.routees.push(Routee { address, pid: pid.clone(), hash, watch: None }),
        }
        drop(state);
        if pid.outlives_actors() {
            return Ok(true);
        }
        let table = Arc::downgrade(self);
        let mut watch = Some(pid.watch(move |ended| _ = table.upgrade().map(|table| table.remove(&ended.pid))));
        if let Some(routee) = lock(&self.0).routees.iter_mut().rfind(|routee| routee.pid == pid) {
            std::mem::swap(&mut routee.watch, &mut watch);
        }
        Ok(true)
    }

    /// False if it was not there.
    pub(super) fn remove(&self, pid: &Pid) -> bool {
        let mut state = lock(&self.0);
        let Some(position) = state.position(pid) else { return false };
        state.turn -= usize::from(position < state.turn);
        let _routee = state.routees.remove(position);
        drop(state);
        true
    }

    /// Removes all routees for good.
    pub(super) fn close(&self) {
        let mut state = lock(&self.0);
        state.is_closed = true;
        let _routees = std::mem::take(&mut state.routees);
        drop(state);
    }

    pub(super) fn routees(&self) -> Vec<Address<M>> {
        lock(&self.0).routees.iter().map(|routee| routee.address.clone()).collect()
    }
}

impl<M> State<M> {
    fn position(&self, pid: &Pid) -> Option<usize> {
        self.routees.iter().position(|routee| routee.pid == *pid)
    }

    fn next_in_turn(&mut self) -> Option<&Routee<M>> {
        let position = self.turn.checked_rem(self.routees.len())?;
        self.turn = position + 1;
        self.routees.get(position)
    }
}

/// The route behind a router's address.
pub(super) struct Router<M> {
    pub(super) table: Arc<Table<M>>,
    routing: Routing<M>,
    system: System,
    /// The actor that stands for the router.
    pid: Pid,
    /// Closes the table when that actor ends, however it does.
    _watch: Watch,
}

impl<M: Send + 'static> Router<M> {
    pub(super) fn new<C: Send + 'static>(actor: &Address<C>, table: Arc<Table<M>>, routing: Routing<M>) -> Arc<Self> {
        let pid = actor.pid();
        let closing = table.clone();
        let watch = pid.watch(move |_| closing.close());
        Arc::new(Self { table, routing, system: actor.system().clone(), pid, _watch: watch })
    }

    /// Sends to the routee that `choose` returns. If that one is stopping, it leaves, and the choice is made again. So
    /// a pool can shrink under load without loss.
    fn send_to_one(&self, mut envelope: Envelope<M>, choose: impl Fn(&mut State<M>) -> Option<&Routee<M>>) -> Delivery {
        loop {
            let chosen = choose(&mut lock(&self.table.0)).map(|routee| routee.address.clone());
            let Some(routee) = chosen else { return self.refuse(envelope) };
            match routee.send_unless_closed(envelope) {
                Ok(delivery) => return delivery,
                Err(returned) => envelope = returned,
            }
            self.table.remove(&routee.pid());
        }
    }

    pub(super) fn send_to_all(&self, mut envelope: impl FnMut() -> Envelope<M>) -> Delivery {
        let mut deliveries = Vec::new();
        for routee in self.table.routees() {
            match routee.send_unless_closed(envelope()) {
                Ok(delivery) => deliveries.push(delivery),
                Err(_copy) => _ = self.table.remove(&routee.pid()),
            }
        }
        if deliveries.is_empty() { self.refuse(envelope()) } else { Delivery::all(deliveries) }
    }

    fn refuse(&self, envelope: Envelope<M>) -> Delivery {
        let reason = if lock(&self.table.0).is_closed { SendError::Stopped } else { SendError::NoRoute };
        Delivery::done(Err(self.system.dead_letter(DeadLetter::of(&self.pid, envelope, reason))))
    }
}

impl<M: Send + 'static> Route<M> for Arc<Router<M>> {
    fn system(&self) -> &System {
        &self.system
    }

    fn pid(&self) -> Pid {
        self.pid.clone()
    }

    fn send(&self, envelope: Envelope<M>) -> Delivery {
        match &self.routing.0 {
            Rule::RoundRobin => self.send_to_one(envelope, State::next_in_turn),
            Rule::Random => {
                let random = self.system.random() as usize;
                self.send_to_one(envelope, |state| state.routees.get(random.checked_rem(state.routees.len())?))
            }
            Rule::ConsistentHash(key) => {
                let key = key(&envelope.message);
                self.send_to_one(envelope, |state| state.routees.iter().max_by_key(|routee| score(key, routee.hash)))
            }
            Rule::Broadcast(copy) => self.send_to_all(|| copy(&envelope)),
        }
    }
}
