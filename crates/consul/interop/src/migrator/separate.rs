//! The way back for a pool with Consul's client agents. They use any server that they hear of, even an empty one. So
//! Consul's new servers wait in a pool of their own, and are brought in only when they have the data.
//!
//! Consul's leader removes each node that has a membership check but is not in its pool, with the node's sessions. So the
//! checks of live client agents are left out of the upload. It registers them again when it meets those agents.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_node::extension::{ACQUAINTED_AFTER, Migrator as _, allows_consul_agents, mark_failed};
use quorate_protocol::migration::{Depth, Finding};
use quorate_protocol::tags::{Member, Presence, is_in_consuls_wan};
use quorate_protocol::{Body, Proposal, Refusal, Request};
use quorate_state::{CheckStatus, MEMBERSHIP_CHECK, SERVER_SERVICE, State};
use tokio::time::{Instant, sleep};

use super::Migrator;
use crate::error::MigrationError;

/// Longer than gossip takes to notice that a host has died, in any pool.
const DETECTION_MAX: Duration = Duration::from_mins(3);
/// How often to look for such hosts.
const DETECTION_INTERVAL: Duration = Duration::from_secs(1);

impl Migrator {
    /// Also deals with Consul's servers in the pool at this gossip address, unless that is this server's pool.
    pub(super) async fn look_at_pool(&mut self, address: SocketAddr) -> Result<(), Refusal> {
        if !allows_consul_agents(&self.gossip) {
            let problem = "-join is for servers with allow_consul_agents; start Consul's servers in this pool";
            return Err(Refusal::Conflict(problem.to_owned()));
        }
        let failed =
            |problem: &dyn std::fmt::Display| Refusal::Failed(format!("the gossip pool at {address}: {problem}"));
        let mut members: Vec<_> = match self.gossip.preview(address).await {
            Ok(members) => members.into_iter().map(Member::from).collect(),
            // The command must still be able to end its hold. An upload is refused without these members.
            Err(_) if self.record().status.phase.is_moving() => return Ok(()),
            Err(problem) => return Err(failed(&problem)),
        };
        let is_joined = if self.record().status.phase.is_at_quorate() {
            members.iter().any(|member| self.has_alive(member))
        } else {
            // After a join that failed on this side, that pool lists our members.
            members.retain(|member| member.consul_server().is_some());
            members.iter().all(|member| self.has_alive(member))
        };
        if is_joined {
            return Ok(());
        }
        members.iter().try_for_each(|member| self.check_successor(member)).map_err(|problem| failed(&problem))?;
        self.separate = members;
        Ok(())
    }

    /// Whether the server with this RPC address is in the separate pool.
    pub(super) fn is_separate(&self, server: SocketAddr) -> bool {
        self.separate.iter().filter_map(Member::consul_server).any(|it| it.address == server)
    }

    pub(super) fn has_alive(&self, member: &Member) -> bool {
        self.gossip.member(&member.name).is_some_and(|known| !known.is_gone() && known.address() == member.address)
    }

    fn check_successor(&self, member: &Member) -> Result<(), MigrationError> {
        let name = &member.name;
        let datacenter = self.node.datacenter();
        if member.consul_server().is_none()
            || member.datacenter() != datacenter
            || is_in_consuls_wan(name, &member.tags)
        {
            return Err(format!("{name} is not a server of Consul in a LAN pool of {datacenter}").into());
        }
        Ok(())
    }

    /// The nodes whose membership check is left out of the upload.
    pub(super) fn unchecked_nodes(&self) -> BTreeSet<String> {
        if self.separate.is_empty() {
            return BTreeSet::new();
        }
        let members = self.gossip.members().into_iter().map(|member| Member::from(&member));
        members.filter(|it| it.presence == Presence::Alive && it.server().is_none()).map(|it| it.name).collect()
    }

    /// Joins the two pools, after the hand-back was committed.
    pub(super) async fn bring_in(&self, leader: SocketAddr, unchecked: BTreeSet<String>) -> Result<(), Refusal> {
        if self.is_separate(leader) {
            self.node.host().spawn(self.clone().report_failures(leader, unchecked));
        } else if !self.separate.is_empty() {
            return Err(Refusal::Conflict(format!("Consul's server at {leader} is not in the pool to join")));
        }
        self.complete_joins().await
    }

    /// Joins the two pools for a command that finds the hand-back already committed. That command might name servers
    /// that don't have the data.
    pub(super) async fn bring_in_late(&self, leader: SocketAddr, index_min: u64) -> Result<(), Refusal> {
        if self.separate.is_empty() {
            return self.complete_joins().await;
        }
        // Hosts may have died since the upload, and after a restart gossip doesn't even list them.
        let unchecked = healthy_agents(&self.internals().store().snapshot());
        // A separate pool can have learned of our members only from the upload.
        let is_ours = |node: &String| self.gossip.member(node).is_some_and(|member| !member.is_gone());
        // After any join, a restarted server stops looking for its own pool.
        if self.gossip.now() < ACQUAINTED_AFTER && !unchecked.is_empty() && !unchecked.iter().any(is_ours) {
            return Err(Refusal::Failed("this server has restarted, and has not found the agents yet".to_owned()));
        }
        match self.examine(leader, Depth::Contents).await {
            Finding::Running(view) if view.last_index >= index_min && view.nodes.iter().any(is_ours) => {
                self.bring_in(leader, unchecked).await
            }
            Finding::Unknown(reason) => Err(Refusal::Failed(reason)),
            Finding::Running(_) | Finding::Stopped => {
                Err(Refusal::Conflict(format!("Consul's server at {leader} lacks the data that was handed back")))
            }
        }
    }

    /// Consul never hears of a host that died just before the pools were joined, and would take it for healthy for good.
    async fn report_failures(self, leader: SocketAddr, mut unchecked: BTreeSet<String>) {
        let deadline = Instant::now() + DETECTION_MAX;
        while Instant::now() < deadline {
            let knows_all = self.gossip.now() >= ACQUAINTED_AFTER;
            let is_gone = |name: &&String| self.gossip.member(name).map_or(knows_all, |member| member.is_gone());
            for node in Vec::from_iter(unchecked.iter().filter(is_gone).cloned()) {
                let proposal = Proposal { operation: mark_failed(&node), term: None };
                let request = Request::by(self.caller.clone(), Body::Propose(proposal));
                if self.consul.ask(&self.consul_server(leader), request).await.is_ok() {
                    unchecked.remove(&node);
                }
            }
            sleep(DETECTION_INTERVAL).await;
        }
    }
}

/// The nodes of the client agents that were alive when this state was frozen.
fn healthy_agents(state: &State) -> BTreeSet<String> {
    let is_healthy =
        |name: &str| state.check(name, MEMBERSHIP_CHECK).is_some_and(|it| it.status == CheckStatus::Passing);
    let names = state.nodes().map(|node| node.name.clone());
    names.filter(|name| is_healthy(name) && state.service_on(name, SERVER_SERVICE).is_none()).collect()
}
