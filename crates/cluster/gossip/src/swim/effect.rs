//! What the core asks for, and what it reports to the layer above. That layer asks for the same things, but reports
//! something else.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::member::{Member, Profile};
use crate::wire::message::{Message, Name};

/// Something to do outside of the core.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect<Report = Event> {
    /// Send these messages as one datagram.
    Send { to: SocketAddr, messages: Vec<Message> },
    /// Send the same datagram to several members.
    Spread { to: Vec<SocketAddr>, messages: Vec<Message> },
    /// Send a ping over a stream. If the answer comes in time, call [`Swim::stream_answered`](super::Swim).
    PingByStream {
        to: SocketAddr,
        /// The target member.
        node: Name,
        /// The sequence number of the ping.
        sequence: u32,
        /// How long it may take, including connecting.
        timeout: Duration,
    },
    /// Exchange full state with a member: send [`Swim::exchange`](super::Swim) over a stream, and give the answer to
    /// [`Swim::merge`](super::Swim).
    Exchange { with: SocketAddr, node: Name },
    /// Report to the layer above.
    Report(Report),
}

impl<Report> Effect<Report> {
    /// The report, or else the effect, which is then the same in every layer.
    pub(crate) fn into_report<Other>(self) -> Result<Report, Effect<Other>> {
        Err(match self {
            Self::Report(report) => return Ok(report),
            Self::Send { to, messages } => Effect::Send { to, messages },
            Self::Spread { to, messages } => Effect::Spread { to, messages },
            Self::PingByStream { to, node, sequence, timeout } => Effect::PingByStream { to, node, sequence, timeout },
            Self::Exchange { with, node } => Effect::Exchange { with, node },
        })
    }
}

/// Something that the layer above wants to know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A member has joined or rejoined.
    Joined(Member),
    /// A member's profile has changed.
    Changed(Member),
    /// A member has died.
    Failed(Member),
    Left(Member),
    /// A member that was gone is forgotten.
    Reaped(Member),
    /// This node was ignored, because the table is full of live members.
    TableFull(Name),
    /// Two members use the same name.
    Conflict {
        /// The one that we know. It may be this one.
        known: Arc<Profile>,
        /// The other one's address.
        other: SocketAddr,
    },
    /// A member answered a ping that went directly to it.
    RoundTrip {
        node: Name,
        /// How long that took.
        time: Duration,
        /// What the layer above of that member added.
        payload: Bytes,
    },
    /// A message from the layer above of another member.
    Message(Bytes),
    /// The others know that this member is leaving.
    Departed,
}
