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
//! An actor that has to move is [poisoned](Pid::poison), and new messages wait for its successor. So it must not depend
//! on further messages: what is left in its stash becomes dead letters, and a request to itself times out.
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
use tokio::time::{sleep, timeout};

use self::address::Virtual;
pub use self::builder::ClusterBuilder;
use self::host::homes::{identity_in, kind_in, name_of};
use self::host::{ACTIVATE, Host, Limits};
pub use self::kind::{Activation, Kind};
use self::membership::{Member, Membership, MembershipError};
pub use self::placement::{LocalAffinity, Placement, Placing};
use crate::address::Address;
use crate::delivery::Delivery;
use crate::epoch::Epoch;
use crate::lock;
use crate::pid::Pid;
use crate::remote::{ANY_INCARNATION, Format, Name, Packet, Payload, Protocol, Remote, Serving};
use crate::system::{System, Task};

/// This node as a member of a cluster. It is cheap to clone.
///
/// Call [`leave`](Self::leave) before the process ends. Otherwise the others take it for dead, and its virtual actors
/// are unavailable for a few seconds. Leave first, and shut the system and the node down afterwards: a member needs its
/// node in order to leave, and its memory is only freed when it has left.
#[derive(Clone)]
pub struct Cluster(Arc<Shared>);

struct Shared {
    host: Arc<Host>,
    membership: Membership,
    limits: Limits,
    subscribers: Arc<pubsub::Subscribers>,
    /// `None` once it has left.
    duties: Mutex<Option<Duties>>,
}

/// What ends when the member leaves.
struct Duties {
    _tasks: Vec<Task>,
    _serving: [Serving; 2],
    /// What topics, singletons and reminders run.
    _services: Vec<Box<dyn Send>>,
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
    /// [`SendError::NoRoute`](crate::SendError::NoRoute).
    ///
    /// Kind and identity may have 1,014 bytes together, where each `/` or `%` counts as three. Beyond that, messages
    /// fail with [`SendError::TooLarge`](crate::SendError::TooLarge). So do those over the node's
    /// [size limit](crate::remote::Settings::message_bytes_max), even if the actor runs on this member.
    ///
    /// Stopping, poisoning or killing its [pid](Address::pid) poisons the current activation, if there is one. A watch
    /// on it never fires, since a virtual actor never ends.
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

    /// The virtual actors that run on this member, by kind and identity.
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

    /// Hands this member's virtual actors over to the others, and leaves. No message is lost, unless an actor exceeds
    /// the [hand-over time-out](ClusterBuilder::handover_timeout). It takes at least half a lease, since it passes on
    /// the messages of members that have not noticed yet. The node and the system go on running.
    ///
    /// Leaving goes on if this future is dropped. A virtual actor that calls it should not await it.
    ///
    /// # Errors
    /// If the provider can't be reached. The virtual actors are stopped all the same, and the others evict this member.
    pub fn leave(&self) -> impl Future<Output = Result<(), MembershipError>> + Send + use<> {
        let (cluster, (sender, outcome)) = (self.clone(), oneshot::channel());
        self.system().spawn_task(async move { drop(sender.send(cluster.hand_over_and_leave().await)) });
        async {
            outcome.await.unwrap_or_else(|_| Err(MembershipError::Invalid("the runtime has shut down".to_owned())))
        }
    }

    async fn hand_over_and_leave(&self) -> Result<(), MembershipError> {
        let Shared { host, membership, limits, duties, .. } = &*self.0;
        if lock(duties).is_none() {
            return Ok(());
        }
        let begun = membership.begin_leave().await;
        if begun.is_ok() {
            drop(timeout(limits.handover_timeout, host.emptied()).await);
        }
        // Nothing may run once the view lacks this member: the others don't wait for its lease.
        host.close().await;
        sleep(membership.lease() / 2).await;
        drop(timeout(limits.hold_timeout, host.flushed()).await);
        let left = membership.leave().await;
        host.stop_holding();
        lock(duties).take();
        begun.and(left)
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Cluster").field(&self.membership().me().id).finish()
    }
}
