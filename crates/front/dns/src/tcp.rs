//! Accepts connections, and limits their number in total and per client.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use quorate_base::clients::{ClientGuard, Clients};
use tokio::net::TcpListener;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::connection::{Connection, SharedWorker};
use crate::service::Service;

/// It takes this many clients to use up all connections. A client is an address, or a /64 with IPv6. Even a host whose
/// programs all use TCP, or a busy resolver, gets by with its share.
const CLIENTS_MIN: usize = 4;
/// How long to pause after an error that does not go away by itself, such as too many open files.
const ERROR_PAUSE: Duration = Duration::from_millis(50);

/// The limits on connections, shared by all listeners.
#[derive(Clone)]
pub(crate) struct ConnectionLimits {
    all: Arc<Semaphore>,
    clients: Arc<Clients>,
}

/// Counts one connection against the limits until it is dropped.
pub(crate) struct ConnectionPermit {
    _of_all: OwnedSemaphorePermit,
    _of_client: ClientGuard,
}

impl ConnectionLimits {
    /// Connections beyond `max`, over all addresses, are closed immediately.
    pub(crate) fn new(max: usize) -> Self {
        Self { all: Arc::new(Semaphore::new(max)), clients: Arc::new(Clients::new(max / CLIENTS_MIN)) }
    }

    /// A permit for a connection from this client, if one is free.
    fn take(&self, client: IpAddr) -> Option<ConnectionPermit> {
        let of_client = self.clients.enter(Some(client))?;
        let of_all = self.all.clone().try_acquire_owned().ok()?;
        Some(ConnectionPermit { _of_all: of_all, _of_client: of_client })
    }
}

/// Accepts connections until it is dropped.
pub(crate) async fn serve(service: Service, listener: TcpListener, limits: ConnectionLimits, worker: SharedWorker) {
    loop {
        let (stream, peer) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "a DNS connection could not be accepted");
                tokio::time::sleep(ERROR_PAUSE).await;
                continue;
            }
        };
        let Some(permit) = limits.take(SocketAddr::ip(&peer)) else {
            service.metrics().refused_connections.increment();
            tracing::debug!(%peer, "a DNS connection was refused: there are too many");
            continue;
        };
        let connection = Connection::new(service.clone(), worker.clone(), peer.ip());
        service.host().spawn(async move {
            // A client that disconnects or stalls affects only its own connection.
            let _ = connection.run(stream).await;
            drop(permit);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_client_can_not_have_all_permits() {
        let limits = ConnectionLimits::new(64);
        let client = |number: u8| IpAddr::from([10, 0, 0, number]);
        let mut held = Vec::new();
        for number in 1..=4 {
            held.extend(std::iter::from_fn(|| limits.take(client(number))));
            assert_eq!(held.len(), usize::from(number) * 16);
        }
        // All permits are taken, and a refused client has not used up any of its own.
        assert!(limits.take(client(5)).is_none());
        held.truncate(63);
        assert!(limits.take(client(5)).is_some());
    }
}
