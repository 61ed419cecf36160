//! Traffic between nodes that is not encrypted and verified.
//!
//! Turning that on by hand in one go cuts off every agent that is not done yet. So a remedy has three steps, and says which one
//! the examined agents have to take next.

use crate::code::Code;
use crate::evidence::{Evidence, Node};
use crate::finding::Finding;
use crate::report::{Exposure, Rollout};
use crate::text::names;

const JOINING: &str = "Run `quorate cluster init` on one server, and the command that it prints on each other machine; \
    `quorate cluster status` lists those that are missing. A federation, or a cluster with a CA of your own, is secured by \
    hand. ";

const GOSSIP_STEPS: &str = "1: Set the same `encrypt` key everywhere (`quorate keygen` makes one), with \
    `encrypt_verify_incoming = false` and `encrypt_verify_outgoing = false`, and restart. 2: Remove \
    `encrypt_verify_outgoing`, and restart. 3: Remove `encrypt_verify_incoming`, and restart.";

const TLS_STEPS: &str = "1: In `tls.internal_rpc`, set only `ca_file`, `cert_file` and `key_file`, and run `quorate \
    reload`. `quorate tls ca create` makes a CA, and `quorate tls cert create -server -dc=DATACENTER` a certificate; for \
    a client agent, use `-client`. 2: Set `verify_outgoing` and `verify_server_hostname` there, and reload. 3: On the \
    servers, set `verify_incoming` there, and restart, which closes the unencrypted connections.";

pub(super) fn findings(evidence: &Evidence) -> Vec<Finding> {
    gossip(evidence).into_iter().chain(tls(evidence)).collect()
}

fn gossip(evidence: &Evidence) -> Option<Finding> {
    let (nodes, remedy) = unfinished(evidence, |exposure| exposure.gossip, GOSSIP_STEPS)?;
    let message = format!(
        "Gossip encryption is not enforced on {}, so anybody who reaches the gossip port can join the cluster.",
        names(&nodes)
    );
    Some(Finding::new(Code::GossipUnencrypted, &nodes, message, remedy))
}

fn tls(evidence: &Evidence) -> Option<Finding> {
    let (nodes, remedy) = unfinished(evidence, |exposure| exposure.tls, TLS_STEPS)?;
    let message =
        format!("TLS between nodes is not fully verified on {}, so a stranger could pose as a node.", names(&nodes));
    Some(Finding::new(Code::TlsUnverified, &nodes, message, remedy))
}

/// The nodes that have not finished a rollout, and the remedy. The node that is furthest behind decides the next step.
fn unfinished<'a>(
    evidence: &'a Evidence,
    rollout: fn(&Exposure) -> Rollout,
    steps: &str,
) -> Option<(Vec<&'a Node>, String)> {
    let before = |limit: Rollout| -> Vec<&Node> {
        evidence.reports().filter(|(_, report)| rollout(&report.exposure) < limit).map(|(node, _)| node).collect()
    };
    let results = [Rollout::Prepared, Rollout::Outgoing, Rollout::Enforced];
    let (done, next) = results.into_iter().map(before).enumerate().find(|(_, nodes)| !nodes.is_empty())?;
    let condition = match done {
        0 => String::new(),
        _ => format!(", but only once the agents that were not examined have finished step {done}, too"),
    };
    let shortcut = if done == 0 { JOINING } else { "" };
    let remedy = format!(
        "{shortcut}Go one agent at a time, and finish each step on all servers and client agents, in all datacenters, before you \
         start the next. Otherwise they lose contact. {steps} Next is step {} on {}{condition}.",
        done + 1,
        names(&next)
    );
    Some((before(Rollout::Enforced), remedy))
}
