//! What the remote calls for nodes whose names start with `protoactor://`.

use std::sync::{Arc, Weak};

use futures_util::future::BoxFuture;

use super::messages::{About, names};
use super::outgoing::Outgoing;
use super::{ProtoActor, SCHEME, Shared, messages};
use crate::remote::network::Credentials;
use crate::remote::packet::Signal;
use crate::remote::seam::SecondWire;
use crate::remote::{ActorId, Block, Name, Node, Packet, Payload, Remote, RemoteSpawnError, ReplyTo, Stream};
use crate::{AskError, Delivery, SendError};

/// The remote holds this, so it must not hold the remote.
pub(super) struct Plug {
    node: Weak<Node>,
    shared: Arc<Shared>,
}

impl Plug {
    pub(super) fn new(wire: &ProtoActor) -> Self {
        Self { node: Arc::downgrade(&wire.remote.0), shared: wire.shared.clone() }
    }

    fn wire(&self) -> ProtoActor {
        let remote = Remote(self.node.upgrade().expect("only the remote calls its second wire"));
        ProtoActor { remote, shared: self.shared.clone() }
    }
}

impl SecondWire for Plug {
    fn carries(&self, node: &str) -> bool {
        node.starts_with(SCHEME)
    }

    fn accept(&self, stream: Box<dyn Stream>, credentials: Credentials) {
        self.wire().accept(stream, credentials);
    }

    fn send(&self, node: &Name, packet: Packet) -> Delivery {
        self.wire().send(node, packet)
    }

    fn answer(&self, to: ReplyTo, answer: Result<Payload, AskError>) {
        let payload = match answer {
            Ok(payload) => payload,
            // A dead letter tells the asker that it may try again. Proto.Actor has no word for a request that may have
            // been handled: it lets the asker time out.
            Err(AskError::Undelivered(reason)) if reason != SendError::ConnectionLost => {
                messages::payload(names::DEAD_LETTER, &About { pid: None })
            }
            Err(_) => return,
        };
        self.wire().answer(to, payload);
    }

    fn signal(&self, node: &Name, signal: Signal) {
        self.wire().post(node, Outgoing::Signal(signal)).ok();
    }

    fn spawn(
        &self,
        node: &Name,
        kind: &str,
        name: Option<&str>,
    ) -> BoxFuture<'static, Result<ActorId, RemoteSpawnError>> {
        let request = messages::ActorPidRequest { name: name.unwrap_or_default().into(), kind: kind.into() };
        Box::pin(self.wire().spawn_on(node.clone(), request))
    }

    fn block(&self, block: &Block) {
        self.wire().enforce(block);
    }

    fn unflushed(&self) -> Vec<Name> {
        self.wire().unflushed()
    }

    fn shutdown(&self) -> BoxFuture<'static, ()> {
        Box::pin(self.wire().shut_down())
    }
}
