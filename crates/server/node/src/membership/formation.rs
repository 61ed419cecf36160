//! How new servers jointly bootstrap a cluster, exactly once.
//!
//! Each server knows how many there will be (`bootstrap_expect`). When it sees that many new ones in the pool, it
//! proposes that set of initial servers to each of them. A server that has agreed to one set rejects all others for a
//! while, so two different groups that have a server in common never both succeed. When all initial servers have
//! agreed, the first of them writes the first membership. The others would write the same, and do so if the first one
//! is slow.
//!
//! As in Consul, one server that knows the number is enough: those that expect nothing count, too. And a server that
//! bootstraps alone (`bootstrap`, or `bootstrap_expect = 1`) takes precedence over those that expect more. It asks them
//! to agree as well, in case they are forming a cluster at this moment. Read replicas never count.
//!
//! Nothing is formed while the pool has a server that already belongs to a cluster: its leader will add the new ones.

use std::time::Duration;

use tokio::time::Instant;
use uuid::Uuid;

use crate::routing::members::{Presence, Server};

/// How long a server that has agreed to one set of initial servers rejects other sets. Well above the time that an
/// initial server takes to ask all others.
pub(crate) const AGREEMENT_LASTS: Duration = Duration::from_secs(5);

/// The bits in which the id of a cluster may differ from that of its first server.
const SALT: u128 = (u32::MAX as u128) << 64;

/// A cluster id that differs from those of earlier clusters with the same first server.
pub(crate) fn salted(first_server: Uuid, random: Uuid) -> Uuid {
    Uuid::from_u128(first_server.as_u128() ^ (random.as_u128() & SALT))
}

/// Whether a cluster's id is derived from this server's.
pub(crate) fn has_bootstrapped(server: Uuid, cluster: Uuid) -> bool {
    (server.as_u128() ^ cluster.as_u128()) & !SALT == 0
}

/// The initial servers of a new cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InitialServers {
    /// Those that expect a number come first, and then the order is that of their ids.
    servers: Vec<Server>,
    /// Other new servers that must agree, because they could form a cluster without these.
    rivals: Vec<Server>,
}

/// What a new server can do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Prospect {
    /// Ask these servers to form a cluster together.
    Form(InitialServers),
    /// Wait for more new servers.
    TooFew {
        /// How many there are, including this one.
        present: usize,
        /// How many there must be.
        expected: usize,
    },
    /// Wait to be added by the leader of the named server's cluster, or of the one that it is about to form.
    Join(String),
    /// Other servers expect a different number, so no group can agree.
    Disagreement {
        name: String,
        /// The number that it expects.
        expected: usize,
    },
}

/// What a new server can do, given the servers in the pool, itself included.
pub(crate) fn prospect(own: Uuid, servers: &[Server]) -> Option<Prospect> {
    let alive = || servers.iter().filter(|server| server.presence == Presence::Alive && !server.is_read_replica);
    // Ignore the cluster that this server was about to found: either its members have no log yet, or its leader will
    // add this server.
    if let Some(member) =
        servers.iter().find(|server| server.cluster.is_some_and(|cluster| !has_bootstrapped(own, cluster)))
    {
        return Some(Prospect::Join(member.name.clone()));
    }
    let expected = alive().find(|server| server.id == own)?.expected;
    if expected == 0 {
        return None;
    }
    // Even if it does not answer now: it needs nobody, and may have formed its cluster already.
    let is_alone = |server: &&Server| server.expected == 1 && server.presence != Presence::Left;
    if let Some(alone) = servers.iter().find(is_alone).filter(|_| expected > 1) {
        return Some(Prospect::Join(alone.name.clone()));
    }
    let (mut initial, rivals): (Vec<Server>, Vec<Server>) =
        alive().cloned().partition(|server| [0, expected].contains(&server.expected));
    if let Some(other) = rivals.first().filter(|_| expected > 1) {
        return Some(Prospect::Disagreement { name: other.name.clone(), expected: other.expected });
    }
    if initial.len() < expected {
        return Some(Prospect::TooFew { present: initial.len(), expected });
    }
    // The rest are added later, like any other new server.
    initial.sort_by_key(|server| (server.expected == 0, server.id));
    initial.truncate(expected);
    // A cluster with members that are not initial servers was formed long ago, and this server has lost its log.
    let is_stranger = |server: &&Server| server.cluster.is_some() && !initial.iter().any(|it| it.id == server.id);
    if let Some(member) = servers.iter().find(is_stranger) {
        return Some(Prospect::Join(member.name.clone()));
    }
    initial.iter().any(|server| server.id == own).then_some(Prospect::Form(InitialServers { servers: initial, rivals }))
}

impl InitialServers {
    pub(crate) fn servers(&self) -> &[Server] {
        &self.servers
    }

    /// The servers that must agree.
    pub(crate) fn to_ask(&self) -> impl Iterator<Item = &Server> {
        self.servers.iter().chain(&self.rivals)
    }

    /// Their ids, which is what they agree on.
    pub(crate) fn ids(&self) -> Vec<Uuid> {
        self.servers.iter().map(|server| server.id).collect()
    }

    /// The first of them, which writes the first membership and gives the cluster its id.
    pub(crate) fn first(&self) -> Option<Uuid> {
        self.servers.first().map(|server| server.id)
    }
}

/// What a new server has agreed to.
#[derive(Debug, Default)]
pub(crate) struct Agreement(Option<(Vec<Uuid>, Instant)>);

impl Agreement {
    /// Agrees to these initial servers, unless it has agreed to others a moment ago.
    pub(crate) fn agree(&mut self, initial: &[Uuid], now: Instant) -> bool {
        let is_bound = self.0.as_ref().is_some_and(|(ids, until)| ids != initial && now < *until);
        if !is_bound {
            self.0 = Some((initial.to_vec(), now + AGREEMENT_LASTS));
        }
        !is_bound
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn server(id: u128, expected: usize) -> Server {
        Server {
            id: Uuid::from_u128(id),
            name: format!("s{id}"),
            address: ([10, 0, 0, id as u8], 8300).into(),
            presence: Presence::Alive,
            cluster: None,
            expected,
            format_newest: 3,
            format_finalized: None,
            is_failing: false,
            is_read_replica: false,
            allows_consul_agents: false,
        }
    }

    fn ask(own: u128, servers: &[Server]) -> Option<Prospect> {
        prospect(Uuid::from_u128(own), servers)
    }

    #[test]
    fn the_expected_number_of_new_servers_forms_a_cluster() {
        let two = [server(3, 3), server(1, 3)];
        assert_eq!(ask(3, &two), Some(Prospect::TooFew { present: 2, expected: 3 }));
        let servers = [server(3, 3), server(1, 3), server(4, 3), server(2, 3)];
        let Some(Prospect::Form(initial)) = ask(3, &servers) else { panic!("three of them can") };
        assert_eq!(initial.ids(), [1, 2, 3].map(Uuid::from_u128));
        assert_eq!(initial.first(), Some(Uuid::from_u128(1)));
        assert_eq!(ask(4, &servers), None, "the fourth is added later");
        let silent = Server { presence: Presence::Failed, ..server(2, 3) };
        assert!(matches!(ask(3, &[server(3, 3), server(1, 3), silent]), Some(Prospect::TooFew { .. })));
    }

    #[test]
    fn nothing_is_formed_beside_a_cluster_or_without_a_common_number() {
        let old = Server { cluster: Some(Uuid::from_u128(9)), presence: Presence::Failed, ..server(1, 3) };
        let servers = [old, server(2, 3), server(3, 3), server(4, 3)];
        assert_eq!(ask(2, &servers), Some(Prospect::Join("s1".into())), "even if it does not answer now");
        let servers = [server(1, 3), server(2, 3), server(3, 5)];
        assert_eq!(ask(1, &servers), Some(Prospect::Disagreement { name: "s3".into(), expected: 5 }));
        assert_eq!(ask(1, &[server(1, 0)]), None, "it only joins");
    }

    #[test]
    fn servers_that_expect_nothing_count_as_initial_servers() {
        let servers = [server(1, 0), server(2, 0), server(3, 0), server(4, 3)];
        let Some(Prospect::Form(initial)) = ask(4, &servers) else { panic!("one knows the number") };
        assert_eq!(initial.ids(), [4, 1, 2].map(Uuid::from_u128));
        assert_eq!(ask(4, &servers[2..]), Some(Prospect::TooFew { present: 2, expected: 3 }));
    }

    #[test]
    fn read_replicas_do_not_count() {
        let servers = [Server { is_read_replica: true, ..server(1, 0) }, server(2, 3), server(3, 3)];
        assert_eq!((ask(1, &servers), ask(2, &servers)), (None, Some(Prospect::TooFew { present: 2, expected: 3 })));
    }

    #[test]
    fn a_server_that_bootstraps_alone_takes_precedence() {
        let mut servers = [server(1, 3), server(2, 3), server(3, 3), server(4, 1), server(5, 0)];
        let Some(Prospect::Form(initial)) = ask(4, &servers) else { panic!("it needs nobody") };
        assert_eq!((initial.ids(), initial.to_ask().count()), (vec![Uuid::from_u128(4)], 4));
        servers[3].presence = Presence::Failed;
        assert_eq!(ask(1, &servers), Some(Prospect::Join("s4".into())));
    }

    #[test]
    fn an_initial_server_that_was_interrupted_goes_on() {
        let begun = |id| Server { cluster: Some(Uuid::from_u128(1)), ..server(id, 3) };
        let servers = [begun(1), begun(2), server(3, 3)];
        assert!(matches!(ask(1, &servers), Some(Prospect::Form(_))));
        assert_eq!(ask(3, &servers), Some(Prospect::Join("s1".into())), "the others wait for it");
        let grown = [Server { expected: 1, ..begun(1) }, Server { expected: 0, ..begun(2) }];
        assert_eq!(ask(1, &grown), Some(Prospect::Join("s2".into())), "it was alone when it formed its cluster");
    }

    #[tokio::test(start_paused = true)]
    async fn a_server_agrees_to_one_group_at_a_time() {
        let one = [Uuid::from_u128(1)];
        let other = [Uuid::from_u128(2)];
        let mut agreement = Agreement::default();
        let now = Instant::now();
        assert!(agreement.agree(&one, now) && agreement.agree(&one, now + AGREEMENT_LASTS / 2));
        assert!(!agreement.agree(&other, now + AGREEMENT_LASTS));
        assert!(agreement.agree(&other, now + AGREEMENT_LASTS * 2));
    }
}
