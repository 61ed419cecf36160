//! Where messages of one type go.

use std::any::Any;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Sleep, sleep};

use crate::cell::Cell;
use crate::delivery::{Delivery, SendError};
use crate::envelope::Envelope;
use crate::events::Subscription;
use crate::mailbox::inbox::Offer;
use crate::pid::Pid;
use crate::reply::{AskError, Reply};
use crate::system::System;

/// How long [`Address::ask`] waits, unless it is given [a different time](Ask::timeout).
pub const ASK_TIMEOUT: Duration = Duration::from_secs(5);

/// Takes messages of type `M` to an actor: a local one, a remote one, a virtual one, or one behind a router.
///
/// It is cheap to clone. Messages that one task sends through one address arrive in order, at most once.
pub struct Address<M>(Target<M>);

enum Target<M> {
    Local(Arc<Cell<M>>),
    Routed(Arc<dyn Route<M>>),
}

/// What is behind an [`Address`] that does not lead straight to a local mailbox.
pub trait Route<M>: Send + Sync + 'static {
    /// The system that counts its dead letters and time-outs.
    fn system(&self) -> &System;
    /// What is stopped and watched through the address.
    fn pid(&self) -> Pid;
    /// Passes a message on, and reports each one that it drops to [`System::dead_letter`].
    fn send(&self, envelope: Envelope<M>) -> Delivery;
}

impl<M: Send + 'static> Address<M> {
    pub(crate) fn local(cell: Arc<Cell<M>>) -> Self {
        Self(Target::Local(cell))
    }

    /// The cell, if it leads straight to one.
    pub(crate) fn cell(&self) -> Option<&Arc<Cell<M>>> {
        match &self.0 {
            Target::Local(cell) => Some(cell),
            Target::Routed(_) => None,
        }
    }

    /// The address of a custom route.
    pub fn from_route(route: impl Route<M>) -> Self {
        Self(Target::Routed(Arc::new(route)))
    }

    /// The actor's pid, to stop or watch it.
    pub fn pid(&self) -> Pid {
        match &self.0 {
            Target::Local(cell) => cell.pid(),
            Target::Routed(route) => route.pid(),
        }
    }

    /// The system that this address belongs to.
    pub fn system(&self) -> &System {
        match &self.0 {
            Target::Local(cell) => &cell.system,
            Target::Routed(route) => route.system(),
        }
    }

    /// Sends a message. Awaiting the delivery waits for room in the mailbox, not for the actor to handle the message.
    #[inline]
    pub fn tell(&self, message: M) -> Delivery {
        self.send(Envelope::new(message))
    }

    /// Sends a message if there is room for it now. It works outside of async code too.
    #[inline]
    pub fn try_tell(&self, message: M) -> Result<(), SendError> {
        self.tell(message).now()
    }

    /// Like [`tell`](Self::tell), with a sender or headers.
    #[inline]
    pub fn send(&self, envelope: Envelope<M>) -> Delivery {
        match &self.0 {
            Target::Local(cell) => cell.send(envelope),
            Target::Routed(route) => route.send(envelope),
        }
    }

    /// Like [`send`](Self::send), but gives the envelope back if it is for a local actor that takes no more messages.
    pub(crate) fn send_unless_closed(&self, envelope: Envelope<M>) -> Result<Delivery, Envelope<M>> {
        let Some(cell) = self.cell() else { return Ok(self.send(envelope)) };
        match cell.offer(envelope) {
            Offer::Closed(envelope) => Err(envelope),
            offer => Ok(cell.settle(offer)),
        }
    }

    /// Sends the request that `request` makes from a [`Reply`]. Awaiting the result waits for the answer, for
    /// [5 seconds](ASK_TIMEOUT) at most.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use quorate_actor::{Address, AskError, Reply};
    /// enum Store {
    ///     Len(Reply<usize>),
    ///     Get(String, Reply<Option<u64>>),
    /// }
    ///
    /// # async fn example(store: Address<Store>) -> Result<(), AskError> {
    /// let len = store.ask(Store::Len).await?;
    /// let value = store.ask(|reply| Store::Get("key".into(), reply)).timeout(Duration::from_millis(50)).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// An actor that awaits an answer handles nothing else meanwhile. [`Context::request`](crate::Context::request) and
    /// [`Context::reenter`](crate::Context::reenter) keep it responsive.
    #[inline]
    pub fn ask<T>(&self, request: impl FnOnce(Reply<T>) -> M) -> Ask<T> {
        self.ask_with(|reply| Envelope::new(request(reply)))
    }

    /// Like [`ask`](Self::ask), with a sender or headers.
    #[inline]
    pub fn ask_with<T>(&self, request: impl FnOnce(Reply<T>) -> Envelope<M>) -> Ask<T> {
        Ask::new(self.system(), |reply| self.send(request(reply)))
    }

    /// An address for a different type of message, which `convert` turns into this one. So an actor can be given to
    /// code that knows only one of its messages.
    pub fn adapt<N: Send + 'static>(&self, convert: impl Fn(N) -> M + Send + Sync + 'static) -> Address<N> {
        Address::from_route(Adapter { target: self.clone(), convert })
    }

    /// Sends the actor a message for each [event](System::events) that `convert` returns one for. If there is no room,
    /// the message is a dead letter: a publisher never waits.
    pub fn subscribe<E: Any>(&self, convert: impl Fn(&E) -> Option<M> + Send + Sync + 'static) -> Subscription {
        let target = self.clone();
        self.system().events().subscribe(move |event| {
            if let Some(message) = convert(event) {
                let _ = target.try_tell(message);
            }
        })
    }
}

impl Pid {
    /// Its address, if it is a local actor whose messages have this type.
    pub fn address<M: Send + 'static>(&self) -> Option<Address<M>> {
        let process: Arc<dyn Any + Send + Sync> = self.0.clone();
        process.downcast().ok().map(Address::local)
    }
}

impl<M> Clone for Address<M> {
    fn clone(&self) -> Self {
        Self(match &self.0 {
            Target::Local(cell) => Target::Local(cell.clone()),
            Target::Routed(route) => Target::Routed(route.clone()),
        })
    }
}

impl<M: Send + 'static> fmt::Debug for Address<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Address({})", self.pid())
    }
}

struct Adapter<M, F> {
    target: Address<M>,
    convert: F,
}

impl<M: Send + 'static, N, F: Fn(N) -> M + Send + Sync + 'static> Route<N> for Adapter<M, F> {
    fn system(&self) -> &System {
        self.target.system()
    }

    fn pid(&self) -> Pid {
        self.target.pid()
    }

    fn send(&self, envelope: Envelope<N>) -> Delivery {
        self.target.send(envelope.map(&self.convert))
    }
}

pin_project_lite::pin_project! {
    /// The answer to a request that was [sent](Address::ask). The time runs from when it is first awaited, and includes
    /// the wait for room in the mailbox.
    #[must_use = "await it to get the answer"]
    pub struct Ask<T> {
        // `None` once the request is in.
        delivery: Option<Delivery>,
        answer: oneshot::Receiver<Result<T, AskError>>,
        timeout: Duration,
        #[pin]
        timer: Option<Sleep>,
        system: System,
    }
}

impl<T> Ask<T> {
    #[inline]
    pub(crate) fn new(system: &System, send: impl FnOnce(Reply<T>) -> Delivery) -> Self {
        let (reply, answer) = Reply::channel();
        let delivery = Some(send(reply)).filter(|delivery| delivery.outcome() != Some(Ok(())));
        Self { delivery, answer, timeout: ASK_TIMEOUT, timer: None, system: system.clone() }
    }

    /// Waits for this long instead of [5 seconds](ASK_TIMEOUT).
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }
}

impl<T> Future for Ask<T> {
    type Output = Result<T, AskError>;

    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        let mut this = self.project();
        if let Some(delivery) = this.delivery
            && let Poll::Ready(outcome) = Pin::new(delivery).poll(task)
        {
            *this.delivery = None;
            outcome?;
        }
        if this.delivery.is_none()
            && let Poll::Ready(answer) = Pin::new(this.answer).poll(task)
        {
            return Poll::Ready(answer.unwrap_or(Err(AskError::Unanswered)));
        }
        if this.timer.is_none() {
            this.timer.set(Some(sleep(*this.timeout)));
        }
        ready!(this.timer.as_pin_mut().map_or(Poll::Pending, |timer| timer.poll(task)));
        this.system.0.counters.asks_timed_out.fetch_add(1, Relaxed);
        Poll::Ready(Err(AskError::TimedOut))
    }
}

impl<T> fmt::Debug for Ask<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ask").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}
