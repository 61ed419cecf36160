//! A kind of virtual actor: how to make one for an identity.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::Cluster;
use super::host::homes::{identity_in, kind_in};
use super::host::{HangLimit, Spawn, inlet};
use super::placement::Placement;
use crate::actor::{Actor, Props};
use crate::epoch::Epoch;
use crate::remote::{Name, Protocol};

/// Long enough to span a user's pauses, short enough that memory follows the load.
const PASSIVATE_AFTER_DEFAULT: Duration = Duration::from_secs(120);
/// A kill loses a message, so this is well above the usual time-outs of databases and HTTP clients.
pub(super) const HANG_TIMEOUT_DEFAULT: Duration = Duration::from_secs(120);
/// How often the default starts anew for a handler that keeps running. That makes an hour, and ends an endless loop.
const HANG_EXTENSIONS_DEFAULT: u32 = 29;

type Produce<A> = Arc<dyn Fn(&Activation) -> A + Send + Sync>;
type Configure<A> = Box<dyn Fn(Props<A>) -> Props<A> + Send + Sync>;

/// A kind of virtual actor that a member hosts. Each identity of the kind is one actor.
///
/// ```
/// # use std::time::Duration;
/// # use quorate_actor::{Actor, Context, Failure, Mailbox, Overflow};
/// # use quorate_actor::remote::Protocol;
/// use quorate_actor::cluster::Kind;
///
/// struct Room { name: String }
/// # #[derive(Protocol)] enum Chat { Say(String) }
/// # impl Actor for Room {
/// #     type Message = Chat;
/// #     async fn receive(&mut self, _: &mut Context<Self>, _: Chat) -> Result<(), Failure> { Ok(()) }
/// # }
///
/// let rooms = Kind::new("room", |activation| Room { name: activation.identity().to_owned() })
///     .props(|props| props.mailbox(Mailbox::bounded(100, Overflow::DropOldest)))
///     .passivate_after(Duration::from_secs(600));
/// ```
#[must_use]
pub struct Kind<A: Actor> {
    pub(super) name: String,
    pub(super) placement: Option<Arc<dyn Placement>>,
    /// The only identities that it has; `None` for any.
    pub(super) identities: Option<Vec<String>>,
    produce: Produce<A>,
    configure: Configure<A>,
    passivate_after: Option<Duration>,
    hang_limit: HangLimit,
}

/// What a new virtual actor knows about itself.
#[derive(Clone, Debug)]
pub struct Activation {
    name: Name,
    identity: Name,
    epoch: Epoch,
    cluster: Cluster,
}

impl Activation {
    /// The name of its kind.
    pub fn kind(&self) -> &str {
        kind_in(&self.name)
    }

    /// Its identity within the kind.
    pub fn identity(&self) -> &str {
        &self.identity
    }

    /// Its fencing token, the same as [`Context::epoch`](crate::Context::epoch).
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// The cluster, to reach other virtual actors.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }
}

impl<A: Actor<Message: Protocol>> Kind<A> {
    /// `produce` makes an actor's state: when it is activated, and again for each restart. `name` is the same on all
    /// members. It must not be empty, nor contain `/` or `%`.
    pub fn new(name: impl Into<String>, produce: impl Fn(&Activation) -> A + Send + Sync + 'static) -> Self {
        Self {
            name: name.into(),
            placement: None,
            identities: None,
            produce: Arc::new(produce),
            configure: Box::new(|props| props),
            passivate_after: Some(PASSIVATE_AFTER_DEFAULT),
            hang_limit: HangLimit { timeout: HANG_TIMEOUT_DEFAULT, extensions: HANG_EXTENSIONS_DEFAULT },
        }
    }

    /// Sets the mailbox, the supervision and the middleware of its actors. `configure` is called for each activation,
    /// and must not use the cluster. Neither may [spawn middleware](crate::SystemBuilder::on_spawn).
    pub fn props(self, configure: impl Fn(Props<A>) -> Props<A> + Send + Sync + 'static) -> Self {
        let earlier = self.configure;
        Self { configure: Box::new(move |props| configure(earlier(props))), ..self }
    }

    /// Stops an actor that has been idle for this long. Its next message activates it again. The default is 2 minutes.
    pub fn passivate_after(self, idle: Duration) -> Self {
        Self { passivate_after: Some(idle), ..self }
    }

    /// Never stops an actor for being idle.
    pub fn stay_active(self) -> Self {
        Self { passivate_after: None, ..self }
    }

    /// Sets how long a handler or a hook may take; for ever with [`Duration::MAX`].
    ///
    /// By default it gets 2 minutes if it stands still at one `await`. It gets an hour if it keeps running, which means
    /// that it is woken at least twice in every 2 minutes, as by a download or a series of queries.
    ///
    /// An actor that takes longer is killed, and a new activation gets its mailbox and its stash. The message that it
    /// hung on is a dead letter. A handler is left alone until a message waits for it, or the actor has to move. One
    /// that blocks its thread can't be killed.
    ///
    /// The time starts anew with each page of a journal's replay, with each write to it, and while the actor waits in a
    /// write, a `tell` or an `ask`. A member that [leaves](Cluster::leave) has a limit of its own.
    pub fn hang_timeout(self, timeout: Duration) -> Self {
        Self { hang_limit: HangLimit { timeout, extensions: 0 }, ..self }
    }

    /// Chooses where its actors are activated. By default each runs at its home; see [`Placement`].
    pub fn placement(self, placement: impl Placement) -> Self {
        Self { placement: Some(Arc::new(placement)), ..self }
    }

    pub(super) fn into_spawn(self, cluster: Cluster) -> Spawn {
        Box::new(move |name, epoch| {
            let identity = Name::from(&*identity_in(name));
            if self.identities.as_ref().is_some_and(|all| !all.iter().any(|it| identity == it)) {
                return Err(crate::SpawnError::Refused("the kind has no such identity".to_owned()));
            }
            let activation = Activation { name: name.clone(), identity, epoch, cluster: cluster.clone() };
            let produce = self.produce.clone();
            let props =
                self.passivate_after.into_iter().fold(Props::new(move || produce(&activation)), Props::passivate_after);
            let props = crate::failure::caught(|| (self.configure)(props));
            let props = props.map_err(|failure| crate::SpawnError::Refused(failure.to_string()))?;
            inlet::spawn(&cluster, name, epoch, self.hang_limit, props)
        })
    }
}

impl<A: Actor> fmt::Debug for Kind<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Kind").field(&self.name).finish()
    }
}
