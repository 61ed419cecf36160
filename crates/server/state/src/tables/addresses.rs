//! Finds the entries of the catalog at an address. Without this, a reverse lookup would search the whole catalog.

use std::cmp::Ordering;
use std::net::IpAddr;

use equivalent::{Comparable, Equivalent};

use crate::tables::Set;

/// The keys of entries, by address. Addresses are compared by meaning, not by spelling: `::ffff:10.0.0.1` is 10.0.0.1.
/// Entries without an address, or with a host name for one, are not included.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Addresses<K: Ord>(Set<(IpAddr, K)>);

impl<K: Ord> Default for Addresses<K> {
    fn default() -> Self {
        Self(Set::default())
    }
}

impl<K: Ord + Clone> Addresses<K> {
    /// Adds an entry at an address.
    pub(crate) fn insert(&mut self, address: &str, key: K) {
        if let Ok(address) = address.parse::<IpAddr>() {
            self.0.insert((address.to_canonical(), key), ());
        }
    }

    /// Removes an entry from an address.
    pub(crate) fn remove(&mut self, address: &str, key: K) {
        if let Ok(address) = address.parse::<IpAddr>() {
            self.0.remove(&(address.to_canonical(), key));
        }
    }

    /// The keys of the entries at an address, in order.
    pub(crate) fn at(&self, address: IpAddr) -> impl Iterator<Item = &K> + use<'_, K> {
        let address = address.to_canonical();
        self.0
            .starting_at(&Start(address))
            .take_while(move |((other, _), ())| *other == address)
            .map(|((_, key), ())| key)
    }
}

/// Where the entries of an address begin: before all of them, and after those of all smaller addresses.
struct Start(IpAddr);

impl<K> Equivalent<(IpAddr, K)> for Start {
    fn equivalent(&self, _: &(IpAddr, K)) -> bool {
        false
    }
}

impl<K> Comparable<(IpAddr, K)> for Start {
    fn compare(&self, (address, _): &(IpAddr, K)) -> Ordering {
        self.0.cmp(address).then(Ordering::Less)
    }
}
