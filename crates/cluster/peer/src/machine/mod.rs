//! The protocol after the greetings, as two state machines that are fed and drained: [`Caller`] on the side that opened
//! the connection, [`Answerer`] on the other.
//!
//! Calls share the connection. Each message is cut into pieces, and the calls take turns ([`ready`]), so a short
//! message never waits for a long one. A sender stops when the receiver has no room for more of that message
//! ([`message`]); other messages continue.
//!
//! **Invariants**
//! - No task, socket, clock or randomness. Time is an argument, counted from when the connection was opened.
//! - All that is held for a connection belongs to a call in [`Caller::calls`] or [`Answerer::calls`], whose number is
//!   limited. Anything that the peer can grow in size or number is charged to an [`Account`](quorate_base::Account).
//! - A request that is not a stream is handed on only when all of it has arrived. So a caller that stops sending knows
//!   that nothing happened.

pub(crate) mod answerer;
mod budget;
pub(crate) mod caller;
mod keepalive;
mod message;
mod ready;
#[cfg(test)]
mod tests;

use std::time::Duration;

use bytes::Bytes;

pub(crate) use answerer::{Answerer, Requested};
pub(crate) use budget::Budget;
pub(crate) use caller::{Caller, Start};

use crate::wire::Malformed;

/// How much is prepared for the socket at a time. Whatever is urgent waits for at most that much.
const BATCH_BYTES: usize = 64 << 10;

/// How long a connection with calls may be silent before it is dropped. Longer than a busy machine stalls, and short
/// enough for a new connection to be open soon after a broken network is repaired: the old one may need minutes to
/// recover.
const SILENCE: Duration = Duration::from_secs(3);
/// The longest silence that can be asked for. Callers ping twice as often, and the answering side relies on that.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(10);
/// How long the answering side waits for the next sign of life while it works on a call.
const CALLER_SILENCE: Duration = Duration::from_secs(10);
/// How long a connection is kept without any call.
const IDLE_MAX: Duration = Duration::from_secs(300);

/// Why a connection ended.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Ended {
    /// The other side closed it.
    #[error("the other side closed it")]
    Closed,
    /// The system reported an error.
    #[error("{0}")]
    Broken(String),
    /// The other side doesn't follow the protocol.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// The other side did not answer.
    #[error("the other side fell silent")]
    Silent,
    /// The other side's certificate is no longer accepted.
    #[error("the other side was removed from the cluster")]
    Revoked,
    /// Nobody needed it any more.
    #[error("it was idle")]
    Idle,
    /// One of the sides closed it to new calls, and all earlier ones are over.
    #[error("it was closed, and all calls on it are over")]
    Finished,
}

/// What became of a chunk that was to be sent on a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Push {
    /// It will be sent.
    Taken,
    /// The previous one has not been sent yet.
    Full,
    /// The call is over.
    Over,
}

/// What there is to read on a stream.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Read {
    /// These bytes.
    Bytes(Bytes),
    /// Nothing yet.
    Nothing,
    /// Nothing more: the message is complete.
    End,
    /// Nothing more, although the message is not complete: the call is over.
    Over,
}
