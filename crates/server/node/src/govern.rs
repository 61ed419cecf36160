//! Operator actions on the cluster's servers. Only the leader can perform them.

use quorate_consensus::{ChangeError, MembershipChange, Role};

use crate::caller::Caller;
use crate::error::{ReadError, Refusal};
use crate::handle::Handle;
use crate::request::{Body, Govern, Request};

impl Handle {
    /// If this server is the leader, transfers leadership before it stops, so that clients hardly notice.
    pub async fn hand_over(&self) {
        let Some(consensus) = self.consensus() else { return };
        let leads_others = {
            let status = consensus.status();
            let status = status.borrow();
            status.role == Role::Leader && !status.members.is_sole_voter(self.id())
        };
        if leads_others && let Err(error) = consensus.transfer_leader(None).await {
            tracing::warn!(%error, "no other server took over leadership; they will elect one when this one has stopped");
        }
    }

    /// Asks the other servers to remove this one from the cluster, if there are any.
    pub(crate) async fn retire(&self) -> Result<(), Refusal> {
        let Some(consensus) = self.consensus() else { return Ok(()) };
        if consensus.status().borrow().members.members.len() < 2 {
            return Ok(());
        }
        self.hand_over().await;
        self.serve(Request::by(Caller::itself(), Body::Govern(Govern::Remove(self.id())))).await.reply().await.map(drop)
    }

    /// Changes the membership or the leader, and waits until that has happened.
    pub(crate) async fn govern(&self, change: &Govern) -> Result<(), Refusal> {
        self.lead_now().await?;
        let Some(consensus) = self.consensus() else { return Err(ReadError::NoLeader.into()) };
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
