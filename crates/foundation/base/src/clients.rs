//! Counts the connections of each client, so that no single client can use them all up.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use crate::panics::OrAbort as _;

/// How many connections, or HTTP/2 requests, each client has. Bounded by the total number of connections.
#[derive(Debug)]
pub struct Clients {
    max: AtomicUsize,
    counts: Mutex<BTreeMap<IpAddr, usize>>,
}

impl Clients {
    /// Counts for clients that may have `max` each.
    pub fn new(max: usize) -> Self {
        Self { max: AtomicUsize::new(max), counts: Mutex::default() }
    }

    /// Changes the limit for new connections.
    pub fn set_max(&self, max: usize) {
        self.max.store(max, Ordering::Relaxed);
    }

    /// Counts one more, or returns `None` if the client is at its limit. Clients without an address (Unix sockets) are
    /// not counted.
    pub fn enter(self: &Arc<Self>, peer: Option<IpAddr>) -> Option<ClientGuard> {
        let client = peer.map(bounded_as);
        if let Some(client) = client {
            let mut counts = self.counts.lock().or_abort();
            let count = counts.get(&client).copied().unwrap_or(0);
            if count >= self.max.load(Ordering::Relaxed) {
                return None;
            }
            counts.insert(client, count + 1);
        }
        Some(ClientGuard { clients: self.clone(), client })
    }
}

/// The address to count a client by. Anyone with an IPv6 address has a whole /64 of them, so a /64 counts as one
/// client.
pub fn bounded_as(peer: IpAddr) -> IpAddr {
    match peer.to_canonical() {
        IpAddr::V6(address) => IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64))),
        v4 => v4,
    }
}

/// Counts one connection of a client for as long as it lives.
#[derive(Debug)]
pub struct ClientGuard {
    clients: Arc<Clients>,
    client: Option<IpAddr>,
}

impl ClientGuard {
    /// Whether the client has begun to use the last of so many equal shares of its limit.
    pub fn is_in_last_share(&self, shares: usize) -> bool {
        let max = self.clients.max.load(Ordering::Relaxed);
        let count = self.client.and_then(|client| self.clients.counts.lock().or_abort().get(&client).copied());
        count.is_some_and(|count| count > max - max / shares)
    }
}

impl Drop for ClientGuard {
    fn drop(&mut self) {
        let Some(client) = self.client else { return };
        let mut counts = self.clients.counts.lock().or_abort();
        if let Entry::Occupied(mut count) = counts.entry(client) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_client_has_its_own_bound() {
        let clients = Arc::new(Clients::new(2));
        let one = Some([10, 0, 0, 1].into());
        let other = Some([10, 0, 0, 2].into());
        let held: Vec<_> = [clients.enter(one), clients.enter(one), clients.enter(other), clients.enter(None)].into();
        assert!(held.iter().all(Option::is_some));
        assert!(clients.enter(one).is_none());
        drop(held);
        assert!(clients.enter(one).is_some());
        assert!(clients.counts.lock().unwrap().is_empty());
        let v6 = |text: &str| Some(text.parse().unwrap());
        let held = [clients.enter(v6("2001:db8::1")), clients.enter(v6("2001:db8::2"))];
        assert!(clients.enter(v6("2001:db8::3")).is_none() && clients.enter(v6("2001:db8:0:1::1")).is_some());
        drop(held);
    }
}
