//! The rules that turn evidence into findings, one file for each topic.

mod access;
mod backups;
mod certificates;
mod clocks;
mod databases;
mod disks;
mod encryption;
mod fleet;
mod gaps;
mod ports;
mod proxies;
mod quorum;
mod restart;
mod servers;
mod strangers;
mod sync;
mod versions;
mod voters;

use std::collections::BTreeMap;

use crate::code::Code;
use crate::evidence::{Evidence, Node};
use crate::finding::Finding;

pub use self::quorum::{without_cluster, without_servers};

const RULES: [fn(&Evidence) -> Vec<Finding>; 18] = [
    access::findings,
    backups::findings,
    certificates::findings,
    clocks::findings,
    databases::findings,
    disks::findings,
    encryption::findings,
    fleet::findings,
    gaps::findings,
    ports::findings,
    proxies::findings,
    quorum::findings,
    restart::findings,
    servers::findings,
    strangers::findings,
    sync::findings,
    versions::findings,
    voters::findings,
];

/// How to add a server. A command can't list the settings that secure a cluster.
const ADD_SERVER: &str = "what `quorate cluster token create -server` prints or, in a cluster without join tokens, \
    `quorate agent -server -data-dir=PATH -retry-join=ADDRESS -encrypt=KEY` with the same TLS and ACL settings as the others";

/// Commands that Consul's servers refuse, and the remedy that takes their place.
const ONLY_FOR_OUR_SERVERS: [&str; 2] = ["agent -server", "raft recover"];
const WITH_CONSUL: &str = "These servers run Consul. Start those that are down, and check that this agent reaches them. To add \
    one, or to recover from a lost majority, follow Consul's manual.";

/// What an election, a restart or a busy machine can cause for a moment.
const MOMENTARY: [Code; 15] = [
    Code::NoServer,
    Code::NoLeader,
    Code::NoFailureTolerance,
    Code::ServerUnreachable,
    Code::ServerUnhealthy,
    Code::PortBlocked,
    Code::HandshakeRefused,
    Code::NoVote,
    Code::NoZoneTolerance,
    Code::SyncFailing,
    Code::XdsFailing,
    Code::CertificateNotLoaded,
    Code::ReplicationFailing,
    Code::NoDatabaseFailover,
    Code::NotExamined,
];

/// What is wrong or risky, worst first.
pub fn diagnose(evidence: &Evidence) -> Vec<Finding> {
    let mut findings: Vec<Finding> = RULES.iter().flat_map(|rule| rule(evidence)).collect();
    if evidence.servers().any(|server| server.build.as_ref().is_some_and(|build| build.release.starts_with("Consul"))) {
        for finding in
            findings.iter_mut().filter(|it| ONLY_FOR_OUR_SERVERS.iter().any(|words| it.remedy.contains(words)))
        {
            WITH_CONSUL.clone_into(&mut finding.remedy);
        }
    }
    findings.sort_by_key(Finding::rank);
    findings
}

/// Whether some of these findings may be over in a moment. They should be reported only as [`confirm`] returns them.
pub fn needs_second_look(findings: &[Finding]) -> bool {
    findings.iter().any(|finding| MOMENTARY.iter().any(|code| finding.is(*code)))
}

/// The findings of a second look. A node that starts or stops during a look seems to have blocked ports, so those count
/// only if the first look found some on the same node.
pub fn confirm(first: &[Finding], mut second: Vec<Finding>) -> Vec<Finding> {
    let was_blocked = |target| first.iter().any(|it| it.is(Code::PortBlocked) && it.nodes.last().cloned() == target);
    second.retain(|finding| !finding.is(Code::PortBlocked) || was_blocked(finding.nodes.last().cloned()));
    second
}

/// Groups nodes by what is wrong with them, so that they share a finding.
fn grouped<'a, K: Ord>(problems: impl IntoIterator<Item = (K, &'a Node)>) -> BTreeMap<K, Vec<&'a Node>> {
    let mut groups: BTreeMap<K, Vec<&Node>> = BTreeMap::new();
    for (problem, node) in problems {
        groups.entry(problem).or_default().push(node);
    }
    groups
}
