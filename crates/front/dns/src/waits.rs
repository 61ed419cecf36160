//! Places for questions that have to wait, limited in total and per client.
//!
//! Questions about the zone (to follow a CNAME, or to ask the leader) have separate places, so that they don't suffer
//! from questions about names outside the zone, however many there are and however long they take. So do prepared
//! queries, which always wait on a client agent.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_base::clients::{ClientGuard, Clients};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// How many questions about the zone may be pending. Each may hold several sockets.
const ZONE_MAX: usize = 512;
/// How many queries about the zone may be pending for one client.
const ZONE_PER_CLIENT_MAX: usize = ZONE_MAX / 4 * 3;

/// How many questions may wait for other datacenters. That is several times a link's budget, so one slow datacenter
/// leaves room.
const REMOTE_MAX: usize = 4_096;

/// The places of all questions.
pub(crate) struct Waits {
    outside: Places,
    zone: Places,
    queries: Places,
    remote: Places,
}

struct Places {
    all: Arc<Semaphore>,
    clients: Arc<Clients>,
}

/// The place of one question, freed when this is dropped.
pub(crate) struct WaitPermit {
    _of_all: OwnedSemaphorePermit,
    _of_client: ClientGuard,
}

impl Waits {
    /// `outside_max` questions about names outside the zone may be pending. Each holds a socket and a few KiB. One
    /// client may be the forwarder of an entire host, and its share still leaves room for others.
    pub(crate) fn new(outside_max: usize) -> Self {
        Self {
            outside: Places::new(outside_max, outside_max / 4 * 3),
            zone: Places::new(ZONE_MAX, ZONE_PER_CLIENT_MAX),
            queries: Places::new(ZONE_MAX, ZONE_PER_CLIENT_MAX),
            remote: Places::new(REMOTE_MAX, REMOTE_MAX / 4 * 3),
        }
    }

    /// A slot for a client's question about a name outside the zone, if one is free.
    pub(crate) fn outside(&self, client: IpAddr) -> Option<WaitPermit> {
        self.outside.take(client)
    }

    /// A slot for a client's question about the zone, if one is free.
    pub(crate) fn zone(&self, client: IpAddr) -> Option<WaitPermit> {
        self.zone.take(client)
    }

    /// A slot for a client's question about a different datacenter, if one is free.
    pub(crate) fn remote(&self, client: IpAddr) -> Option<WaitPermit> {
        self.remote.take(client)
    }

    /// A slot for a client's prepared query, if one is free.
    pub(crate) fn query(&self, client: IpAddr) -> Option<WaitPermit> {
        self.queries.take(client)
    }
}

impl Places {
    fn new(max: usize, per_client_max: usize) -> Self {
        Self { all: Arc::new(Semaphore::new(max)), clients: Arc::new(Clients::new(per_client_max)) }
    }

    fn take(&self, client: IpAddr) -> Option<WaitPermit> {
        let of_client = self.clients.enter(Some(client))?;
        let of_all = self.all.clone().try_acquire_owned().ok()?;
        Some(WaitPermit { _of_all: of_all, _of_client: of_client })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OUTSIDE_MAX: usize = 1_024;
    const OUTSIDE_PER_CLIENT_MAX: usize = 768;

    #[test]
    fn neither_one_client_nor_one_kind_of_question_takes_all_places() {
        let waits = Waits::new(OUTSIDE_MAX);
        let client = |number: u8| IpAddr::from([10, 0, 0, number]);
        let mut held: Vec<_> = std::iter::from_fn(|| waits.outside(client(1))).collect();
        assert_eq!(held.len(), OUTSIDE_PER_CLIENT_MAX);
        held.extend(std::iter::from_fn(|| waits.outside(client(2))));
        assert_eq!(held.len(), OUTSIDE_MAX);
        assert!(waits.outside(client(3)).is_none());
        held.extend(std::iter::from_fn(|| waits.query(client(1))));
        assert!(waits.zone(client(1)).is_some());
        held.clear();
        assert!(waits.outside(client(3)).is_some());
    }
}
