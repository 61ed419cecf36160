//! Answers: finds what a name refers to in the catalog and turns it into records.
//!
//! A name that does not exist in the zone is answered NXDOMAIN. One that exists but has no record of the requested type
//! is answered without records (NODATA, RFC 2308). Both carry the SOA record, which says how long that may be cached.
//! As in Consul, a service without a healthy instance does not exist; clients rely on that.

use std::collections::HashSet;

use domain::base::iana::{Rcode, Rtype};
use quorate_state::{Node, Reach, SERVER_SERVICE};

use crate::catalog::{self, Family, Instance, Location};
use crate::finder::{End, Finder};
use crate::follow::FOLLOWED_MAX;
use crate::name::{Lookup, Target};
use crate::ports;
use crate::record::{Answer, Data, Owner, Record};
use crate::remote::ALL;
use crate::wire_name::WireName;

/// The most servers that are listed as name servers, as in Consul: with their addresses they fit into 512 bytes.
const NAME_SERVERS_MAX: usize = 3;
/// Drawing an instance costs more than shuffling it. So a service is shuffled whole, unless it has this many more
/// instances than an answer holds.
const SURPLUS_MIN: usize = 64;

impl<'s> Finder<'s, '_> {
    /// The answer to a question about this name.
    pub(crate) fn answer(&mut self, lookup: Lookup<'_>, kind: Rtype) -> Answer<'s> {
        let mut answer = Answer::empty();
        self.end = End::Somewhere;
        let exists = match lookup {
            Lookup::Apex => self.apex(kind, &mut answer),
            Lookup::NameServer => self.name_server(kind, &mut answer),
            Lookup::Remote { datacenter, rest } => return self.in_remote(datacenter, rest, kind),
            Lookup::Parent => true,
            Lookup::Node(name) => self.node(name, kind, &mut answer),
            Lookup::Service { reach, name, tag, port } => self.service(reach, name, tag, port, kind, &mut answer),
            Lookup::Query(name) => self.query(name, kind, &mut answer),
            Lookup::Address(address) => self.address(address, kind, &mut answer),
            Lookup::Virtual(name) => self.virtual_ip(name).is_some_and(|it| self.address(it, kind, &mut answer)),
            Lookup::Nothing | Lookup::Outside | Lookup::Reverse(_) => false,
        };
        answer.is_for_client = self.is_for_client;
        // The code is about the name at the end of the chain (RFC 6604).
        answer.rcode = match self.end {
            End::Outside(rcode) => rcode,
            End::NoName => Rcode::NXDOMAIN,
            _ if exists => Rcode::NOERROR,
            _ => Rcode::NXDOMAIN,
        };
        if answer.rcode == Rcode::NXDOMAIN && !self.silent.is_empty() {
            // The name may well exist, so resolvers must not remember that it doesn't.
            answer.rcode = Rcode::SERVFAIL;
        } else if answer.answers.is_empty() || matches!(self.end, End::NoData | End::NoName) {
            answer.authority = vec![self.soa()];
        }
        answer
    }

    /// Answers a query for a name in a different datacenter, or in all of them.
    fn in_remote(&mut self, datacenter: &str, rest: &str, kind: Rtype) -> Answer<'s> {
        let there = self.enter(datacenter, rest);
        let silent = self.silent.iter().filter(|_| datacenter == ALL);
        let mut answer = self.answer(there, kind);
        answer.additional.extend(
            silent.map(|name| self.record(Owner::Question, 0, Data::Txt(format!("missing-datacenter={name}").into()))),
        );
        answer
    }

    /// The name of the node at an address or, if there is none, of the service. `None` if there is nothing with a valid
    /// DNS name.
    pub(crate) fn reverse(&mut self, address: std::net::IpAddr, kind: Rtype) -> Option<Answer<'s>> {
        let state = self.at(address)?;
        let nodes =
            state.nodes_at(address).filter(|node| self.shows_node(&node.name)).map(|node| Target::Node(&node.name));
        let services = state
            .services_at(address)
            .filter(|it| self.shows_service(it))
            .map(|service| Target::Service(&service.name));
        let target = nodes.chain(services).find(|target| self.is_writable(*target))?;
        let mut answer = Answer::empty();
        if matches!(kind, Rtype::PTR | Rtype::ANY) {
            answer.answers.push(self.record(Owner::Question, self.node_ttl(), Data::Ptr(target)));
        } else {
            answer.authority.push(self.soa());
        }
        Some(answer)
    }

    /// The answer for a name that does not exist.
    pub(crate) fn no_name(&self) -> Answer<'s> {
        Answer { rcode: Rcode::NXDOMAIN, authority: vec![self.soa()], ..Answer::empty() }
    }

    fn soa(&self) -> Record<'s> {
        self.record(Owner::Zone, self.zone.settings.soa.min_ttl, Data::Soa)
    }

    fn apex(&mut self, kind: Rtype, answer: &mut Answer<'s>) -> bool {
        let is_any = kind == Rtype::ANY;
        if is_any || kind == Rtype::SOA {
            answer.answers.push(self.soa());
        }
        for node in self.servers() {
            let record = self.record(Owner::Zone, self.node_ttl(), Data::Ns(Target::Node(&node.name)));
            let location = catalog::node_location(node, Family::Any);
            let owner = if is_any || kind == Rtype::NS {
                answer.answers.push(record);
                Owner::Target(answer.answers.len() - 1)
            } else if kind == Rtype::SOA {
                answer.authority.push(record);
                Owner::NameServer(answer.authority.len() - 1)
            } else {
                continue;
            };
            if let Some(Location::Address(address)) = location {
                answer.additional.push(self.record(owner, self.node_ttl(), Data::Address(address)));
            }
        }
        true
    }

    /// `ns` in the zone stands for all servers.
    fn name_server(&mut self, kind: Rtype, answer: &mut Answer<'s>) -> bool {
        let family = Family::of(kind);
        if !matches!(kind, Rtype::A | Rtype::AAAA | Rtype::ANY) {
            return true;
        }
        for node in self.servers() {
            match catalog::node_location(node, family) {
                Some(Location::Address(address)) if family.has(address) => {
                    answer.answers.push(self.record(Owner::Question, self.node_ttl(), Data::Address(address)));
                }
                _ => {}
            }
        }
        true
    }

    /// A few servers with valid DNS names, in random order.
    fn servers(&mut self) -> Vec<&'s Node> {
        let instances = self.in_service(Reach::Direct, SERVER_SERVICE, None, false);
        let mut nodes: Vec<&Node> = instances.iter().map(|instance| instance.node).collect();
        nodes.retain(|node| self.is_writable(Target::Node(&node.name)));
        nodes.dedup_by_key(|node| &node.name);
        self.random.shuffle(&mut nodes);
        nodes.truncate(NAME_SERVERS_MAX);
        nodes
    }

    fn address(&mut self, address: std::net::IpAddr, kind: Rtype, answer: &mut Answer<'s>) -> bool {
        self.add_location(Location::Address(address), kind, self.node_ttl(), answer);
        true
    }

    fn node(&mut self, name: &str, kind: Rtype, answer: &mut Answer<'s>) -> bool {
        let Some(node) = self.node_named(name) else { return false };
        let ttl = self.node_ttl();
        let has_texts = kind == Rtype::TXT && !node.meta.is_empty();
        if let Some(location) = self.node_location(node, Family::of(kind)).filter(|_| !has_texts) {
            self.add_location(location, kind, ttl, answer);
        }
        let into = match kind {
            Rtype::TXT if !has_texts => return true,
            Rtype::TXT | Rtype::ANY => &mut answer.answers,
            _ if !answer.answers.is_empty() && self.zone.settings.node_meta_txt => &mut answer.additional,
            _ => return true,
        };
        into.extend(catalog::meta_texts(&node.meta, kind).map(|text| Record {
            owner: Owner::Question,
            ttl,
            data: Data::Txt(text),
        }));
        true
    }

    /// Answers with one location: its address, or its name and where that leads.
    fn add_location(&mut self, location: Location<'s>, kind: Rtype, ttl: u32, answer: &mut Answer<'s>) {
        match location {
            Location::Address(address) => {
                if matches!(kind, Rtype::A | Rtype::AAAA | Rtype::ANY) && Family::of(kind).has(address) {
                    answer.answers.push(self.record(Owner::Question, ttl, Data::Address(address)));
                }
            }
            Location::Name(name) => {
                if !self.is_writable(Target::Text(name)) {
                    return;
                }
                answer.answers.push(self.record(Owner::Question, ttl, Data::Cname(Target::Text(name))));
                // A CNAME answers any type (RFC 1034, 3.6.2). It is followed only for types that can lead to an
                // address.
                if matches!(kind, Rtype::A | Rtype::AAAA | Rtype::ANY) {
                    self.end = self.follow(name, kind, Owner::Target(0), &mut answer.answers, 0);
                }
            }
        }
    }

    /// Whether DNS can carry a name.
    fn is_writable(&self, target: Target<'s>) -> bool {
        WireName::of(target, self.zone, self.domain).is_some()
    }

    fn service(
        &mut self,
        reach: Reach,
        name: &str,
        tag: Option<&str>,
        port: Option<&str>,
        kind: Rtype,
        answer: &mut Answer<'s>,
    ) -> bool {
        let ttl = self.zone.service_ttl(name);
        let known = self.known;
        let exists = match known {
            Some(known) if known.instances.len().saturating_sub(self.answers_max) >= SURPLUS_MIN => {
                // One instance is enough to show that the name exists.
                let wanted = if kind == Rtype::AAAA && known.is_ipv4_only { 1 } else { usize::MAX };
                let instances = self.drawn(known.instances).take(wanted);
                self.in_order(instances, port, kind, ttl, answer)
            }
            _ => {
                let mut instances = match known {
                    Some(known) => self.shown(known.instances.iter().map(Instance::from).collect()),
                    None => self.at_port(reach, name, tag, port),
                };
                self.random.shuffle(&mut instances);
                self.in_order(instances.into_iter(), port, kind, ttl, answer)
            }
        };
        // All services exist below a protocol in the form of RFC 2782, so the protocol exists as well (RFC 8020).
        exists || (tag.is_none() && name.starts_with('_'))
    }

    fn query(&mut self, name: &str, kind: Rtype, answer: &mut Answer<'s>) -> bool {
        let Some((instances, ttl)) = self.in_query(name) else {
            // A protocol exists, as it does for services.
            return name.starts_with('_') && !name.contains('.');
        };
        self.in_order(instances.into_iter(), None, kind, ttl, answer);
        true
    }

    /// Answers with instances, in the order given, and takes only as many as it needs. Returns whether there are any.
    fn in_order(
        &mut self,
        instances: impl Iterator<Item = Instance<'s>>,
        port: Option<&str>,
        kind: Rtype,
        ttl: u32,
        answer: &mut Answer<'s>,
    ) -> bool {
        let mut instances = instances.peekable();
        let has_any = instances.peek().is_some();
        match kind {
            Rtype::SRV => self.instances(instances, port, ttl, answer),
            _ => self.addresses(instances, kind, ttl, answer),
        }
        has_any
    }

    /// The addresses of instances, each once, up to the limit. A CNAME can't stand next to addresses or other CNAMEs:
    /// if there are only names, the first one is the answer.
    fn addresses(
        &mut self,
        instances: impl Iterator<Item = Instance<'s>>,
        kind: Rtype,
        ttl: u32,
        answer: &mut Answer<'s>,
    ) {
        let family = Family::of(kind);
        let limit = match self.zone.settings.a_record_limit {
            0 => usize::MAX,
            limit => limit,
        };
        let is_wanted = matches!(kind, Rtype::A | Rtype::AAAA | Rtype::ANY);
        let mut known = HashSet::new();
        let mut name = None;
        let mut has_address = false;
        for instance in instances {
            let Some(location) = self.location_of(&instance, family) else { continue };
            let address = match location {
                Location::Address(address) => address,
                Location::Name(text) => {
                    name.get_or_insert(text);
                    continue;
                }
            };
            has_address = true;
            if known.len() == limit {
                break;
            }
            if !is_wanted {
                break;
            }
            if !family.has(address) || !known.insert(address) {
                continue;
            }
            if known.len() > self.answers_max {
                answer.is_partial = true;
                break;
            }
            answer.answers.push(self.record(Owner::Question, ttl, Data::Address(address)));
        }
        if let Some(name) = name.filter(|_| !has_address) {
            self.add_location(Location::Name(name), kind, ttl, answer);
        }
    }

    /// The SRV records of instances, with the addresses of their targets.
    fn instances(
        &mut self,
        instances: impl Iterator<Item = Instance<'s>>,
        port: Option<&str>,
        ttl: u32,
        answer: &mut Answer<'s>,
    ) {
        // Instances on the same node and port are one target. Those on different ports share the records of the target.
        let mut known = HashSet::new();
        let mut targets = HashSet::new();
        for instance in instances {
            let Some(location) = self.location_of(&instance, Family::Any) else { continue };
            let Some(target) = self.target(&instance, location) else { continue };
            let weight = instance.weight();
            let port = ports::number(instance.service, port);
            if !known.insert((port, target)) {
                continue;
            }
            let number = answer.answers.len();
            if number == self.answers_max {
                answer.is_partial = true;
                return;
            }
            answer.answers.push(self.record(Owner::Question, ttl, Data::Srv { weight, port, target }));
            if !targets.insert(target) {
                if let Location::Address(address) = location {
                    answer.additional.push(self.record(Owner::TargetAgain(number), ttl, Data::Address(address)));
                }
                continue;
            }
            match location {
                Location::Address(address) => {
                    answer.additional.push(self.record(Owner::Target(number), ttl, Data::Address(address)));
                }
                Location::Name(name) => {
                    self.follow(name, Rtype::ANY, Owner::Target(number), &mut answer.additional, FOLLOWED_MAX);
                }
            }
            if matches!(target, Target::Node(_) | Target::NodeIn(..)) && self.zone.settings.node_meta_txt {
                answer.additional.extend(catalog::meta_texts(&instance.node.meta, Rtype::SRV).map(|text| Record {
                    owner: Owner::Target(number),
                    ttl,
                    data: Data::Txt(text),
                }));
            }
        }
    }

    /// The name of an instance in its SRV record: the name of its node, or one made from its address, if it has an
    /// address of its own or the node's name is not valid in DNS.
    fn target(&self, instance: &Instance<'s>, location: Location<'s>) -> Option<Target<'s>> {
        let writable = |target: Target<'s>| self.is_writable(target).then_some(target);
        let of_address =
            |address| instance.datacenter.map_or(Target::Address(address), |it| Target::AddressIn(address, it));
        match location {
            Location::Name(name) => writable(Target::Text(name)),
            Location::Address(address) if instance.is_at_node(location) => {
                let node = &instance.node.name;
                writable(instance.datacenter.map_or(Target::Node(node), |it| Target::NodeIn(node, it)))
                    .or(Some(of_address(address)))
            }
            Location::Address(address) => Some(of_address(address)),
        }
    }
}
