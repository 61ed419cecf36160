//! Why instances are missing from the answers about a service.
//!
//! The name goes through the same parser as that of a query, and each instance through the same [`Finder`]. An instance
//! counts as included if it gets an SRV record.

use domain::base::iana::Rtype;
use quorate_protocol::{Execution, Instance, Permissions};
use quorate_state::{Check, CheckStatus, Reach, State};

use crate::cache::Healthy;
use crate::catalog::{self, Family, Found, Location};
use crate::finder::Finder;
use crate::foreign::Foreign;
use crate::name::{Lookup, Text, in_datacenter};
use crate::random::Shuffle;
use crate::remote::translate_instances;
use crate::wire_name::wire_of_text;
use crate::zone::Zone;

/// What an agent's DNS can see of a datacenter.
#[derive(Debug)]
pub enum Visibility {
    /// The agent does not serve DNS.
    Off,
    /// The servers don't accept its token.
    TokenRefused,
    /// What its token may read.
    Permitted(Permissions),
}

/// Which instances of a service are in DNS.
#[derive(Debug, Default)]
pub struct Explanation {
    /// The service's name in DNS.
    pub name: String,
    /// Sentences about the whole answer.
    pub notes: Vec<String>,
    /// How many instances are in DNS.
    pub included: usize,
    pub excluded: Vec<Excluded>,
}

/// An instance that is not in DNS.
#[derive(Debug)]
pub struct Excluded {
    /// The name of its node.
    pub node: String,
    pub service_id: String,
    /// At least one sentence.
    pub reasons: Vec<String>,
}

/// What an instance's address gives it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Address {
    Ip,
    HostName,
    Unusable,
}

impl Zone {
    /// Explains what this zone answers about these instances of a service in a datacenter.
    pub fn explain(
        &self,
        service: &str,
        datacenter: &str,
        instances: Vec<Instance>,
        visibility: &Visibility,
    ) -> Explanation {
        let name = format!("{service}.service.{datacenter}.{}", self.settings.domain.trim_matches('.'));
        let mut found = Execution { instances, ..Execution::default() };
        if self.settings.translates_addresses && datacenter != self.datacenter {
            translate_instances(&mut found);
        }
        let obstacle = self.obstacle(&name, service, visibility);
        let empty = State::new();
        let mut addresses = Vec::new();
        let mut excluded = Vec::new();
        for instance in &found.instances {
            let mut reasons = Vec::from_iter(obstacle.map(str::to_owned));
            reasons.extend(unreadable(instance, visibility));
            let worst = catalog::worst_served(self.settings.only_passing);
            reasons.extend(instance.checks.iter().filter(|check| check.status > worst).map(|check| failing(check)));
            match self.address_of(instance, &empty) {
                Address::Unusable => reasons.push("It has no IP address, and no host name that DNS can return.".into()),
                address if reasons.is_empty() => addresses.push(address),
                _ => {}
            }
            if !reasons.is_empty() {
                excluded.push(Excluded {
                    node: instance.node.name.clone(),
                    service_id: instance.service.id.clone(),
                    reasons,
                });
            }
        }
        let notes = obstacle.map_or_else(|| self.notes(service, &addresses), |obstacle| vec![obstacle.to_owned()]);
        Explanation { name, notes, included: addresses.len(), excluded }
    }

    /// What keeps all instances out.
    fn obstacle(&self, name: &str, service: &str, visibility: &Visibility) -> Option<&'static str> {
        let wire = match (visibility, wire_of_text(name)) {
            (Visibility::Off, _) => return Some("This agent does not serve DNS; see ports.dns."),
            (Visibility::TokenRefused, _) => return Some("The servers refuse the token that this agent uses for DNS."),
            (_, None) => return Some("The service's name is not valid in DNS, where a label has 1 to 63 bytes."),
            (_, Some(wire)) => wire,
        };
        let text = Text::of_wire(&wire);
        let lookup = match text.lookup(self).0 {
            Lookup::Remote { rest, .. } => in_datacenter(rest),
            lookup => lookup,
        };
        let is_found = matches!(lookup, Lookup::Service { reach: Reach::Direct, name, tag: None, port: None } if name.eq_ignore_ascii_case(service));
        (!is_found).then_some("DNS takes a part of the service's name for a tag, because the name has a dot.")
    }

    /// Answers a query as if this were the only instance, and healthy.
    fn address_of(&self, Instance { node, service, .. }: &Instance, empty: &State) -> Address {
        let known = [Found { node: node.clone(), service: service.clone(), status: CheckStatus::Passing }];
        let foreign = Foreign::default();
        let mut random = Shuffle::new(1);
        let known = Healthy { instances: &known, is_ipv4_only: false };
        let mut finder = Finder::new((self, &self.domain), (empty, &foreign), &mut random, Some(known), 1);
        let answer = finder
            .answer(Lookup::Service { reach: Reach::Direct, name: &service.name, tag: None, port: None }, Rtype::SRV);
        match finder.location_of(&(&known.instances[0]).into(), Family::Any).filter(|_| !answer.answers.is_empty()) {
            Some(Location::Address(_)) => Address::Ip,
            Some(Location::Name(_)) => Address::HostName,
            None => Address::Unusable,
        }
    }

    fn notes(&self, service: &str, included: &[Address]) -> Vec<String> {
        let a_limit = self.settings.a_record_limit;
        let udp_limit = self.settings.udp_answer_limit;
        let ttl = self.service_ttl(&service.to_ascii_lowercase());
        let mut notes = Vec::new();
        if !service.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
            notes.push("Some resolvers refuse names with characters other than letters, digits and hyphens.".into());
        }
        if included.len() > 1 && included.contains(&Address::HostName) {
            notes.push(
                "Some instances have a host name instead of an IP address. Only SRV answers list them all.".into(),
            );
        }
        if (1..included.len()).contains(&a_limit) {
            notes.push(format!("dns_config.a_record_limit cuts each A or AAAA answer to {a_limit}, chosen at random."));
        }
        if (1..included.len()).contains(&udp_limit) {
            notes.push(format!("Over UDP without EDNS, dns_config.udp_answer_limit cuts each answer to {udp_limit}."));
        }
        if ttl > 0 {
            notes.push(format!("Resolvers may cache an answer for {ttl} s; see dns_config.service_ttl."));
        }
        notes
    }
}

fn unreadable(Instance { node, service, .. }: &Instance, visibility: &Visibility) -> Vec<String> {
    let Visibility::Permitted(permissions) = visibility else { return Vec::new() };
    let lacks = |kind, name| format!("This agent's token for DNS lacks {kind}:read on {name:?}; see acl.tokens.dns.");
    let of_service = (!permissions.sees_service(&service.name)).then(|| lacks("service", &service.name));
    of_service.into_iter().chain((!permissions.sees_node(&node.name)).then(|| lacks("node", &node.name))).collect()
}

fn failing(check: &Check) -> String {
    let owner = if check.service_id.is_empty() { "node" } else { "service" };
    let name = if check.name.is_empty() { &check.id } else { &check.name };
    match check.status {
        _ if check.is_maintenance() => format!("The {owner} is in maintenance."),
        CheckStatus::Warning => format!("The {owner} check {name:?} has a warning, and dns_config.only_passing is on."),
        status => format!("The {owner} check {name:?} is {}.", status.as_str()),
    }
}
