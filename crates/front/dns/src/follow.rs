//! Follows names: an address in the catalog may be a name, in the zone or outside, and that may be an alias as well.

use std::collections::HashSet;

use domain::base::iana::Rtype;
use quorate_state::Node;

use crate::catalog::{self, Family, Instance, Location};
use crate::finder::{End, Finder};
use crate::name::{Lookup, Target, Text};
use crate::record::{Data, Owner, Record};
use crate::wire_name::WireName;

/// How many names in the zone are followed in a row.
pub(crate) const FOLLOWED_MAX: usize = 3;

impl<'s> Finder<'s, '_> {
    /// Adds what a name leads to to `records`, with this `owner`. Aliases are followed up to a depth.
    pub(crate) fn follow(
        &mut self,
        name: &'s str,
        kind: Rtype,
        owner: Owner<'s>,
        records: &mut Vec<Record<'s>>,
        depth: usize,
    ) -> End {
        let Some(wire) = WireName::of(Target::Text(name), self.zone, self.domain) else { return End::Somewhere };
        let text = Text::of_wire(wire.as_bytes());
        let (lookup, _) = text.lookup(self.zone);
        if matches!(lookup, Lookup::Outside | Lookup::Reverse(_)) {
            return self.follow_outside((name, wire.as_bytes()), kind, records, depth);
        }
        let family = Family::of(kind);
        let Some((locations, ttl)) = self.locations(lookup, family) else { return End::NoName };
        let mut addresses = addresses(&locations, family);
        if let Some(name) = addresses.is_empty().then(|| names(&locations).next()).flatten() {
            let data = Data::Cname(Target::Text(name));
            // A name may lead back to itself; the client will notice.
            if depth >= FOLLOWED_MAX || records.iter().any(|record| record.data == data) {
                return End::Somewhere;
            }
            records.push(self.record(owner, ttl, data));
            let owner = Owner::Target(records.len() - 1);
            return self.follow(name, kind, owner, records, depth + 1);
        }
        let end = if addresses.is_empty() { End::NoData } else { End::Somewhere };
        // A prepared query has chosen the order.
        if !matches!(lookup, Lookup::Query(_)) {
            addresses.sort_unstable();
            self.random.shuffle(&mut addresses);
        }
        records.extend(addresses.into_iter().map(|address| Record { owner, ttl, data: Data::Address(address) }));
        end
    }

    /// Adds what recursors said about a name to `records`. If they were not asked yet, the name is marked as
    /// unresolved. An alias that leads back into the zone is followed.
    fn follow_outside(
        &mut self,
        (name, wire): (&'s str, &[u8]),
        kind: Rtype,
        records: &mut Vec<Record<'s>>,
        depth: usize,
    ) -> End {
        let Some(chain) = self.foreign.chain(name, wire, kind) else {
            if !self.unresolved.contains(&name) {
                self.unresolved.push(name);
            }
            return End::Somewhere;
        };
        for found in chain.records {
            let owner = Owner::Wire(&found.owner);
            let record = self.record(owner, found.ttl, Data::Foreign(found.kind, &found.data));
            // Several names may lead to the same one.
            if self.written.insert((&found.owner, found.kind, &found.data)) {
                records.push(record);
            }
        }
        match chain.end {
            Some((text, wire)) if depth <= FOLLOWED_MAX && self.is_in_zone(wire) => {
                self.follow(text, kind, Owner::Wire(wire), records, depth + 1)
            }
            _ => End::Outside(chain.rcode),
        }
    }

    fn is_in_zone(&self, wire: &[u8]) -> bool {
        !matches!(Text::of_wire(wire).lookup(self.zone).0, Lookup::Outside | Lookup::Reverse(_))
    }

    /// Where an instance is. If its address is the name of its own service, which would lead to itself, it is where its
    /// node is.
    pub(crate) fn location_of(&self, instance: &Instance<'s>, family: Family) -> Option<Location<'s>> {
        let service = &instance.service.name;
        let is_itself = |lookup: Lookup<'_>| matches!(lookup, Lookup::Service { name, tag: None, .. } if name.eq_ignore_ascii_case(service));
        let location = instance.location(family)?;
        if !self.leads_to(location, is_itself) {
            return Some(location);
        }
        self.node_location(instance.node, family).filter(|location| !self.leads_to(*location, is_itself))
    }

    /// Where a node is, unless its address is its own name.
    pub(crate) fn node_location(&self, node: &'s Node, family: Family) -> Option<Location<'s>> {
        let is_itself =
            |lookup: Lookup<'_>| matches!(lookup, Lookup::Node(name) if name.eq_ignore_ascii_case(&node.name));
        catalog::node_location(node, family).filter(|location| !self.leads_to(*location, is_itself))
    }

    /// Whether a location is a name in the zone for which this holds.
    fn leads_to(&self, location: Location<'_>, is_it: impl Fn(Lookup<'_>) -> bool) -> bool {
        let Location::Name(name) = location else { return false };
        let wire = WireName::of(Target::Text(name), self.zone, self.domain);
        wire.is_some_and(|wire| is_it(Text::of_wire(wire.as_bytes()).lookup(self.zone).0))
    }

    /// Where the looked-up thing is, and how long that may be cached; `None` if it does not exist.
    pub(crate) fn locations(&mut self, lookup: Lookup<'_>, family: Family) -> Option<(Vec<Location<'s>>, u32)> {
        match lookup {
            Lookup::Node(name) => {
                let node = self.node_named(name)?;
                let location = self.node_location(node, family);
                Some((location.into_iter().collect(), self.node_ttl()))
            }
            Lookup::Service { reach, name, tag, port } => {
                let instances = self.at_port(reach, name, tag, port);
                let locations: Vec<_> =
                    instances.iter().filter_map(|instance| self.location_of(instance, family)).collect();
                (!instances.is_empty()).then(|| (locations, self.zone.service_ttl(name)))
            }
            Lookup::Query(name) => {
                let (instances, ttl) = self.in_query(name)?;
                Some((instances.iter().filter_map(|instance| self.location_of(instance, family)).collect(), ttl))
            }
            Lookup::Address(address) => Some((vec![Location::Address(address)], self.node_ttl())),
            Lookup::Virtual(name) => Some((vec![Location::Address(self.virtual_ip(name)?)], self.node_ttl())),
            Lookup::Remote { datacenter, rest } => {
                let there = self.enter(datacenter, rest);
                self.locations(there, family)
            }
            Lookup::Nothing => None,
            _ => Some((Vec::new(), 0)),
        }
    }
}

/// The addresses of a family, without repetitions.
fn addresses(locations: &[Location<'_>], family: Family) -> Vec<std::net::IpAddr> {
    let mut addresses: Vec<_> = locations
        .iter()
        .filter_map(|location| match location {
            Location::Address(address) if family.has(*address) => Some(*address),
            _ => None,
        })
        .collect();
    let mut known = HashSet::new();
    addresses.retain(|address| known.insert(*address));
    addresses
}

/// The host names among these locations.
fn names<'p, 's>(locations: &'p [Location<'s>]) -> impl Iterator<Item = &'s str> + use<'p, 's> {
    locations.iter().filter_map(|location| match location {
        Location::Name(name) => Some(*name),
        Location::Address(_) => None,
    })
}
