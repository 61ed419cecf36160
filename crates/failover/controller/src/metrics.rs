//! The metrics of failover. docs/operating/failover.md says what to alert on.

use quorate_base::metrics::{Counter, Gauge, Registry, Sample};

pub(crate) struct Metrics {
    pub(crate) probes: Counter,
    pub(crate) failed_probes: Counter,
    pub(crate) probe_time: Sample,
    pub(crate) servers: Gauge,
    pub(crate) observers: Gauge,
    pub(crate) findings: Gauge,
    pub(crate) hindered: Gauge,
    pub(crate) outages: Gauge,
    pub(crate) unfenced: Gauge,
    pub(crate) unready: Gauge,
    pub(crate) failed_rebuilds: Counter,
    pub(crate) lost_transactions: Counter,
    pub(crate) recoveries: Counter,
    pub(crate) failed_recoveries: Counter,
    pub(crate) recovery_time: Sample,
    pub(crate) step_time: Sample,
    pub(crate) failed_hooks: Counter,
    pub(crate) failed_mirror_writes: Counter,
    pub(crate) chores: Counter,
}

impl Metrics {
    pub(crate) fn new(registry: &Registry) -> Self {
        Self {
            probes: registry.counter("quorate.failover.probes"),
            failed_probes: registry.counter("quorate.failover.probes_failed"),
            probe_time: registry.sample("quorate.failover.probe"),
            servers: registry.gauge("quorate.failover.servers"),
            observers: registry.gauge("quorate.failover.observers"),
            findings: registry.gauge("quorate.failover.findings"),
            hindered: registry.gauge("quorate.failover.unrecovered"),
            outages: registry.gauge("quorate.failover.clusters_without_writes"),
            unfenced: registry.gauge("quorate.failover.unfenced"),
            unready: registry.gauge("quorate.failover.clusters_without_failover"),
            failed_rebuilds: registry.counter("quorate.failover.rebuilds_failed"),
            lost_transactions: registry.counter("quorate.failover.transactions_lost"),
            recoveries: registry.counter("quorate.failover.recoveries"),
            failed_recoveries: registry.counter("quorate.failover.recoveries_failed"),
            recovery_time: registry.sample("quorate.failover.recovery"),
            step_time: registry.sample("quorate.failover.step"),
            failed_hooks: registry.counter("quorate.failover.hooks_failed"),
            failed_mirror_writes: registry.counter("quorate.failover.consul_writes_failed"),
            chores: registry.counter("quorate.failover.chores"),
        }
    }
}
