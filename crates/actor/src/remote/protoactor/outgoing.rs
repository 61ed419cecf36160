//! What this node sends to one of Proto.Actor, and the letters that say it there.
//!
//! Proto.Actor answers a request by sending to its sender, and reports an end by sending to the watcher. So each ask
//! and each watch of ours poses as an actor: `$reply/<incarnation>/<request>` and `$watch/<number>`.

use super::batch::{self, Letter, Who};
use super::messages::{About, names};
use super::{SCHEME, address_of};
use crate::remote::packet::{POISON, Signal};
use crate::remote::{ANY_INCARNATION, ActorId, Format, Name, Packet, Payload, Remote, ReplyTo};
use crate::{DeadLetter, Reason, SendError};

const REPLY: &str = "$reply/";
const WATCH: &str = "$watch/";

/// gRPC ends a stream that carries a longer message, unless the program has raised the limit.
const BYTES_MAX: usize = 4 << 20;

/// What a signal or the address of an answer counts for, besides its names. It covers the PID of a watcher.
const FIXED_COST: usize = 512;

pub(super) enum Outgoing {
    Packet(Packet),
    /// Also the report of an end, to a watcher.
    Answer(ReplyTo, Payload),
    Signal(Signal),
}

impl Outgoing {
    /// At least the bytes that it takes in a batch.
    pub(super) fn cost(&self) -> usize {
        match self {
            Self::Packet(packet) => packet.cost(),
            Self::Answer(to, payload) => to.asker.name.len() + payload.cost(),
            Self::Signal(_) => FIXED_COST + self.target().len(),
        }
    }

    fn target(&self) -> &str {
        match self {
            Self::Packet(packet) => &packet.target,
            Self::Answer(to, _) => &to.asker.name,
            Self::Signal(signal) => signal.target().map_or("", Name::as_str),
        }
    }

    /// The payload, unless it is one of Proto.Actor's own signals.
    pub(super) fn payload(&self) -> Option<&Payload> {
        match self {
            Self::Packet(packet) if packet.payload.type_name != POISON => Some(&packet.payload),
            Self::Answer(_, payload) => Some(payload),
            _ => None,
        }
    }

    /// Whether the wire can carry it at all.
    pub(super) fn check(&self) -> Result<(), SendError> {
        if self.cost() > BYTES_MAX {
            Err(SendError::TooLarge)
        } else if self.payload().is_some_and(|payload| payload.format == Format::MessagePack) {
            Err(SendError::Unencodable)
        } else if !batch::can_name(self.target()) {
            Err(SendError::Stopped)
        } else {
            Ok(())
        }
    }

    /// Whether it may go to this incarnation of its node. Proto.Actor reuses its names after a restart.
    pub(super) fn is_for(&self, incarnation: u64) -> bool {
        let meant = match self {
            Self::Packet(packet) => packet.incarnation,
            Self::Answer(to, _) => to.asker.incarnation,
            Self::Signal(Signal::Watch { incarnation, .. }) => *incarnation,
            Self::Signal(Signal::Stop { incarnation, .. } | Signal::Kill { incarnation, .. }) => *incarnation,
            Self::Signal(Signal::Unwatch { .. } | Signal::Terminated { .. }) => ANY_INCARNATION,
        };
        meant == ANY_INCARNATION || meant == incarnation
    }

    /// Gives it up: a dead letter, a failed ask, or a watch that fires. Returns `reason`.
    pub(super) fn refuse(self, remote: &Remote, node: &Name, reason: SendError) -> SendError {
        match self {
            Self::Packet(packet) => drop(remote.refuse_for(node, packet, reason)),
            Self::Answer(to, payload) => {
                remote.system().dead_letter(DeadLetter::new(to.asker, payload.type_name.to_string(), reason));
            }
            Self::Signal(Signal::Watch { watch, .. }) if reason == SendError::Stopped => {
                remote.signalled(node, Signal::Terminated { watch, reason: Reason::NotFound });
            }
            Self::Signal(signal) => remote.refuse_signal(node, signal),
        }
        reason
    }

    /// Its letter, from the node at `me`.
    pub(super) fn into_letter(self, me: &Name) -> Option<Letter> {
        let watcher = |watch| {
            let watcher = Who { address: me.clone(), id: format!("{WATCH}{watch}").into(), request_id: 0 };
            About { pid: Some((&watcher).into()) }
        };
        Some(match self {
            Self::Packet(packet) if packet.payload.type_name == POISON => {
                Letter::new(packet.target, names::POISON, &())
            }
            Self::Packet(Packet { target, payload, headers, sender, reply_to, .. }) => {
                let sender = reply_to.map(asker).or_else(|| sender.map(|sender| who(sender, 0)));
                Letter { sender, headers, ..Letter::with(target, payload) }
            }
            Self::Answer(to, payload) => {
                Letter { target_request_id: to.request as u32, ..Letter::with(to.asker.name, payload) }
            }
            Self::Signal(Signal::Watch { watch, target, .. }) => Letter::new(target, names::WATCH, &watcher(watch)),
            Self::Signal(Signal::Unwatch { watch, target }) => Letter::new(target, names::UNWATCH, &watcher(watch)),
            // Proto.Actor can't interrupt a handler.
            Self::Signal(Signal::Stop { target, .. } | Signal::Kill { target, .. }) => {
                Letter::new(target, names::STOP, &())
            }
            // Proto.Actor's watches are kept in `watchers.rs`, so the remote has none to report on.
            Self::Signal(Signal::Terminated { .. }) => return None,
        })
    }
}

/// The PID of an actor on either wire.
pub(super) fn who(actor: ActorId, request_id: u32) -> Who {
    let address = if actor.node.starts_with(SCHEME) { address_of(&actor.node).into() } else { actor.node };
    Who { address, id: actor.name, request_id }
}

/// The sender to which Proto.Actor is to answer. A request that came from Proto.Actor keeps its own.
fn asker(ReplyTo { asker, request }: ReplyTo) -> Who {
    if asker.node.starts_with(SCHEME) {
        return who(asker, request as u32);
    }
    Who { id: format!("{REPLY}{:x}/{request}", asker.incarnation).into(), address: asker.node, request_id: 0 }
}

/// The incarnation and the request for which this target stands.
pub(super) fn ask_of(target: &str) -> Option<(u64, u64)> {
    let (incarnation, request) = target.strip_prefix(REPLY)?.split_once('/')?;
    Some((u64::from_str_radix(incarnation, 16).ok()?, request.parse().ok()?))
}

/// The watch for which this target stands.
pub(super) fn watch_of(target: &str) -> Option<u64> {
    target.strip_prefix(WATCH)?.parse().ok()
}
