//! Leadership and cluster health, as far as this node knows.

use quorate_consensus::{Member, Membership, NodeId, Role, Status};
use quorate_protocol::{Server as Listed, Status as NodeStatus};
use tokio::sync::watch;

use super::Server;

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
    pub(super) fn new(mut status: watch::Receiver<Status>) -> Self {
        let seen = Leadership::of(&status.borrow_and_update());
        Self { status, seen }
    }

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

impl Server {
    /// Watches for leadership changes.
    pub(crate) fn leadership(&self) -> LeadershipWatch {
        LeadershipWatch::new(self.consensus.status())
    }

    /// Whether this server leads and holds its lease. If so, its state includes everything that was ever acknowledged.
    pub(crate) fn leads(&self) -> bool {
        self.consensus.check_lease().is_ok()
    }

    /// This server's view of itself and the cluster.
    pub(crate) fn status(&self) -> NodeStatus {
        let status = self.consensus.status().borrow().clone();
        NodeStatus {
            role: status.role,
            term: status.term,
            servers: servers(&status.members, self.consensus.live_leader().0),
            progress: self.consensus.progress(),
            fatal: status.fatal,
            disk_full: status.disk_full,
            ..self.local.status()
        }
    }

    /// This server's status, listing the servers of the published state. Operators stop the next server once the last
    /// one votes again, so this must show neither a vote that has been taken away, nor one that is not committed yet.
    pub(super) fn settled_status(&self) -> NodeStatus {
        // The leader has just confirmed this read, even if its heartbeats are late.
        let leader = self.consensus.status().borrow().leader;
        NodeStatus { servers: servers(&self.consensus.applied_membership(), leader), ..self.status() }
    }

    /// Whether this server leads with a majority behind it, or has heard from such a leader within the election
    /// timeout. Never waits.
    pub(crate) fn is_in_touch(&self) -> bool {
        let (role, leader) = {
            let status = self.consensus.status();
            let status = status.borrow();
            (status.role, status.leader)
        };
        match role {
            Role::Leader => self.leads(),
            Role::Follower | Role::Learner => {
                leader.is_some()
                    && self.consensus.since_contact().is_some_and(|silence| silence < self.election_timeout)
            }
            Role::Candidate | Role::Stopped => false,
        }
    }

    /// If this server is the leader, transfers leadership before it stops, so that clients hardly notice.
    pub(crate) async fn hand_over(&self) {
        let leads_others = {
            let status = self.consensus.status();
            let status = status.borrow();
            status.role == Role::Leader && !status.members.is_sole_voter(self.local.id)
        };
        if leads_others && let Err(error) = self.consensus.transfer_leader(None).await {
            tracing::warn!(%error, "no other server took over leadership; they will elect one when this one has stopped");
        }
    }
}

fn servers(members: &Membership, leader: Option<NodeId>) -> Vec<Listed> {
    let server = |(&id, Member { name, address }): (&NodeId, &Member)| Listed {
        id,
        name: name.clone(),
        address: address.clone(),
        leader: leader == Some(id),
        voter: members.is_voter(id),
    };
    members.members.iter().map(server).collect()
}
