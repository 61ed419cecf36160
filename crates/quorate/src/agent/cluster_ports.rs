//! The ports for other nodes: gossip and the server port.
//!
//! A server that is a cluster of its own needs neither. It runs without them if they are disabled, if a port that
//! nobody configured is taken, or if the address is not one of this machine. Any other agent fails to start then.

use std::future::pending;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::{Arc, Mutex};

use futures_util::future::BoxFuture;
use quorate_base::network::{Accepted, Datagrams, Listener, Stream, WithSource};
use quorate_base::panics::OrAbort as _;
use quorate_base::{Host, Network};

use super::data_directory::{gossip_directory, has_log};
use super::recovery::Recovery;
use quorate_config::Settings;
use quorate_config::settings::{Mode, Openness, PortsNeeded, remembers_members};

/// The host for calls to other nodes, which leave from `bind_addr`. Servers and firewalls know an agent by that address.
pub(super) fn calling_host(settings: &Settings, host: &Host) -> Host {
    let network = WithSource { network: host.network.clone(), source: settings.addresses.nodes.ip() };
    Host { network: Arc::new(network), ..host.clone() }
}

/// How a node reaches others.
pub(super) struct ClusterPorts {
    pub(super) network: Arc<dyn Network>,
    /// Whether this server can work without any other node.
    pub(super) is_self_sufficient: bool,
    /// Why it runs without the ports, if it does.
    pub(super) closed: Option<String>,
}

impl ClusterPorts {
    /// Decides whether the ports are used. Call it once the ports for clients are open, since those take precedence.
    pub(super) fn open(settings: &Settings, host: &Host, directory: &Path) -> anyhow::Result<Self> {
        let ports = Self::choose(settings, &calling_host(settings, host), directory);
        let alone = (settings.openness == Openness::Alone).then_some("it has neither bind_addr nor retry_join");
        if let (Some(reason), Mode::Disk(directory)) = (ports.closed.as_deref().or(alone), &settings.mode) {
            // If the log can't be read, the node's start says why.
            let has_others = Recovery::new(directory).is_ok_and(|recovery| !recovery.plan.dropped.is_empty());
            anyhow::ensure!(
                !has_others,
                "this server is one of several and needs its ports for other nodes, but {reason}"
            );
        }
        Ok(ports)
    }

    fn choose(settings: &Settings, host: &Host, directory: &Path) -> Self {
        let plain = |is_self_sufficient| Self { network: host.network.clone(), is_self_sufficient, closed: None };
        let closed = |reason| Self { network: Arc::new(Closed), is_self_sufficient: true, closed: Some(reason) };
        let (is_gossip_set, is_server_set) = match settings.cluster.ports {
            PortsNeeded::Disabled => return closed("ports.server or ports.serf_lan is disabled".to_owned()),
            PortsNeeded::IfJoined { is_gossip_set, is_server_set }
                if !remembers_members(&*host.disk, &gossip_directory(directory)) =>
            {
                (is_gossip_set, is_server_set)
            }
            PortsNeeded::IfJoined { .. } | PortsNeeded::Always => return plain(false),
        };
        let gossip = settings.addresses.gossip;
        let server = settings.addresses.nodes;
        match Reserved::open(host.network.clone(), gossip, server) {
            Ok(reserved) => Self { network: Arc::new(reserved), ..plain(true) },
            Err((address, error)) => {
                let is_set = if address == gossip { is_gossip_set } else { is_server_set };
                // Without its ports, a new server would form a second cluster beside the one that it should join.
                let is_new = !has_log(host, directory).unwrap_or(false);
                let must_join = is_new && settings.cluster.joins_others();
                if must_join || is_set && error.kind() != io::ErrorKind::AddrNotAvailable {
                    // The node's start fails on it, and says so.
                    return plain(true);
                }
                closed(format!("{address} can't be opened: {error}"))
            }
        }
    }
}

/// A network with the node's sockets opened in advance, so that of two agents that start together one gets all of them.
struct Reserved {
    network: Arc<dyn Network>,
    listeners: Mutex<Vec<(SocketAddr, Box<dyn Listener>)>>,
    datagrams: Mutex<Vec<(SocketAddr, Box<dyn Datagrams>)>>,
}

impl Reserved {
    fn open(
        network: Arc<dyn Network>,
        gossip: SocketAddr,
        server: SocketAddr,
    ) -> Result<Self, (SocketAddr, io::Error)> {
        let listen = |address| network.listen(address).map(|it| (address, it)).map_err(|error| (address, error));
        let listeners = Mutex::new(vec![listen(gossip)?, listen(server)?]);
        let datagrams = Mutex::new(vec![(gossip, network.bind(gossip).map_err(|error| (gossip, error))?)]);
        Ok(Self { network, listeners, datagrams })
    }
}

fn take<T>(sockets: &Mutex<Vec<(SocketAddr, T)>>, at: SocketAddr) -> Option<T> {
    let mut sockets = sockets.lock().or_abort();
    let position = sockets.iter().position(|(address, _)| *address == at)?;
    Some(sockets.swap_remove(position).1)
}

impl Network for Reserved {
    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        self.network.connect(to)
    }

    fn connect_from(&self, from: IpAddr, to: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        self.network.connect_from(from, to)
    }

    fn listen(&self, at: SocketAddr) -> io::Result<Box<dyn Listener>> {
        take(&self.listeners, at).map_or_else(|| self.network.listen(at), Ok)
    }

    fn bind(&self, at: SocketAddr) -> io::Result<Box<dyn Datagrams>> {
        take(&self.datagrams, at).map_or_else(|| self.network.bind(at), Ok)
    }
}

/// A network without other machines: nothing arrives, and nothing can be sent.
struct Closed;

/// A socket of [`Closed`].
struct Idle(SocketAddr);

fn unreachable<'a, T: 'a>() -> BoxFuture<'a, io::Result<T>> {
    const REASON: &str = "this server runs on its own, without ports for other nodes";
    Box::pin(async { Err(io::Error::new(io::ErrorKind::NetworkUnreachable, REASON)) })
}

impl Network for Closed {
    fn connect(&self, _: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        unreachable()
    }

    fn listen(&self, at: SocketAddr) -> io::Result<Box<dyn Listener>> {
        Ok(Box::new(Idle(at)))
    }

    fn bind(&self, at: SocketAddr) -> io::Result<Box<dyn Datagrams>> {
        Ok(Box::new(Idle(at)))
    }
}

impl Listener for Idle {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<Accepted>> {
        Box::pin(pending())
    }

    fn local_address(&self) -> io::Result<SocketAddr> {
        Ok(self.0)
    }
}

impl Datagrams for Idle {
    fn send_to<'a>(&'a self, _: &'a [u8], _: SocketAddr) -> BoxFuture<'a, io::Result<()>> {
        unreachable()
    }

    fn receive_from<'a>(&'a self, _: &'a mut [u8]) -> BoxFuture<'a, io::Result<(usize, SocketAddr)>> {
        Box::pin(pending())
    }

    fn local_address(&self) -> io::Result<SocketAddr> {
        Ok(self.0)
    }
}
