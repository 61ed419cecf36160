//! Places for questions that have to wait, limited in total and per client.
//!
//! Questions about the zone (to follow a CNAME, or to ask the leader) have separate places, so that they don't suffer
//! from questions about names outside the zone, however many there are and however long they take. So do prepared
//! queries, which always wait on a client agent.

use crate::limits::Limit;

/// How many questions about the zone may be pending. Each may hold several sockets.
const ZONE_MAX: usize = 512;
/// How many queries about the zone may be pending for one client.
const ZONE_PER_CLIENT_MAX: usize = ZONE_MAX / 4 * 3;

/// How many questions may wait for other datacenters. That is several times a link's budget, so one slow datacenter
/// leaves room.
const REMOTE_MAX: usize = 4_096;

/// The places of all questions.
pub(crate) struct Waits {
    pub(crate) outside: Limit,
    pub(crate) zone: Limit,
    pub(crate) queries: Limit,
    pub(crate) remote: Limit,
}

impl Waits {
    /// `outside_max` questions about names outside the zone may be pending. Each holds a socket and a few KiB. One
    /// client may be the forwarder of an entire host, and its share still leaves room for others.
    pub(crate) fn new(outside_max: usize) -> Self {
        Self {
            outside: Limit::new(outside_max, outside_max / 4 * 3),
            zone: Limit::new(ZONE_MAX, ZONE_PER_CLIENT_MAX),
            queries: Limit::new(ZONE_MAX, ZONE_PER_CLIENT_MAX),
            remote: Limit::new(REMOTE_MAX, REMOTE_MAX / 4 * 3),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    const OUTSIDE_MAX: usize = 1_024;
    const OUTSIDE_PER_CLIENT_MAX: usize = 768;

    #[test]
    fn neither_one_client_nor_one_kind_of_question_takes_all_places() {
        let waits = Waits::new(OUTSIDE_MAX);
        let client = |number: u8| IpAddr::from([10, 0, 0, number]);
        let mut held: Vec<_> = std::iter::from_fn(|| waits.outside.take(client(1))).collect();
        assert_eq!(held.len(), OUTSIDE_PER_CLIENT_MAX);
        held.extend(std::iter::from_fn(|| waits.outside.take(client(2))));
        assert_eq!(held.len(), OUTSIDE_MAX);
        assert!(waits.outside.take(client(3)).is_none());
        held.extend(std::iter::from_fn(|| waits.queries.take(client(1))));
        assert!(waits.zone.take(client(1)).is_some());
        held.clear();
        assert!(waits.outside.take(client(3)).is_some());
    }
}
