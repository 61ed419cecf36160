//! The way back to whoever asks.

use std::any::Any;
use std::fmt;
use std::time::Duration;

use tokio::sync::oneshot;

use crate::detail::Detail;
use crate::send_error::SendError;

/// How long [`Address::ask`](crate::Address::ask) waits, unless it is given [a different time](crate::Ask::timeout).
pub const ASK_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a request got no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AskError {
    /// The request did not reach the actor. Only after [`SendError::ConnectionLost`] may it have been handled.
    #[error("the request was not delivered: {0}")]
    Undelivered(#[from] SendError),
    /// The [`Reply`] was dropped: the actor failed or stopped, or chose not to answer.
    #[error("the actor dropped the request without an answer")]
    Unanswered,
    /// The time ran out. The request may still be handled.
    #[error("no answer came in time")]
    TimedOut,
    /// The time ran out while these actors were waiting for each other's answers. The request may still be handled.
    #[error("no answer came in time, because of a cycle of asks: {0}")]
    Cycle(Detail),
    /// The virtual actor failed to start, for this reason. The request was not handled.
    #[error("the actor could not be activated: {0}")]
    Activation(Detail),
}

impl AskError {
    /// Whether the time ran out, in a [cycle](Self::Cycle) or not.
    pub fn is_timeout(&self) -> bool {
        matches!(self, Self::TimedOut | Self::Cycle(_))
    }
}

/// Where the answer to a request goes. A message that is a request carries one.
///
/// It can be kept for later, or passed on to another actor. Dropping it fails the request at once with
/// [`AskError::Unanswered`], so nobody waits for an actor that has crashed.
///
/// ```
/// use quorate_actor::Reply;
///
/// enum Counter {
///     Add(u64),
///     Get(Reply<u64>),
/// }
/// ```
pub struct Reply<T>(Way<T>);

enum Way<T> {
    Channel(oneshot::Sender<Result<T, AskError>>),
    Callback(Owed<T>),
}

/// Only its first call has an effect.
pub(crate) trait Callback<T>: Send + Sync {
    fn call(&mut self, outcome: Result<T, AskError>);

    /// Lets whoever has made it recognize it.
    #[cfg_attr(not(feature = "remote"), allow(dead_code, reason = "only a node makes its own"))]
    fn as_any(&self) -> Option<&dyn Any> {
        None
    }
}

impl<T, F: FnOnce(Result<T, AskError>) + Send + Sync> Callback<T> for Option<F> {
    fn call(&mut self, outcome: Result<T, AskError>) {
        if let Some(answer) = self.take() {
            answer(outcome);
        }
    }
}

/// Fails the request when it is dropped, unless it was answered.
struct Owed<T>(Box<dyn Callback<T>>);

impl<T> Drop for Owed<T> {
    fn drop(&mut self) {
        self.0.call(Err(AskError::Unanswered));
    }
}

impl<T> Reply<T> {
    pub(crate) fn channel() -> (Self, oneshot::Receiver<Result<T, AskError>>) {
        let (sender, receiver) = oneshot::channel();
        (Self(Way::Channel(sender)), receiver)
    }

    /// A reply that calls `answer` exactly once: with the answer, or with the reason why there is none.
    pub fn from_fn(answer: impl FnOnce(Result<T, AskError>) + Send + Sync + 'static) -> Self {
        Self::from_callback(Some(answer))
    }

    pub(crate) fn from_callback(callback: impl Callback<T> + 'static) -> Self {
        Self(Way::Callback(Owed(Box::new(callback))))
    }

    /// Its callback, if that has this type.
    #[cfg(feature = "remote")]
    pub(crate) fn callback<C: Any>(&self) -> Option<&C> {
        match &self.0 {
            Way::Channel(_) => None,
            Way::Callback(Owed(callback)) => callback.as_any()?.downcast_ref(),
        }
    }

    /// Answers. It never waits. If the asker has given up, the answer is dropped; its time-out was counted.
    #[inline]
    pub fn send(self, answer: T) {
        self.finish(Ok(answer));
    }

    /// Says why there will be no answer.
    pub fn fail(self, error: AskError) {
        self.finish(Err(error));
    }

    /// Answers, or says why there is no answer.
    #[inline]
    pub fn finish(self, outcome: Result<T, AskError>) {
        match self.0 {
            Way::Channel(sender) => drop(sender.send(outcome)),
            Way::Callback(mut callback) => callback.0.call(outcome),
        }
    }

    /// False if the asker is known to have given up, so that costly work can be skipped.
    pub fn is_awaited(&self) -> bool {
        !matches!(&self.0, Way::Channel(sender) if sender.is_closed())
    }
}

impl<T> fmt::Debug for Reply<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Reply")
    }
}
