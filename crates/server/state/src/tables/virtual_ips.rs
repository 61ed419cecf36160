//! Virtual IPs, by service and by address.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use super::{Name, Table, fold};
use crate::{VIRTUAL_NETWORK, VirtualIp};

/// The last address that is given out, as an offset in the network. The next one is for broadcasts.
const OFFSET_MAX: u32 = (1 << 28) - 2;

/// All virtual IPs. No address belongs to two services.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct VirtualIps {
    by_service: Table<Name, Arc<VirtualIp>>,
    by_address: Table<IpAddr, Arc<VirtualIp>>,
    /// The offset of the address that was given out last.
    pub(crate) last: u32,
}

impl VirtualIps {
    pub(crate) fn of(&self, service: &str) -> Option<&Arc<VirtualIp>> {
        self.by_service.get(&*fold(service))
    }

    pub(crate) fn at(&self, address: IpAddr) -> Option<&Arc<VirtualIp>> {
        self.by_address.get(&address)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<VirtualIp>> + use<'_> {
        self.by_service.values()
    }

    /// Takes the next free address. One that was released comes last, since clients may still have it for its old service.
    pub(crate) fn next_address(&mut self) -> IpAddr {
        // This ends, because no state holds as many services as there are addresses.
        loop {
            self.last = self.last % OFFSET_MAX + 1;
            let address = Ipv4Addr::from_bits(VIRTUAL_NETWORK.to_bits() + self.last).into();
            if self.at(address).is_none() {
                return address;
            }
        }
    }

    /// Adds or replaces an entry. It is dropped if a different service has one of its addresses.
    pub(crate) fn put(&mut self, entry: Arc<VirtualIp>) {
        self.remove(&entry.service);
        if entry.addresses().any(|address| self.at(address).is_some()) {
            return;
        }
        for address in entry.addresses() {
            self.by_address.insert(address, entry.clone());
        }
        self.by_service.insert(fold(&entry.service).into(), entry);
    }

    pub(crate) fn remove(&mut self, service: &str) {
        let Some(old) = self.by_service.remove(&*fold(service)) else { return };
        for address in old.addresses() {
            self.by_address.remove(&address);
        }
    }
}
