//! Where callers reach an instance.

use quorate_state::{Node, Service};

/// Its host and its port, unless it has no port. A caller in a different datacenter prefers the tagged address `wan`.
pub fn location<'a>(node: &'a Node, service: &'a Service, is_remote: bool) -> Option<(&'a str, u16)> {
    let (host, port) = match service.tagged_addresses.get("wan").filter(|_| is_remote) {
        Some(wan) => (&wan.address, if wan.port == 0 { service.port } else { wan.port }),
        None if !service.address.is_empty() => (&service.address, service.port),
        None => (node.tagged_addresses.get("wan").filter(|_| is_remote).unwrap_or(&node.address), service.port),
    };
    Some((host, u16::try_from(port).ok().filter(|port| *port > 0)?))
}
