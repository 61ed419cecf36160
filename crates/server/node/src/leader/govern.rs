//! Operator actions on the cluster's servers. Only the leader can perform them.

use std::time::Duration;

use quorate_consensus::{ChangeError, MembershipChange, NodeId};
use quorate_protocol::{Govern, ReadError, Refusal};
use tokio::time::{Instant, sleep};

use super::LeaderState;
use crate::routing::LeaderWait;
use crate::server::Server;

/// How long a transfer of leadership is retried. A successor that has been silent for longer is not merely stalled.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause between two attempts. Each holds writes back for a moment.
const TRANSFER_PAUSE: Duration = Duration::from_millis(500);

impl LeaderState {
    /// Changes the membership or the leader, and waits until that has happened.
    pub(crate) async fn govern(&self, change: &Govern, wait: LeaderWait) -> Result<(), Refusal> {
        let server = self.role.lead(wait).await?.server;
        let changed = match change {
            Govern::Remove(id) => server.consensus.change_membership(MembershipChange::Remove(*id)).await.map(drop),
            Govern::TransferLeadership(to) => transfer(server, self.local.id, *to).await,
        };
        changed.map_err(|error| match error {
            ChangeError::NotLeader { leader: Some(leader) } => ReadError::NotLeader { leader }.into(),
            error => Refusal::Rejected(error.to_string()),
        })
    }
}

/// Transfers leadership. Consensus gives a successor only a fraction of a second, because writes wait meanwhile. So this
/// tries again after a stall, and notices a successor that took over late.
async fn transfer(server: &Server, own: NodeId, to: Option<NodeId>) -> Result<(), ChangeError> {
    let is_wanted = |id: NodeId| id != own && to.is_none_or(|to| to == id);
    let members = server.consensus.status().borrow().members.clone();
    let has_successor = server.consensus.followers().iter().any(|(id, follower)| {
        let is_gone = follower.has_lost_log || follower.last_contact.is_some_and(|at| at.elapsed() > TRANSFER_TIMEOUT);
        is_wanted(*id) && members.is_voter(*id) && !is_gone
    });
    let deadline = Instant::now() + TRANSFER_TIMEOUT;
    loop {
        let error = match server.consensus.transfer_leader(to).await {
            Ok(leader) if is_wanted(leader) => return Ok(()),
            Ok(_) => ChangeError::NotLeader { leader: None },
            Err(error) if !has_successor || matches!(error, ChangeError::Stopped { .. }) => return Err(error),
            Err(error) => error,
        };
        sleep(TRANSFER_PAUSE).await;
        match server.leadership().current().leader.clone() {
            Some((leader, _)) if is_wanted(leader) => return Ok(()),
            // A third server was elected, and gets the request.
            Some(leader) if leader.0 != own => return Err(ChangeError::NotLeader { leader: Some(leader) }),
            _ if Instant::now() >= deadline => return Err(error),
            _ => {}
        }
    }
}
