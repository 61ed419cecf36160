//! Nodes that form a cluster, and virtual actors that live in it.
//!
//! A *virtual actor* is named by a kind and an identity, such as `account` and `alice`. Nobody spawns it: the first
//! message *activates* it on some member, and it stops when it is idle. When its member dies or leaves, the next
//! message activates it on another. Its [address](Cluster::address) stays the same throughout.
//!
//! ```
//! use quorate_actor::cluster::{Cluster, Kind, providers};
//! use quorate_actor::remote::{Protocol, Remote};
//! use quorate_actor::{Actor, Context, Failure, Reply, System};
//!
//! struct Counter(u64);
//!
//! #[derive(Protocol)]
//! enum Count {
//!     Next(Reply<u64>),
//! }
//!
//! impl Actor for Counter {
//!     type Message = Count;
//!
//!     async fn receive(&mut self, _: &mut Context<Self>, Count::Next(reply): Count) -> Result<(), Failure> {
//!         self.0 += 1;
//!         reply.send(self.0);
//!         Ok(())
//!     }
//! }
//!
//! # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let remote = Remote::builder(&System::new()).listen("127.0.0.1:0").start().await?;
//! let cluster = Cluster::builder(&remote, providers::Test::new()).kind(Kind::new("counter", |_| Counter(0))).start().await?;
//!
//! let visitors = cluster.address("counter", "visitors");
//! assert_eq!(visitors.ask(Count::Next).await?, 1);
//! cluster.leave().await?;
//! # Ok(()) }
//! ```
//!
//! # At most one activation
//!
//! A member runs virtual actors only while it holds a *lease*, which it renews by reading the list of members from its
//! [provider](providers). A member that is cut off loses its lease and kills its activations. The others wait for that
//! lease to end before they take over.
//!
//! If the provider is down for all members, nobody takes over. Busy actors are then suspended, with their children and
//! futures, and finish their work when it is back. No message is lost, and the time-outs of their asks start anew.
//! Other timers run on. So an ask from outside a virtual actor may time out, and its request is still handled afterwards.
//!
//! A process that is frozen can't kill anything, and may wake in the middle of a handler. So each activation also has
//! an [`Epoch`], and [persistence](crate::persistence) refuses the writes of an activation that has a successor.
//!
//! This holds during partitions with the [consul](providers) provider. With support nodes it is weaker;
//! [`providers::SupportNode`] says how.
//!
//! # State
//!
//! State does not move with an actor: each activation starts anew. Keep what must last in a
//! [journal](crate::persistence) that all members reach.
//!
//! # Moves and failures
//!
//! Messages outlive an activation. When it moves, stops, fails for good or is killed, the next one gets its stash and its
//! mailbox, in order and before all later messages. Requests among them are still answered. Timers don't move, and
//! `#[protocol(local)]` messages become dead letters. What `started` sends to [its own address](crate::Context::address) does
//! not move either, but what a handler sends there does. So drive a loop with a timer, or each move would add one.
//!
//! The actors of an evicted member go on elsewhere. If its process lives, it passes their tells on when it reaches the
//! cluster again, so those can come after later ones. Their asks fail.
//!
//! | if an actor | then |
//! |---|---|
//! | has to move | it works on for the [hand-over time-out](ClusterBuilder::handover_timeout). New messages to its virtual address wait for its successor, so it must not await a request to itself |
//! | fails on a message | only that message is lost, also beyond the [limit on restarts](crate::Strategy::limit) |
//! | fails to start | asks fail with [`AskError::Activation`](crate::AskError::Activation), which has the cause: after a second of tries, or when a [strategy](crate::Props::supervised) of your own gives up. Tells wait while it is tried again, for an hour or the [hold time-out](ClusterBuilder::hold_timeout) if that is longer. So do the asks of virtual actors, if its journal is to blame |
//! | is busy while the provider is down | it is suspended, and goes on afterwards |
//! | can't reach its journal | the write [waits](crate::persistence#when-a-write-fails), and so do its messages |
//! | hangs | it is replaced after the [hang time-out](Kind::hang_timeout). Any member can [kill](Pid::kill) it sooner |
//! | is fenced off by its journal | it is replaced by an activation with a [higher epoch](Membership::raise_epoch) |
//!
//! Members may leave all at once. One host of each kind then takes over from the others, and works off all messages. If
//! members host different kinds, stop those that send first: a kind whose last host has left can't be reached.
//!
//! To change the provider, stop the cluster, and start it with the new one and the same journal. Don't run both
//! clusters at once: the journal stays consistent, but they would keep taking the actors from each other.
//!
//! # On top of virtual actors
//!
//! | to | see |
//! |---|---|
//! | call them through a trait | [`mod@grain`] |
//! | send one message to many | [`pubsub`] |
//! | have one actor that always runs | [`ClusterBuilder::singleton`] |
//! | wake one at a set time, also after a restart | [`reminders`] |

mod address;
mod builder;
pub mod gossip;
pub mod grain;
mod host;
mod kind;
pub mod membership;
mod placement;
pub mod providers;
pub mod pubsub;
pub mod reminders;
mod singleton;
mod summary;

use std::fmt;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
pub use quorate_actor_macros::grain;
use tokio::sync::oneshot;

use self::address::Virtual;
pub use self::builder::ClusterBuilder;
use self::host::homes::{identity_in, kind_in, name_of};
use self::host::{ACTIVATE, Host};
pub use self::kind::{Activation, Kind};
use self::membership::{Member, Membership, MembershipError};
pub use self::placement::{LocalAffinity, Placement, Placing};
use crate::address::Address;
use crate::delivery::Delivery;
use crate::epoch::Epoch;
use crate::lock;
use crate::pid::Pid;
use crate::remote::{ANY_INCARNATION, Format, Name, Packet, Payload, Protocol, Remote};
use crate::system::{System, Task};

/// This node as a member of a cluster. It is cheap to clone.
///
/// Call [`leave`](Self::leave) before the process ends. Otherwise the others take it for dead, and its virtual actors
/// are unavailable for a few seconds. Leave first, and shut the system and the node down afterwards.
/// [`System::shutdown`] leaves too, but only within its own time-out. A member whose node has shut down can't leave; it
/// ends with its lease.
#[derive(Clone)]
pub struct Cluster(Arc<Shared>);

struct Shared {
    host: Arc<Host>,
    membership: Membership,
    subscribers: Arc<pubsub::Subscribers>,
    /// The guards of its tasks and services. `None` once it has left.
    duties: Mutex<Option<Vec<Box<dyn Send>>>>,
}

/// A virtual actor that runs on this member.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ActivationStatus {
    /// The name of its kind.
    pub kind: String,
    /// Its identity within the kind.
    pub identity: String,
    /// Its fencing token.
    pub epoch: Epoch,
    /// The local actor. Its [status](Pid::status) has the length of its mailbox.
    pub pid: Pid,
}

impl Cluster {
    /// The address of a virtual actor. Making it costs no message, and activates nothing.
    ///
    /// `M` must be the message type of the kind, or one with the same names on the wire. Messages are always encoded,
    /// so they behave the same wherever the actor runs. While the actor moves or its member is down, they
    /// [wait](ClusterBuilder::hold_timeout). If no member hosts the kind, they fail with
    /// [`SendError::NoRoute`](crate::SendError::NoRoute). An ask has the view read first, so it finds a host that has
    /// just joined.
    ///
    /// Kind and identity may have 1,014 bytes together, where each `/` or `%` counts as three. Beyond that, messages
    /// fail with [`SendError::TooLarge`](crate::SendError::TooLarge). So do those over the node's
    /// [size limit](crate::remote::Settings::message_bytes_max), even if the actor runs on this member.
    ///
    /// Stopping or poisoning its [pid](Address::pid) poisons the current activation, if there is one. Killing it overtakes
    /// all messages and interrupts the handler; the mailbox goes to the next activation. A watch on it never fires, since
    /// a virtual actor never ends.
    pub fn address<M: Protocol>(&self, kind: &str, identity: &str) -> Address<M> {
        Address::from_named_route(Virtual { name: name_of(kind, identity), cluster: self.clone() })
    }

    /// Sends a virtual actor a message that is encoded already. The packet's own target is ignored.
    pub fn send_packet(&self, kind: &str, identity: &str, packet: Packet) -> Delivery {
        self.0.host.send(Packet { target: name_of(kind, identity), incarnation: ANY_INCARNATION, ..packet })
    }

    /// Activates a virtual actor without a message, unless it is active.
    pub fn activate(&self, kind: &str, identity: &str) -> Delivery {
        let payload = Payload { type_name: Name::from_static(ACTIVATE), format: Format::Protobuf, body: Bytes::new() };
        self.0.host.send(Packet::new(name_of(kind, identity), payload))
    }

    /// The member that decides where a virtual actor runs. Unless its kind has a [`Placement`], it runs there. `None`
    /// if no member hosts the kind.
    pub fn home(&self, kind: &str, identity: &str) -> Option<Member> {
        self.0.host.home(&name_of(kind, identity))
    }

    /// The virtual actors that run on this member, by kind and identity. Those that are suspended, because the member
    /// has no lease, are left out.
    pub fn activations(&self) -> Vec<ActivationStatus> {
        let status = |(name, pid, epoch): (Name, Pid, Epoch)| ActivationStatus {
            kind: kind_in(&name).to_owned(),
            identity: identity_in(&name).into_owned(),
            epoch,
            pid,
        };
        let mut all: Vec<_> = self.0.host.activations().into_iter().map(status).collect();
        all.sort_unstable_by(|one, other| (&one.kind, &one.identity).cmp(&(&other.kind, &other.identity)));
        all
    }

    /// The kinds that this member hosts.
    pub fn kinds(&self) -> Vec<String> {
        self.membership().me().kinds
    }

    /// The members, and this one's place among them.
    pub fn membership(&self) -> &Membership {
        &self.0.membership
    }

    /// This member's node.
    pub fn remote(&self) -> &Remote {
        self.membership().remote()
    }

    /// This member's system.
    pub fn system(&self) -> &System {
        self.remote().system()
    }

    /// Hands this member's virtual actors over to the others, with their mailboxes and stashes, and leaves. Actors that no
    /// other member can host work off their mailboxes here, and can reach each other while their work shrinks. If it
    /// stands still for a hand-over time-out, or they only pass messages on for 20 seconds, that ends. A leave takes at least half a lease, since it passes on the
    /// messages of members that have not noticed yet. The node and the system go on running.
    ///
    /// A handler may hold it up for 20 seconds, or 5 in a shutdown, and is then killed. A longer
    /// [hand-over time-out](ClusterBuilder::handover_timeout) extends both. It waits just as long for the answers to
    /// the [`reminders`] that this member has sent.
    ///
    /// Leaving goes on if this future is dropped. A virtual actor that calls it should not await it.
    ///
    /// # Errors
    /// [`MembershipError::Lost`] if a message was neither handled nor handed over: a handler [hung](Kind::hang_timeout), a
    /// journal stayed away, a future or a child had to be cancelled, a connection broke, or nobody could take a stash.
    /// So too if a virtual actor fails with an [`AskError`](crate::AskError) meanwhile, or sends to a kind whose last
    /// host has stopped taking messages. Later calls return it too.
    ///
    /// [`MembershipError::TimedOut`] if the provider can't be reached. The virtual actors are stopped all the same, and the
    /// others evict this member.
    pub fn leave(&self) -> impl Future<Output = Result<(), MembershipError>> + Send + use<> {
        let cluster = self.clone();
        let (sender, outcome) = oneshot::channel();
        self.system().spawn_task(async move { drop(sender.send(cluster.hand_over_and_leave().await)) });
        async {
            outcome.await.unwrap_or_else(|_| Err(MembershipError::Invalid("the runtime has shut down".to_owned())))
        }
    }

    async fn hand_over_and_leave(&self) -> Result<(), MembershipError> {
        let Shared { host, membership, duties, .. } = &*self.0;
        let has_left = lock(duties).is_none();
        let left = if has_left { Ok(()) } else { host.leave(membership).await };
        let _ended = lock(duties).take();
        host.losses().and(left)
    }

    /// A member and its kinds hold each other, so only an end frees them. Dropping the result cancels this.
    fn end_with_system_or_node(&self) -> impl Send + use<> {
        let member = Arc::downgrade(&self.0);
        let hook = self.system().on_shutdown(move || {
            let leave = member.upgrade().map(|shared| Self(shared).leave());
            Box::pin(async {
                let Some(leave) = leave else { return Ok(()) };
                leave.await.map_err(|error| error.to_string())
            })
        });
        // The node drops its tasks when it shuts down.
        let member = Arc::downgrade(&self.0);
        let (mut running, has_shut_down) = oneshot::channel::<()>();
        self.remote().spawn_task(async move { running.closed().await });
        Task::from(self.system().spawn_task(async move {
            let _ = has_shut_down.await;
            drop(hook);
            let Some(shared) = member.upgrade() else { return };
            shared.host.expire().await;
            let _ended = lock(&shared.duties).take();
        }))
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Cluster").field(&self.membership().me().id).finish()
    }
}
