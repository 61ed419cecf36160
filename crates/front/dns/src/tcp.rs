//! Accepts connections, and limits their number in total and per client.

use std::time::Duration;

use tokio::net::TcpListener;

use crate::connection::{Connection, SharedWorker};
use crate::limits::Limit;
use crate::service::Service;

/// It takes this many clients to use up all connections. A client is an address, or a /64 with IPv6. Even a host whose
/// programs all use TCP, or a busy resolver, gets by with its share.
const CLIENTS_MIN: usize = 4;
/// How long to pause after an error that does not go away by itself, such as too many open files.
const ERROR_PAUSE: Duration = Duration::from_millis(50);

/// The limit that all listeners share. Connections beyond `max`, over all addresses, are closed immediately.
pub(crate) fn connection_limit(max: usize) -> Limit {
    Limit::new(max, max / CLIENTS_MIN)
}

/// Accepts connections until it is dropped.
pub(crate) async fn serve(service: Service, listener: TcpListener, limits: Limit, worker: SharedWorker) {
    loop {
        let (stream, peer) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "a DNS connection could not be accepted");
                tokio::time::sleep(ERROR_PAUSE).await;
                continue;
            }
        };
        let Some(permit) = limits.take(peer.ip()) else {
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
    use std::net::IpAddr;

    use super::*;

    #[test]
    fn one_client_can_not_have_all_permits() {
        let limits = connection_limit(64);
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
