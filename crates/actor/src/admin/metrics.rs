//! A member's numbers in Prometheus's text format. No label holds an identity, so the number of series stays small.

use std::collections::BTreeMap;

use crate::cluster::Cluster;
use crate::{Metrics, PrometheusText};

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
    let standing = cluster.membership().standing().borrow().clone();
    let remote = cluster.remote().statistics();
    let mut text = PrometheusText::new(Metrics::PREFIX);
    text.gauge("members", standing.view.members.len());
    text.gauge("view_number", standing.view.number);
    text.gauge("has_lease", u8::from(standing.has_lease()));
    text.gauge("blocked_members", standing.view.blocks().count());
    text.gauge("blocked_nodes", cluster.remote().blocks().len());
    text.counter("remote_sent_total", remote.sent);
    text.counter("remote_received_total", remote.received);
    text.counter("remote_in_doubt_total", remote.in_doubt);
    text.counter("remote_connections_total", remote.connections);
    text.counter("remote_handshakes_failed_total", remote.handshakes_failed);
    text.counter("remote_late_answers_total", remote.late_answers);
    let activations = kinds_of(cluster).into_iter().map(|(kind, counts)| ([kind], counts.activations));
    text.gauges("activations", ["kind"], activations);
    cluster.system().metrics().prometheus() + &text.finish()
}
