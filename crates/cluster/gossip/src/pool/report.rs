//! What the owner of a pool wants to know, and what it is asked to do.

use std::net::SocketAddr;
use std::time::Duration;

use super::member::Member;
use super::query::{Asked, QueryId, Response};
use crate::keyring::Key;
use crate::wire::message::Name;
use crate::wire::serf::{Event, LamportTime, Question};

/// Something that the owner of a pool wants to know, or has to do.
#[derive(Debug, PartialEq, Eq)]
pub enum Report {
    /// A member has joined or rejoined.
    Joined(Member),
    /// A member has a new address, tags or status.
    Changed(Member),
    /// A member has died.
    Failed(Member),
    Left(Member),
    /// A member that was gone is forgotten.
    Reaped(Member),
    /// This node was ignored, because the table is full of live members.
    TableFull(Name),
    /// Two members claim the same name.
    Conflict {
        /// The name. It may be that of this member.
        node: Name,
        /// Where the member with this name is.
        known: SocketAddr,
        /// Where the other one is.
        other: SocketAddr,
    },
    /// Others say that this member's name belongs to another member. They ignore this member.
    NameLost,

    /// A member has answered a ping after this time.
    RoundTrip(Duration),

    /// A member, possibly this one, has fired an event.
    Event(LamportTime, Event),
    /// A user query has arrived. Answer with [`Pool::answer`](super::Pool::answer), or not at all.
    Asked(Asked),
    /// A member asks to list or change the keys. Answer with a [`KeyAnswer`](crate::wire::serf::KeyAnswer).
    KeysAsked {
        /// What it wants.
        question: Question,
        /// The key that this is about.
        key: Option<Key>,
        /// For the answer.
        asked: Asked,
    },

    /// A member has responded to a query from this member.
    Responded(QueryId, Response),
    /// A query has timed out.
    QueryEnded(QueryId),

    /// Join the pool through this address, where a member was before this one was restarted.
    Rejoin(SocketAddr),
    /// This member has left, and nobody expects answers from it any more.
    Departed,
}
