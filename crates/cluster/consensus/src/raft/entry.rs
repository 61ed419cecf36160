//! Makes our entries usable as openraft's own, so that a write converts nothing except memberships.

use openraft::entry::{RaftEntry, RaftPayload};

use crate::protocol::{Command, Entry, Payload};
use crate::raft::convert;
use crate::raft::type_config::{RaftLogId, RaftMembership};

impl RaftPayload for Payload {
    type D = Command;
    type Membership = RaftMembership;

    fn blank() -> Self {
        Self::Blank
    }

    fn with_normal(self, data: Command) -> Self {
        Self::Command(data)
    }

    fn with_membership(self, membership: RaftMembership) -> Self {
        Self::Membership(convert::membership(&membership))
    }

    fn get_membership(&self) -> Option<RaftMembership> {
        match self {
            Self::Membership(membership) => Some(convert::raft_membership(membership)),
            Self::Blank | Self::Command(_) => None,
        }
    }
}

impl RaftEntry for Entry {
    type CommittedLeaderId = u64;
    type Payload = Payload;

    fn new(id: RaftLogId, payload: Payload) -> Self {
        Self { id: convert::log_id(&id), payload }
    }

    fn log_id_parts(&self) -> (&u64, u64) {
        (&self.id.term, self.id.index)
    }

    fn get_membership(&self) -> Option<RaftMembership> {
        self.payload.get_membership()
    }
}
