//! The machine that an agent runs on, and the addresses that depend on it.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use quorate_cloud::join::is_query;
use serde_json::Value;

use super::findings::{Finding, Findings};
use super::merge::Merged;
use super::template::interfaces::{self, InterfaceAddress};
use super::{Entry, Shape, template};

/// What the settings need to know about the machine.
#[derive(Clone, Debug)]
pub struct Machine {
    pub hostname: String,
    /// The address from which it reaches other networks over IPv4.
    pub outbound_v4: Option<Ipv4Addr>,
    /// The address from which it reaches other networks over IPv6.
    pub outbound_v6: Option<Ipv6Addr>,
    /// The addresses of its interfaces, which templates choose from.
    pub interfaces: Vec<InterfaceAddress>,
}

impl Machine {
    pub fn this() -> Self {
        let hostname = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let outbound_v4 = match outbound("0.0.0.0:0", "192.0.2.1:9") {
            Some(IpAddr::V4(address)) => Some(address),
            _ => None,
        };
        let outbound_v6 = match outbound("[::]:0", "[2001:db8::1]:9") {
            Some(IpAddr::V6(address)) => Some(address),
            _ => None,
        };
        Self { hostname, outbound_v4, outbound_v6, interfaces: interfaces::of_this_machine() }
    }
}

/// The local address used to reach `target`. Connecting a datagram socket sends nothing: the kernel only picks the
/// route. The targets are addresses that are reserved for documentation.
fn outbound(any: &str, target: &str) -> Option<IpAddr> {
    let socket = UdpSocket::bind(any).ok()?;
    socket.connect(target).ok()?;
    let address = socket.local_addr().ok()?.ip();
    (!address.is_loopback() && !address.is_unspecified()).then_some(address)
}

/// The keys whose values may be templates of addresses.
const TEMPLATES: &[&str] = &[
    "addresses.dns",
    "addresses.grpc",
    "addresses.grpc_tls",
    "addresses.http",
    "addresses.https",
    "advertise_addr",
    "advertise_addr_ipv4",
    "advertise_addr_ipv6",
    "advertise_addr_wan",
    "advertise_addr_wan_ipv4",
    "advertise_addr_wan_ipv6",
    "bind_addr",
    "client_addr",
    "failover.api.address",
    "recursors",
    "retry_join",
    "retry_join_wan",
    "serf_lan",
    "serf_wan",
    "start_join",
    "start_join_wan",
];

/// Replaces templates by the addresses of this machine. One that yields no address is an error: falling back to the
/// default would use an unintended address.
pub(super) fn expand_templates(merged: &mut Merged, machine: &Machine, findings: &mut Findings) {
    for path in TEMPLATES {
        let Some(entry) = merged.get_mut(path) else { continue };
        let mut expand = |entry: &Entry, text: &str| {
            let expanded = match template::expand(text, &machine.interfaces) {
                Ok(expanded) if expanded.trim().is_empty() => Err(format!("{text} gives no address on this machine")),
                // The usual message quotes the text, which may contain secrets.
                Err(_) if is_query(text) => Err("an entry with provider= has an invalid {{ template }}".to_owned()),
                expanded => expanded,
            };
            let error = |problem| findings.errors.push(Finding::about(entry.origin_of(text), problem));
            expanded.map_err(error).ok()
        };
        match std::mem::take(&mut entry.value) {
            Value::String(text) if template::is_template(&text) => {
                entry.value = expand(&*entry, &text).unwrap_or_default().into();
            }
            Value::Array(list) if entry.key.kind == Shape::List(&Shape::Text) => {
                let mut addresses = Vec::new();
                for value in list {
                    match value.as_str() {
                        Some(text) if template::is_template(text) => {
                            let origin = entry.origin_of(text).clone();
                            let expanded = expand(&*entry, text).unwrap_or_default();
                            let words = if is_query(text) {
                                vec![expanded.as_str()]
                            } else {
                                expanded.split_whitespace().collect()
                            };
                            for word in words {
                                entry.parts.insert(word.to_owned(), origin.clone());
                                addresses.push(Value::from(word));
                            }
                        }
                        _ => addresses.push(value),
                    }
                }
                entry.value = addresses.into();
            }
            other => entry.value = other,
        }
    }
}

/// A host, by name or IP address, and its port; `default_port` if it has none.
pub(super) fn host_and_port(text: &str, default_port: u16) -> Option<(String, u16)> {
    let text = text.trim();
    if let Ok(address) = text.parse::<SocketAddr>() {
        return Some((address.ip().to_string(), address.port()));
    }
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    let (host, port) = match bare.rsplit_once(':') {
        Some((name, port)) if !name.contains(':') => (name, port.parse().ok()?),
        // Addresses of IPv6 have colons of their own.
        _ => (bare, default_port),
    };
    let is_host = !host.is_empty() && !host.contains(|c: char| c.is_whitespace() || matches!(c, '/' | ',' | ';'));
    is_host.then(|| (host.to_owned(), port))
}

/// The host and port of a join address, which may start with `NODE/`.
pub(super) fn member_host_and_port(text: &str, default_port: u16) -> Option<(String, u16)> {
    let address = quorate_base::network::without_node_name(text);
    // 10.0.0.0/8 is a network.
    host_and_port(address, default_port).filter(|(host, _)| address == text || host.parse::<u8>().is_err())
}

/// The one IP address that `text` is; an error is the end of a sentence about it.
pub(super) fn parse_ip(text: &str) -> Result<IpAddr, String> {
    match parse_ips(text)?[..] {
        [address] => Ok(address),
        [] => Err("it must be an IP address".to_owned()),
        _ => Err("it must be one IP address".to_owned()),
    }
}

/// The IP addresses in `text`, between spaces.
pub(super) fn parse_ips(text: &str) -> Result<Vec<IpAddr>, String> {
    let parse = |word: &str| {
        if word.starts_with("unix://") {
            return Err("it can't be a Unix socket; addresses.http takes them".to_owned());
        }
        let bare = word.strip_prefix('[').and_then(|word| word.strip_suffix(']')).unwrap_or(word);
        bare.parse().map_err(|_| format!("{word:?} is not an IP address"))
    };
    text.split_whitespace().map(parse).collect()
}

/// The address that is advertised if none was configured: the one that the agent binds to or, if it binds to all, the
/// one from which this machine reaches other networks. A machine with no default route uses its only private address.
/// Without one, it falls back to loopback; the second value is then a warning.
pub(super) fn advertised(bind: IpAddr, machine: &Machine) -> (IpAddr, Option<String>) {
    let outbound = match bind {
        IpAddr::V4(any) if any.is_unspecified() => machine.outbound_v4.map(IpAddr::V4),
        IpAddr::V6(any) if any.is_unspecified() => machine.outbound_v6.map(IpAddr::V6),
        bound => return (bound, None),
    };
    match (outbound.or_else(|| only_private_address(bind, machine)), bind) {
        (Some(address), _) => (address, None),
        (None, IpAddr::V4(_)) => (Ipv4Addr::LOCALHOST.into(), Some(no_way_out())),
        (None, IpAddr::V6(_)) => (Ipv6Addr::LOCALHOST.into(), Some(no_way_out())),
    }
}

fn only_private_address(bind: IpAddr, machine: &Machine) -> Option<IpAddr> {
    let mut private = private_addresses(bind, machine);
    private.pop().filter(|_| private.is_empty())
}

/// The machine's private addresses of the same family as `bind`.
pub(super) fn private_addresses(bind: IpAddr, machine: &Machine) -> Vec<IpAddr> {
    let expanded = template::expand("{{ GetPrivateIPs }}", &machine.interfaces).unwrap_or_default();
    let mut private = parse_ips(&expanded).unwrap_or_default();
    private.retain(|address| address.is_ipv4() == bind.is_ipv4());
    private
}

fn no_way_out() -> String {
    "no address that other machines can reach was found; advertising loopback (set -advertise)".to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_a_name_or_an_address_with_or_without_a_port() {
        let cases = [
            ("8.8.8.8", Some(("8.8.8.8", 53))),
            (" 8.8.8.8:5353 ", Some(("8.8.8.8", 5_353))),
            ("::1", Some(("::1", 53))),
            ("[::1]", Some(("::1", 53))),
            ("[::1]:54", Some(("::1", 54))),
            ("fe80::1%eth0", Some(("fe80::1%eth0", 53))),
            ("dns.example", Some(("dns.example", 53))),
            ("consul_server_1:8301", Some(("consul_server_1", 8_301))),
            ("dns.example:domain", None),
            ("a b", None),
            ("unix:///run/socket", None),
            (":53", None),
            ("", None),
        ];
        for (text, expected) in cases {
            assert_eq!(host_and_port(text, 53), expected.map(|(host, port)| (host.to_owned(), port)), "{text}");
        }
    }
}
