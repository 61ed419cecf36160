//! The wait for an answer. It costs more only as it lasts longer: first nothing, then a timer, and then a place in the
//! search for [`cycles`].

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::time::{Instant, Sleep, sleep};

use crate::cycles::Overdue;
use crate::delivery::Delivery;
use crate::explained::{Explained, log_failed_ask};
use crate::observer;
use crate::recipient::Recipient;
use crate::reply::{ASK_TIMEOUT, AskError};
use crate::stall::{Credit, OUTAGE_TIME_MAX};

/// An ask is slow after this time, or after a quarter of its time-out. Nearly all are answered before.
const SLOW_AFTER: Duration = Duration::from_millis(50);

pin_project_lite::pin_project! {
    /// The answer to a request that was [sent](crate::Address::ask). The time runs from when it is first awaited, and
    /// includes the wait for room in the mailbox. If the asker is a virtual actor that is suspended during an outage of
    /// its cluster's provider, the time starts anew when it goes on.
    ///
    /// # Outages of a journal
    /// A virtual actor's handler waits for another's journal as it does for its own. The default time does not run
    /// while a call of a journal, beyond its first second, holds up the virtual actor that was asked or one that this is
    /// waiting for. The ask is then extended with a warning, by 5 seconds at a time and for up to an hour. If a node is
    /// slow to say so, the time-out comes up to 5 seconds late. A [time that you set](Self::timeout) is not extended, so
    /// set one if the handler has a fallback.
    ///
    /// A virtual actor's request also waits while the other can't start because its journal is away. Anybody else then gets
    /// [`AskError::Activation`].
    ///
    /// # Cycles
    /// Actors that await each other's answers in their handlers are stuck. Their asks, and those of whoever waits for
    /// them, then time out with [`AskError::Cycle`], which lists them. They may be local, remote or virtual. No ask
    /// fails early, because an actor may have passed its [`Reply`](crate::Reply) to somebody who still answers. An ask
    /// with a long time-out logs its cycle after 5 seconds. The search does not see through routers and relays.
    ///
    /// To break a cycle, let one of the actors use [`Context::request`](crate::Context::request).
    #[must_use = "await it to get the answer"]
    pub struct Ask<T> {
        // `None` once the request is in.
        delivery: Option<Delivery>,
        answer: oneshot::Receiver<Result<T, AskError>>,
        target: Arc<dyn Recipient>,
        // `None` for the default.
        timeout: Option<Duration>,
        // The actor is already in line for the only thread. After one turn the answer is usually there.
        yields_first: bool,
        #[pin]
        until_slow: Option<Sleep>,
        overdue: Option<Box<Overdue>>,
    }
}

impl<T> Ask<T> {
    #[inline]
    pub(crate) fn new(
        target: Arc<dyn Recipient>,
        delivery: Delivery,
        answer: oneshot::Receiver<Result<T, AskError>>,
    ) -> Self {
        let delivery = Some(delivery).filter(|delivery| !delivery.is_accepted());
        let yields_first = delivery.is_none() && target.is_on_only_thread();
        Self { delivery, answer, target, timeout: None, yields_first, until_slow: None, overdue: None }
    }

    /// Waits for this long instead of [5 seconds](ASK_TIMEOUT).
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Makes an error name the type of the message, the actor, its kind, its node and the cause.
    pub async fn explained(self) -> Result<T, Explained<AskError>> {
        let target = self.target.clone();
        let began = Instant::now();
        let error = match self.await {
            Ok(answer) => return Ok(answer),
            Err(error) => error,
        };
        Err(Explained::find(error, target, began).await)
    }

    #[inline]
    fn poll_answer(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Result<T, AskError>> {
        let this = self.project();
        if let Some(delivery) = this.delivery {
            let outcome = ready!(Pin::new(delivery).poll(task));
            *this.delivery = None;
            outcome?;
        }
        Pin::new(this.answer).poll(task).map(|answer| answer.unwrap_or(Err(AskError::Unanswered)))
    }
}

/// Runs the timers of an [`Ask`]. It is not generic, so it is compiled only once.
fn poll_timeout(
    target: &Arc<dyn Recipient>,
    custom_timeout: Option<Duration>,
    mut until_slow: Pin<&mut Option<Sleep>>,
    overdue: &mut Option<Box<Overdue>>,
    task: &mut Context<'_>,
) -> Poll<AskError> {
    let timeout = custom_timeout.unwrap_or(ASK_TIMEOUT);
    let slow_after = SLOW_AFTER.min(timeout / 4);
    loop {
        let Some(timer) = until_slow.as_mut().as_pin_mut() else {
            until_slow.set(Some(sleep(slow_after)));
            continue;
        };
        let first_began = timer.deadline() - slow_after;
        let mut credit = None;
        let began = match overdue {
            None => {
                ready!(timer.poll(task));
                first_began
            }
            Some(overdue) => match observer::resumed_at().filter(|at| *at > overdue.began) {
                Some(resumed_at) => resumed_at,
                None => match overdue.poll(task) {
                    Poll::Ready(Err(error)) => return Poll::Ready(error),
                    Poll::Ready(Ok(carried)) => {
                        credit = Some(carried);
                        Instant::now()
                    }
                    Poll::Pending => {
                        observer::note_in_task(observer::Progress::Waiting(task.waker()));
                        return Poll::Pending;
                    }
                },
            },
        };
        let is_extensible = custom_timeout.is_none() && began - first_began < OUTAGE_TIME_MAX;
        let credit = credit.unwrap_or_else(|| Credit::new(began));
        let excuse = find_excuse(is_extensible.then(|| target.clone()), credit);
        *overdue = Some(Box::new(Overdue::new(target.clone(), began, timeout, excuse)));
    }
}

/// Gives the credit back if the target deserves more time. Pass `None` if it can't get any.
fn find_excuse(target: Option<Arc<dyn Recipient>>, mut credit: Credit) -> BoxFuture<'static, Option<Credit>> {
    Box::pin(async move {
        let looked_at = Instant::now();
        if let Some(period) = observer::share_stall_of(target?.into_pid()).await {
            credit.count(period);
        }
        credit.lasts_beyond(looked_at).then_some(credit)
    })
}

impl<T> Future for Ask<T> {
    type Output = Result<T, AskError>;

    #[inline]
    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        if std::mem::take(self.as_mut().project().yields_first) && self.answer.is_empty() {
            task.waker().wake_by_ref();
            return Poll::Pending;
        }
        let outcome = match self.as_mut().poll_answer(task) {
            Poll::Ready(outcome) => outcome,
            Poll::Pending => {
                let this = self.as_mut().project();
                Err(ready!(poll_timeout(this.target, *this.timeout, this.until_slow, this.overdue, task)))
            }
        };
        if let Err(error) = &outcome {
            log_failed_ask(error, &self.target);
        }
        *self.project().overdue = None;
        Poll::Ready(outcome)
    }
}

impl<T> fmt::Debug for Ask<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ask").field("timeout", &self.timeout.unwrap_or(ASK_TIMEOUT)).finish_non_exhaustive()
    }
}
