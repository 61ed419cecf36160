//! A network in memory. All tests share it, and each listener gets an address of its own.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Mutex;

use quorate_actor::System;
use quorate_actor::remote::{Listener, Network, Pending, Remote, Stream};
use tokio::io::duplex;
use tokio::sync::mpsc;

use super::network::{BUFFER_BYTES, Port};

static PORTS: Mutex<BTreeMap<String, mpsc::UnboundedSender<Box<dyn Stream>>>> = Mutex::new(BTreeMap::new());

/// Starts a node on this network.
pub(crate) async fn node(system: &System) -> Remote {
    node_partitioned_from(system, Vec::new()).await
}

/// Starts a node whose dials to these nodes get no answer.
pub(crate) async fn node_partitioned_from(system: &System, unreachable: Vec<String>) -> Remote {
    Remote::builder(system).network(Pipes { unreachable }).listen("node:0").start().await.unwrap()
}

struct Pipes {
    unreachable: Vec<String>,
}

impl Network for Pipes {
    fn connect(&self, node: &str) -> Pending<'static, Box<dyn Stream>> {
        if self.unreachable.iter().any(|it| it == node) {
            return Box::pin(std::future::pending());
        }
        let (ours, theirs) = duplex(BUFFER_BYTES);
        let accepted = PORTS.lock().unwrap().get(node).and_then(|port| port.send(Box::new(theirs)).ok());
        let stream = accepted.map(|()| Box::new(ours) as Box<dyn Stream>).ok_or(ErrorKind::ConnectionRefused.into());
        Box::pin(async { stream })
    }

    fn listen(&self, _: &str) -> Pending<'static, Box<dyn Listener>> {
        let (mut ports, (port, callers)) = (PORTS.lock().unwrap(), mpsc::unbounded_channel());
        let address = format!("node:{}", ports.len() + 1);
        ports.insert(address.clone(), port);
        let listener: Box<dyn Listener> = Box::new(Port { address, callers });
        Box::pin(async { Ok(listener) })
    }
}
