//! What travels between nodes: messages without their Rust types, and signals.

use bytes::Bytes;

use super::codec::{Format, Payload};
use super::name::{ANY_INCARNATION, ActorId, Name};
use crate::Reason;

/// The type name of the packet that poisons an actor. It is a packet because it must follow the messages before it.
pub(crate) const POISON: &str = "$poison";

/// The name under which a node receives the answers to its asks.
pub(crate) const REPLY: &str = "$reply";

/// In place of [`REPLY`] if the asker is a virtual actor, which waits out outages of journals. Answers go by node and
/// number, so earlier releases take it for the same.
const REPLY_TO_VIRTUAL: &str = "$reply-virtual";

/// What a packet costs besides its names and its body. It makes many small packets count for the memory they take.
pub(crate) const PACKET_COST: usize = 256;

/// No actor has a longer name. A signal with one could be over the peer's size limit, and would then end the session.
pub(crate) const TARGET_BYTES_MAX: usize = 2048;

/// What a header costs besides its key and its value.
pub(crate) const HEADER_COST: usize = 64;

/// A message for an actor on some node, encoded. Most programs never see one: they use an `Address`.
///
/// A packet is plain data. It can be kept, sent again, or passed on to a third node, and the answer still goes
/// straight to the asker. Whoever gives up on a packet must hand it to [`Remote::refuse`](super::Remote::refuse).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Packet {
    /// The name of the actor on the receiving node.
    pub target: Name,
    /// Only this incarnation of the receiving node takes the packet. [`ANY_INCARNATION`] lets every one take it.
    pub incarnation: u64,
    /// The message.
    pub payload: Payload,
    /// The envelope's headers.
    pub headers: Vec<(Name, Name)>,
    /// The envelope's sender.
    pub sender: Option<ActorId>,
    /// Where the answer goes, if somebody waits for one.
    pub reply_to: Option<ReplyTo>,
}

/// Where an answer goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplyTo {
    /// Who asked. For an ask of this crate, it is the node with a name that begins with `$reply`.
    pub asker: ActorId,
    /// Tells the asker's requests apart.
    pub request: u64,
}

#[cfg_attr(not(feature = "cluster"), allow(dead_code, reason = "only a cluster has virtual actors"))]
impl ReplyTo {
    pub(crate) fn mark_as_virtual(&mut self) {
        self.asker.name = Name::from_static(REPLY_TO_VIRTUAL);
    }

    pub(crate) fn is_virtual(&self) -> bool {
        self.asker.name == REPLY_TO_VIRTUAL
    }
}

/// A system message. It overtakes packets, and takes effect once even if the connection breaks.
///
/// `watch` is a number that the watching node has chosen. `target` and `incarnation` are as in a [`Packet`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields are the same in all variants, and explained above")]
pub enum Signal {
    /// Report when the actor ends. If the watcher is an actor, the report follows the packets for it.
    Watch { watch: u64, target: Name, incarnation: u64, watcher: Option<Name> },
    /// Forget that watch.
    Unwatch { watch: u64, target: Name },
    /// The watched actor has ended.
    Terminated { watch: u64, reason: Reason },
    /// Stop the actor.
    Stop { target: Name, incarnation: u64 },
    /// Kill the actor.
    Kill { target: Name, incarnation: u64 },
}

impl Signal {
    /// A peer acknowledges a signal at once, and has then read all that was written before it. This one does nothing
    /// else, since no watch has the number 0.
    pub(crate) fn receipt() -> Self {
        Self::Unwatch { watch: 0, target: Name::from_static("") }
    }

    pub(crate) fn target(&self) -> Option<&Name> {
        match self {
            Self::Watch { target, .. } | Self::Unwatch { target, .. } => Some(target),
            Self::Stop { target, .. } | Self::Kill { target, .. } => Some(target),
            Self::Terminated { .. } => None,
        }
    }
}

impl Packet {
    /// A packet without headers or sender, to which nobody awaits an answer.
    pub fn new(target: impl Into<Name>, payload: Payload) -> Self {
        let target = target.into();
        Self { target, incarnation: ANY_INCARNATION, payload, headers: Vec::new(), sender: None, reply_to: None }
    }

    pub(crate) fn poison(actor: &ActorId) -> Self {
        let payload = Payload { type_name: Name::from_static(POISON), format: Format::Protobuf, body: Bytes::new() };
        Self { incarnation: actor.incarnation, ..Self::new(&actor.name, payload) }
    }

    /// The bytes that it counts for in queues, in credit, and against the size limit.
    ///
    /// This is part of the wire protocol: both ends of a connection must come to the same number.
    #[inline]
    pub fn cost(&self) -> usize {
        let headers: usize = self.headers.iter().map(|(key, value)| HEADER_COST + key.len() + value.len()).sum();
        let names = |actor: &ActorId| actor.node.len() + actor.name.len();
        let actors = self.sender.as_ref().map_or(0, names) + self.reply_to.as_ref().map_or(0, |to| names(&to.asker));
        self.payload.cost() + self.target.len() + headers + actors
    }
}

impl Payload {
    /// What it counts for as an answer, or as part of a packet.
    #[inline]
    pub(crate) fn cost(&self) -> usize {
        PACKET_COST + self.type_name.len() + self.body.len()
    }
}
