//! What becomes of a message that is sent.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use futures_util::future::BoxFuture;
use tokio::task::coop;
use tokio::time::Instant;

use crate::explained::Explained;
use crate::recipient::Recipient;
use crate::send_error::SendError;
use crate::system::is_in_actor;
use crate::{deadlock, observer};

/// A message on its way into a mailbox or a connection. Awaiting it waits for room, if there was none.
///
/// The message is handed over by the call that returns this, not by awaiting it. Dropping a delivery that still waits
/// for room takes the message back and makes it a dead letter. [`Mailbox`](crate::Mailbox#cycles) says what happens when
/// actors wait for each other.
#[must_use = "await it to wait for room and to learn of errors, or use `try_tell`"]
pub struct Delivery(Progress);

enum Progress {
    Done(Result<(), SendError>),
    Pending(Pin<Box<dyn Wait>>),
}

/// A wait for room.
pub(crate) trait Wait: Future<Output = Result<(), SendError>> + Send {
    /// Ends the wait. The outcome must be true even if room comes up at this very moment: a sender that hears of an
    /// error may send the message again.
    fn give_up(self: Pin<&mut Self>, reason: SendError) -> Result<(), SendError>;

    /// Whether it knows the actors that it waits for. Behind a router, those are the routees.
    fn knows_recipients(&self) -> bool {
        false
    }

    fn as_addressed(&self) -> Option<&Addressed> {
        None
    }
}

/// A delivery that has failed or still may, and whom it is for. It passes for a wait, so that a [`Delivery`] stays two
/// words long.
pub(crate) struct Addressed {
    delivery: Delivery,
    recipient: Arc<dyn Recipient>,
    /// Runs while an actor waits for it, and ends if that is hopeless.
    deadlock: Option<BoxFuture<'static, ()>>,
}

impl Future for Addressed {
    type Output = Result<(), SendError>;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        if let Poll::Ready(outcome) = Pin::new(&mut self.delivery).poll(task) {
            return Poll::Ready(outcome);
        }
        let Self { delivery: Delivery(Progress::Pending(waiting)), recipient, deadlock } = &mut *self else {
            return Poll::Pending;
        };
        if !is_in_actor() || waiting.knows_recipients() {
            *deadlock = None;
            return Poll::Pending;
        }
        ready!(deadlock.get_or_insert_with(|| Box::pin(deadlock::resolve(recipient.clone()))).as_mut().poll(task));
        Poll::Ready(self.give_up(SendError::Deadlock))
    }
}

impl Wait for Addressed {
    fn give_up(mut self: Pin<&mut Self>, reason: SendError) -> Result<(), SendError> {
        std::mem::replace(&mut self.delivery, Delivery::done(Ok(()))).give_up(reason)
    }

    fn knows_recipients(&self) -> bool {
        true
    }

    fn as_addressed(&self) -> Option<&Addressed> {
        Some(self)
    }
}

pin_project_lite::pin_project! {
    /// The wait of a custom route.
    struct Custom<F> {
        #[pin]
        waiting: F,
    }
}

impl<F: Future> Future for Custom<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<F::Output> {
        self.project().waiting.poll(task)
    }
}

impl<F: Future<Output = Result<(), SendError>> + Send> Wait for Custom<F> {
    fn give_up(self: Pin<&mut Self>, reason: SendError) -> Result<(), SendError> {
        // Room may have come up since, and then the message is in.
        match Pin::new(&mut coop::unconstrained(self)).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(outcome) => outcome,
            Poll::Pending => Err(reason),
        }
    }
}

/// The waits of a broadcast.
struct All {
    waiting: Vec<Delivery>,
    /// Of those that have ended: the first error, if there was one.
    outcome: Result<(), SendError>,
}

impl Future for All {
    type Output = Result<(), SendError>;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { waiting, outcome } = &mut *self;
        waiting
            .retain_mut(|delivery| Pin::new(delivery).poll(task).map(|own| *outcome = outcome.and(own)).is_pending());
        if waiting.is_empty() { Poll::Ready(*outcome) } else { Poll::Pending }
    }
}

impl Wait for All {
    fn give_up(mut self: Pin<&mut Self>, reason: SendError) -> Result<(), SendError> {
        std::mem::take(&mut self.waiting).into_iter().map(|it| it.give_up(reason)).fold(self.outcome, Result::and)
    }

    fn knows_recipients(&self) -> bool {
        true
    }
}

impl Delivery {
    /// A delivery that has ended. For implementers of [`Route`](crate::Route).
    #[inline]
    pub fn done(outcome: Result<(), SendError>) -> Self {
        Self(Progress::Done(outcome))
    }

    /// A delivery that waits for room. If `waiting` is dropped before it ends, it has to report a dead letter.
    ///
    /// [`now`](Self::now) polls it once, and reports [`SendError::Full`] if it is pending. That is only true if the
    /// message can't go out between that poll and the drop.
    pub fn pending(waiting: impl Future<Output = Result<(), SendError>> + Send + 'static) -> Self {
        Self::waiting(Custom { waiting })
    }

    pub(crate) fn waiting(wait: impl Wait + 'static) -> Self {
        Self(Progress::Pending(Box::pin(wait)))
    }

    /// Ends when all of these have, with the first error if there is one.
    pub(crate) fn all(mut deliveries: Vec<Self>) -> Self {
        let outcome = deliveries.iter().filter_map(Self::outcome).collect();
        deliveries.retain(|delivery| delivery.outcome().is_none());
        if deliveries.is_empty() { Self::done(outcome) } else { Self::waiting(All { waiting: deliveries, outcome }) }
    }

    #[inline]
    pub(crate) fn is_accepted(&self) -> bool {
        matches!(self.0, Progress::Done(Ok(())))
    }

    #[cold]
    pub(crate) fn addressed_to(self, recipient: Arc<dyn Recipient>) -> Self {
        Self::waiting(Addressed { delivery: self, recipient, deadlock: None })
    }

    /// Makes an error name the type of the message, the actor, its kind, its node and the cause.
    pub async fn explained(self) -> Result<(), Explained<SendError>> {
        let recipient = match &self.0 {
            Progress::Done(_) => None,
            Progress::Pending(waiting) => waiting.as_addressed().map(|it| (it.recipient.clone(), Instant::now())),
        };
        let Err(error) = self.await else { return Ok(()) };
        Err(match recipient {
            Some((recipient, began)) => Explained::find(error, recipient, began).await,
            None => Explained::without_recipient(error),
        })
    }

    /// The outcome, unless it has to wait.
    #[inline]
    pub fn outcome(&self) -> Option<Result<(), SendError>> {
        match &self.0 {
            Progress::Done(outcome) => Some(*outcome),
            Progress::Pending(waiting) => waiting.as_addressed()?.delivery.outcome(),
        }
    }

    /// Does not wait: the outcome, or [`SendError::Full`].
    #[inline]
    pub fn now(self) -> Result<(), SendError> {
        self.give_up(SendError::Full)
    }

    #[inline]
    fn give_up(self, reason: SendError) -> Result<(), SendError> {
        match self.0 {
            Progress::Done(outcome) => outcome,
            Progress::Pending(mut waiting) => waiting.as_mut().give_up(reason),
        }
    }
}

impl Future for Delivery {
    type Output = Result<(), SendError>;

    #[inline]
    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        let outcome = match &mut self.0 {
            Progress::Done(outcome) => {
                // A loop that sends must let the receiver run now and then.
                ready!(coop::poll_proceed(task)).made_progress();
                return Poll::Ready(*outcome);
            }
            Progress::Pending(waiting) => {
                let Poll::Ready(outcome) = waiting.as_mut().poll(task) else {
                    observer::note_in_task(observer::Progress::Waiting(task.waker()));
                    return Poll::Pending;
                };
                outcome
            }
        };
        self.0 = Progress::Done(outcome);
        Poll::Ready(outcome)
    }
}

impl fmt::Debug for Delivery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Delivery").field(&self.outcome()).finish()
    }
}
