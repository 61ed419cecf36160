//! Where messages of one type go.

use std::any::{Any, type_name};
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use crate::ask::Ask;
use crate::cell::Cell;
use crate::delivery::Delivery;
use crate::envelope::Envelope;
use crate::events::Subscription;
use crate::mailbox::inbox::Offer;
use crate::pid::Pid;
use crate::recipient::Recipient;
use crate::reply::Reply;
use crate::send_error::SendError;
use crate::system::System;

/// Takes messages of type `M` to an actor: a local one, a remote one, a virtual one, or one behind a router.
///
/// It is cheap to clone. Messages that one task sends through one address arrive in order, at most once.
pub struct Address<M>(Target<M>);

enum Target<M> {
    Local(Arc<Cell<M>>),
    Routed(Arc<dyn AnyRoute<M>>),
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
        Self(Target::Routed(Arc::new(Routed { route, is_named: false, message: PhantomData })))
    }

    /// The address of a route that other nodes can make again from its pid.
    #[cfg(feature = "remote")]
    pub(crate) fn from_named_route(route: impl Route<M>) -> Self {
        Self(Target::Routed(Arc::new(Routed { route, is_named: true, message: PhantomData })))
    }

    /// Whether its pid is all that another node needs to send the same way.
    #[cfg_attr(not(feature = "remote"), allow(dead_code, reason = "there are no other nodes"))]
    pub(crate) fn is_named(&self) -> bool {
        match &self.0 {
            Target::Local(_) => true,
            Target::Routed(route) => route.is_named(),
        }
    }

    #[inline]
    pub(crate) fn recipient(&self) -> Arc<dyn Recipient> {
        match &self.0 {
            Target::Local(cell) => cell.clone(),
            Target::Routed(route) => route.clone(),
        }
    }

    /// The actor's pid, to stop or watch it.
    pub fn pid(&self) -> Pid {
        self.recipient().into_pid()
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
        let delivery = match &self.0 {
            Target::Local(cell) => cell.send(envelope),
            Target::Routed(route) => route.send(envelope),
        };
        if delivery.is_accepted() { delivery } else { delivery.addressed_to(self.recipient()) }
    }

    /// Like [`send`](Self::send), but gives the envelope back if it is for a local actor that takes no more messages.
    pub(crate) fn send_unless_closed(&self, envelope: Envelope<M>) -> Result<Delivery, Envelope<M>> {
        // In a shutdown, an actor that refuses this sender still takes the messages of others.
        let Some(cell) = self.cell().filter(|cell| !cell.system.refuses_caller()) else {
            return Ok(self.send(envelope));
        };
        match cell.offer(envelope) {
            Offer::Closed(envelope) => Err(envelope),
            offer @ Offer::Waiting(_) => Ok(cell.settle(offer).addressed_to(self.recipient())),
            offer => Ok(cell.settle(offer)),
        }
    }

    /// Sends the request that `request` makes from a [`Reply`]. Awaiting the result waits for the answer, for
    /// [5 seconds](crate::ASK_TIMEOUT) at most.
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
        let (reply, answer) = Reply::channel();
        Ask::new(self.recipient(), self.send(request(reply)), answer)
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

/// A [`Route`] that can also be held without its message type.
trait AnyRoute<M>: Recipient {
    fn send(&self, envelope: Envelope<M>) -> Delivery;
    fn is_named(&self) -> bool;
}

struct Routed<R, M> {
    route: R,
    is_named: bool,
    message: PhantomData<fn(M)>,
}

impl<M, R: Route<M>> AnyRoute<M> for Routed<R, M> {
    fn send(&self, envelope: Envelope<M>) -> Delivery {
        self.route.send(envelope)
    }

    fn is_named(&self) -> bool {
        self.is_named
    }
}

impl<M, R: Route<M>> Recipient for Routed<R, M> {
    fn system(&self) -> &System {
        self.route.system()
    }

    fn into_pid(self: Arc<Self>) -> Pid {
        self.route.pid()
    }

    fn message_type_name(&self) -> &'static str {
        type_name::<M>()
    }

    fn is_on_only_thread(&self) -> bool {
        false
    }
}

impl<M: Send + 'static> Recipient for Cell<M> {
    fn system(&self) -> &System {
        &self.system
    }

    fn into_pid(self: Arc<Self>) -> Pid {
        Pid(self)
    }

    fn message_type_name(&self) -> &'static str {
        type_name::<M>()
    }

    fn is_on_only_thread(&self) -> bool {
        self.system.has_one_thread()
    }
}
