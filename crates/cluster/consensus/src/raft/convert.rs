//! Converts our plain types to openraft's and back. Commands are shared, never copied.

use std::sync::Arc;

use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest as RaftVoteRequest,
    VoteResponse as RaftVoteResponse,
};

use crate::protocol::{
    AppendEntries, AppendReply, Entry, LogId, Membership, NodeId, Payload, TransferLeader, Vote, VoteReply, VoteRequest,
};
use crate::raft::type_config::{
    LeaderId, RaftId, RaftLogId, RaftMembership, RaftSnapshotMeta, RaftVote, StoredMembership, TypeConfig,
};
use crate::snapshot::format::SnapshotMeta;

pub(crate) fn log_id(id: &RaftLogId) -> LogId {
    LogId { term: id.leader_id, index: id.index }
}

pub(crate) fn raft_log_id(id: LogId) -> RaftLogId {
    RaftLogId::new(id.term, id.index)
}

pub(crate) fn vote(vote: &RaftVote) -> Vote {
    Vote { term: vote.leader_id.term, node: vote.leader_id.node.0, committed: vote.committed }
}

pub(crate) fn raft_vote(vote: Vote) -> RaftVote {
    RaftVote { leader_id: LeaderId { term: vote.term, node: RaftId(vote.node) }, committed: vote.committed }
}

pub(crate) fn membership(membership: &RaftMembership) -> Membership {
    let voters = membership.get_joint_config().iter().map(|set| set.iter().map(|id| id.0).collect());
    let members = membership.nodes().map(|(id, member)| (id.0, member.clone()));
    Membership { voters: voters.collect(), members: members.collect() }
}

pub(crate) fn raft_membership(membership: &Membership) -> RaftMembership {
    let voters = membership.voters.iter().map(|set| set.iter().copied().map(RaftId).collect()).collect();
    let members = membership.members.iter().map(|(id, member)| (RaftId(*id), member.clone()));
    let members: std::collections::BTreeMap<_, _> = members.collect();
    // A membership was accepted before, so it is valid. An empty one belongs to a log without history.
    RaftMembership::new(voters, members).unwrap_or_default()
}

pub(crate) fn stored_membership(at: Option<LogId>, membership: &Membership) -> StoredMembership {
    StoredMembership::new(at.map(raft_log_id), raft_membership(membership))
}

/// An entry as it is sent to a different server.
fn sent(entry: Entry) -> Entry {
    match entry.payload {
        Payload::Command(command) => Entry { payload: Payload::Command(command.bytes_alone()), ..entry },
        _ => entry,
    }
}

pub(crate) fn snapshot_meta(meta: &SnapshotMeta) -> RaftSnapshotMeta {
    RaftSnapshotMeta {
        last_log_id: Some(raft_log_id(meta.last)),
        last_membership: stored_membership(meta.membership_at, &meta.membership),
    }
}

/// The member with this id, in the newest membership.
pub(crate) fn member(stored: &Arc<StoredMembership>, id: NodeId) -> Option<crate::protocol::Member> {
    stored.membership().get_node(&RaftId(id)).cloned()
}

pub(crate) fn vote_request(request: RaftVoteRequest<TypeConfig>) -> VoteRequest {
    VoteRequest {
        vote: vote(&request.vote),
        last_log: request.last_log_id.as_ref().map(log_id),
        leadership_transfer: request.leadership_transfer_from.is_some(),
    }
}

/// A transfer overrides the lease of `standing`, the receiver's vote. The wire doesn't say which leader handed over, and
/// need not: the candidate runs in the term after that leader's, so it can't displace a newer one.
pub(crate) fn raft_vote_request(request: VoteRequest, standing: Vote) -> RaftVoteRequest<TypeConfig> {
    RaftVoteRequest {
        vote: raft_vote(request.vote),
        last_log_id: request.last_log.map(raft_log_id),
        leadership_transfer_from: request.leadership_transfer.then(|| raft_vote(standing)),
    }
}

pub(crate) fn vote_reply(reply: RaftVoteResponse<TypeConfig>) -> VoteReply {
    VoteReply { vote: vote(&reply.vote), granted: reply.vote_granted, last_log: reply.last_log_id.as_ref().map(log_id) }
}

pub(crate) fn raft_vote_reply(reply: VoteReply) -> RaftVoteResponse<TypeConfig> {
    RaftVoteResponse::new(raft_vote(reply.vote), reply.last_log.map(raft_log_id), reply.granted)
}

pub(crate) fn append(request: AppendEntriesRequest<TypeConfig>) -> AppendEntries {
    AppendEntries {
        vote: vote(&request.vote),
        previous: request.prev_log_id.as_ref().map(log_id),
        entries: request.entries.into_iter().map(sent).collect(),
        committed: request.leader_commit.as_ref().map(log_id),
    }
}

pub(crate) fn raft_append(request: AppendEntries) -> AppendEntriesRequest<TypeConfig> {
    AppendEntriesRequest {
        vote: raft_vote(request.vote),
        prev_log_id: request.previous.map(raft_log_id),
        entries: request.entries,
        leader_commit: request.committed.map(raft_log_id),
    }
}

/// openraft accepts all entries of a request, or none.
pub(crate) fn append_reply(reply: AppendResult<TypeConfig>) -> AppendReply {
    match reply {
        Ok(_) => AppendReply::Success,
        Err(AppendError::Conflict { log_id: _, hint: _ }) => AppendReply::Conflict,
        Err(AppendError::HigherVote(higher)) => AppendReply::HigherVote(vote(&higher)),
    }
}

/// The reply to a request for the entries after `previous` up to `last`. `None` if it can't be one.
pub(crate) fn raft_append_reply(
    reply: &AppendReply,
    previous: Option<LogId>,
    last: Option<LogId>,
) -> Option<AppendResult<TypeConfig>> {
    match *reply {
        AppendReply::Success => Some(Ok(last.map(raft_log_id))),
        AppendReply::PartialSuccess(id) => (previous..=last).contains(&id).then(|| Ok(id.map(raft_log_id))),
        AppendReply::Conflict => Some(Err(AppendError::Conflict { log_id: raft_log_id(previous?), hint: None })),
        AppendReply::HigherVote(higher) => Some(Err(AppendError::HigherVote(raft_vote(higher)))),
    }
}

pub(crate) fn transfer(request: &TransferLeaderRequest<TypeConfig>) -> TransferLeader {
    TransferLeader {
        from: vote(request.from_leader()),
        to: Some(request.to_node_id().0),
        last_log: request.last_log_id().map(log_id),
    }
}

pub(crate) fn raft_transfer(request: &TransferLeader, to: NodeId) -> TransferLeaderRequest<TypeConfig> {
    TransferLeaderRequest::new(raft_vote(request.from), RaftId(to), request.last_log.map(raft_log_id))
}
