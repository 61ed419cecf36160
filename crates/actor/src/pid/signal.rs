//! What parents and children say to each other. The items are `pub` because [`Process`](super::Process) names them,
//! but the crate does not export them.

use std::any::TypeId;

use super::{ActorStatus, Pid, Terminated};
use crate::failure::Failure;

/// An actor of this process, with its message type erased.
pub trait LocalActor {
    /// Puts a signal into its system lane.
    fn signal(&self, signal: Signal);
    /// See [`Pid::message_type`].
    fn message_type(&self) -> TypeId;
    /// The actor that spawned it. Unlike [`status`](Self::status), this takes no lock.
    fn parent(&self) -> Option<&Pid>;
    /// Its task, while it runs.
    fn task(&self) -> Option<tokio::task::Id>;
    /// Whether it has found its mailbox empty, and nothing has arrived since.
    fn awaits_letters(&self) -> bool;
    /// Whether it waits for its children to stop.
    fn is_outliving(&self) -> bool;
    /// Enlarges its mailbox for a while. Returns whether it could still grow, or `None` if no sender waits.
    fn stretch(&self) -> Option<bool>;
    /// See [`Pid::status`].
    fn status(&self) -> ActorStatus;
}

/// A message of the system lane, which overtakes the mailbox. The lane needs no limit of its own: it holds at most one
/// `Stop` and one `Restart`, and of each child one question, one `RestartSiblings` and the news of its end.
#[derive(Debug)]
pub enum Signal {
    /// Stop after the current message.
    Stop,
    /// Restart, because a sibling has failed.
    Restart(Failure),
    /// From its keeper: answer between two messages. The next ping follows only after the answer.
    Ping,
    /// From its keeper: stop when the mailbox is empty, and no future is left to re-enter from.
    Finish,
    /// From its keeper: give up the mailbox now, and stop when no future is left.
    HandOver,
    /// To a child that waits: go on with the next message.
    Resume,
    /// To a child that waits: restart, if your limit allows it.
    Retry,
    /// This child has failed, and waits for [`Actor::supervise`](crate::Actor::supervise) to decide.
    Failed(Pid, Failure),
    /// This child's failure is now its parent's. It waits.
    Escalated(Pid, Failure),
    /// This child restarts under all-for-one, and so must its siblings.
    RestartSiblings(Pid, Failure),
    /// This child stops under all-for-one, and so must its siblings.
    StopSiblings(Pid),
    /// A child has ended.
    ChildEnded(Terminated),
    /// From a shutdown: drop this when you have nothing to do.
    ReportIdle(IdleToken),
}

/// A shutdown waits until all clones of it are dropped.
pub(crate) type IdleToken = tokio::sync::mpsc::Sender<std::convert::Infallible>;
