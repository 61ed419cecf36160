//! What a snapshot has that the other side would drop, or fail on.

use std::collections::{BTreeMap, BTreeSet};

use quorate_archive::{ArchiveError, ArchiveReader, Next};
use quorate_protocol::migration::{Kind, Overview, Participant};
use quorate_state::{AclEntry, CheckStatus, MEMBERSHIP_CHECK, Record};

use crate::cluster::listed;
use crate::obstacles::is_live;

/// A major and a minor version of Consul.
type Release = (u32, u32);

/// The oldest Consul that Quorate's archives were restored in.
const RESTORES_SINCE: Release = (1, 13);

/// The kinds of config entries of that release. Consul panics on a kind that it doesn't know.
const RESTORED_KINDS: [&str; 10] = [
    "exported-services",
    "ingress-gateway",
    "mesh",
    "proxy-defaults",
    "service-defaults",
    "service-intentions",
    "service-resolver",
    "service-router",
    "service-splitter",
    "terminating-gateway",
];

/// What was found in a snapshot.
#[derive(Default)]
pub(crate) struct Survey {
    pub(crate) obstacles: Vec<String>,
    /// The names of what would be lost, by description.
    named: BTreeMap<&'static str, BTreeSet<String>>,
    /// How many unnamed entries would be lost, by description.
    counted: BTreeMap<&'static str, u64>,
    /// The failed members that only Consul knows.
    unseen: Vec<String>,
}

impl Survey {
    /// Of Consul's snapshot.
    pub(crate) fn to_quorate(
        archive: &[u8],
        overview: &Overview,
        unusable: &dyn Fn(&Record) -> Option<String>,
    ) -> Self {
        let retiring = nodes(overview, Kind::ConsulServer);
        let members = overview.members.iter().map(|member| &member.name).collect();
        let mut survey = Self::of(archive, &|survey, record| {
            survey.unseen.extend(failed_outside(record, &members));
            survey.obstacles.extend(unusable(record).map(|problem| format!("in Quorate, {problem}")));
            survey.add(on_retiring_server(record, &retiring).or_else(|| unserved_by_quorate(record)));
        });
        let problem = "these hosts failed before Quorate's servers joined; start them, or force-leave them at Consul";
        survey.obstacles.extend(listed(&survey.unseen).map(|names| format!("{names}: {problem}")));
        survey
    }

    /// Of Quorate's snapshot.
    pub(crate) fn to_consul(archive: &[u8], overview: &Overview) -> Self {
        let retiring = nodes(overview, Kind::QuorateServer);
        let servers = overview.members.iter().filter(|member| is_live(member, Kind::ConsulServer));
        let oldest = servers.map(|server| release(server).unwrap_or_default()).min().unwrap_or(RESTORES_SINCE);
        let mut survey = Self::of(archive, &|survey, record| match record {
            Record::Config(entry) if !RESTORED_KINDS.contains(&entry.kind.as_str()) => {
                let kind = &entry.kind;
                let name = &entry.name;
                survey.obstacles.push(format!("the config entry {kind}/{name} can crash Consul's restore; delete it"));
            }
            _ => survey.add(on_retiring_server(record, &retiring).or_else(|| dropped_by_consul(record, oldest))),
        });
        if oldest < RESTORES_SINCE {
            let (major, minor) = RESTORES_SINCE;
            survey.obstacles.push(format!("Consul's servers are too old for this state; use {major}.{minor} or later"));
        }
        survey
    }

    pub(crate) fn losses(&self) -> Vec<String> {
        let named = self.named.iter().filter_map(|(what, names)| Some(format!("{what}: {}", listed(names)?)));
        named.chain(self.counted.iter().map(|(what, count)| format!("{what}: {count}"))).collect()
    }

    fn of(archive: &[u8], judge: &dyn Fn(&mut Self, &Record)) -> Self {
        let mut survey = Self::default();
        if let Err(error) = survey.read(archive, judge) {
            survey.obstacles.push(error.to_string());
        }
        survey
    }

    fn read(&mut self, archive: &[u8], judge: &dyn Fn(&mut Self, &Record)) -> Result<(), ArchiveError> {
        let mut reader = ArchiveReader::default();
        let mut records = Vec::new();
        reader.feed(archive);
        loop {
            match reader.next(&mut records)? {
                Next::End => return Ok(()),
                Next::Starved => reader.end_input(),
                Next::Entry { left_out: Some(what), .. } => *self.counted.entry(what).or_default() += 1,
                Next::Meta(_) | Next::Entry { .. } | Next::Assembled(_) => {}
            }
            records.drain(..).for_each(|record| judge(self, &record));
        }
    }

    fn add(&mut self, loss: Option<Loss>) {
        if let Some((what, name)) = loss {
            self.named.entry(what).or_default().insert(name);
        }
    }
}

/// A description, and the name of one such thing.
type Loss = (&'static str, String);

fn nodes(overview: &Overview, kind: Kind) -> Vec<&String> {
    overview.members.iter().filter(|member| member.kind == kind).map(|member| &member.name).collect()
}

fn release(server: &Participant) -> Option<Release> {
    let mut numbers = server.version.split('.').map(|number| number.parse().ok());
    Some((numbers.next()??, numbers.next()??))
}

/// Gossip tells a newcomer nothing of members that failed earlier. Quorate's leader would remove their nodes, and they
/// may return with an agent that can't use its servers.
fn failed_outside(record: &Record, members: &BTreeSet<&String>) -> Option<String> {
    let Record::Check(check) = record else { return None };
    let has_failed = check.id == MEMBERSHIP_CHECK && check.status == CheckStatus::Critical;
    (has_failed && !members.contains(&check.node)).then(|| check.node.clone())
}

/// The programs that use a server as their agent lose that agent.
fn on_retiring_server(record: &Record, servers: &[&String]) -> Option<Loss> {
    match record {
        Record::Session(session) if servers.contains(&&session.node) => {
            Some(("sessions and locks of programs that use these servers as their agent", session.node.clone()))
        }
        Record::Service(service) if service.name != "consul" && servers.contains(&&service.node) => {
            Some(("services that are registered on the servers", format!("{}/{}", service.node, service.id)))
        }
        _ => None,
    }
}

fn unserved_by_quorate(record: &Record) -> Option<Loss> {
    match record {
        Record::Acl(AclEntry::AuthMethod(method)) if method.kind == "aws-iam" => {
            Some(("logins with auth methods of type aws-iam", method.name.clone()))
        }
        Record::ServiceCa(ca) if ca.config.provider != "consul" => {
            Some(("the CA provider, which the built-in one replaces with a new root", ca.config.provider.clone()))
        }
        _ => None,
    }
}

fn dropped_by_consul(record: &Record, release: Release) -> Option<Loss> {
    Some(match record {
        Record::Document(..) => {
            ("database failover", "its data becomes plain keys under quorate/documents/".to_owned())
        }
        Record::Acl(AclEntry::Token(token)) if release < (1, 17) && !token.grants.templates.is_empty() => {
            ("templated policies of tokens", token.accessor.to_string())
        }
        Record::Acl(AclEntry::Token(token)) if !token.name.is_empty() => ("names of tokens", token.name.clone()),
        Record::Acl(AclEntry::Role(role)) if release < (1, 17) && !role.grants.templates.is_empty() => {
            ("templated policies of roles", role.name.clone())
        }
        Record::Acl(AclEntry::BindingRule(rule)) if release < (1, 18) && rule.bind_type.ends_with("policy") => {
            ("logins by binding rules that name a policy", rule.id.to_string())
        }
        Record::Config(entry) if release < (1, 16) && entry.body.contains("\"JWT\":{") => {
            ("JWT requirements of config entries", format!("{}/{}", entry.kind, entry.name))
        }
        Record::Service(service) if release < (1, 22) && service.ports.get().is_some() => {
            ("named ports of services", service.name.clone())
        }
        Record::Service(service) if release < (1, 16) && service.locality.get().is_some() => {
            ("localities of services", service.name.clone())
        }
        Record::Node(node) if release < (1, 16) && node.locality.get().is_some() => {
            ("localities of nodes", node.name.clone())
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use quorate_state::ServiceCa;

    use super::*;

    #[test]
    fn a_ca_whose_key_is_elsewhere_is_named() {
        let named = ["consul", "vault"].map(|provider| {
            let mut ca = ServiceCa::default();
            ca.config.provider = provider.to_owned();
            unserved_by_quorate(&Record::ServiceCa(ca.into())).map(|(_, name)| name)
        });
        assert_eq!(named, [None, Some("vault".to_owned())]);
    }
}
