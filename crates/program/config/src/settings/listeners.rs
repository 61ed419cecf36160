//! Whether each listener has an address of its own.

use std::net::SocketAddr;

use super::{Addresses, DnsSettings, FailoverSettings, HttpSettings, PortsNeeded, Resolver, RouteSettings};
use crate::Entry;

const ROUTES: &str = "failover.routes";

/// The key of a port, the keys of the addresses that it is opened on, and where that is.
type Listener<'a> = (&'static str, [&'static str; 2], &'a [SocketAddr]);

impl Resolver<'_> {
    /// Refuses two listeners on one address and port, including when one of them binds the wildcard address.
    pub(super) fn check_listeners(
        &self,
        addresses: &Addresses,
        http: &HttpSettings,
        dns: &DnsSettings,
        failover: Option<&FailoverSettings>,
        routes: &[RouteSettings],
    ) {
        // A server on its own leaves a default port to whoever else wants it.
        let (needs_gossip, needs_nodes) = match self.ports_needed() {
            PortsNeeded::Always => (true, self.is_server()),
            PortsNeeded::IfJoined { is_gossip_set, is_server_set } => (is_gossip_set, is_server_set),
            PortsNeeded::Disabled => (false, false),
        };
        let gossip: &[SocketAddr] = if needs_gossip { &[addresses.gossip] } else { &[] };
        let nodes: &[SocketAddr] = if needs_nodes { &[addresses.nodes] } else { &[] };
        let listeners: [Listener<'_>; 6] = [
            ("ports.serf_lan", ["serf_lan", "bind_addr"], gossip),
            ("ports.server", ["server", "bind_addr"], nodes),
            ("ports.dns", ["addresses.dns", "client_addr"], &dns.addresses),
            ("ports.http", ["addresses.http", "client_addr"], &addresses.http),
            ("ports.https", ["addresses.https", "client_addr"], &http.https),
            (
                "failover.api.port",
                ["failover.api.address", "client_addr"],
                failover.map_or(&[], |it| &it.api.addresses),
            ),
        ];
        // Without those whose place can't be read.
        let is_placed =
            |listener: &Listener<'_>| self.is_read(listener.0) && listener.1.iter().all(|key| self.is_read(key));
        let routes: Vec<_> = routes.iter().flat_map(RouteSettings::addresses).collect();
        let routes = routes.chunks(1).map(|address| (ROUTES, [ROUTES; 2], address));
        let listeners: Vec<_> = listeners.into_iter().chain(routes).filter(is_placed).collect();
        for (position, (path, _, own)) in listeners.iter().enumerate() {
            for (other, _, others) in listeners.iter().take(position) {
                let taken = own.iter().find(|address| others.iter().any(|other| overlap(address, other)));
                if let Some(address) = taken {
                    self.taken_twice(path, other, address);
                }
            }
        }
    }

    /// Notes that two keys name one address; a default is never blamed.
    fn taken_twice(&self, path: &str, other: &str, address: &SocketAddr) {
        let (path, other) = if self.entry(path).is_some() { (path, other) } else { (other, path) };
        let other = self.entry(other).map_or_else(|| format!("the default of {other:?}"), Entry::culprit);
        self.report(path, format_args!("{address} is taken already, by {other}"));
    }
}

/// Whether two listeners would meet.
fn overlap(one: &SocketAddr, other: &SocketAddr) -> bool {
    let takes_all = one.ip().is_unspecified() || other.ip().is_unspecified();
    let one_is_v4 = one.is_ipv4();
    let other_is_v4 = other.is_ipv4();
    one.port() == other.port() && (one.ip() == other.ip() || (takes_all && one_is_v4 == other_is_v4))
}
