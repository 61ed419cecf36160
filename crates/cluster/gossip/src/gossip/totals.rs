//! The counters of a member's state machines, under Consul's names.

use std::sync::Weak;

use quorate_base::metrics::Registry;
use quorate_base::panics::OrAbort as _;

use super::shared::Shared;
use crate::swim::Class;

/// Collects the counters of a member's state machines whenever the metrics are read.
pub(super) fn publish(registry: &Registry, shared: Weak<Shared>) {
    let health = registry.gauge("consul.memberlist.health.score");
    let counters = [
        "consul.memberlist.degraded.probe",
        "consul.memberlist.degraded.timeout",
        "consul.memberlist.msg.alive",
        "consul.memberlist.msg.dead",
        "consul.memberlist.msg.suspect",
        "consul.serf.member.failed",
        "consul.serf.member.flap",
        "consul.serf.member.join",
        "consul.serf.member.left",
        "quorate.gossip.messages_refused",
        "quorate.gossip.rumours_dropped",
    ]
    .map(|name| registry.counter(name));
    let queues = [
        ("consul.serf.queue.Event", Class::Event),
        ("consul.serf.queue.Intent", Class::Intent),
        ("consul.serf.queue.Query", Class::Query),
    ]
    .map(|(name, class)| (registry.sample(name), class));
    registry.before_reading(move || {
        let Some(shared) = shared.upgrade() else { return };
        let pool = shared.pool.lock().or_abort();
        let swim = pool.swim().counters();
        let own = pool.counters();
        let totals = [
            swim.degraded_probes,
            swim.degraded_timeouts,
            swim.heard_alive,
            swim.heard_dead,
            swim.suspected,
            own.failed,
            own.flapped,
            own.joined,
            own.left,
            swim.refused + own.refused,
            swim.rumours_dropped,
        ];
        counters.iter().zip(totals).for_each(|(counter, total)| counter.raise_to(total as f64));
        queues.iter().for_each(|(queue, class)| queue.record(pool.swim().waiting(*class) as f64));
        health.set(f64::from(pool.swim().health()));
    });
}
