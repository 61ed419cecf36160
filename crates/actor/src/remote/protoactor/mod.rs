//! Talks to programs built on [Proto.Actor](https://proto.actor). Needs the feature `protoactor`.
//!
//! [`ProtoActor`] adds Proto.Actor's wire to a [`Remote`], on the same port. A Go program then sees an ordinary node at
//! that `host:port`. Here, its node is called `protoactor://host:port`, and its actors have ordinary addresses.
//!
//! ```
//! use quorate_actor::remote::protoactor::{self, ProtoActor};
//! use quorate_actor::remote::{Protocol, Remote};
//! use quorate_actor::{Actor, Context, Failure, Props, Reply, System};
//!
//! // `prost-build` writes such types from the .proto file that the Go program uses.
//! #[derive(prost::Message)]
//! struct Text {
//!     #[prost(string, tag = "1")]
//!     text: String,
//! }
//!
//! #[derive(Protocol)]
//! #[protocol(protobuf)]
//! enum Greeting {
//!     #[protocol(name = "demo.Hello", answer = "demo.Welcome")]
//!     Hello(Text, Reply<Text>),
//! }
//!
//! struct Greeter;
//!
//! impl Actor for Greeter {
//!     type Message = Greeting;
//!
//!     async fn receive(&mut self, _: &mut Context<Self>, message: Greeting) -> Result<(), Failure> {
//!         let Greeting::Hello(name, reply) = message;
//!         reply.send(Text { text: format!("hello, {}", name.text) });
//!         Ok(())
//!     }
//! }
//!
//! # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let go = Remote::builder(&System::new()).kind("greeter", Props::new(|| Greeter)).start().await?;
//! # ProtoActor::builder(&go).shared::<Greeting>().start()?;
//! # let go_address = go.node();
//! // Go can spawn greeters here.
//! let remote = Remote::builder(&System::new()).kind("greeter", Props::new(|| Greeter)).start().await?;
//! ProtoActor::builder(&remote).shared::<Greeting>().start()?;
//!
//! // And we can spawn one there.
//! let greeter = remote.spawn(protoactor::node(go_address), "greeter").await?;
//! let answer = greeter.ask(|reply| Greeting::Hello(Text { text: "Go".into() }, reply)).await?;
//! assert_eq!(answer.text, "hello, Go");
//! # remote.shutdown().await; go.shutdown().await;
//! # Ok(()) }
//! ```
//!
//! # Three things to know
//!
//! - **Each side dials the other.** Answers come on a second connection. Both nodes must be reachable at the addresses
//!   that they advertise, and must be named by exactly those.
//! - **Say which types Go has**, with [`Builder::shared`]. A type that it lacks would end the process of an older
//!   protoactor-go. So such a message is never sent: it is a dead letter.
//! - **This wire promises less than ours.** It confirms nothing. When a connection ends, the asks that depend on it
//!   fail and the watches fire, at once. The next message dials again.
//!
//! `docs/compatibility/proto-actor.md` in the repository has the rest.

mod batch;
mod builtin;
mod dial;
mod grpc;
mod link;
mod messages;
mod outgoing;
mod parked;
mod peers;
mod plug;
mod processes;
mod receive;
mod round_trip;
mod serve;
#[cfg(test)]
mod tests;
mod watchers;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex};

use tokio::sync::{Semaphore, watch};

pub use self::batch::Dialect;
pub use self::processes::{CallError, Pattern};
#[doc(hidden)]
pub use self::round_trip::check_round_trip;
use super::{Name, Protocol, Remote};

/// What the names of Proto.Actor's nodes start with.
const SCHEME: &str = "protoactor://";

/// The name here of the Proto.Actor node that advertises this `host:port`.
///
/// ```
/// assert_eq!(quorate_actor::remote::protoactor::node("10.0.0.7:8090"), "protoactor://10.0.0.7:8090");
/// ```
pub fn node(address: &str) -> Name {
    format!("{SCHEME}{address}").into()
}

/// The `host:port` of a node on either wire.
fn address_of(node: &str) -> &str {
    node.strip_prefix(SCHEME).unwrap_or(node)
}

/// Proto.Actor's wire on a [`Remote`]. See the [module](self) for an example.
///
/// It is cheap to clone, and runs until the remote shuts down, whether or not anybody holds it. Messages, watches,
/// spawns and blocks go through the remote. This handle has what only Proto.Actor has.
#[derive(Clone)]
pub struct ProtoActor {
    remote: Remote,
    shared: Arc<Shared>,
}

/// Each table belongs to the file that names its type.
struct Shared {
    options: Options,
    peers: Mutex<peers::Peers>,
    /// Signals that a dialect has been learned, or that a link or a caller has gone.
    peers_changed: watch::Sender<()>,
    watchers: Mutex<watchers::Watchers>,
    connections: Arc<Semaphore>,
}

#[derive(Debug, Default)]
struct Options {
    shared_types: BTreeSet<Name>,
    dialect: Option<Dialect>,
    /// By `host:port`.
    dialects: BTreeMap<Name, Dialect>,
}

/// The settings of a [`ProtoActor`]. Times and sizes are the remote's [`Settings`](super::Settings).
#[derive(Debug)]
#[must_use]
pub struct Builder {
    remote: Remote,
    options: Options,
}

/// The remote has Proto.Actor's wire already.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node has Proto.Actor's wire already")]
pub struct AlreadyStarted;

impl ProtoActor {
    /// Starts the settings of the wire.
    pub fn builder(remote: &Remote) -> Builder {
        Builder { remote: remote.clone(), options: Options::default() }
    }

    /// What Proto.Actor's nodes know this one by, for example in their block lists. It is new with each start.
    pub fn member_id(&self) -> String {
        format!("{:016x}", self.remote.incarnation())
    }
}

impl Builder {
    /// Promises that all Proto.Actor programs that this node talks to have the messages and answers of `M`.
    ///
    /// A node of the [old dialect](Dialect::Old) gets only these protobuf types, and those that it has sent itself.
    /// Everything else is a dead letter, with [`Undecodable`](crate::SendError::Undecodable). A false promise ends
    /// that node's process.
    pub fn shared<M: Protocol>(mut self) -> Self {
        let types = M::message_types().into_iter().flat_map(|it| [it.payload].into_iter().chain(it.answer));
        self.options.shared_types.extend(types.map(|payload| payload.name));
        self
    }

    /// Like [`shared`](Self::shared), for one type, by its full protobuf name.
    pub fn shared_type(mut self, name: impl Into<Name>) -> Self {
        self.options.shared_types.insert(name.into());
        self
    }

    /// Writes this dialect to all nodes. Both are always read.
    ///
    /// By default the dialect of each node is learned from the first batch that it sends. If it has sent none, it is
    /// made to, with a request to an actor that does not exist. That takes a round trip, and shows in its log as one
    /// dead letter. Set the dialect for a node that can't dial this one.
    pub fn dialect(mut self, dialect: Dialect) -> Self {
        self.options.dialect = Some(dialect);
        self
    }

    /// Like [`dialect`](Self::dialect), for one node, and in its place.
    pub fn dialect_of(mut self, node: &str, dialect: Dialect) -> Self {
        self.options.dialects.insert(address_of(node).into(), dialect);
        self
    }

    /// Starts to take and make Proto.Actor's connections.
    pub fn start(self) -> Result<ProtoActor, AlreadyStarted> {
        let shared = Arc::new(Shared {
            options: self.options,
            peers: Mutex::default(),
            peers_changed: watch::Sender::new(()),
            watchers: Mutex::default(),
            connections: Arc::new(Semaphore::new(serve::CONNECTIONS_MAX)),
        });
        let wire = ProtoActor { remote: self.remote, shared };
        if wire.remote.plug(Arc::new(plug::Plug::new(&wire))) { Ok(wire) } else { Err(AlreadyStarted) }
    }
}

impl fmt::Debug for ProtoActor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ProtoActor({})", self.remote.node())
    }
}
