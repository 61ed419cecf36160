//! Which limit a connection counts against.
//!
//! All programs on a host share one address. If blocking queries counted against its limit, a few hundred would lock
//! out the heartbeats of all the others. So a connection moves to a far larger allowance when its request begins to
//! wait, or turns out to be slow, as on a frozen disk. It stays there, since its client will wait again.
//!
//! **Invariant:** neither waiting nor idle connections can take all places, of an address or of the server.

use std::sync::{Arc, Mutex};

use quorate_base::clients::{ClientGuard, Clients};
use quorate_base::panics::OrAbort as _;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::stream::Peer;

/// One place in this many is left for short requests.
const RESERVE_SHARE: usize = 16;

/// The places of all connections.
pub(crate) struct Places {
    connections_max: usize,
    ordinary: Arc<Clients>,
    waiting: Arc<Clients>,
    all_waiting: Arc<Semaphore>,
}

/// The place of one connection.
pub(crate) struct Place {
    places: Arc<Places>,
    pub(crate) peer: Peer,
    held: Mutex<Held>,
}

enum Held {
    Ordinary(ClientGuard),
    Waiting { _of_client: ClientGuard, _of_all: OwnedSemaphorePermit },
}

impl Places {
    pub(crate) fn new(connections_max: usize, per_client_max: usize) -> Self {
        let all_waiting = (connections_max - connections_max / RESERVE_SHARE).min(Semaphore::MAX_PERMITS);
        let [ordinary, waiting] = [0; 2].map(Clients::new).map(Arc::new);
        let places = Self { connections_max, ordinary, waiting, all_waiting: Arc::new(Semaphore::new(all_waiting)) };
        places.set_per_client_max(per_client_max);
        places
    }

    pub(crate) fn set_per_client_max(&self, max: usize) {
        self.ordinary.set_max(max);
        self.waiting.set_max(max.max(self.connections_max / 2));
    }

    /// A place for a new connection, unless its client is at its limit.
    pub(crate) fn enter(self: &Arc<Self>, peer: Peer) -> Option<Place> {
        let held = Mutex::new(Held::Ordinary(self.ordinary.enter(peer)?));
        Some(Place { places: self.clone(), peer, held })
    }
}

impl Place {
    /// Moves to the allowance for waiting connections. Returns whether that has room.
    pub(crate) fn move_to_waiting(&self) -> bool {
        let mut held = self.held.lock().or_abort();
        if matches!(*held, Held::Ordinary(_)) {
            let Ok(_of_all) = self.places.all_waiting.clone().try_acquire_owned() else { return false };
            let Some(_of_client) = self.places.waiting.enter(self.peer) else { return false };
            *held = Held::Waiting { _of_client, _of_all };
        }
        true
    }

    /// Moves back under the limit of its address, which also bounds the memory of unfinished heads. Returns whether
    /// that has room.
    pub(crate) fn move_back(&self) -> bool {
        let mut held = self.held.lock().or_abort();
        if matches!(*held, Held::Waiting { .. }) {
            let Some(guard) = self.places.ordinary.enter(self.peer) else { return false };
            *held = Held::Ordinary(guard);
        }
        true
    }

    /// Whether the connection should end after its answer, because its address is running out of places.
    pub(crate) fn is_needed(&self) -> bool {
        matches!(&*self.held.lock().or_abort(), Held::Ordinary(guard) if guard.is_in_last_share(RESERVE_SHARE))
    }
}
