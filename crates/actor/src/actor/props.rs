//! The settings of an actor.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::keeper::Keeper;
use super::middleware::{Outgoing, ReceiveMiddleware, SendMiddleware};
use super::{Actor, Props};
use crate::epoch::Epoch;
use crate::gate::Gate;
use crate::mailbox::Mailbox;
use crate::supervision::Strategy;

/// As many as the default mailbox holds.
pub(super) const STASH_DEFAULT: usize = 1_024;
/// Long enough for a child to finish a message or an `ask`, short enough that one that hangs is no outage.
pub(super) const CHILD_STOP_TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);

pub(super) struct Options<A: Actor> {
    pub(super) mailbox: Mailbox<A::Message>,
    pub(super) stash_capacity: usize,
    pub(super) strategy: Option<Strategy>,
    pub(super) strategy_of_children: Option<Strategy>,
    pub(super) child_stop_timeout: Duration,
    pub(super) passivate_after: Option<Duration>,
    pub(super) on_receive: Vec<Arc<dyn ReceiveMiddleware<A>>>,
    pub(super) on_send: Vec<SendMiddleware>,
    pub(super) is_traced: bool,
    pub(super) epoch: Epoch,
    pub(super) keeper: Option<Arc<dyn Keeper<A::Message>>>,
    /// That of the virtual actor which it descends from.
    pub(super) gate: Option<Arc<Gate>>,
}

impl<A: Actor> Default for Options<A> {
    fn default() -> Self {
        Self {
            mailbox: Mailbox::default(),
            stash_capacity: STASH_DEFAULT,
            strategy: None,
            strategy_of_children: None,
            child_stop_timeout: CHILD_STOP_TIMEOUT_DEFAULT,
            passivate_after: None,
            on_receive: Vec::new(),
            on_send: Vec::new(),
            is_traced: false,
            epoch: Epoch::default(),
            keeper: None,
            gate: None,
        }
    }
}

impl<A: Actor> Clone for Options<A> {
    fn clone(&self) -> Self {
        Self {
            strategy: self.strategy.clone(),
            strategy_of_children: self.strategy_of_children.clone(),
            on_receive: self.on_receive.clone(),
            on_send: self.on_send.clone(),
            keeper: self.keeper.clone(),
            gate: self.gate.clone(),
            ..*self
        }
    }
}

impl<A: Actor> Props<A> {
    /// `produce` makes the actor's state: when it starts, and again for each restart.
    pub fn new(produce: impl Fn() -> A + Send + Sync + 'static) -> Self {
        Self { produce: Arc::new(produce), options: None }
    }

    fn with(mut self, change: impl FnOnce(&mut Options<A>)) -> Self {
        change(Arc::make_mut(self.options.get_or_insert_default()));
        self
    }

    /// Sets the size and the order of its mailbox.
    pub fn mailbox(self, mailbox: Mailbox<A::Message>) -> Self {
        self.with(|options| options.mailbox = mailbox)
    }

    /// Sets how many messages it can [stash](super::Context::stash). The default is 1,024.
    pub fn stash_capacity(self, capacity: usize) -> Self {
        self.with(|options| options.stash_capacity = capacity)
    }

    /// Sets what follows when it fails. This comes before what its parent has set for its children.
    pub fn supervised(self, strategy: Strategy) -> Self {
        self.with(|options| options.strategy = Some(strategy))
    }

    /// Sets what follows when one of its children fails.
    pub fn supervising(self, strategy: Strategy) -> Self {
        self.with(|options| options.strategy_of_children = Some(strategy))
    }

    /// Sets how long it waits for its children when it stops or restarts, before it kills them. The default is 10
    /// seconds.
    pub fn child_stop_timeout(self, timeout: Duration) -> Self {
        self.with(|options| options.child_stop_timeout = timeout)
    }

    /// Stops it once it has had nothing to do for this long: no [activity](Actor::is_activity), nothing in its stash,
    /// and no future to re-enter from. No message that it has accepted is lost.
    pub fn passivate_after(self, idle: Duration) -> Self {
        self.with(|options| options.passivate_after = Some(idle))
    }

    /// Adds middleware around [`Actor::receive`]. The one added first is outermost.
    pub fn on_receive(self, middleware: impl ReceiveMiddleware<A>) -> Self {
        self.with(|options| options.on_receive.push(Arc::new(middleware)))
    }

    /// Adds middleware for the messages that it sends through its [`Context`](super::Context). It can change their
    /// headers, or [refuse](Outgoing::refuse) them. The one added first runs first.
    pub fn on_send(self, middleware: impl Fn(&mut Outgoing<'_>) + Send + Sync + 'static) -> Self {
        self.with(|options| options.on_send.push(Arc::new(middleware)))
    }

    /// Handles each message in a `tracing` span named `receive`, a child of the span in which the message was sent.
    /// Across nodes, that takes a [propagator](crate::trace).
    pub fn traced(self) -> Self {
        self.with(|options| options.is_traced = true)
    }

    /// Sets its [`Context::epoch`](super::Context::epoch). A cluster does this for virtual actors; do it yourself if
    /// something else, such as a lock, decides which actor may write.
    pub fn fenced(self, epoch: Epoch) -> Self {
        self.with(|options| options.epoch = epoch)
    }

    pub(super) fn behind(self, gate: Arc<Gate>) -> Self {
        self.with(|options| options.gate = Some(gate))
    }

    #[cfg(feature = "cluster")]
    pub(crate) fn has_strategy(&self) -> bool {
        self.options.as_ref().is_some_and(|options| options.strategy.is_some())
    }

    #[cfg(feature = "cluster")]
    pub(crate) fn kept_by(self, keeper: Arc<dyn Keeper<A::Message>>) -> Self {
        self.with(|options| options.keeper = Some(keeper))
    }
}

impl<A: Actor> Clone for Props<A> {
    fn clone(&self) -> Self {
        Self { produce: self.produce.clone(), options: self.options.clone() }
    }
}

impl<A: Actor> fmt::Debug for Props<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Props<{}>", std::any::type_name::<A>())
    }
}
