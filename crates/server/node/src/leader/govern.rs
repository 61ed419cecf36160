//! Operator actions on the cluster's servers. Only the leader can perform them.

use quorate_consensus::{ChangeError, MembershipChange};
use quorate_protocol::{Govern, ReadError, Refusal};

use super::LeaderState;
use crate::route::LeaderWait;

impl LeaderState {
    /// Changes the membership or the leader, and waits until that has happened.
    pub(crate) async fn govern(&self, change: &Govern, wait: LeaderWait) -> Result<(), Refusal> {
        let consensus = &self.role.lead(wait).await?.server.consensus;
        let changed = match change {
            Govern::Remove(id) => consensus.change_membership(MembershipChange::Remove(*id)).await.map(drop),
            Govern::TransferLeadership(to) => consensus.transfer_leader(*to).await.map(drop),
        };
        changed.map_err(|error| match error {
            ChangeError::NotLeader { leader: Some(leader) } => ReadError::NotLeader { leader }.into(),
            error => Refusal::Other(error.to_string()),
        })
    }
}
