//! Whether a certificate is valid for a host name or an address. Only subject alternative names count.

use std::net::IpAddr;

use rustls::pki_types::ServerName;
use x509_parser::extensions::GeneralName;

use crate::certificate::Certificate;
use crate::refusal::Refusal;

pub(crate) fn check(certificate: &Certificate<'_>, name: &ServerName<'_>) -> Result<(), Refusal> {
    let wanted = name.to_str().into_owned();
    if let ServerName::IpAddress(address) = name {
        let found = certificate.names().iter().filter_map(|name| match name {
            GeneralName::IPAddress(bytes) => ip_address(bytes),
            _ => None,
        });
        if found.clone().any(|found| found == IpAddr::from(*address).to_canonical()) {
            return Ok(());
        }
        return Err(Refusal::WrongName { wanted, found: found.map(|found| found.to_string()).collect() });
    }
    let found = certificate.names().iter().filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(*name),
        _ => None,
    });
    if found.clone().any(|pattern| matches(pattern, &wanted)) {
        return Ok(());
    }
    if certificate.names().is_empty() && certificate.common_name().is_some_and(|pattern| matches(pattern, &wanted)) {
        return Err(Refusal::CommonNameOnly(wanted));
    }
    Err(Refusal::WrongName { wanted, found: found.map(str::to_owned).collect() })
}

/// The address in a name. One of IPv4 within IPv6 counts as IPv4.
pub fn ip_address(bytes: &[u8]) -> Option<IpAddr> {
    let v6 = || <[u8; 16]>::try_from(bytes).ok().map(|bytes| IpAddr::from(bytes).to_canonical());
    <[u8; 4]>::try_from(bytes).ok().map(IpAddr::from).or_else(v6)
}

/// Whether a name of a certificate stands for a host. A wildcard is the whole first label, and stands for one label.
fn matches(pattern: &str, host: &str) -> bool {
    let relative = host.strip_suffix('.').unwrap_or(host);
    match pattern.strip_prefix("*.") {
        Some(parent) => relative.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(parent)),
        None => pattern.eq_ignore_ascii_case(relative) || pattern.eq_ignore_ascii_case(host),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_stands_for_exactly_one_label() {
        for (pattern, host) in [("a.b", "A.B"), ("a.b", "a.b."), ("*.b.c", "a.b.c"), ("*.consul", "a.consul")] {
            assert!(matches(pattern, host), "{pattern} {host}");
        }
        for pattern in ["*", "*.", "*.c", "*.a.b.c", "a*.b.c", "a.*.c", "*.*.c", "b.c", ".b.c", "a.b.c.", "a.b.c\0", ""]
        {
            assert!(!matches(pattern, "a.b.c"), "{pattern}");
        }
        assert!(!matches("*", "a") && !matches("*.", "a."));
    }
}
