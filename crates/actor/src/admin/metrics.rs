//! A member's numbers in Prometheus's text format. No label holds an identity, so the number of series stays small.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use crate::cluster::Cluster;

/// The numbers of one kind.
#[derive(Default)]
pub(super) struct KindCounts {
    /// The members that host it.
    pub(super) members: usize,
    /// Its activations on this member.
    pub(super) activations: usize,
}

pub(super) fn kinds_of(cluster: &Cluster) -> BTreeMap<String, KindCounts> {
    let mut kinds = BTreeMap::<_, KindCounts>::new();
    for member in cluster.membership().view().members.iter().filter(|member| !member.is_foreign) {
        member.kinds.iter().for_each(|kind| kinds.entry(kind.clone()).or_default().members += 1);
    }
    cluster.activations().into_iter().for_each(|it| kinds.entry(it.kind).or_default().activations += 1);
    kinds
}

pub(super) fn prometheus(cluster: &Cluster) -> String {
    let mut text = cluster.system().metrics().prometheus();
    let (standing, remote) = (cluster.membership().standing().borrow().clone(), cluster.remote().statistics());
    for (name, kind, value) in [
        ("members", "gauge", standing.view.members.len() as u64),
        ("view_number", "gauge", standing.view.number),
        ("has_lease", "gauge", standing.has_lease().into()),
        ("blocked_members", "gauge", standing.view.blocks().count() as u64),
        ("blocked_nodes", "gauge", cluster.remote().blocks().len() as u64),
        ("remote_sent_total", "counter", remote.sent),
        ("remote_received_total", "counter", remote.received),
        ("remote_in_doubt_total", "counter", remote.in_doubt),
        ("remote_connections_total", "counter", remote.connections),
        ("remote_handshakes_failed_total", "counter", remote.handshakes_failed),
        ("remote_late_answers_total", "counter", remote.late_answers),
    ] {
        // Writing to a String can't fail.
        let _ = writeln!(text, "# TYPE quorate_actor_{name} {kind}\nquorate_actor_{name} {value}");
    }
    text += "# TYPE quorate_actor_activations gauge\n";
    for (kind, counts) in kinds_of(cluster) {
        let kind = kind.replace('\\', r"\\").replace('"', r#"\""#).replace('\n', r"\n");
        let _ = writeln!(text, "quorate_actor_activations{{kind=\"{kind}\"}} {}", counts.activations);
    }
    text
}
