//! Which server a client agent asks.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_consensus::NodeId;
use tokio::time::Instant;

use crate::routing::Fault;
use crate::routing::members::{Presence, Server};

/// How long a failed server is deprioritized.
const AVOIDED_FOR: Duration = Duration::from_secs(5);

/// Remembers which servers have failed, how, and when to forget that.
#[derive(Default)]
pub(crate) struct Choice(Mutex<BTreeMap<NodeId, (Fault, Instant)>>);

impl Choice {
    /// The server to ask next. The choice is sticky as long as that server responds.
    pub(crate) fn best<'a>(&self, client: NodeId, servers: &'a [Server]) -> Option<&'a Server> {
        let avoided = self.avoided();
        let there = servers.iter().filter(|server| server.presence != Presence::Left);
        // Each client prefers the servers in an order of its own. That spreads the load, and only a few clients move
        // when a server comes or goes. Servers that gossip considers down are tried last: gossip may be wrong, or slow
        // to notice a recovery. If all have failed, each is retried in turn, starting with those known to be reachable:
        // they may have a leader by now. A server without a cluster comes last: it can only say that there is no
        // leader. One that is failing only passes requests on.
        there.min_by_key(|server| {
            let is_lost = server.presence != Presence::Alive;
            let fault = avoided.get(&server.id).copied();
            (server.cluster.is_none(), is_lost, fault, server.is_failing, preference(client, server.id))
        })
    }

    /// Whether a server has lately answered, though with a refusal.
    pub(crate) fn has_refused(&self, server: NodeId) -> bool {
        self.avoided().get(&server).is_some_and(|(fault, _)| *fault == Fault::Refused)
    }

    /// Notes that a server has failed.
    pub(crate) fn avoid(&self, server: NodeId, fault: Fault) {
        self.avoided().insert(server, (fault, Instant::now() + AVOIDED_FOR));
    }

    /// The servers that are still avoided.
    fn avoided(&self) -> MutexGuard<'_, BTreeMap<NodeId, (Fault, Instant)>> {
        let mut avoided = self.0.lock().or_abort();
        let now = Instant::now();
        avoided.retain(|_, (_, until)| *until > now);
        avoided
    }
}

/// A server's rank in a client's preference order: a number that mixes both ids.
pub fn preference(client: NodeId, server: NodeId) -> u64 {
    const ODD: u128 = 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835;
    let mixed = (client.as_u128() ^ server.as_u128().rotate_left(64)).wrapping_mul(ODD);
    (mixed >> 64) as u64 ^ mixed as u64
}

#[cfg(test)]
mod tests {
    use super::super::formation::tests::server;
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_failing_server_is_asked_only_if_the_others_do_not_answer() {
        let client = NodeId::from_u128(9);
        for failing in 1..=2 {
            let servers = [1, 2].map(|id| Server { is_failing: id == failing, ..server(id, 3) });
            let choice = Choice::default();
            let first = choice.best(client, &servers).expect("there are servers");
            choice.avoid(first.id, Fault::Unreachable);
            let second = choice.best(client, &servers).expect("there are servers");
            assert_eq!((first.is_failing, second.is_failing), (false, true));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn agents_spread_out_again_when_a_server_returns() {
        let random = quorate_base::Host::seeded(1).random;
        let servers = [1, 2, 3].map(|id| Server { id: random.uuid(), ..server(id, 3) });
        let choice = Choice::default();
        let chosen = || choice.best(random.uuid(), &servers).expect("there are servers").id;
        let share = || (0..900).filter(|_| chosen() == servers[0].id).count();
        choice.avoid(servers[0].id, Fault::Unreachable);
        assert_eq!(share(), 0);
        tokio::time::sleep(AVOIDED_FOR).await;
        assert!((200..400).contains(&share()));
    }

    #[tokio::test(start_paused = true)]
    async fn servers_that_have_failed_take_turns() {
        let client = NodeId::from_u128(9);
        let servers: Vec<_> =
            (1..=3).map(|id| Server { cluster: Some(NodeId::from_u128(1)), ..server(id, 3) }).collect();
        let choice = Choice::default();
        let ask = |fault| {
            let chosen = choice.best(client, &servers).expect("there are servers").id;
            choice.avoid(chosen, fault);
            chosen
        };
        let dead = ask(Fault::Silent);
        let mut others = Vec::new();
        for _ in 0..4 {
            tokio::time::sleep(Duration::from_millis(250)).await;
            others.push(ask(Fault::Refused));
        }
        assert!(!others.contains(&dead), "the others are certainly there");
        assert_eq!((others[0] != others[1], others[0], others[1]), (true, others[2], others[3]));
        tokio::time::sleep(AVOIDED_FOR).await;
        assert_eq!(ask(Fault::Refused), dead, "it is the first choice again");
    }
}
