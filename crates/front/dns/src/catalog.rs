//! What the catalog says: which instances are healthy, and where nodes and instances are.

use std::collections::{BTreeMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;

use domain::base::iana::Rtype;
use quorate_protocol::Execution;
use quorate_state::{CheckStatus, Node, Reach, Service, State, VERSION_META};

/// A healthy instance.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Instance<'s> {
    pub(crate) node: &'s Node,
    pub(crate) service: &'s Service,
    /// The worst status of its checks and its node's.
    pub(crate) status: CheckStatus,
    /// `None` for this datacenter.
    pub(crate) datacenter: Option<&'s String>,
}

/// A healthy instance that owns its node and service.
#[derive(Clone, Debug)]
pub(crate) struct Found {
    pub(crate) node: Arc<Node>,
    pub(crate) service: Arc<Service>,
    /// The worst status of its checks and its node's.
    pub(crate) status: CheckStatus,
}

/// Where something is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Location<'s> {
    Address(IpAddr),
    /// A host name.
    Name(&'s str),
}

/// The address families that a question can use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Family {
    V4,
    V6,
    Any,
}

impl Family {
    /// The addresses that answer a question of this type.
    pub(crate) fn of(kind: Rtype) -> Self {
        match kind {
            Rtype::A => Self::V4,
            Rtype::AAAA => Self::V6,
            _ => Self::Any,
        }
    }

    /// Whether an address belongs to the family.
    pub(crate) fn has(self, address: IpAddr) -> bool {
        match self {
            Self::V4 => address.is_ipv4(),
            Self::V6 => address.is_ipv6(),
            Self::Any => true,
        }
    }

    /// The tags of addresses in this family, in order of preference, as in Consul.
    fn tags(self) -> &'static [&'static str] {
        match self {
            Self::V4 => &["lan_ipv4"],
            Self::V6 => &["lan_ipv6"],
            Self::Any => &["lan_ipv6", "lan_ipv4"],
        }
    }
}

/// The worst status that a check of a healthy instance may have.
pub(crate) fn worst_served(only_passing: bool) -> CheckStatus {
    if only_passing { CheckStatus::Passing } else { CheckStatus::Warning }
}

/// The healthy instances of a service, by node and id: none of their checks or of their node's is critical or, with
/// `only_passing`, warning. Each comes with the worst status of those checks.
pub(crate) fn in_service<'s, 'n>(
    state: &'s State,
    reach: Reach,
    name: &'n str,
    tag: Option<&'n str>,
    only_passing: bool,
) -> impl Iterator<Item = (&'s Arc<Node>, &'s Arc<Service>, CheckStatus)> + use<'s, 'n> {
    let instances = state.instances_of(reach, name);
    instances
        .filter_map(move |(node, service)| Some((node, service, served_status(state, service, tag, only_passing)?)))
}

/// The worst status of an instance's checks and its node's, if it is healthy and has the tag.
pub(crate) fn served_status(
    state: &State,
    service: &Service,
    tag: Option<&str>,
    only_passing: bool,
) -> Option<CheckStatus> {
    if tag.is_some_and(|tag| !service.tags.iter().any(|known| is_same(known, tag))) {
        return None;
    }
    let mut checks = state.checks_of_node(&service.node).chain(state.checks_of_instance(&service.node, &service.id));
    checks.try_fold(CheckStatus::Passing, |worst, check| {
        (check.status <= worst_served(only_passing)).then(|| worst.max(check.status))
    })
}

/// Whether two names are the same by the rules of the state. Case is ignored for ASCII in DNS, but for all letters in
/// the catalog.
fn is_same(known: &str, asked: &str) -> bool {
    known.eq_ignore_ascii_case(asked) || (!known.is_ascii() && known.to_lowercase() == asked.to_lowercase())
}

impl<'s> From<&'s Found> for Instance<'s> {
    fn from(found: &'s Found) -> Self {
        Self { node: &found.node, service: &found.service, status: found.status, datacenter: None }
    }
}

/// The instances that a server has found.
pub(crate) fn in_execution(found: &Execution) -> impl Iterator<Item = Instance<'_>> {
    found.instances.iter().map(|it| {
        let status = it.checks.iter().map(|check| check.status).max().unwrap_or(CheckStatus::Passing);
        Instance { node: &it.node, service: &it.service, status, datacenter: found.datacenter.as_ref() }
    })
}

impl<'s> Instance<'s> {
    /// Where the instance is: at its own address, or else at its node's. `None` if neither has one.
    pub(crate) fn location(&self, family: Family) -> Option<Location<'s>> {
        let tagged = |tag: &str| Some(self.service.tagged_addresses.get(tag)?.address.as_str());
        location(&self.service.address, family, tagged).or_else(|| node_location(self.node, family))
    }

    /// Whether the name of its node leads to this location.
    pub(crate) fn is_at_node(&self, location: Location<'_>) -> bool {
        // Consul's servers give each instance in the mesh a virtual address, which says nothing about where it runs.
        let is_virtual = |tag: &String| tag.starts_with("consul-virtual");
        let is_own = self.service.address.is_empty() && self.service.tagged_addresses.keys().all(is_virtual);
        match location {
            Location::Address(address) => is_own && parsed(&self.node.address) == Some(address),
            Location::Name(_) => false,
        }
    }

    /// Its current weight.
    pub(crate) fn weight(&self) -> u16 {
        let weights = self.service.weights;
        let weight = match self.status {
            CheckStatus::Passing => weights.passing,
            CheckStatus::Warning => weights.warning,
            // Only a prepared query that ignores the check finds such an instance.
            CheckStatus::Critical => 0,
        };
        weight.clamp(0, u16::MAX.into()) as u16
    }
}

/// Where a node is.
pub(crate) fn node_location(node: &Node, family: Family) -> Option<Location<'_>> {
    let tagged = |tag: &str| node.tagged_addresses.get(tag).map(String::as_str);
    location(&node.address, family, tagged)
}

/// The address that is tagged for the family, or else the main one, whatever its family.
fn location<'s>(text: &'s str, family: Family, tagged: impl Fn(&str) -> Option<&'s str>) -> Option<Location<'s>> {
    let of_family = family.tags().iter().filter_map(|tag| parsed(tagged(tag)?)).find(|found| family.has(*found));
    match of_family.or_else(|| parsed(text)) {
        Some(address) => Some(Location::Address(address)),
        None => (!text.is_empty()).then_some(Location::Name(text)),
    }
}

/// The address in a text. An IPv4 address written as IPv6 (`::ffff:10.0.0.1`), as programs that listen on both families
/// report it, counts as IPv4, so that clients can reach it.
fn parsed(text: &str) -> Option<IpAddr> {
    text.parse::<IpAddr>().ok().map(|address| address.to_canonical())
}

/// The metadata of a node as texts, without repetitions. For keys that start with `rfc1035-`, the text is the value
/// alone. The version is only for queries of a `kind` that asks for texts: elsewhere it would take room from addresses.
pub(crate) fn meta_texts(
    meta: &BTreeMap<String, String>,
    kind: Rtype,
) -> impl Iterator<Item = std::borrow::Cow<'_, str>> {
    const ALONE: &str = "rfc1035-";
    let mut alone = HashSet::new();
    let has_version = matches!(kind, Rtype::TXT | Rtype::ANY);
    meta.iter().filter(move |(key, _)| has_version || *key != VERSION_META).filter_map(move |(key, value)| {
        let is_alone = key.get(..ALONE.len()).is_some_and(|start| start.eq_ignore_ascii_case(ALONE));
        match is_alone {
            true => alone.insert(value).then(|| value.into()),
            false => Some(format!("{}={value}", quoted(key)).into()),
        }
    })
}

/// A key in the form of RFC 1464: equals signs, grave accents, and spaces at either end are quoted with a grave accent.
fn quoted(key: &str) -> String {
    let inner = key.trim_matches([' ', '\t']);
    let start = key.len() - key.trim_start_matches([' ', '\t']).len();
    let mut quoted = String::with_capacity(key.len());
    for (offset, letter) in key.char_indices() {
        let is_outer = !(start..start + inner.len()).contains(&offset);
        if matches!(letter, '=' | '`') || is_outer {
            quoted.push('`');
        }
        quoted.push(letter);
    }
    quoted
}
