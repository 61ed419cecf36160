//! A network in memory. A test can cut its connections, silence it, and crash a node without a goodbye.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::{AbortHandle, abortable};
use quorate_actor::System;
use quorate_actor::remote::{Builder, Listener, Network, Pending, Remote, Stream};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, duplex, split};
use tokio::sync::{mpsc, watch};

/// Like a socket's buffer.
pub(super) const BUFFER_BYTES: usize = 64 << 10;

#[derive(Clone)]
pub(crate) struct World {
    state: Arc<Mutex<State>>,
    is_silent: watch::Sender<bool>,
    /// Runs the tasks of the network, which no crash ends.
    system: System,
}

#[derive(Default)]
struct State {
    ports: BTreeMap<String, mpsc::UnboundedSender<Box<dyn Stream>>>,
    connections: Vec<tokio::task::AbortHandle>,
    tasks: BTreeMap<String, Vec<AbortHandle>>,
    latency: Duration,
    last_seed: u64,
}

impl Default for World {
    fn default() -> Self {
        Self { state: Arc::default(), is_silent: watch::Sender::new(false), system: System::new() }
    }
}

impl World {
    /// A new process at this address.
    pub(crate) fn node(&self, address: &'static str) -> Builder {
        let seed = self.change(|state| {
            state.last_seed += 1;
            state.last_seed
        });
        let world = self.clone();
        let system = System::builder().seed(seed).wrap_tasks(move |task| {
            let (task, handle) = abortable(task);
            world.change(|state| state.tasks.entry(address.into()).or_default().push(handle));
            Box::pin(async { task.await.unwrap_or(()) })
        });
        Remote::builder(&system.build()).network(self.clone()).listen(address)
    }

    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        change(&mut self.state.lock().unwrap())
    }

    /// Ends a node's process. Its connections are cut first, so nothing that it does on the way out is heard.
    pub(crate) fn crash(&self, address: &str) {
        self.cut();
        self.change(|state| state.ports.remove(address));
        self.change(|state| state.tasks.remove(address)).iter().flatten().for_each(AbortHandle::abort);
    }

    /// Closes all connections. What is under way is lost.
    pub(crate) fn cut(&self) {
        self.change(|state| state.connections.drain(..).for_each(|task| task.abort()));
    }

    /// Refuses all dials for this long, as a proxy that restarts does.
    pub(crate) async fn refuse_for(&self, time: Duration) {
        let ports = self.change(|state| std::mem::take(&mut state.ports));
        tokio::time::sleep(time).await;
        self.change(|state| state.ports = ports);
    }

    /// Holds back all bytes, without an error.
    pub(crate) fn silence(&self) {
        self.is_silent.send_replace(true);
    }

    pub(crate) fn heal(&self) {
        self.is_silent.send_replace(false);
    }

    pub(crate) fn set_latency(&self, latency: Duration) {
        self.change(|state| state.latency = latency);
    }

    pub(crate) fn open_connections(&self) -> usize {
        self.change(|state| state.connections.iter().filter(|task| !task.is_finished()).count())
    }

    async fn pass(&self, mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) {
        let mut buffer = vec![0; BUFFER_BYTES];
        loop {
            let count = from.read(&mut buffer).await.unwrap_or(0);
            let latency = self.change(|state| state.latency);
            if !latency.is_zero() {
                tokio::time::sleep(latency).await;
            }
            self.is_silent.subscribe().wait_for(|is_silent| !is_silent).await.unwrap();
            if count == 0 || to.write_all(&buffer[..count]).await.is_err() {
                return to.shutdown().await.unwrap_or(());
            }
        }
    }
}

impl Network for World {
    fn connect(&self, node: &str) -> Pending<'static, Box<dyn Stream>> {
        let (world, node) = (self.clone(), node.replace("alias-of-", ""));
        Box::pin(async move {
            let ((ours, near), (far, theirs)) = (duplex(BUFFER_BYTES), duplex(BUFFER_BYTES));
            let port = world.change(|state| state.ports.get(&node).cloned());
            port.and_then(|port| port.send(Box::new(theirs)).ok()).ok_or(ErrorKind::ConnectionRefused)?;
            let (wires, (near, far)) = (world.clone(), (split(near), split(far)));
            let task = world.system.spawn_task(async move {
                futures_util::future::join(wires.pass(near.0, far.1), wires.pass(far.0, near.1)).await;
            });
            world.change(|state| state.connections.push(task));
            Ok(Box::new(ours) as Box<dyn Stream>)
        })
    }

    fn listen(&self, address: &str) -> Pending<'static, Box<dyn Listener>> {
        let (port, callers) = mpsc::unbounded_channel();
        self.change(|state| state.ports.insert(address.into(), port));
        let listener: Box<dyn Listener> = Box::new(Port { address: address.into(), callers });
        Box::pin(async { Ok(listener) })
    }
}

pub(super) struct Port {
    pub(super) address: String,
    pub(super) callers: mpsc::UnboundedReceiver<Box<dyn Stream>>,
}

impl Listener for Port {
    fn address(&self) -> String {
        self.address.clone()
    }

    fn accept(&mut self) -> Pending<'_, Box<dyn Stream>> {
        Box::pin(async { self.callers.recv().await.ok_or(ErrorKind::NotConnected.into()) })
    }
}
