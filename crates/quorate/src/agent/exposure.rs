//! What the doctor needs to know about this agent: who can reach it from other machines, how its sync goes, and
//! what it has and serves.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_agent::Agent;
use quorate_agent::machine::{Machine, Rejection};
use quorate_config::Settings;
use quorate_doctor::{Exposure, Rollout, SyncProblem, Tokenless, XdsProblem};
use quorate_http::Network;
use quorate_node::{DownPolicy, Handle, entry_digests};
use quorate_peer::Tls;
use quorate_protocol::EntryDigests;

/// Envoy answers within a second, even if it gets thousands of clusters.
const ENVOY_SILENCE_MAX: Duration = Duration::from_secs(10);

/// The exposure of an agent that runs with these settings.
pub(super) fn of(settings: &Settings, node: &Handle, tls: &Tls) -> Exposure {
    let write_networks = &settings.http.write_networks;
    Exposure {
        api_address: api_address(settings).map(|address| address.to_string()),
        accepts_remote_writes: write_networks.is_empty() || !write_networks.iter().all(Network::is_loopback),
        tokenless: Tokenless::default(),
        allows_when_down: settings.acl.enforced.as_ref().is_some_and(|acl| acl.down_policy == DownPolicy::Allow),
        has_remote_scripts: settings.checks.enable_scripts,
        has_remote_exec: settings.cluster.allows_remote_exec,
        gossip: gossip_rollout(settings, node),
        // The node knows best whether its cluster is still open.
        tls: if settings.certificates.joiner().is_some() { Rollout::Enforced } else { tls_rollout(settings, tls) },
    }
}

/// Why the agent's entries in the catalog are not current, if they are not.
pub(super) async fn sync_problem(agent: Agent) -> Option<SyncProblem> {
    match agent.look(Machine::rejection) {
        Some(Rejection::Denied) => Some(SyncProblem::Denied),
        Some(Rejection::Refused) => Some(SyncProblem::Refused),
        None if agent.look(Machine::has_unrestored_checks) => Some(SyncProblem::NotRestored),
        None if agent.is_disk_stalled() => Some(SyncProblem::DiskStalled),
        None => agent.comparison_error().await.map(SyncProblem::Unreadable),
    }
}

/// Digests what the catalog should have for this agent, whose node has this address.
pub(super) fn entries(agent: &Agent, address: &str) -> EntryDigests {
    let entries = agent.look(Machine::entries);
    let checks = entries.checks.iter().map(|(id, check)| (&**id, &*check.definition.service_id, check.status));
    entry_digests(address, entries.services.values().map(|entry| &entry.service), checks)
}

/// What is wrong with the Envoys and gRPC programs that are connected.
pub(super) fn xds_problems(xds: &quorate_xds::Server) -> BTreeSet<XdsProblem> {
    let of_envoys = xds.envoys().into_iter().flat_map(|envoy| {
        [
            (!envoy.rejections.is_empty()).then_some(XdsProblem::EnvoyRejects),
            (!envoy.problems.is_empty()).then_some(XdsProblem::EnvoyLacks),
            envoy.silent_since.filter(|since| since.elapsed() > ENVOY_SILENCE_MAX).map(|_| XdsProblem::EnvoyHangs),
        ]
    });
    let of_programs = xds.programs().into_iter().flat_map(|program| {
        [
            program.has_rejected.then_some(XdsProblem::ProgramRejects),
            program.has_problems.then_some(XdsProblem::ProgramLacks),
        ]
    });
    of_envoys.chain(of_programs).flatten().collect()
}

fn api_address(settings: &Settings) -> Option<SocketAddr> {
    let asks_for_certificates = settings.http.tls.as_ref().is_some_and(|tls| tls.verify_clients);
    let https = settings.http.https.iter().filter(|_| !asks_for_certificates);
    settings.addresses.http.iter().chain(https).copied().find(|address| !is_loopback(*address))
}

fn gossip_rollout(settings: &Settings, node: &Handle) -> Rollout {
    let options = &settings.gossip.options;
    rollout(settings.addresses.gossip, [node.has_gossip_key(), options.verify_outgoing, options.verify_incoming])
}

fn tls_rollout(settings: &Settings, tls: &Tls) -> Rollout {
    let is_server = settings.cluster.is_server;
    let has_certificate = !tls.configured_chain().is_empty() || !tls.issued_chain().is_empty();
    let steps = [
        has_certificate && !tls.authorities().is_empty(),
        tls.verifies_server_name(),
        // Nobody calls a client agent.
        tls.verifies_callers() || !is_server,
    ];
    rollout(if is_server { settings.addresses.nodes } else { settings.addresses.gossip }, steps)
}

/// How far a port is, given which steps are done. On loopback, none is needed.
fn rollout(address: SocketAddr, steps: [bool; 3]) -> Rollout {
    match steps {
        _ if is_loopback(address) => Rollout::Enforced,
        [false, _, _] => Rollout::NotStarted,
        [true, false, _] => Rollout::Prepared,
        [true, true, false] => Rollout::Outgoing,
        [true, true, true] => Rollout::Enforced,
    }
}

fn is_loopback(address: SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}
