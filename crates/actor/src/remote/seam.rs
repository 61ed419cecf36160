//! Where a second wire plugs in. It carries the same packets, answers and signals to the nodes that it claims.
//!
//! What arrives on it goes to the methods that the native endpoints call too: [`Remote::deliver`],
//! [`Remote::answered_by_peer`], [`Remote::signalled`] and [`Remote::spawn_kind`]. When it loses a peer, it calls
//! [`Remote::fail_asks_except`] and [`Remote::end_watches_except`].

#![cfg_attr(not(feature = "protoactor"), allow(dead_code, reason = "only that feature has a second wire"))]

use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::Remote;
use super::blocks::Block;
use super::codec::Payload;
use super::name::{ActorId, Name};
use super::network::{Credentials, Stream};
use super::packet::{Packet, ReplyTo, Signal};
use super::spawn::RemoteSpawnError;
use crate::{AskError, Delivery};

/// Another protocol between nodes. It reports each message that it drops, with [`Remote::refuse`].
pub(crate) trait SecondWire: Send + Sync + 'static {
    /// Whether this node is reached through it.
    fn carries(&self, node: &str) -> bool;
    /// Takes a connection to the node's port that starts like HTTP/2. TLS is done, and no byte is missing.
    fn accept(&self, stream: Box<dyn Stream>, credentials: Credentials);
    /// Sends a packet. One whose type name is [`POISON`](super::packet::POISON) poisons its target.
    fn send(&self, node: &Name, packet: Packet) -> Delivery;
    /// Answers an asker on one of its nodes.
    fn answer(&self, to: ReplyTo, answer: Result<Payload, AskError>);
    /// Sends a signal.
    fn signal(&self, node: &Name, signal: Signal);
    /// Spawns an actor of a kind that the node has registered.
    fn spawn(
        &self,
        node: &Name,
        kind: &str,
        name: Option<&str>,
    ) -> BoxFuture<'static, Result<ActorId, RemoteSpawnError>>;
    /// One of its nodes has been blocked.
    fn block(&self, block: &Block);
    /// The nodes for which something is queued.
    fn unflushed(&self) -> Vec<Name>;
    /// Sends what is queued, and ends its connections.
    fn shutdown(&self) -> BoxFuture<'static, ()>;
}

impl Remote {
    /// Plugs the second wire in. There is only one: a later call changes nothing and returns false.
    pub(crate) fn plug(&self, wire: Arc<dyn SecondWire>) -> bool {
        self.0.second_wire.set(wire).is_ok()
    }

    /// The second wire, if it is the way to this node.
    pub(super) fn second_wire(&self, node: &str) -> Option<&dyn SecondWire> {
        self.0.second_wire.get().map(Arc::as_ref).filter(|wire| wire.carries(node))
    }
}
