//! What a snapshot has that the other side would drop, or fail on.

use std::collections::{BTreeMap, BTreeSet};

use quorate_archive::structs::{Wire as _, node_fields};
use quorate_archive::{ArchiveError, ArchiveReader, Next, releases};
use quorate_mesh::remote::{Release, unknown_in_entry};
use quorate_protocol::migration::{Kind, Overview};
use quorate_state::{AclEntry, CheckStatus, ConfigEntry, Index, Key, MEMBERSHIP_CHECK, Record};

use crate::listing::listed;
use crate::losses::Losses;
use crate::obstacles::is_live;
use crate::spellings::Spellings;

/// The oldest Consul that Quorate's archives were restored in.
const RESTORES_SINCE: Release = [1, 13, 0];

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

/// The kinds of services that Quorate's servers have all data for.
const SERVED_KINDS: [&str; 5] = ["", "connect-proxy", "ingress-gateway", "mesh-gateway", "terminating-gateway"];

const GATEWAYS: &str = "API gateways, and federation through mesh gateways";

/// What was found in a snapshot.
#[derive(Default)]
pub(crate) struct Survey {
    pub(crate) obstacles: Vec<String>,
    pub(crate) losses: Losses,
    /// The keys that are or may have been locked, each with the index of its last change.
    pub(crate) locks: Vec<(Index, Key)>,
    /// The auth methods, the binding rules and the CA.
    pub(crate) to_try: Vec<Record>,
    /// The failed members that only Consul knows.
    unseen: Vec<String>,
    spellings: Spellings,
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
        let mut survey = Self::of(ArchiveReader::auditing(), archive, &|survey, record| {
            survey.unseen.extend(failed_outside(record, &members));
            survey.locks.extend(lock(record));
            if matches!(record, Record::Acl(AclEntry::AuthMethod(_) | AclEntry::BindingRule(_)) | Record::ServiceCa(_))
            {
                survey.to_try.push(record.clone());
            }
            survey.obstacles.extend(unusable(record).map(|problem| format!("in Quorate, {problem}")));
            survey.add(on_retiring_server(record, &retiring));
            survey.add(unserved_by_quorate(record));
        });
        let problem = "these hosts failed before Quorate's servers joined; start them, or force-leave them at Consul";
        survey.obstacles.extend(listed(&survey.unseen).map(|names| format!("{names}: {problem}")));
        survey
    }

    /// Of Quorate's snapshot.
    pub(crate) fn to_consul(archive: &[u8], overview: &Overview) -> Self {
        let retiring = nodes(overview, Kind::QuorateServer);
        let servers = overview.members.iter().filter(|member| is_live(member, Kind::ConsulServer));
        let oldest = servers.map(|server| release(&server.version).unwrap_or_default()).min().unwrap_or(RESTORES_SINCE);
        let mut survey = Self::of(ArchiveReader::default(), archive, &|survey, record| match record {
            Record::Config(entry) if !RESTORED_KINDS.contains(&entry.kind.as_str()) => {
                let name = entry_name(entry);
                survey.obstacles.push(format!("the config entry {name} can crash Consul's restore; delete it"));
            }
            _ => {
                survey.add(on_retiring_server(record, &retiring));
                survey.add(dropped_by_consul(record, oldest));
                for (path, name) in newer_fields(record, oldest) {
                    survey.losses.add(&format!("field-{path}"), &format!("the field {path}"), name);
                }
            }
        });
        if oldest < RESTORES_SINCE {
            let [major, minor, _] = RESTORES_SINCE;
            survey.obstacles.push(format!("Consul's servers are too old for this state; use {major}.{minor} or later"));
        }
        survey
    }

    fn of(mut reader: ArchiveReader, archive: &[u8], judge: &dyn Fn(&mut Self, &Record)) -> Self {
        let mut survey = Self::default();
        reader.feed(archive);
        match survey.read(&mut reader, judge) {
            Ok(left_out) => {
                left_out.into_iter().for_each(|(what, count)| survey.losses.add(what, what, count.to_string()))
            }
            Err(error) => survey.obstacles.push(error.to_string()),
        }
        survey.spellings.add_losses(&mut survey.losses);
        for path in reader.dropped_fields() {
            survey.losses.add(&format!("field-{path}"), "a field that Quorate doesn't know", format!("{path:?}"));
        }
        survey
    }

    /// Returns how many entries were left out, by their description.
    fn read(
        &mut self,
        reader: &mut ArchiveReader,
        judge: &dyn Fn(&mut Self, &Record),
    ) -> Result<BTreeMap<&'static str, u64>, ArchiveError> {
        let mut left_out = BTreeMap::new();
        let mut records = Vec::new();
        loop {
            match reader.next(&mut records)? {
                Next::End => return Ok(left_out),
                Next::Starved => reader.end_input(),
                Next::Entry { left_out: Some(what), .. } => *left_out.entry(what).or_default() += 1,
                Next::Meta(_) | Next::Entry { .. } | Next::Assembled(_) => {}
            }
            for record in records.drain(..) {
                judge(self, &record);
                self.spellings.add(&record);
            }
        }
    }

    fn add(&mut self, found: Option<Found>) {
        if let Some((id, description, name)) = found {
            self.losses.add(id, description, name);
        }
    }
}

/// The id and the description of a loss, and the name of one such thing.
type Found = (&'static str, &'static str, String);

fn nodes(overview: &Overview, kind: Kind) -> Vec<&String> {
    overview.members.iter().filter(|member| member.kind == kind).map(|member| &member.name).collect()
}

pub(crate) fn release(version: &str) -> Option<Release> {
    let mut numbers = version.split(|it: char| !it.is_ascii_digit()).map(|number| number.parse().ok());
    Some([numbers.next()??, numbers.next()??, numbers.next()??])
}

fn entry_name(entry: &ConfigEntry) -> String {
    format!("{}/{}", entry.kind, entry.name)
}

fn lock(record: &Record) -> Option<(Index, Key)> {
    match record {
        Record::Key(key, entry) if entry.lock_index > 0 => Some((entry.stamp.modified, key.clone())),
        Record::Tombstone(key, index) => Some((*index, key.clone())),
        _ => None,
    }
}

/// Gossip tells a newcomer nothing of members that failed earlier. Quorate's leader would remove their nodes, and they
/// may return with an agent that can't use its servers.
fn failed_outside(record: &Record, members: &BTreeSet<&String>) -> Option<String> {
    let Record::Check(check) = record else { return None };
    let has_failed = check.id == MEMBERSHIP_CHECK && check.status == CheckStatus::Critical;
    (has_failed && !members.contains(&check.node)).then(|| check.node.clone())
}

/// The programs that use a server as their agent lose that agent.
fn on_retiring_server(record: &Record, servers: &[&String]) -> Option<Found> {
    match record {
        Record::Session(session) if servers.contains(&&session.node) => Some((
            "sessions-on-servers",
            "sessions and locks of programs that use these servers as their agent",
            session.node.clone(),
        )),
        Record::Service(service) if service.name != "consul" && servers.contains(&&service.node) => Some((
            "services-on-servers",
            "services that are registered on the servers",
            format!("{}/{}", service.node, service.id),
        )),
        _ => None,
    }
}

fn unserved_by_quorate(record: &Record) -> Option<Found> {
    Some(match record {
        Record::Acl(AclEntry::AuthMethod(method)) if !matches!(&*method.kind, "jwt" | "oidc" | "kubernetes") => {
            ("logins", "logins with these auth methods", format!("{} ({})", method.name, method.kind))
        }
        Record::ServiceCa(ca) if ca.config.provider != "consul" => {
            let description = "the CA provider, which the built-in one replaces with a new root";
            ("ca-provider", description, ca.config.provider.clone())
        }
        Record::Service(service)
            if !SERVED_KINDS.contains(&&*service.kind) || service.meta.contains_key("consul-wan-federation") =>
        {
            ("gateways", GATEWAYS, service.name.clone())
        }
        Record::Config(entry) => {
            let (id, description) = unserved_kind(quorate_mesh::Kind::parse(&entry.kind).ok()?)?;
            (id, description, entry_name(entry))
        }
        _ => return None,
    })
}

/// What Consul's servers do with a config entry, and Quorate's don't. A new kind doesn't compile without its answer.
fn unserved_kind(kind: quorate_mesh::Kind) -> Option<(&'static str, &'static str)> {
    use quorate_mesh::Kind::*;
    match kind {
        ServiceDefaults | ProxyDefaults | Router | Splitter | Resolver | Intentions | JwtProvider | Mesh => None,
        IngressGateway | TerminatingGateway => None,
        ApiGateway | HttpRoute | TcpRoute | InlineCertificate | FileCertificate => Some(("gateways", GATEWAYS)),
        ExportedServices | SamenessGroup => Some(("exports", "the effect of config entries about peers")),
        RequestLimit | RateLimit => Some(("rate-limits", "the rate limits in config entries")),
    }
}

fn dropped_by_consul(record: &Record, release: Release) -> Option<Found> {
    const MANUAL_IPS_SINCE: Release = [1, 16, 0];
    const TEMPLATES_SINCE: Release = [1, 17, 0];
    const POLICY_BINDINGS_SINCE: Release = [1, 18, 0];
    let has_templates = |entry: &AclEntry| entry.grants().is_some_and(|grants| !grants.templates.is_empty());
    Some(match record {
        Record::Document(..) => {
            ("failover", "database failover", "its data becomes plain keys under quorate/documents/".to_owned())
        }
        Record::Acl(entry @ AclEntry::Token(token)) if release < TEMPLATES_SINCE && has_templates(entry) => {
            ("token-templates", "templated policies of tokens", token.accessor.to_string())
        }
        Record::Acl(entry @ AclEntry::Role(role)) if release < TEMPLATES_SINCE && has_templates(entry) => {
            ("role-templates", "templated policies of roles", role.name.clone())
        }
        Record::VirtualIp(entry) if release < MANUAL_IPS_SINCE && !entry.manual.is_empty() => {
            ("manual-ips", "manual virtual IPs", entry.service.clone())
        }
        Record::Acl(AclEntry::Token(token)) if !token.name.is_empty() => {
            ("token-names", "names of tokens", token.name.clone())
        }
        Record::Acl(AclEntry::BindingRule(rule))
            if release < POLICY_BINDINGS_SINCE && rule.bind_type.ends_with("policy") =>
        {
            ("policy-bindings", "logins by binding rules that name a policy", rule.id.to_string())
        }
        Record::Acl(AclEntry::AuthMethod(method)) if method.kind == "oidc" => {
            ("oidc", "logins with OIDC, which need Consul Enterprise", method.name.clone())
        }
        _ => return None,
    })
}

/// The path of each field that this release would drop, with the name of its entry.
fn newer_fields(record: &Record, release @ [major, minor, _]: Release) -> Vec<(String, String)> {
    let (kind, name, table, fields) = match record {
        Record::Node(node) => ("Node", &node.name, releases::NODE, node_fields(node, "")),
        Record::Service(service) => ("Service", &service.name, releases::SERVICE, service.write()),
        Record::Check(check) => ("Check", &check.id, releases::CHECK, check.write()),
        Record::Query(query) => ("PreparedQuery", &query.name, releases::QUERY, query.write()),
        Record::Config(entry) => {
            let path = match quorate_mesh::Entry::from_json(entry.body.as_bytes()) {
                Ok(parsed) => unknown_in_entry(&parsed, release),
                Err(_) => Some(format!("{}.unknown", entry.kind)),
            };
            return Vec::from_iter(path.map(|path| (path, entry_name(entry))));
        }
        _ => return Vec::new(),
    };
    table.dropped_by([major, minor], &fields).map(|path| (format!("{kind}.{path}"), name.clone())).collect()
}

#[cfg(test)]
mod tests {
    use quorate_state::{Service, ServiceCa, Stamp};

    use super::*;

    fn config(kind: &str, fields: &str) -> Record {
        let body = format!(r#"{{"Kind":"{kind}","Name":"web"{fields}}}"#);
        Record::Config(quorate_mesh::stored_entry(kind.into(), "web".into(), body, Stamp::default()).into())
    }

    #[test]
    fn a_ca_whose_key_is_elsewhere_is_named() {
        let named = ["consul", "vault"].map(|provider| {
            let mut ca = ServiceCa::default();
            ca.config.provider = provider.to_owned();
            unserved_by_quorate(&Record::ServiceCa(ca.into())).map(|(.., name)| name)
        });
        assert_eq!(named, [None, Some("vault".to_owned())]);
    }

    #[test]
    fn only_api_gateways_are_lost_as_entries_and_as_services() {
        let service = |kind: &str| Record::Service(Service { kind: kind.into(), ..Service::default() }.into());
        let records =
            [config("api-gateway", ""), service("api-gateway"), config("ingress-gateway", ""), service("mesh-gateway")];
        let ids = records.map(|record| unserved_by_quorate(&record).map(|(id, ..)| id));
        assert_eq!(ids, [Some("gateways"), Some("gateways"), None, None]);
    }

    #[test]
    fn newer_fields_are_lost_only_in_older_releases() {
        let entry = config("service-defaults", r#","MutualTLSMode":"strict""#);
        let lost = ("service-defaults.MutualTLSMode".to_owned(), "service-defaults/web".to_owned());
        assert_eq!([13, 16].map(|minor| newer_fields(&entry, [1, minor, 0])), [vec![lost], vec![]]);
    }
}
