//! Code that runs around what actors receive and send.
//!
//! See [`Props::on_receive`](crate::Props::on_receive), [`Props::on_send`](crate::Props::on_send) and, for spawning,
//! [`SystemBuilder::on_spawn`](crate::SystemBuilder::on_spawn). An actor without middleware pays nothing for it.

use std::any::Any;
use std::sync::Arc;

pub use futures_util::future::BoxFuture;

use super::{Actor, Context};
use crate::envelope::Headers;
use crate::failure::Failure;
use crate::pid::Pid;

/// Runs around [`Actor::receive`]. It can look at the message, replace it, drop it, and see or change the outcome.
///
/// ```
/// use quorate_actor::middleware::{BoxFuture, Next, ReceiveMiddleware};
/// use quorate_actor::{Actor, Context, Failure};
///
/// struct Stopwatch;
///
/// impl<A: Actor> ReceiveMiddleware<A> for Stopwatch {
///     fn receive<'a>(
///         &'a self,
///         cx: &'a mut Context<A>,
///         message: A::Message,
///         next: Next<'a, A>,
///     ) -> BoxFuture<'a, Result<(), Failure>> {
///         Box::pin(async move {
///             let began = tokio::time::Instant::now();
///             let outcome = next.run(cx, message).await;
///             println!("{} took {:?}", cx.pid(), began.elapsed());
///             outcome
///         })
///     }
/// }
/// ```
pub trait ReceiveMiddleware<A: Actor>: Send + Sync + 'static {
    /// Handles a message, usually by passing it to `next`.
    fn receive<'a>(
        &'a self,
        cx: &'a mut Context<A>,
        message: A::Message,
        next: Next<'a, A>,
    ) -> BoxFuture<'a, Result<(), Failure>>;
}

/// The rest of the middleware, and the actor.
pub struct Next<'a, A: Actor> {
    pub(super) actor: &'a mut A,
    pub(super) rest: &'a [Arc<dyn ReceiveMiddleware<A>>],
}

impl<'a, A: Actor> Next<'a, A> {
    /// Passes a message on.
    pub fn run<'b>(self, cx: &'b mut Context<A>, message: A::Message) -> BoxFuture<'b, Result<(), Failure>>
    where
        'a: 'b,
    {
        match self.rest {
            [] => Box::pin(self.actor.receive(cx, message)),
            [first, rest @ ..] => first.receive(cx, message, Next { actor: self.actor, rest }),
        }
    }
}

pub(super) type SendMiddleware = Arc<dyn Fn(&mut Outgoing<'_>) + Send + Sync>;

/// A message that an actor is sending, as send middleware sees it.
#[derive(Debug)]
#[non_exhaustive]
pub struct Outgoing<'a> {
    /// Whom it is for.
    pub target: Pid,
    /// The message.
    pub message: &'a dyn Any,
    /// Its headers.
    pub headers: Headers,
    /// The headers of the message that the actor is handling.
    pub incoming: &'a Headers,
    pub(super) is_refused: bool,
}

impl Outgoing<'_> {
    /// Makes it a dead letter. The sender gets [`SendError::Refused`](crate::SendError::Refused).
    pub fn refuse(&mut self) {
        self.is_refused = true;
    }
}

/// Send middleware that copies the headers of the message being handled to each message sent, unless it has its own of
/// that name. Use it as `props.on_send(propagate_headers)`.
pub fn propagate_headers(outgoing: &mut Outgoing<'_>) {
    for (name, value) in outgoing.incoming {
        outgoing.headers.entry(name.clone()).or_insert_with(|| value.clone());
    }
}
