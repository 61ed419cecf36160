//! The metrics of a member. Those of memberlist and serf have Consul's names.

use quorate_base::metrics::{Counter, Registry, Sample};

/// What is counted where it happens. The rest is in [`super::totals`].
pub(super) struct Metrics {
    pub(super) bytes_sent: Counter,
    pub(super) bytes_received: Counter,
    pub(super) packets_dropped: Counter,
    pub(super) stream_bytes_sent: Counter,
    pub(super) streams_accepted: Counter,
    pub(super) streams_refused: Counter,
    pub(super) exchanges_begun: Counter,
    pub(super) exchange_time: Sample,
    pub(super) round_time: Sample,
    pub(super) probe_time: Sample,
    pub(super) save_time: Sample,
    pub(super) messages_sent: Sample,
    pub(super) events: Counter,
    pub(super) events_missed: Counter,
    pub(super) answers_missed: Counter,
}

impl Metrics {
    pub(super) fn new(registry: &Registry) -> Self {
        let counter = |name| registry.counter(name);
        Self {
            bytes_sent: counter("consul.memberlist.udp.sent"),
            bytes_received: counter("consul.memberlist.udp.received"),
            packets_dropped: counter("quorate.gossip.packets_dropped"),
            stream_bytes_sent: counter("consul.memberlist.tcp.sent"),
            streams_accepted: counter("consul.memberlist.tcp.accept"),
            streams_refused: counter("quorate.gossip.streams_refused"),
            exchanges_begun: counter("consul.memberlist.tcp.connect"),
            exchange_time: registry.sample("consul.memberlist.pushPullNode"),
            round_time: registry.sample("consul.memberlist.gossip"),
            probe_time: registry.sample("consul.memberlist.probeNode"),
            save_time: registry.sample("consul.serf.snapshot.compact"),
            messages_sent: registry.sample("consul.serf.msgs.sent"),
            events: counter("consul.serf.events"),
            events_missed: counter("quorate.gossip.events_missed"),
            answers_missed: counter("quorate.gossip.answers_missed"),
        }
    }
}
