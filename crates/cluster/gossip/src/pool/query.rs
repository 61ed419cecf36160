//! Queries, as senders and responders see them.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;

use crate::wire::message::Name;
use crate::wire::serf::{Filter, LamportTime, NamedMember, Status};

/// The longest query time-out.
pub const QUERY_TIMEOUT_MAX: Duration = Duration::from_hours(1);

/// The id of one of this member's queries.
pub type QueryId = u32;

/// A question to all members, or some.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ask {
    pub name: String,
    /// The query's payload.
    pub payload: Bytes,
    /// Who is asked: members that match all of these.
    pub filters: Vec<Filter>,
    /// Whether each targeted member acknowledges it immediately.
    pub wants_ack: bool,
    /// How many other members relay each answer, in addition to the direct reply.
    pub relay_factor: u8,
    /// How long answers are accepted; `None` for a time that fits the size of the pool. At most [`QUERY_TIMEOUT_MAX`].
    pub timeout: Option<Duration>,
}

/// A query that this member may answer, once.
#[derive(Debug, PartialEq, Eq)]
pub struct Asked {
    /// The name of the query.
    pub name: String,
    /// The query's payload.
    pub payload: Bytes,
    /// Who asks. Older releases do not say.
    pub from: Name,
    /// The deadline for answering.
    pub until: Duration,
    pub(super) time: LamportTime,
    pub(super) id: u32,
    pub(super) address: SocketAddr,
    pub(super) relay_factor: u8,
}

/// A member's response to a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// It has received the query.
    Received(Name),
    Answered(Name, Bytes),
}

/// What a query is for.
pub(super) enum Purpose {
    Owner,
    /// Who has this member's name?
    Name(Votes),
}

/// What the others say about who has this member's name.
pub(super) struct Votes {
    pub(super) address: SocketAddr,
    pub(super) for_me: usize,
    pub(super) against_me: usize,
}

impl Votes {
    pub(super) fn count(&mut self, payload: &[u8]) {
        // A responder that knows no such member, or only one that is gone, abstains: this member may have come back
        // with a new address.
        let Ok(Some(member)) = NamedMember::decode(payload) else { return };
        match member.status {
            Some(Status::Alive | Status::Leaving) if member.address == self.address => self.for_me += 1,
            Some(Status::Alive | Status::Leaving) => self.against_me += 1,
            _ => {}
        }
    }
}
