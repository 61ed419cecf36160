//! The types that openraft works with.
//!
//! There is one leader per term, as in the Raft paper; openraft's default allows several.

use std::cmp::Ordering;

use openraft::RaftTypeConfig;
use openraft::impls::{BoxedErrorSource, InlineBatch};
use openraft::raft::responder::Responder;
use openraft::vote::RaftLeaderId;
use tokio::sync::oneshot;

use crate::admission::Admission;
use crate::protocol::{Command, Entry, Member, NodeId, Payload};
use crate::raft::erased::Response;
use crate::raft::runtime::HostRuntime;

/// openraft's configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TypeConfig;

/// A server's identity, for openraft. It is public in name only, because openraft's traits demand public types.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
pub struct RaftId(pub(crate) NodeId);

/// openraft's storage suite identifies servers by number.
#[cfg(test)]
impl From<u64> for RaftId {
    fn from(number: u64) -> Self {
        Self(NodeId::from_u128(number.into()))
    }
}

/// A term and its candidate, for openraft. openraft's own version wraps the term of a log id in a type. With ours it is
/// a plain number, so our [`Entry`] can be openraft's too, and none needs converting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
#[display("{term} of {node}")]
pub(crate) struct LeaderId {
    pub(crate) term: u64,
    pub(crate) node: RaftId,
}

impl PartialOrd for LeaderId {
    /// Two candidates of the same term have no order: a server votes for only one of them.
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        match self.term.cmp(&other.term) {
            Ordering::Equal => (self.node == other.node).then_some(Ordering::Equal),
            unequal => Some(unequal),
        }
    }
}

/// A candidate never equals an elected leader, whom the term alone identifies.
impl PartialEq<u64> for LeaderId {
    fn eq(&self, _: &u64) -> bool {
        false
    }
}

impl PartialOrd<u64> for LeaderId {
    /// The leader of a term ranks above its candidates.
    fn partial_cmp(&self, leader: &u64) -> Option<Ordering> {
        Some(self.term.cmp(leader).then(Ordering::Less))
    }
}

impl RaftLeaderId for LeaderId {
    type Term = u64;
    type NodeId = RaftId;
    type Committed = u64;

    fn new(term: u64, node: RaftId) -> Self {
        Self { term, node }
    }

    fn term(&self) -> u64 {
        self.term
    }

    fn node_id(&self) -> &RaftId {
        &self.node
    }

    fn to_committed(&self) -> u64 {
        self.term
    }
}

pub(crate) type RaftVote = openraft::Vote<LeaderId>;
pub(crate) type RaftLogId = openraft::LogId<u64>;
pub(crate) type RaftMembership = openraft::Membership<RaftId, Member>;
pub(crate) type StoredMembership = openraft::StoredMembership<u64, RaftMembership>;
pub(crate) type RaftSnapshotMeta = openraft::SnapshotMeta<u64, RaftMembership>;
pub(crate) type RaftSnapshot<D> = openraft::Snapshot<u64, RaftMembership, D>;

impl RaftTypeConfig for TypeConfig {
    type D = Command;
    /// `None` for entries that are not commands.
    type R = Option<Response>;
    type NodeId = RaftId;
    type Node = Member;
    type Membership = RaftMembership;
    type MembershipEdit = openraft::ChangeMembers<RaftId, Member>;
    type Term = u64;
    type LeaderId = LeaderId;
    type Vote = RaftVote;
    type Payload = Payload;
    type Entry = Entry;
    type AsyncRuntime = HostRuntime;
    type Responder<T>
        = Reply<T>
    where
        T: Send + 'static;
    type Batch<T>
        = InlineBatch<T>
    where
        T: Send + 'static;
    type ErrorSource = BoxedErrorSource;
}

/// Where the response to a proposal goes. It carries the proposal's admission, so whatever was reserved is released
/// when openraft is done with the proposal, whether or not anyone is still waiting.
pub(crate) struct Reply<T> {
    pub(crate) sender: oneshot::Sender<T>,
    pub(crate) _admission: Admission,
}

impl<T: Send + 'static> Responder<TypeConfig, T> for Reply<T> {
    fn on_complete(self, result: T) {
        // The caller may have given up.
        let _ = self.sender.send(result);
    }
}
