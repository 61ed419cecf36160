//! Resource quotas: one each for local servers, remote servers and client agents,
//! so that thousands of agents can't crowd out
//! traffic between servers.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::Account;
use quorate_base::clients::{ClientGuard, Clients};
use quorate_base::metrics::Registry;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::error::{Denial, Refusal};
use crate::machine::Budget;

/// The limits of a [`Server`](crate::Server).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// How many connections client agents may have in total, and likewise servers. The default has room for 10,000
    /// agents at a single server. An idle connection takes about 7 KB, with TLS 15 KB, and a file descriptor.
    pub connections_max: usize,
    /// How many connections one address may have: Consul's `limits.rpc_max_conns_per_client`. Each node needs one.
    pub connections_per_address_max: usize,
    /// How long a caller may take to identify itself, TLS included: Consul's `limits.rpc_handshake_timeout`.
    pub greeting_timeout: Duration,
    /// How many calls, without the urgent ones, may be in progress on one connection. Each blocking query that a client
    /// agent forwards is one. The caller divides them among its kinds of work.
    pub calls_per_connection_max: u32,
    /// How many calls of client agents may be in progress in total, and likewise of servers. Each takes about 2 KB,
    /// plus its messages. The default exceeds a node's parked and queued reads together, so that writes still get in.
    pub calls_max: usize,
    /// How many bytes of requests and unread answers may be held for client agents in total, and likewise for servers.
    /// A single address may take a quarter.
    pub held_bytes_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections_max: 16_384,
            connections_per_address_max: 100,
            greeting_timeout: Duration::from_secs(5),
            calls_per_connection_max: 65_536,
            calls_max: 262_144,
            held_bytes_max: 256 << 20,
        }
    }
}

/// What is left for one role.
pub(crate) struct Quota {
    limits: Limits,
    /// A permit for each connection that may be open.
    connections: Arc<Semaphore>,
    /// The connections of each address.
    addresses: Arc<Clients>,
    /// A permit for each call that may be in progress.
    calls: Arc<Semaphore>,
    memory: Arc<Account>,
}

/// Counts an open connection against the quota until it is dropped.
pub(crate) struct ConnectionPermit {
    _connection: OwnedSemaphorePermit,
    _address: ClientGuard,
}

impl Quota {
    pub(crate) fn new(limits: Limits) -> Self {
        Self {
            limits,
            connections: Arc::new(Semaphore::new(limits.connections_max)),
            addresses: Arc::new(Clients::new(limits.connections_per_address_max)),
            calls: Arc::new(Semaphore::new(limits.calls_max)),
            memory: Account::new(limits.held_bytes_max, &Registry::default()),
        }
    }

    /// Makes room for a connection, or says why there is none.
    pub(crate) fn connect(&self, address: IpAddr) -> Result<ConnectionPermit, Denial> {
        let Limits { connections_max, connections_per_address_max, .. } = self.limits;
        let connection = self.connections.clone().try_acquire_owned();
        let connection = connection.map_err(|_| {
            format!("this server has {connections_max} connections, which is the limit; try another one")
        })?;
        let address_guard = self.addresses.enter(Some(address));
        let address_guard = address_guard
            .ok_or_else(|| format!("{address} has {connections_per_address_max} connections, which is the limit"))?;
        Ok(ConnectionPermit { _connection: connection, _address: address_guard })
    }

    /// Makes room for a call, until the returned value is dropped.
    pub(crate) fn call(&self) -> Result<OwnedSemaphorePermit, Refusal> {
        let too_many = |_| {
            let limit = self.limits.calls_max;
            Refusal::Busy(format!("{limit} calls are in progress at this server, which is the limit; try again later"))
        };
        self.calls.clone().try_acquire_owned().map_err(too_many)
    }

    pub(crate) fn calls_per_connection_max(&self) -> usize {
        self.limits.calls_per_connection_max as usize
    }

    /// Where the messages of a connection are charged.
    pub(crate) fn budget(&self, address: IpAddr) -> Budget {
        Budget::new(self.memory.clone(), address)
    }
}
