//! The evidence of a sound cluster, for tests to spoil.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_doctor::*;
use uuid::Uuid;

/// The position of the client agent that looks. The servers `s0` to `s2` come before it.
pub(crate) const CLIENT: usize = 3;

pub(crate) fn sound() -> Evidence {
    Evidence {
        agent: "c".into(),
        nodes: (0..=CLIENT).map(node).collect(),
        leadership: Leadership::Led,
        client_builds: BTreeMap::from([(build("0.1.3", "aaa"), 1)]),
        pending_format: None,
        fleet: Fleet::default(),
    }
}

pub(crate) fn build(release: &str, revision: &str) -> Build {
    Build { release: release.into(), revision: revision.into() }
}

fn id(position: usize) -> Uuid {
    Uuid::from_u128(position as u128)
}

fn node(position: usize) -> Node {
    let is_server = position != CLIENT;
    let server = ServerReport {
        space: Some(DiskSpace { free_bytes: 50 << 30, total_bytes: 100 << 30, free_inodes: None }),
        backup_age: Some(Duration::ZERO),
        ..ServerReport::default()
    };
    let path = |to| Path {
        to: id(to),
        server_port: (to != CLIENT).then_some(Ok(())),
        gossip_tcp: Ok(()),
        gossip_udp: UdpProbe::Answered,
    };
    let examined = Examined {
        report: NodeReport { server: is_server.then_some(server), ..NodeReport::default() },
        clock: ClockOffset::default(),
        paths: (0..=CLIENT).filter(|to| *to != position).map(path).collect(),
    };
    Node {
        id: id(position),
        name: if is_server { format!("s{position}") } else { "c".into() },
        unnamed: 0,
        role: if is_server { Role::Voter } else { Role::Client },
        address: Some(([10, 0, 0, position as u8], 8301).into()),
        server_port: is_server.then_some(8300),
        build: Some(build("0.1.3", "aaa")),
        expected_servers: if is_server { 3 } else { 0 },
        is_read_replica: false,
        zone: None,
        is_healthy: is_server.then_some(true),
        examined: Ok(examined),
    }
}

pub(crate) fn examined(evidence: &mut Evidence, position: usize) -> &mut Examined {
    evidence.nodes[position].examined.as_mut().expect("it was examined")
}

pub(crate) fn server(evidence: &mut Evidence, position: usize) -> &mut ServerReport {
    examined(evidence, position).report.server.as_mut().expect("it is a server")
}

pub(crate) fn path(evidence: &mut Evidence, from: usize, to: usize) -> &mut Path {
    examined(evidence, from).paths.iter_mut().find(|path| path.to == id(to)).expect("it was probed")
}

pub(crate) fn silence() -> Result<(), PortError> {
    Err(PortError::Unreachable("no answer".into()))
}

/// Makes a server answer nobody.
pub(crate) fn kill(evidence: &mut Evidence, dead: usize) {
    for other in (0..=CLIENT).filter(|other| *other != dead) {
        if evidence.nodes[other].examined.is_err() {
            continue;
        }
        *path(evidence, other, dead) =
            Path { to: id(dead), server_port: Some(silence()), gossip_tcp: silence(), gossip_udp: UdpProbe::Silent };
    }
    evidence.nodes[dead].examined = Err(Gap::NoAnswer("no answer".into()));
    evidence.nodes[dead].is_healthy = Some(false);
}

/// Each finding as its code and its nodes.
pub(crate) fn outline(findings: &[Finding]) -> Vec<String> {
    findings.iter().map(|finding| [std::slice::from_ref(&finding.code), &finding.nodes].concat().join(" ")).collect()
}

/// The first finding in a sound cluster after a change.
pub(crate) fn worst_after(change: impl FnOnce(&mut Evidence)) -> Finding {
    let mut evidence = sound();
    change(&mut evidence);
    diagnose(&evidence).remove(0)
}

/// The outline of what is found in a sound cluster after a change.
pub(crate) fn found_after(change: impl FnOnce(&mut Evidence)) -> Vec<String> {
    let mut evidence = sound();
    change(&mut evidence);
    outline(&diagnose(&evidence))
}
