//! The memory that the server holds on behalf of clients: a total, and each client's share of it.
//!
//! Whatever a client can make large or numerous is charged here for as long as it is held: request bodies as they
//! arrive, answers that have not been read yet, blocking queries. When the total or the client's share is used up, that
//! client is refused. Nothing else happens, and what others hold stays.
//!
//! A client is an address; an IPv6 client is a whole /64, as it is for connections. Clients on Unix sockets have no
//! address, so what they hold counts only towards the total.
//!
//! Requests and filters take memory before any permission is checked, and anybody can use many addresses. So those of
//! all callers without a valid token have one share together, and don't count against other callers at their address.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use crate::clients::bounded_as;
use crate::metrics::{Gauge, Registry};
use crate::panics::OrAbort as _;

/// One client may hold this fraction of the total: a quarter.
const SHARES: usize = 4;

/// All callers without a valid token may hold this fraction of the total: a half, which takes two addresses.
const ANONYMOUS_SHARES: usize = 2;

/// Anything smaller, in bytes, is not worth counting: the limits on connections and streams bound it well enough.
pub const COUNTED_BYTES_MIN: usize = 8 << 10;

/// The account of a server.
#[derive(Debug)]
pub struct Account {
    bytes_max: usize,
    bytes: AtomicUsize,
    /// The part of that held for callers without a valid token.
    anonymous_bytes: AtomicUsize,
    /// Whether the log says that their share is used up. Reset once they have released half of it.
    has_warned: AtomicBool,
    /// What each client holds. Bounded by the number of connections.
    shares: Mutex<BTreeMap<Share, usize>>,
    gauge: Gauge,
}

/// Whose share something counts against.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Share {
    Client(IpAddr),
    /// The callers at an address that have shown no valid token.
    Anonymous(IpAddr),
}

/// Why a client may not make the server hold more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoRoom {
    /// All clients together hold as much as they may.
    #[error("This server holds {bytes} bytes for its clients, and the limit is {limit}; try again later.")]
    InTotal {
        /// Held now, in bytes.
        bytes: usize,
        /// The limit, in bytes.
        limit: usize,
    },
    /// This client holds as much as it may.
    #[error(
        "This server holds {bytes} bytes for this client (unread answers, unfinished requests), and the limit for one \
         client is {limit}; try again later."
    )]
    InShare {
        /// Held now, in bytes.
        bytes: usize,
        /// The limit, in bytes.
        limit: usize,
    },
}

impl Account {
    /// An empty account with a limit of about `bytes_max`.
    pub fn new(bytes_max: usize, registry: &Registry) -> Arc<Self> {
        Arc::new(Self {
            bytes_max,
            bytes: AtomicUsize::new(0),
            anonymous_bytes: AtomicUsize::new(0),
            has_warned: AtomicBool::new(false),
            shares: Mutex::default(),
            gauge: registry.gauge("quorate.clients.held_bytes"),
        })
    }

    /// Opens a charge for a client, with nothing on it yet.
    pub fn open(self: &Arc<Self>, client: Option<IpAddr>) -> Charge {
        Charge { account: self.clone(), client: client.map(bounded_as), total: 0, share: 0, anonymous: 0 }
    }

    /// Charges bytes that are already held to the total only, and never refuses.
    pub fn count(self: &Arc<Self>, bytes: usize) -> Charge {
        let mut charge = self.open(None);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        charge.total = bytes;
        charge
    }

    /// Whether anything more can be charged at all.
    pub fn check_room(&self) -> Result<(), NoRoom> {
        let bytes = self.bytes();
        if bytes < self.bytes_max { Ok(()) } else { Err(NoRoom::InTotal { bytes, limit: self.bytes_max }) }
    }

    /// Brings the gauge up to date before it is read.
    pub fn refresh_metrics(&self) {
        self.gauge.set(self.bytes() as f64);
    }

    /// The total held, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Whether callers without a valid token can be charged for anything more.
    fn check_anonymous_room(&self) -> Result<(), NoRoom> {
        let bytes = self.anonymous_bytes.load(Ordering::Relaxed);
        let limit = self.bytes_max / ANONYMOUS_SHARES;
        if bytes < limit / 2 {
            self.has_warned.store(false, Ordering::Relaxed);
        }
        if bytes < limit {
            return Ok(());
        }
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                bytes,
                limit,
                "callers without a valid token hold all the memory that they may; refusing more"
            );
        }
        Err(NoRoom::InTotal { bytes, limit })
    }

    /// Adds to a client's share. `own` is what this charge has already added to it.
    fn add_to_share(&self, client: Share, own: usize, bytes: usize) -> Result<(), NoRoom> {
        let mut shares = self.shares.lock().or_abort();
        let held = shares.get(&client).copied().unwrap_or(0);
        let limit = self.bytes_max / SHARES;
        // A charge that is its client's only one always has room, however large it is: its size is bounded where it is
        // read or made.
        if held > own && held + bytes > limit {
            return Err(NoRoom::InShare { bytes: held, limit });
        }
        shares.insert(client, held + bytes);
        Ok(())
    }

    fn take_from_share(&self, client: Share, bytes: usize) {
        let mut shares = self.shares.lock().or_abort();
        if let Entry::Occupied(mut held) = shares.entry(client) {
            *held.get_mut() = held.get().saturating_sub(bytes);
            if *held.get() == 0 {
                held.remove();
            }
        }
    }
}

/// What a client is charged, until this is dropped.
#[derive(Debug)]
pub struct Charge {
    account: Arc<Account>,
    client: Option<IpAddr>,
    total: usize,
    share: usize,
    anonymous: usize,
}

impl Charge {
    /// Charges the client for more.
    pub fn add(&mut self, bytes: usize) -> Result<(), NoRoom> {
        self.account.check_room()?;
        self.add_share(bytes)?;
        self.account.bytes.fetch_add(bytes, Ordering::Relaxed);
        self.total += bytes;
        Ok(())
    }

    /// Charges a client that has not shown a valid token.
    pub fn add_anonymous(&mut self, bytes: usize) -> Result<(), NoRoom> {
        self.account.check_anonymous_room()?;
        self.account.check_room()?;
        if let Some(client) = self.client.filter(|_| bytes > 0) {
            self.account.add_to_share(Share::Anonymous(client), self.anonymous, bytes)?;
        }
        self.account.bytes.fetch_add(bytes, Ordering::Relaxed);
        self.account.anonymous_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.total += bytes;
        self.anonymous += bytes;
        Ok(())
    }

    /// Charges the client for bytes that the total already includes because several clients share them.
    pub fn add_share(&mut self, bytes: usize) -> Result<(), NoRoom> {
        if let Some(client) = self.client.filter(|_| bytes > 0) {
            self.account.add_to_share(Share::Client(client), self.share, bytes)?;
            self.share += bytes;
        }
        Ok(())
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        if self.total > 0 {
            self.account.bytes.fetch_sub(self.total, Ordering::Relaxed);
        }
        if self.anonymous > 0 {
            self.account.anonymous_bytes.fetch_sub(self.anonymous, Ordering::Relaxed);
            if let Some(client) = self.client {
                self.account.take_from_share(Share::Anonymous(client), self.anonymous);
            }
        }
        if let Some(client) = self.client.filter(|_| self.share > 0) {
            self.account.take_from_share(Share::Client(client), self.share);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account() -> Arc<Account> {
        Account::new(400_000, &Registry::default())
    }

    fn client(last: u8) -> Option<IpAddr> {
        Some([10, 0, 0, last].into())
    }

    #[test]
    fn a_dropped_charge_is_given_back() {
        let account = account();
        let mut charge = account.open(client(1));
        charge.add(50_000).unwrap();
        charge.add(40_000).unwrap();
        let counted = account.count(5);
        assert_eq!(account.bytes(), 90_005);
        drop((charge, counted));
        assert_eq!((account.bytes(), account.shares.lock().unwrap().len()), (0, 0));
    }

    #[test]
    fn a_client_may_hold_a_quarter_and_others_keep_their_share() {
        let account = account();
        let mut held = account.open(client(1));
        held.add(90_000).unwrap();
        let mut more = account.open(client(1));
        assert_eq!(more.add(20_000), Err(NoRoom::InShare { bytes: 90_000, limit: 100_000 }));
        assert_eq!(account.bytes(), 90_000, "a refused charge is not counted");
        account.open(client(2)).add(100_000).unwrap();
        account.open(None).add(100_000).unwrap();
        drop(held);
        more.add(20_000).unwrap();
    }

    #[test]
    fn a_clients_only_charge_has_room_however_large_it_is() {
        let account = account();
        let mut large = account.open(client(1));
        large.add(80_000).unwrap();
        large.add(220_000).unwrap();
        assert!(account.open(client(1)).add(1).is_err());
    }

    #[test]
    fn callers_without_a_token_leave_half_to_the_others() {
        let account = account();
        let mut held = [1, 2].map(|number| account.open(client(number)));
        held.iter_mut().for_each(|charge| charge.add_anonymous(100_000).unwrap());
        let mut third = account.open(client(3));
        assert_eq!(third.add_anonymous(1), Err(NoRoom::InTotal { bytes: 200_000, limit: 200_000 }));
        account.open(client(1)).add(50_000).unwrap();
        drop(held);
        assert!(account.shares.lock().unwrap().is_empty());
        third.add_anonymous(1).unwrap();
    }

    #[test]
    fn the_total_bounds_all_clients_together() {
        let account = account();
        let _counted = account.count(400_000);
        let full = NoRoom::InTotal { bytes: 400_000, limit: 400_000 };
        assert_eq!(account.check_room(), Err(full));
        assert_eq!(account.open(client(1)).add(1), Err(full));
    }

    #[test]
    fn shared_bytes_count_once_in_the_total_and_once_for_each_reader() {
        let account = account();
        let _counted = account.count(90_000);
        let readers = [client(1), client(2)].map(|client| {
            let mut charge = account.open(client);
            charge.add_share(90_000).unwrap();
            charge
        });
        assert_eq!(account.bytes(), 90_000);
        drop(readers);
        assert!(account.shares.lock().unwrap().is_empty());
    }
}
