//! This agent's end of all calls: who it is, and its connection to each server that it uses.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use quorate_base::panics::OrAbort as _;
use quorate_base::{Account, Host};
use quorate_node::Permits;
use quorate_peer::Tls;

use crate::connection::Connection;

pub(crate) struct Endpoint {
    pub(crate) host: Host,
    pub(crate) tls: Arc<Tls>,
    /// Where answers are charged.
    pub(crate) account: Arc<Account>,
    /// For decoding long answers, which takes several times their memory.
    pub(crate) decoders: Permits,
    pub(crate) datacenter: Arc<str>,
    /// That of the servers, which differs across the WAN.
    pub(crate) servers_datacenter: Arc<str>,
    pub(crate) node_name: Box<str>,
    connections: Mutex<BTreeMap<SocketAddr, Arc<Connection>>>,
}

impl Endpoint {
    pub(crate) fn new(host: Host, tls: Arc<Tls>, account: Arc<Account>, datacenter: &str, node_name: &str) -> Self {
        Self {
            host,
            tls,
            account,
            decoders: Permits::default(),
            datacenter: datacenter.into(),
            servers_datacenter: datacenter.into(),
            node_name: node_name.into(),
            connections: Mutex::default(),
        }
    }

    /// An endpoint with connections of its own, to the servers of a different datacenter.
    pub(crate) fn for_datacenter(&self, name: &str) -> Self {
        let tls = Arc::new(self.tls.for_datacenter(name));
        Self {
            servers_datacenter: name.into(),
            ..Self::new(self.host.clone(), tls, self.account.clone(), &self.datacenter, &self.node_name)
        }
    }

    /// The connection to a server, which is opened if necessary.
    pub(crate) fn connection(&self, server: SocketAddr) -> Arc<Connection> {
        let mut connections = self.connections.lock().or_abort();
        connections.retain(|_, connection| !connection.is_spent());
        connections.entry(server).or_insert_with(|| Connection::open(&self.host, &self.tls, server)).clone()
    }

    /// Checks that a server is alive, if there is a connection to it.
    pub(crate) fn probe(&self, server: SocketAddr) {
        if let Some(connection) = self.connections.lock().or_abort().get(&server) {
            connection.probe();
        }
    }
}
