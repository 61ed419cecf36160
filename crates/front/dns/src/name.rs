//! Names: from the bytes of a question to what it refers to, and from the catalog to the bytes of a name.
//!
//! The name of a question is read once, converted to lower case and joined by dots in a buffer on the stack; the parts
//! of a [`Lookup`] are borrowed from there. No catalog entry has a label that contains a dot or is not UTF-8, so those
//! lead to [`Lookup::Nothing`].

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use quorate_state::Reach;

use crate::wire_name::{NAME_BYTES_MAX, WireName};
use crate::zone::{Domain, Zone};

/// What the name of a question refers to. Names are in lower case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lookup<'a> {
    /// `NAME.node[.DC]`
    Node(&'a str),
    /// `[TAG.]NAME.service[.PORT.port][.DC]` or `_NAME._TAG[.service][.PORT.port][.DC]`; in the mesh,
    /// `NAME.connect[.DC]`; its ingress gateways, `NAME.ingress[.DC]`
    Service { reach: Reach, name: &'a str, tag: Option<&'a str>, port: Option<&'a str> },
    /// `NAME.virtual`: the virtual IP of a service in this datacenter.
    Virtual(&'a str),
    /// `NAME.query[.DC]` or `_NAME._PROTOCOL.query[.DC]`: a prepared query, by name or id.
    Query(&'a str),
    /// `HEXIP.addr[.DC]`: an address written as a name.
    Address(IpAddr),
    /// A name below `in-addr.arpa` or `ip6.arpa` that contains a complete address.
    Reverse(IpAddr),
    /// One of the above, or a parent, with the label of a different datacenter. [`in_datacenter`] reads the `rest`.
    Remote { datacenter: &'a str, rest: &'a str },
    /// The zone itself.
    Apex,
    /// `ns` in the zone, which the SOA record names: the servers.
    NameServer,
    /// A name in the zone that exists only because there are names below it, such as `service`.
    Parent,
    /// A name in the zone that does not exist.
    Nothing,
    /// A name outside the zone.
    Outside,
}

/// The name of a question in lower case, joined by dots, without the final one.
pub(crate) struct Text {
    bytes: [u8; NAME_BYTES_MAX],
    length: usize,
    /// Whether the text is unambiguous: no label contains a dot.
    is_plain: bool,
}

impl Text {
    /// Reads a name in wire format, uncompressed and with its end.
    pub(crate) fn of_wire(wire: &[u8]) -> Self {
        let mut text = Self { bytes: [0; NAME_BYTES_MAX], length: 0, is_plain: true };
        let mut rest = wire;
        while let Some((&length, after)) = rest.split_first() {
            let Some((label, next)) = after.split_at_checked(usize::from(length)) else { break };
            if label.is_empty() || text.length + label.len() + 1 > NAME_BYTES_MAX {
                break;
            }
            if text.length > 0 {
                text.bytes[text.length] = b'.';
                text.length += 1;
            }
            let place = &mut text.bytes[text.length..text.length + label.len()];
            place.copy_from_slice(label);
            place.make_ascii_lowercase();
            text.is_plain &= !label.contains(&b'.');
            text.length += label.len();
            rest = next;
        }
        text
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.bytes[..self.length]
    }

    /// The text, if it is unambiguous and valid UTF-8.
    pub(crate) fn plain(&self) -> Option<&str> {
        self.is_plain.then(|| std::str::from_utf8(self.as_bytes()).ok()).flatten()
    }

    /// What the name refers to, and the zone that it is in.
    pub(crate) fn lookup<'a, 'z>(&'a self, zone: &'z Zone) -> (Lookup<'a>, &'z Domain) {
        let Some(text) = self.plain() else {
            // The suffix still shows whether the name is in the zone.
            return match zone.domains().find(|domain| domain.before(self.as_bytes()).is_some()) {
                Some(domain) => (Lookup::Nothing, domain),
                None => (Lookup::Outside, &zone.domain),
            };
        };
        for domain in zone.domains() {
            // If the end of the name is text, so is the part before it.
            if let Some(inside) = domain.before(text.as_bytes()).and_then(|before| text.get(..before.len())) {
                return (in_zone(inside, &zone.datacenter), domain);
            }
        }
        (reverse(text).map_or(Lookup::Outside, Lookup::Reverse), &zone.domain)
    }
}

/// What a name in the zone refers to, given the part before the zone.
fn in_zone<'a>(inside: &'a str, datacenter: &str) -> Lookup<'a> {
    if inside.is_empty() {
        return Lookup::Apex;
    }
    if inside == "ns" {
        return Lookup::NameServer;
    }
    // The kind is the last label, or it comes before `DC` or `DC.dc`.
    let (before, last) = split_last(inside);
    if let Some(lookup) = of_kind(last, before).filter(|_| inside != datacenter) {
        return lookup;
    }
    if inside == "dc" {
        return Lookup::Parent;
    }
    let (rest, named) = match in_datacenter(before) {
        Lookup::Nothing if last == "dc" => split_last(before),
        _ => (before, last),
    };
    match in_datacenter(rest) {
        // An address is the same in every datacenter.
        lookup @ Lookup::Address(_) => lookup,
        lookup if named == datacenter => lookup,
        Lookup::Nothing => Lookup::Nothing,
        _ => match without_kind(inside) {
            Lookup::Nothing => Lookup::Remote { datacenter: named, rest },
            lookup => lookup,
        },
    }
}

/// What a name refers to, given the part before its datacenter.
pub(crate) fn in_datacenter(rest: &str) -> Lookup<'_> {
    let (name, kind) = split_last(rest);
    if rest.is_empty() { Lookup::Parent } else { of_kind(kind, name).unwrap_or_else(|| without_kind(rest)) }
}

/// What a name without a kind refers to: RFC 2782 has no label between protocol and domain.
fn without_kind(name: &str) -> Lookup<'_> {
    match name.split_once('.') {
        Some((service, tag)) if !tag.contains('.') => by_protocol(service, tag).unwrap_or(Lookup::Nothing),
        None if name.starts_with('_') => Lookup::Parent,
        _ => Lookup::Nothing,
    }
}

/// What `name` refers to below this label, if the label is a kind.
fn of_kind<'a>(kind: &str, name: &'a str) -> Option<Lookup<'a>> {
    let lookup = match kind {
        "node" | "service" | "connect" | "ingress" | "virtual" | "query" | "addr" if name.is_empty() => Lookup::Parent,
        "node" => Lookup::Node(name),
        "service" => service(name),
        "query" => Lookup::Query(query(name)),
        "addr" => address(name).map_or(Lookup::Nothing, Lookup::Address),
        "port" => at_port(name)?,
        // As in Consul, labels before the name mean nothing.
        "connect" => Lookup::Service { reach: Reach::Mesh, name: split_last(name).1, tag: None, port: None },
        "ingress" => Lookup::Service { reach: Reach::Ingress, name: split_last(name).1, tag: None, port: None },
        "virtual" => Lookup::Virtual(split_last(name).1),
        _ => return None,
    };
    Some(lookup)
}

/// What `name` refers to below the label `port`; `None` if that label can only be the name of a datacenter.
fn at_port(name: &str) -> Option<Lookup<'_>> {
    let (before, port) = split_last(name);
    let lookup = match split_last(before) {
        _ if port.starts_with('_') => return None,
        ("", "" | "service") => Lookup::Parent,
        (name, "service") => service(name),
        _ if matches!(port, "node" | "service" | "connect" | "query") => return None,
        _ => without_kind(before),
    };
    match lookup {
        Lookup::Service { reach, name, tag, .. } => Some(Lookup::Service { reach, name, tag, port: Some(port) }),
        Lookup::Parent => Some(Lookup::Parent),
        _ => None,
    }
}

/// Splits `a.b.c` into `a.b` and `c`.
fn split_last(name: &str) -> (&str, &str) {
    name.rsplit_once('.').unwrap_or(("", name))
}

/// A service, optionally with a tag.
fn service(name: &str) -> Lookup<'_> {
    let (before, last) = split_last(name);
    by_protocol(before, last).unwrap_or(Lookup::Service {
        reach: Reach::Direct,
        name: last,
        tag: (!before.is_empty()).then_some(before),
        port: None,
    })
}

/// The name of a prepared query, which may contain dots. In the form of RFC 2782, the protocol means nothing.
fn query(name: &str) -> &str {
    let (before, last) = split_last(name);
    before.strip_prefix('_').filter(|query| !query.is_empty() && last.starts_with('_')).unwrap_or(name)
}

/// A service in the form of RFC 2782. The protocol stands for the tag; `_tcp` stands for no tag.
fn by_protocol<'a>(service: &'a str, protocol: &'a str) -> Option<Lookup<'a>> {
    let name = service.strip_prefix('_')?;
    let tag = protocol.strip_prefix('_')?;
    (!name.contains('.')).then_some(Lookup::Service {
        reach: Reach::Direct,
        name,
        tag: (tag != "tcp").then_some(tag),
        port: None,
    })
}

/// The address in the hexadecimal digits of a label.
fn address(label: &str) -> Option<IpAddr> {
    if !label.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    match label.len() {
        8 => u32::from_str_radix(label, 16).ok().map(|bits| Ipv4Addr::from_bits(bits).into()),
        32 => u128::from_str_radix(label, 16).ok().map(|bits| Ipv6Addr::from_bits(bits).into()),
        _ => None,
    }
}

/// The address in a name of the reverse tree.
fn reverse(text: &str) -> Option<IpAddr> {
    if let Some(numbers) = text.strip_suffix(".in-addr.arpa") {
        let mut octets = [0; 4];
        let mut labels = numbers.split('.');
        for octet in octets.iter_mut().rev() {
            let label = labels.next()?;
            // Without leading zeros or signs, so that each address has exactly one name.
            *octet = label.parse().ok().filter(|octet: &u8| octet.to_string() == label)?;
        }
        return labels.next().is_none().then(|| Ipv4Addr::from(octets).into());
    }
    let digits = text.strip_suffix(".ip6.arpa")?;
    let mut bits = 0u128;
    let mut count = 0;
    for label in digits.split('.').rev() {
        let &[digit] = label.as_bytes() else { return None };
        bits = bits << 4 | u128::from(char::from(digit).to_digit(16)?);
        count += 1;
    }
    (count == 32).then(|| Ipv6Addr::from_bits(bits).into())
}

/// A name in an answer. Whether it is valid in DNS turns out when it is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Target<'a> {
    /// `NODE.node.DC` of the zone.
    Node(&'a str),
    /// `NAME.service.DC` of the zone.
    Service(&'a str),
    /// `HEXIP.addr.DC` of the zone.
    Address(IpAddr),
    /// A node's name in this datacenter. Thin references keep all records small.
    NodeIn(&'a String, &'a String),
    /// `HEXIP.addr.DC` for the given datacenter.
    AddressIn(IpAddr, &'a String),
    /// A label of the zone.
    InZone(&'static str),
    /// Any name in its usual notation.
    Text(&'a str),
}

impl WireName {
    /// Writes a name; `None` if it is not valid in DNS.
    pub(crate) fn of(target: Target<'_>, zone: &Zone, domain: &Domain) -> Option<Self> {
        let mut name = Self::empty();
        match target {
            Target::Node(node) => name.labels(node)?.label(b"node")?.label(zone.datacenter.as_bytes())?,
            Target::Service(service) => name.labels(service)?.label(b"service")?.label(zone.datacenter.as_bytes())?,
            Target::Address(address) => {
                let mut digits = [0; 32];
                name.label(hexadecimal(address, &mut digits))?.label(b"addr")?.label(zone.datacenter.as_bytes())?
            }
            Target::NodeIn(node, datacenter) => name.labels(node)?.label(b"node")?.label(datacenter.as_bytes())?,
            Target::AddressIn(address, datacenter) => {
                name.label(hexadecimal(address, &mut [0; 32]))?.label(b"addr")?.label(datacenter.as_bytes())?
            }
            Target::InZone(label) => name.label(label.as_bytes())?,
            Target::Text(text) => {
                let name = name.labels(text.strip_suffix('.').unwrap_or(text))?;
                return name.append(&[0]).map(|name| name.clone());
            }
        };
        name.append(domain.wire())?;
        Some(name)
    }
}

fn hexadecimal(address: IpAddr, digits: &mut [u8; 32]) -> &[u8] {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let (bits, length) = match address {
        IpAddr::V4(address) => (u128::from(address.to_bits()), 8),
        IpAddr::V6(address) => (address.to_bits(), 32),
    };
    for (place, digit) in digits[..length].iter_mut().rev().enumerate() {
        *digit = DIGITS[(bits >> (4 * place)) as usize & 15];
    }
    &digits[..length]
}
