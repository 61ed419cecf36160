//! The running nodes, as clients find them. They change over time.

use std::sync::{Arc, Mutex, MutexGuard};

use quorate_base::Host;
use quorate_base::panics::OrAbort as _;
use quorate_node::Handle;
use quorate_protocol::NodeId;
use tokio::sync::oneshot;

use crate::cluster::Cluster;
use crate::machine::Machine;

/// The running nodes. Clones share them.
#[derive(Clone, Default)]
pub struct Directory(Arc<Mutex<Known>>);

#[derive(Default)]
struct Known {
    running: Vec<Node>,
    /// The identities of all machines, on or off. A replaced one is not among them any more.
    machines: Vec<NodeId>,
}

/// A running node, in one of its lives.
#[derive(Clone)]
pub struct Node {
    pub id: NodeId,
    /// Whether it is a server, and not a client agent.
    pub is_server: bool,
    /// How often its disk was replaced with an older copy.
    pub rewinds: u64,
    pub handle: Handle,
    /// The machine that it runs on.
    host: Host,
}

impl Directory {
    fn lock(&self) -> MutexGuard<'_, Known> {
        self.0.lock().or_abort()
    }

    /// Updates the list to the running nodes of this cluster.
    pub fn update(&self, cluster: &Cluster) {
        let node = |machine: &Machine| {
            let handle = machine.node()?.clone();
            let host = machine.life()?.host.clone();
            Some(Node { id: machine.id, is_server: machine.is_server, rewinds: machine.rewinds, handle, host })
        };
        *self.lock() = Known {
            running: cluster.machines.iter().filter_map(node).collect(),
            machines: cluster.machines.iter().map(|machine| machine.id).collect(),
        };
    }

    /// The running nodes.
    pub fn get(&self) -> Vec<Node> {
        self.lock().running.clone()
    }

    /// Whether a machine still exists, on or off.
    pub fn has(&self, machine: NodeId) -> bool {
        self.lock().machines.contains(&machine)
    }
}

impl Node {
    /// Runs something on the node's machine, as a program there would. `None` if the machine crashes before it is done.
    pub async fn run<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> Option<T> {
        let (mut sender, receiver) = oneshot::channel();
        self.host.spawn(async move {
            // Boxed, because these futures are large.
            let mut work = Box::pin(work);
            tokio::select! {
                biased;
                result = &mut work => drop(sender.send(result)),
                // Nobody is waiting any more.
                () = sender.closed() => {}
            }
        });
        receiver.await.ok()
    }
}
