//! Leadership and cluster health, as far as this node knows.

use std::time::Duration;

use quorate_consensus::{Member, Membership, NodeId, Role, Status};
use tokio::sync::watch;

use crate::handle::Handle;
use crate::status::{ClusterHealth, Server, Status as NodeStatus};

/// The current leader, as far as this server knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leadership {
    /// The newest term that it knows of.
    pub term: u64,
    /// The leader of that term, if known.
    pub leader: Option<(NodeId, Member)>,
    /// Whether this server leads. Its state may not include everything committed before yet.
    pub is_here: bool,
}

/// Watches for leadership changes.
pub struct LeadershipWatch {
    status: watch::Receiver<Status>,
    seen: Leadership,
}

impl LeadershipWatch {
    /// The current leader, as last seen.
    pub fn current(&self) -> &Leadership {
        &self.seen
    }

    /// Waits until somebody else leads, nobody does, or the same server leads in a new term. `None` once the node has
    /// stopped.
    pub async fn changed(&mut self) -> Option<&Leadership> {
        let seen = &self.seen;
        let is_news = |status: &Status| status.role == Role::Stopped || Leadership::of(status) != *seen;
        let news = match self.status.wait_for(is_news).await {
            Ok(status) if status.role != Role::Stopped => Leadership::of(&status),
            _ => return None,
        };
        self.seen = news;
        Some(&self.seen)
    }
}

/// The current leader, as far as a server with this status knows.
pub(crate) fn leader_of(status: &Status) -> Option<(NodeId, Member)> {
    let leader = status.leader?;
    Some((leader, status.members.members.get(&leader)?.clone()))
}

impl Leadership {
    fn of(status: &Status) -> Self {
        Self { term: status.term, leader: leader_of(status), is_here: status.role == Role::Leader }
    }
}

impl Handle {
    /// Watches for leadership changes. `None` on a client agent, which does not know.
    pub fn leadership(&self) -> Option<LeadershipWatch> {
        let mut status = self.consensus()?.status();
        let seen = Leadership::of(&status.borrow_and_update());
        Some(LeadershipWatch { status, seen })
    }

    /// Waits until a server other than `than` is the leader. Never resolves on a client agent.
    pub(crate) fn other_leader(&self, than: NodeId) -> impl Future<Output = (NodeId, Member)> + use<> {
        let leadership = self.leadership();
        async move {
            let Some(mut leadership) = leadership else { return std::future::pending().await };
            loop {
                if let Some(leader) = leadership.current().leader.as_ref().filter(|(id, _)| *id != than) {
                    return leader.clone();
                }
                if leadership.changed().await.is_none() {
                    return std::future::pending().await;
                }
            }
        }
    }

    /// Whether this is a server without any log. It has no data from its cluster yet.
    pub(crate) fn has_no_log(&self) -> bool {
        self.consensus().is_some_and(|consensus| consensus.progress().last_log.is_none())
    }

    /// This node's view of itself and the cluster.
    pub fn status(&self) -> NodeStatus {
        let status = self.consensus().map(|consensus| (consensus.status().borrow().clone(), consensus.progress()));
        let (status, progress) = status.unwrap_or_default();
        let leader = self.consensus().and_then(|consensus| consensus.live_leader().0);
        NodeStatus {
            id: self.id(),
            name: self.name().to_owned(),
            datacenter: self.datacenter().to_owned(),
            role: status.role,
            term: status.term,
            format_newest: self.format_newest(),
            servers: servers(&status.members, leader),
            progress,
            fatal: status.fatal.clone(),
            disk_full: status.disk_full,
        }
    }

    /// The same with the servers of the published state. Operators stop the next server when this says that the last
    /// one votes again, so it must show neither a vote that has been taken away, nor one that is not committed yet.
    pub(crate) fn settled_status(&self) -> NodeStatus {
        let Some(consensus) = self.consensus() else { return self.status() };
        // The leader has just confirmed this read, even if its heartbeats are late.
        let leader = consensus.status().borrow().leader;
        NodeStatus { servers: servers(&consensus.applied_membership(), leader), ..self.status() }
    }

    /// The overall health of the servers. Only the leader knows it.
    pub fn cluster_health(&self) -> Option<ClusterHealth> {
        self.leads().then(|| ClusterHealth::of(&self.servers_health()))
    }

    /// How long ago this server was last sure who leads; zero on a leader. `None` if it never was, and on client
    /// agents.
    pub fn last_contact(&self) -> Option<Duration> {
        self.consensus()?.since_contact()
    }

    /// Whether this server leads with a majority behind it, or has heard from such a leader within the election
    /// time-out. Never waits.
    pub fn is_in_touch(&self) -> bool {
        let Some(consensus) = self.consensus() else { return false };
        let (role, leader) = {
            let status = consensus.status();
            let status = status.borrow();
            (status.role, status.leader)
        };
        match role {
            Role::Leader => self.leads(),
            Role::Follower | Role::Learner => {
                leader.is_some() && self.last_contact().is_some_and(|silence| silence < self.election_timeout())
            }
            Role::Candidate | Role::Stopped => false,
        }
    }
}

fn servers(members: &Membership, leader: Option<NodeId>) -> Vec<Server> {
    let server = |(&id, Member { name, address }): (&NodeId, &Member)| Server {
        id,
        name: name.clone(),
        address: address.clone(),
        leader: leader == Some(id),
        voter: members.is_voter(id),
    };
    members.members.iter().map(server).collect()
}
