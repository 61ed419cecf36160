//! Actors, their [`Props`] and their [`Context`].
//!
//! The three types are here. What they can do is in the modules below: `props` and `spawn` make actors, `context` and
//! `later` are what a handler calls, `run` is an actor's task, and `lifecycle` is all in it but plain messages.

mod context;
mod extras;
pub(crate) mod keeper;
mod later;
mod lifecycle;
pub mod middleware;
mod props;
mod run;
mod spawn;
mod winding_down;

use std::future::ready;
use std::sync::Arc;

pub use self::context::StashFull;
use self::extras::Extras;
use self::props::Options;
use crate::cell::Cell;
use crate::envelope::Label;
use crate::failure::Failure;
use crate::mailbox::inbox::Batch;
use crate::pid::{Pid, Terminated};
use crate::supervision::Directive;

/// State that handles one message at a time.
///
/// Only [`receive`](Self::receive) is required. All methods may be written as `async fn`. An error or a panic in any of
/// them is a [`Failure`] of this actor and of nothing else; its [`Strategy`](crate::Strategy) decides what follows.
///
/// ```
/// use quorate_actor::{Actor, Context, Failure, Reply};
///
/// #[derive(Default)]
/// struct Counter(u64);
///
/// enum Count {
///     Add(u64),
///     Get(Reply<u64>),
/// }
///
/// impl Actor for Counter {
///     type Message = Count;
///
///     async fn receive(&mut self, _: &mut Context<Self>, message: Count) -> Result<(), Failure> {
///         match message {
///             Count::Add(number) => self.0 += number,
///             Count::Get(reply) => reply.send(self.0),
///         }
///         Ok(())
///     }
/// }
/// ```
///
/// # Lifecycle
///
/// ```text
/// started ─▶ receive, terminated, timed_out … ─▶ stopping ─▶ (its children stop) ─▶ stopped
///    ▲                 │ fails
///    └─ new state ◀─ (its children stop) ◀─ restarting
/// ```
#[expect(unused_variables, reason = "the names of the parameters are documentation")]
pub trait Actor: Sized + Send + 'static {
    /// What it handles. Several kinds of message are the variants of an enum.
    type Message: Send + 'static;

    /// Handles a message. The next one waits until this returns.
    fn receive(
        &mut self,
        cx: &mut Context<Self>,
        message: Self::Message,
    ) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Called before the first message, and again on the new state after each restart.
    fn started(&mut self, cx: &mut Context<Self>) -> impl Future<Output = Result<(), Failure>> + Send {
        ready(Ok(()))
    }

    /// Called when it begins to stop. Its mailbox is closed, and its children still run.
    fn stopping(&mut self, cx: &mut Context<Self>) -> impl Future<Output = Result<(), Failure>> + Send {
        ready(Ok(()))
    }

    /// Called last, when its children have stopped.
    fn stopped(&mut self, cx: &mut Context<Self>) -> impl Future<Output = Result<(), Failure>> + Send {
        ready(Ok(()))
    }

    /// Called on the old state before a restart, in place of `stopping` and `stopped`.
    fn restarting(
        &mut self,
        cx: &mut Context<Self>,
        failure: &Failure,
    ) -> impl Future<Output = Result<(), Failure>> + Send {
        ready(Ok(()))
    }

    /// Called when a child or a [watched](Context::watch) actor has ended. This comes after the messages that it
    /// had sent to this actor, also from another node.
    fn terminated(
        &mut self,
        cx: &mut Context<Self>,
        terminated: Terminated,
    ) -> impl Future<Output = Result<(), Failure>> + Send {
        ready(Ok(()))
    }

    /// Called when no message has come for the [receive time-out](Context::set_receive_timeout).
    fn timed_out(&mut self, cx: &mut Context<Self>) -> impl Future<Output = Result<(), Failure>> + Send {
        ready(Ok(()))
    }

    /// Decides about a failed child whose strategy is [`decided_by_parent`](crate::Strategy::decided_by_parent).
    fn supervise(
        &mut self,
        cx: &mut Context<Self>,
        child: &Pid,
        failure: &Failure,
    ) -> impl Future<Output = Directive> + Send {
        ready(Directive::Restart)
    }

    /// Whether a message counts as activity. One that does not, such as a tick, puts off neither the receive time-out
    /// nor passivation.
    fn is_activity(message: &Self::Message) -> bool {
        true
    }
}

/// How to make an actor, and how to run it. It is cheap to clone, and can be spawned many times.
///
/// ```
/// # use std::time::Duration;
/// # use quorate_actor::*;
/// # struct Worker { name: String }
/// # impl Actor for Worker {
/// #     type Message = ();
/// #     async fn receive(&mut self, _: &mut Context<Self>, _: ()) -> Result<(), Failure> { Ok(()) }
/// # }
/// let props = Props::new(|| Worker { name: "Ada".into() })
///     .mailbox(Mailbox::bounded(64, Overflow::Fail))
///     .supervised(Strategy::one_for_one().limit(3, Duration::from_secs(60)));
/// ```
#[must_use]
pub struct Props<A: Actor> {
    produce: Arc<dyn Fn() -> A + Send + Sync>,
    /// `None` for the defaults.
    options: Option<Arc<Options<A>>>,
}

/// What an actor can do from inside: send as itself, spawn and watch others, wait without blocking, stop.
pub struct Context<A: Actor> {
    cell: Arc<Cell<A::Message>>,
    props: Props<A>,
    /// That of the message being handled.
    label: Label,
    batch: Batch<A::Message>,
    extras: Option<Box<Extras<A>>>,
}

impl<A: Actor> Context<A> {
    fn extras(&mut self) -> &mut Extras<A> {
        self.extras.get_or_insert_default()
    }

    fn options(&self) -> Option<&Options<A>> {
        self.props.options.as_deref()
    }
}
