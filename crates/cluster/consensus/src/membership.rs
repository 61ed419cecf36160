//! Changes of the membership: one server and one log entry each.
//!
//! Two majorities of voters that differ by one server always overlap, so a change needs no intermediate step. A crash
//! leaves either the old membership or the new one, and the next leader continues with what it finds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver as _;
use openraft::entry::RaftPayload as _;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::raft::{ClientWriteResponse, Precondition};
use tokio::time::Instant;

use crate::application::Application;
use crate::error::ChangeError;
use crate::handle::{Consensus, Server};
use crate::protocol::{LogId, Member, Membership, NodeId, Payload};
use crate::raft::convert;
use crate::raft::type_config::{RaftId, RaftLogId, TypeConfig};
use crate::status::Follower;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipChange {
    /// Adds a server that receives entries but doesn't vote.
    Add(NodeId, Member),
    /// Lets a member vote. Refused until it has caught up.
    Promote(NodeId),
    /// Takes a member's vote away. It still receives entries.
    Demote(NodeId),
    /// Changes a member's name or address.
    Update(NodeId, Member),
    /// Removes a voter or a learner from the cluster.
    Remove(NodeId),
}

/// How often a change is tried again while another one is in progress.
const RETRY: Duration = Duration::from_millis(20);

/// openraft's response to a change.
type Changed = Result<ClientWriteResponse<TypeConfig>, RaftError<TypeConfig, ClientWriteError<TypeConfig>>>;

/// The membership after a change. `None` if there is nothing to do. `followers` are as the leader sees them.
fn next(
    now: &Membership,
    change: &MembershipChange,
    followers: &BTreeMap<NodeId, Follower>,
    election_ms_min: u64,
) -> Result<Option<Membership>, ChangeError> {
    let mut next = now.clone();
    let [voters] = &mut next.voters[..] else {
        return Err(ChangeError::Refused("the voters are being replaced".to_owned()));
    };
    let unknown = |id: &NodeId| ChangeError::Refused(format!("{id} is not a member"));
    match change {
        MembershipChange::Add(id, member) => match now.members.get(id) {
            Some(present) if present == member => {}
            Some(present) => {
                return Err(ChangeError::Refused(format!(
                    "{id} is a member already, as {} at {}",
                    present.name, present.address
                )));
            }
            None => drop(next.members.insert(*id, member.clone())),
        },
        MembershipChange::Update(id, member) => *next.members.get_mut(id).ok_or_else(|| unknown(id))? = member.clone(),
        MembershipChange::Promote(id) => {
            now.members.get(id).ok_or_else(|| unknown(id))?;
            if voters.insert(*id) {
                let follower =
                    followers.get(id).ok_or_else(|| ChangeError::Refused(format!("{id} has not been reached yet")))?;
                follower
                    .check_ready(election_ms_min)
                    .map_err(|why| ChangeError::Refused(format!("{id} can't vote yet: {why}")))?;
            }
        }
        MembershipChange::Demote(id) => {
            now.members.get(id).ok_or_else(|| unknown(id))?;
            voters.remove(id);
        }
        MembershipChange::Remove(id) => {
            next.members.remove(id);
            voters.remove(id);
        }
    }
    if voters.is_empty() {
        return Err(ChangeError::Refused("no voter would be left".to_owned()));
    }
    Ok((next != *now).then_some(next))
}

impl<A: Application> Consensus<A> {
    /// Changes the membership, and returns the entry that did. If another change is in progress, waits for it. A change
    /// that was made already succeeds again. A leader that is to be removed or demoted hands leadership over first and
    /// then fails with [`ChangeError::NotLeader`], so that the caller asks the next one.
    pub async fn change_membership(&self, change: MembershipChange) -> Result<LogId, ChangeError> {
        let server = &self.0;
        let loses_vote =
            matches!(change, MembershipChange::Remove(id) | MembershipChange::Demote(id) if id == server.config.id);
        if loses_vote && server.known_leader().is_some() {
            self.transfer_leader(None).await?;
            return Err(ChangeError::NotLeader { leader: server.known_leader() });
        }
        let waited_ms = server.config.proposal_timeout_ms;
        let deadline = Instant::now() + Duration::from_millis(waited_ms);
        let changed = async {
            loop {
                if let Some(at) = server.try_change(&change).await? {
                    return Ok(at);
                }
                tokio::time::sleep(RETRY).await;
            }
        };
        tokio::time::timeout_at(deadline, changed).await.unwrap_or(Err(ChangeError::Timeout { waited_ms }))
    }
}

impl Server {
    /// Makes a change. `None` if that is not possible at the moment.
    async fn try_change(&self, change: &MembershipChange) -> Result<Option<LogId>, ChangeError> {
        let (at, now) = {
            let metrics = self.metrics.borrow_watched();
            if !self.leads(&metrics) {
                drop(metrics);
                return Err(ChangeError::NotLeader { leader: self.known_leader() });
            }
            (*metrics.membership_config.log_id(), convert::membership(metrics.membership_config.membership()))
        };
        if self.log.space().is_full() {
            return Err(ChangeError::DiskFull);
        }
        let followers = self.followers();
        let next = next(&now, change, &followers, self.config.election_ms_min)?;
        let Some(next) = next else { return Ok(at.as_ref().map(convert::log_id)) };
        #[cfg(feature = "simulator")]
        let _intention = self.intentions.note(&next);
        if next.voters != now.voters
            && let Err(refusal) = self.hear_majority(&next.voters[0]).await
        {
            // A deposed leader gets no responses. The next attempt reports the new leader.
            let leads = self.leading_term().is_some();
            return if leads { Err(refusal) } else { Ok(None) };
        }
        match self.write_membership(change, next, at).await {
            Ok(written) => Ok(Some(convert::log_id(&written.log_id))),
            // A different change is in progress or has just been made, or this leader is new. If it no longer leads,
            // the next attempt shows that.
            Err(RaftError::APIError(
                ClientWriteError::PreconditionFailed(_)
                | ClientWriteError::ForwardToLeader(_)
                | ClientWriteError::ChangeMembershipError(
                    ChangeMembershipError::InProgress(_) | ChangeMembershipError::UncommittedLeaderLog(_),
                ),
            )) => Ok(None),
            Err(RaftError::APIError(error)) => Err(ChangeError::Refused(error.to_string())),
            Err(RaftError::Fatal(fatal)) => Err(ChangeError::Stopped { reason: self.reason(&fatal) }),
        }
    }

    /// Waits until a majority of these voters has answered something that was sent after this call. An answer from
    /// before doesn't count: the server that gave it may have died since, and voters without a living majority can't
    /// even be replaced.
    async fn hear_majority(&self, voters: &BTreeSet<NodeId>) -> Result<(), ChangeError> {
        let asked = Instant::now();
        loop {
            let followers = self.followers();
            let answered = |id: &NodeId| followers.get(id).is_some_and(|other| other.last_contact > Some(asked));
            let living = voters.iter().filter(|id| **id == self.config.id || answered(id)).count();
            if living > voters.len() / 2 {
                return Ok(());
            }
            if asked.elapsed() >= Duration::from_millis(self.config.election_ms_min) {
                let voters = voters.len();
                return Err(ChangeError::Refused(format!(
                    "only {living} of the {voters} voters would be there, and a majority is needed"
                )));
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    /// Writes a membership, if the newest one is still that of the entry at `at`.
    async fn write_membership(&self, change: &MembershipChange, next: Membership, at: Option<RaftLogId>) -> Changed {
        let unchanged = [Precondition::LastMembershipLogId { last_membership_log_id: at }];
        match change {
            // openraft has a different call for this one.
            MembershipChange::Update(id, member) => {
                let update = ChangeMembers::SetNodes([(RaftId(*id), member.clone())].into());
                self.raft.change_membership_if(update, true, unchanged).await
            }
            _ => self.raft.append_membership(convert::raft_membership(&next), Payload::blank(), unchanged).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ELECTION_MS: u64 = 300;

    fn node(number: u128) -> NodeId {
        NodeId::from_u128(number)
    }

    fn member(number: u128) -> Member {
        Member { name: format!("n{number}"), address: String::new() }
    }

    /// Servers 1 to `members`, of which the first `voters` vote.
    fn membership(voters: u128, members: u128) -> Membership {
        Membership {
            voters: vec![(1..=voters).map(node).collect()],
            members: (1..=members).map(|number| (node(number), member(number))).collect(),
        }
    }

    /// How a leader handles a change if these followers answer.
    fn change(
        now: &Membership,
        change: MembershipChange,
        answering: &[u128],
    ) -> Result<Option<Membership>, ChangeError> {
        let follower = Follower { last_contact: Some(Instant::now()), ..Follower::default() };
        let followers = answering.iter().map(|number| (node(*number), follower)).collect();
        next(now, &change, &followers, ELECTION_MS)
    }

    #[tokio::test(start_paused = true)]
    async fn each_change_is_made_once() {
        let steps = [
            (MembershipChange::Add(node(4), member(4)), membership(3, 4)),
            (MembershipChange::Promote(node(4)), membership(4, 4)),
            (MembershipChange::Demote(node(4)), membership(3, 4)),
            (MembershipChange::Promote(node(4)), membership(4, 4)),
            (MembershipChange::Remove(node(4)), membership(3, 3)),
        ];
        let mut now = membership(3, 3);
        for (step, expected) in steps {
            assert_eq!(change(&now, step.clone(), &[2, 3, 4]), Ok(Some(expected.clone())));
            assert_eq!(change(&expected, step, &[2, 3, 4]), Ok(None));
            now = expected;
        }
        let moved = Member { address: "elsewhere".to_owned(), ..member(2) };
        let changed = change(&now, MembershipChange::Update(node(2), moved.clone()), &[2, 3]).unwrap().unwrap();
        assert_eq!(changed.members[&node(2)], moved);
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_that_makes_no_sense_is_refused() {
        let refusals = [
            (MembershipChange::Promote(node(4)), vec![2, 3], "has not been reached yet"),
            (MembershipChange::Promote(node(5)), vec![2, 3], "is not a member"),
            (MembershipChange::Demote(node(5)), vec![2, 3], "is not a member"),
            (MembershipChange::Update(node(5), member(5)), vec![2, 3], "is not a member"),
            (MembershipChange::Add(node(2), member(5)), vec![2, 3], "is a member already, as n2"),
        ];
        for (refused, answering, why) in refusals {
            let error = change(&membership(3, 4), refused, &answering).unwrap_err();
            assert!(error.to_string().contains(why), "{error}");
        }
        let last = change(&membership(1, 1), MembershipChange::Remove(node(1)), &[]).unwrap_err();
        assert!(last.to_string().contains("no voter would be left"), "{last}");
    }
}
