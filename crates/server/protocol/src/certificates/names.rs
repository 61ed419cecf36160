//! The names that a client agent may have in its certificate.
//!
//! No node trusts the built-in CA for servers, so a name can't make a client agent a server. These rules are for
//! other programs, which may be told to trust it together with the operator's CA.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::CertificateNames;
use crate::InvalidRequest;

/// The most DNS names that may be asked for, and likewise addresses. It keeps a certificate under 10 KB.
const NAMES_MAX: usize = 32;
/// The longest name, as in DNS. The same goes for the name of the node.
const NAME_BYTES_MAX: usize = 253;

impl CertificateNames {
    /// Refuses names that are malformed or may be a server's. `servers` are the addresses of the servers.
    pub fn check(&self, domain: &str, servers: &[IpAddr]) -> Result<(), InvalidRequest> {
        if self.node.is_empty() || self.node.len() > NAME_BYTES_MAX || self.node.contains(char::is_control) {
            return Err(
                format!("the node's name must have 1 to {NAME_BYTES_MAX} bytes and no control characters").into()
            );
        }
        if self.dns_names.len().max(self.ip_addresses.len()) > NAMES_MAX {
            return Err(
                format!("a certificate may have at most {NAMES_MAX} DNS names and {NAMES_MAX} addresses").into()
            );
        }
        self.dns_names.iter().try_for_each(|name| check_dns_name(name, domain, &self.node))?;
        let is_a_servers = |address: &&IpAddr| !address.is_loopback() && servers.contains(&address.to_canonical());
        match self.ip_addresses.iter().find(is_a_servers) {
            Some(address) => Err(format!("{address} is the address of a server").into()),
            None => Ok(()),
        }
    }

    pub fn all_dns_names(&self) -> BTreeSet<String> {
        self.dns_names.iter().map(|name| name.to_ascii_lowercase()).chain(["localhost".to_owned()]).collect()
    }

    pub fn all_ip_addresses(&self) -> BTreeSet<IpAddr> {
        self.ip_addresses.iter().copied().chain([Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]).collect()
    }
}

fn check_dns_name(name: &str, domain: &str, node: &str) -> Result<(), InvalidRequest> {
    if name.len() > NAME_BYTES_MAX {
        return Err(format!("a DNS name may have at most {NAME_BYTES_MAX} bytes").into());
    }
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    if !name.split('.').all(is_label) {
        return Err(format!("{name:?} is not a DNS name; wildcards and a dot at the end are not allowed").into());
    }
    let folded = name.to_ascii_lowercase();
    let suffix = format!(".{}", domain.to_ascii_lowercase());
    // Servers of any datacenter, each of them by its name, and the service that they register.
    let within = folded.strip_suffix(&suffix).map(|within| format!(".{within}."));
    if within.as_ref().is_some_and(|within| within.contains(".server.") || within.contains(".consul.service.")) {
        return Err(format!("{name:?} is a name of servers").into());
    }
    let own = format!(".{}.node.", node.to_ascii_lowercase());
    if within.is_some_and(|within| within.contains(".node.") && !within.starts_with(&own)) {
        return Err(format!("{name:?} is the name of a different node").into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(dns_name: &str, address: &str) -> Result<(), InvalidRequest> {
        let dns_names = vec![dns_name.to_owned()];
        let ip_addresses = vec![address.parse().unwrap()];
        let servers = [[10, 0, 0, 1].into(), Ipv4Addr::LOCALHOST.into()];
        CertificateNames { node: "a".to_owned(), dns_names, ip_addresses }.check("consul", &servers)
    }

    #[test]
    fn nothing_that_may_be_a_server_is_allowed() {
        for name in ["client.dc1.consul", "server.example.com", "A.node.dc1.consul", "web.service.consul"] {
            assert_eq!(check(name, "127.0.0.1"), Ok(()), "{name}");
        }
        for name in [
            "server.dc1.consul",
            "SERVER.dc2.Consul",
            "s1.server.dc1.consul",
            "consul.service.dc1.consul",
            "s1.node.consul",
            "server.dc1.consul.",
            "server.dc1.consul\0.example.com",
            "*.dc1.consul",
            "",
        ] {
            assert!(check(name, "10.0.0.2").is_err(), "{name}");
        }
        for address in ["10.0.0.1", "::ffff:10.0.0.1"] {
            assert_eq!(check("a", address), Err(format!("{address} is the address of a server").into()));
        }
    }
}
