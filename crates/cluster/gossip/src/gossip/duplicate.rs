//! Keeps a copy of a member from taking its place.
//!
//! A copy is refused while the original is alive, but so is a member that has only moved. The copy can tell the
//! difference: the original answers. From then on it asks to join with a tag that every member refuses. Otherwise it
//! would get in when the original restarts, and lock that out.
//!
//! It doesn't rely on being refused: the original itself takes the copy's record for a false rumour, and answers.

use std::net::SocketAddr;

use super::owner::JoinProblem;
use super::shared::Shared;
use super::verdict::Verdict;
use crate::pool::{DUPLICATE_TAG, ID_TAG};
use crate::wire::message::{Alive, Condition, Exchange};
use crate::wire::serf::find_tag;

impl Shared {
    /// Before a join: a copy says that it is one.
    pub(super) fn declare_if_copy(&self) -> Result<(), JoinProblem> {
        if self.verdict.as_ref().is_some_and(Verdict::is_copy) {
            let mut tags = self.own_tags();
            tags.insert(DUPLICATE_TAG.to_owned(), "1".to_owned());
            self.ensure_tags(tags)?;
        }
        Ok(())
    }

    /// Refuses the answer to a join unless it shows that this member was let in.
    pub(super) fn check_is_sole_holder(&self, answer: &Exchange) -> Result<(), JoinProblem> {
        let Some(id) = self.own_tags().remove(ID_TAG).filter(|id| !id.is_empty()) else { return Ok(()) };
        if let Some(Alive { node, address, .. }) = self.holder_of(&id, answer) {
            return Err(JoinProblem::RefusesUs(format!("this member's id is taken by {node:?} at {address}")));
        }
        if self.verdict.as_ref().is_some_and(Verdict::is_copy) {
            return Err(JoinProblem::RefusesUs("this member is a copy of another".to_owned()));
        }
        Ok(())
    }

    /// After the member at this address has refused a join: finds out whether this member is a copy.
    pub(super) async fn look_for_original(&self, refuser: SocketAddr) {
        let Some(verdict) = self.verdict.as_ref().filter(|it| !it.is_copy()) else { return };
        let Some(original) = self.running_original(refuser).await else { return };
        verdict.record(&self.host, original).await;
    }

    /// The address of a different process that has this member's id.
    async fn running_original(&self, refuser: SocketAddr) -> Option<SocketAddr> {
        let id = self.own_tags().remove(ID_TAG)?;
        let listed = self.holder_of(&id, &self.members_of(refuser).await.ok()?)?;
        // Another member may have the address by now, or it may still lead to this process.
        self.ping_at(listed.address, &listed.node).await.ok()?;
        let confirmed = self.holder_of(&id, &self.members_of(listed.address).await.ok()?)?;
        (confirmed.address == listed.address).then_some(listed.address)
    }

    fn holder_of(&self, id: &str, members: &Exchange) -> Option<Alive> {
        let living = members.nodes.iter().filter(|it| matches!(it.condition, Condition::Alive | Condition::Suspect));
        living
            .map(|it| &it.node)
            .find(|it| it.address != self.address && find_tag(&it.meta, ID_TAG).as_deref() == Some(id))
            .cloned()
    }
}
