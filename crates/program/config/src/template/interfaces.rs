//! The addresses that this machine has, by interface.

use std::net::IpAddr;

use nix::net::if_::InterfaceFlags;

/// Some addresses.
pub type Addresses = Vec<InterfaceAddress>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InterfaceAddress {
    pub name: String,
    /// What the interface is and can do.
    pub flags: InterfaceFlags,
    pub address: IpAddr,
    /// The length of the network prefix in bits.
    pub prefix: u8,
    /// Whether the interface has the default route.
    pub is_default: bool,
}

/// The addresses of this machine, in the order of its interfaces.
pub fn of_this_machine() -> Addresses {
    let Ok(found) = nix::ifaddrs::getifaddrs() else { return Vec::new() };
    let default = default_interface();
    // The interfaces themselves come first, in their order; their addresses follow by family.
    let mut names: Vec<String> = Vec::new();
    let mut addresses = Vec::new();
    for one in found {
        if !names.contains(&one.interface_name) {
            names.push(one.interface_name.clone());
        }
        let Some(address) = one.address.as_ref().and_then(ip) else { continue };
        let prefix = one.netmask.as_ref().and_then(ip).map_or(0, ones);
        let is_default = default.as_ref() == Some(&one.interface_name);
        addresses.push(InterfaceAddress { name: one.interface_name, flags: one.flags, address, prefix, is_default });
    }
    addresses.sort_by_key(|address| names.iter().position(|name| *name == address.name));
    addresses
}

fn ip(address: &nix::sys::socket::SockaddrStorage) -> Option<IpAddr> {
    let v4 = address.as_sockaddr_in().map(|v4| IpAddr::V4(v4.ip()));
    v4.or_else(|| address.as_sockaddr_in6().map(|v6| IpAddr::V6(v6.ip())))
}

fn ones(mask: IpAddr) -> u8 {
    let ones = match mask {
        IpAddr::V4(mask) => mask.to_bits().count_ones(),
        IpAddr::V6(mask) => mask.to_bits().count_ones(),
    };
    u8::try_from(ones).unwrap_or(u8::MAX)
}

/// The interface of the default IPv4 route, according to the kernel.
fn default_interface() -> Option<String> {
    let routes = std::fs::read_to_string("/proc/net/route").ok()?;
    routes.lines().skip(1).find_map(|route| {
        let mut fields = route.split_whitespace();
        let name = fields.next()?;
        (fields.next()? == "00000000").then(|| name.to_owned())
    })
}
