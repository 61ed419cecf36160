//! Whom a message was for, and errors that say so.

use std::error::Error;
use std::fmt;
use std::sync::Arc;

use crate::pid::Pid;
use crate::system::System;

/// What an address leads to, with its message type erased.
pub(crate) trait Recipient: Send + Sync {
    fn system(&self) -> &System;
    fn into_pid(self: Arc<Self>) -> Pid;
    fn message_type_name(&self) -> &'static str;
    /// Whether it is a local actor on a runtime with one thread.
    fn is_on_only_thread(&self) -> bool;
}

/// An error that names the type of the message, the actor, its kind and its node.
///
/// [`SendError`](crate::SendError) and [`AskError`](crate::AskError) are plain values, made for `match`. For an error
/// that a person will read, call `explained()` on the [ask](crate::Ask::explained) or the
/// [tell](crate::Delivery::explained):
///
/// ```
/// # use quorate_actor::{Address, Failure, Reply};
/// # enum Account { Deposit(u64), Balance(Reply<u64>) }
/// # async fn example(account: Address<Account>) -> Result<(), Failure> {
/// account.tell(Account::Deposit(5)).explained().await?;
/// let balance = account.ask(Account::Balance).explained().await?;
/// # Ok(()) }
/// ```
///
/// ```text
/// bank::Account for the actor "alice" of the kind "account", whose home is 10.0.0.7:8090: no answer came in time
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Explained<E> {
    /// What went wrong.
    pub error: E,
    /// The name of the message's Rust type.
    pub message_type: &'static str,
    /// What and where the actor was, in words.
    pub target: String,
}

impl<E> Explained<E> {
    pub(crate) fn new(error: E, recipient: Arc<dyn Recipient>) -> Self {
        let (message_type, pid) = (recipient.message_type_name(), recipient.into_pid());
        let target = pid.0.as_distant().map_or_else(|| format!("the actor {:?}", pid.name()), |it| it.describe());
        Self { error, message_type, target }
    }

    /// For a delivery that has not passed through an address, such as a broadcast.
    pub(crate) fn without_recipient(error: E) -> Self {
        Self { error, message_type: "a message", target: "an actor".to_owned() }
    }
}

impl<E: fmt::Display> fmt::Display for Explained<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} for {}: {}", self.message_type, self.target, self.error)
    }
}

impl<E: Error> Error for Explained<E> {}
