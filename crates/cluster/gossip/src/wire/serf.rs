//! The messages of serf. Memberlist carries them without looking inside:
//!
//! | here | in memberlist |
//! |---|---|
//! | [`Message`] | [`User`](super::message::Message::User) |
//! | [`State`] | [`Exchange::user_state`](super::message::Exchange::user_state) |
//! | [`Tags`] | [`Alive::meta`](super::message::Alive::meta) |
//! | [`Coordinate`](quorate_base::Coordinate) | the payload of an [`Ack`](super::message::Message::Ack) |
//!
//! Members ask each other about keys and names by queries, which have names of their own ([`Question`]) and these
//! payloads: [`KeyAnswer`], [`NamedMember`].
//!
//! A member that forwards a [`Message`] sends the bytes that arrived, because a newer release may have added fields.

mod codec;
mod coordinate;
mod questions;
mod state;
mod tags;

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;

use super::message::Name;

pub use coordinate::{decode_coordinate, encode_coordinate};
pub use questions::{KeyAnswer, NamedMember, Question, Status, decode_key, encode_key};
pub use state::{EventsAt, State};
pub use tags::{Tags, decode_tags, encode_tags, find_tag};

/// A Lamport time: larger than all that its sender had seen.
pub type LamportTime = u64;

/// The maximum number of bytes of an event's name and payload together. Serf has the same limit.
pub const EVENT_BYTES_MAX: usize = 9 << 10;

/// What the members of a pool tell each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// A member is about to leave, or somebody says that a dead one will not return.
    Leave {
        /// The time of this news.
        time: LamportTime,
        node: Name,
        /// Whether to forget it immediately.
        prune: bool,
    },
    /// A member has joined.
    Join {
        /// The time of this news.
        time: LamportTime,
        node: Name,
    },
    /// Something happened that concerns a user's programs.
    Event {
        /// The time of the event, on a clock of its own.
        time: LamportTime,
        /// What happened.
        event: Event,
        /// Whether several events of this name may be handled as one.
        coalesce: bool,
    },
    /// A query to all members, or some.
    Query(Query),
    /// An answer to a query.
    Response(Response),
    /// A message to be relayed, in case the direct path fails.
    Relay {
        /// Where it goes.
        to: SocketAddr,
        /// The member there.
        node: Name,
        /// The encoded message.
        message: Bytes,
    },
}

/// An event that a user has fired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub name: String,
    /// What its handlers get.
    pub payload: Bytes,
}

/// A query to the members of a pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query {
    /// The time of the query, on a clock of its own.
    pub time: LamportTime,
    /// Distinguishes querys of the same time.
    pub id: u32,
    /// Where the answers go.
    pub address: SocketAddr,
    /// The member that asks. Older releases leave it empty.
    pub source: Name,
    /// Who is asked: members that match all of these.
    pub filters: Vec<Filter>,
    /// Whether each targeted member acknowledges it immediately.
    pub wants_ack: bool,
    /// Whether to suppress rebroadcasting the query.
    pub no_broadcast: bool,
    /// How many other members relay each answer, in addition to the direct reply.
    pub relay_factor: u8,
    /// How long answers are awaited.
    pub timeout: Duration,
    pub name: String,
    /// What its handlers get.
    pub payload: Bytes,
}

/// A condition for who is asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Filter {
    /// These members.
    Nodes(Vec<Name>),
    /// Members with a tag that a regular expression matches, anywhere in it. A missing tag is empty.
    Tag { tag: String, expression: String },
    /// A filter that this release does not know. Nobody matches it.
    Unknown(Bytes),
}

/// An answer to a [`Query`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// The time of the query.
    pub time: LamportTime,
    /// The id of the query.
    pub id: u32,
    /// The member that answers.
    pub from: Name,
    /// Whether it is only an acknowledgement.
    pub is_ack: bool,
    pub payload: Bytes,
}
