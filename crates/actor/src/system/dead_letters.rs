//! Messages that were not delivered. Each is counted, published and, unless there are many, logged.

use std::any::{Any, type_name};
use std::borrow::Cow;
use std::cell::Cell;
use std::fmt;

use super::System;
use crate::envelope::Envelope;
use crate::failure::caught;
use crate::lock;
use crate::pid::Pid;
use crate::send_error::SendError;

/// Published on the [event stream](System::events) for each message that was not delivered, or whose handler failed.
///
/// ```
/// # #[tokio::main] async fn main() {
/// use quorate_actor::{DeadLetter, System};
///
/// let system = System::new();
/// let _subscription = system.events().subscribe(|letter: &DeadLetter| {
///     eprintln!("{} did not get a {}: {}", letter.target, letter.message_type, letter.reason);
/// });
/// # }
/// ```
#[non_exhaustive]
pub struct DeadLetter {
    /// Whom it was for, as a [`Pid`] is displayed.
    pub target: String,
    /// Who sent it, if the sender was named.
    pub sender: Option<Pid>,
    /// The name of its Rust type, or its name on the wire.
    pub message_type: Cow<'static, str>,
    /// Why it was not delivered.
    pub reason: SendError,
    /// It was made with its message, like all that a mailbox refuses.
    #[cfg_attr(not(feature = "cluster"), allow(dead_code, reason = "only a member that leaves reads it"))]
    pub(crate) is_decoded: bool,
    message: Cell<Option<Box<dyn Any + Send>>>,
}

impl DeadLetter {
    /// A dead letter whose message is gone, or was never decoded.
    pub fn new(target: impl fmt::Display, message_type: impl Into<Cow<'static, str>>, reason: SendError) -> Self {
        let target = target.to_string();
        let message_type = message_type.into();
        Self { target, sender: None, message_type, reason, is_decoded: false, message: Cell::new(None) }
    }

    /// A dead letter with its message.
    pub fn of<M: Send + 'static>(target: impl fmt::Display, envelope: Envelope<M>, reason: SendError) -> Self {
        let sender = envelope.sender().cloned();
        let message = Cell::new(Some(Box::new(envelope.message) as Box<dyn Any + Send>));
        Self { sender, message, is_decoded: true, ..Self::new(target, type_name::<M>(), reason) }
    }

    /// Takes the message, if it has this type and no other subscriber has taken it.
    pub fn take<M: 'static>(&self) -> Option<M> {
        let message = self.message.take()?.downcast();
        message.map_err(|other| self.message.set(Some(other))).ok().map(|message| *message)
    }
}

impl fmt::Debug for DeadLetter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DeadLetter({} for {}: {})", self.message_type, self.target, self.reason)
    }
}

thread_local! {
    /// Whether this thread is telling subscribers about a dead letter.
    static IS_PUBLISHING: Cell<bool> = const { Cell::new(false) };
}

impl System {
    /// Counts, logs and publishes a message that was not delivered, and returns the reason. A
    /// [`Route`](crate::Route) calls it for each message that it drops.
    pub fn dead_letter(&self, letter: DeadLetter) -> SendError {
        let reason = letter.reason;
        self.count_dead_letters(reason, 1);
        self.note_undelivered(&letter.target, 1);
        if let Some(suppressed) = self.0.dead_letter_log.admit() {
            let to = &letter.target;
            let message_type = &*letter.message_type;
            tracing::warn!(to, message_type, suppressed, "dead letter: {reason}");
        }
        // A subscriber that passes dead letters to a stopped actor would otherwise never end.
        if !IS_PUBLISHING.replace(true) {
            self.events().publish(&letter);
            IS_PUBLISHING.set(false);
        }
        // A message that panics when it is dropped must not fail whoever happens to drop it.
        drop(caught(|| drop(letter)));
        reason
    }

    /// Only counts. It is enough for messages of which nothing is left to publish.
    pub(crate) fn count_dead_letters(&self, reason: SendError, count: u64) {
        if count > 0 {
            *lock(&self.0.counters.dead_letters).entry(reason).or_default() += count;
        }
    }
}
