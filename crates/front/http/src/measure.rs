//! What the HTTP server measures: the times of requests and writes, and the size of everything, under Consul's names.

use std::sync::OnceLock;
use std::time::Duration;

use hyper::Method;
use quorate_base::metrics::{Counter, Gauge, MetricName, Registry, Sample};
use quorate_node::Handle;
use quorate_protocol::{Caller, Role, StatusFreshness, calls};
use tokio::time::Instant;

/// A route and one of its methods, as metrics name them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RouteName<'a> {
    pub(crate) number: usize,
    pub(crate) pattern: &'a str,
    pub(crate) method: &'a Method,
    /// The index of the method among those of the route.
    pub(crate) place: usize,
}

/// The times of requests. A route that was never used has none, or readers would see a hundred empty ones.
pub(crate) struct RouteMetrics {
    registry: Registry,
    /// By the number of the route, then by the index of the method.
    samples: Vec<Box<[OnceLock<Sample>]>>,
}

impl RouteMetrics {
    /// For routes with this many methods each, by number.
    pub(crate) fn new(registry: &Registry, methods: impl Iterator<Item = usize>) -> Self {
        let samples = methods.map(|methods| (0..methods).map(|_| OnceLock::new()).collect());
        Self { registry: registry.clone(), samples: samples.collect() }
    }

    /// Records how long a request took, including any wait, as Consul does.
    pub(crate) fn record(&self, route: RouteName<'_>, elapsed: Duration) {
        let sample = self.samples[route.number][route.place].get_or_init(|| {
            // As in Consul, routes that differ only after a name are measured together.
            let before_name = route.pattern.split_once('*').map_or(route.pattern, |(before, _)| before);
            let path = before_name.trim_start_matches('/').replace('/', "_");
            let method = route.method.as_str();
            self.registry.sample(MetricName::with_labels("consul.api.http", &[("method", method), ("path", &path)]))
        });
        sample.record_duration(elapsed);
    }
}

/// The times of writes, from the proposal to the answer.
pub(crate) struct Timers {
    pub(crate) kvs_apply: Timer,
    pub(crate) txn_apply: Timer,
    pub(crate) txn_read: Timer,
    pub(crate) session_apply: Timer,
    pub(crate) session_renew: Timer,
    pub(crate) catalog_register: Timer,
    pub(crate) catalog_deregister: Timer,
}

impl Timers {
    pub(crate) fn new(registry: &Registry) -> Self {
        let requests = registry.counter(REQUESTS);
        let timer = |name| Timer { sample: registry.sample(name), requests: requests.clone() };
        Self {
            kvs_apply: timer("consul.kvs.apply"),
            txn_apply: timer("consul.txn.apply"),
            txn_read: timer("consul.txn.read"),
            session_apply: timer("consul.session.apply"),
            session_renew: timer("consul.session.renew"),
            catalog_register: timer("consul.catalog.register"),
            catalog_deregister: timer("consul.catalog.deregister"),
        }
    }
}

/// The metric that counts everything asked of the state, including queries.
pub(crate) const REQUESTS: &str = "consul.rpc.request";

/// Counts requests of one kind and measures how long they take.
pub(crate) struct Timer {
    sample: Sample,
    requests: Counter,
}

impl Timer {
    /// Measures until the result is dropped.
    pub(crate) fn start(&self) -> Running<'_> {
        self.requests.increment();
        Running { sample: &self.sample, started: Instant::now() }
    }
}

/// A measurement in progress.
pub(crate) struct Running<'a> {
    sample: &'a Sample,
    started: Instant,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.sample.record_duration(self.started.elapsed());
    }
}

/// The size of everything, updated when somebody reads the metrics.
pub(crate) struct Gauges {
    /// A client agent has none of these: it would have to ask a server.
    of_server: Option<ServerGauges>,
    resident_bytes: Gauge,
    system_bytes: Gauge,
}

/// The names in which Consul 1.13 repeats the prefix. Newer releases have it once.
const ORIGINAL_NAMES: [&str; 6] = [
    "consul.consul.state.kv_entries",
    "consul.consul.state.nodes",
    "consul.consul.state.services",
    "consul.consul.state.service_instances",
    "consul.consul.members.servers",
    "consul.consul.members.clients",
];

/// The name of a metric in Consul 1.13.
pub(crate) fn original_name(name: &'static str) -> &'static str {
    ORIGINAL_NAMES.into_iter().find(|original| original.strip_prefix("consul.") == Some(name)).unwrap_or(name)
}

/// A gauge under its current and its original name.
struct RenamedGauge([Gauge; 2]);

impl RenamedGauge {
    fn set(&self, value: f64) {
        self.0.iter().for_each(|gauge| gauge.set(value));
    }
}

struct ServerGauges {
    kv_entries: RenamedGauge,
    nodes: RenamedGauge,
    services: RenamedGauge,
    service_instances: RenamedGauge,
    servers: RenamedGauge,
    clients: RenamedGauge,
    is_leader: Gauge,
    applied_index: Gauge,
    last_index: Gauge,
}

impl Gauges {
    pub(crate) fn new(registry: &Registry, node: &Handle) -> Self {
        Self {
            of_server: node.is_server().then(|| ServerGauges::new(registry, node.datacenter())),
            resident_bytes: registry.gauge("consul.runtime.alloc_bytes"),
            system_bytes: registry.gauge("consul.runtime.sys_bytes"),
        }
    }

    pub(crate) async fn refresh(&self, node: &Handle) {
        if let Some(gauges) = &self.of_server {
            gauges.refresh(node).await;
        }
        if let Some(resident) = resident_bytes() {
            // There is no runtime whose heap could differ from the process.
            self.resident_bytes.set(resident as f64);
            self.system_bytes.set(resident as f64);
        }
    }
}

impl ServerGauges {
    fn new(registry: &Registry, datacenter: &str) -> Self {
        let gauge = |name| registry.gauge(MetricName::with_labels(name, &[("datacenter", datacenter)]));
        let of_datacenter = |name| RenamedGauge([name, original_name(name)].map(gauge));
        Self {
            kv_entries: of_datacenter("consul.state.kv_entries"),
            nodes: of_datacenter("consul.state.nodes"),
            services: of_datacenter("consul.state.services"),
            service_instances: of_datacenter("consul.state.service_instances"),
            servers: of_datacenter("consul.members.servers"),
            clients: of_datacenter("consul.members.clients"),
            is_leader: registry.gauge("consul.server.isLeader"),
            applied_index: registry.gauge("consul.raft.applied_index"),
            last_index: registry.gauge("consul.raft.last_index"),
        }
    }

    async fn refresh(&self, node: &Handle) {
        // Consul's servers report these themselves, and counting through them would mean listing everything.
        if !node.uses_consul_servers()
            && let Ok(counts) = node.call(calls::counts().by(Caller::itself())).await
        {
            self.kv_entries.set(counts.keys as f64);
            self.nodes.set(counts.nodes as f64);
            self.services.set(counts.services as f64);
            self.service_instances.set(counts.instances as f64);
        }
        if let Ok(status) = node.call(calls::status(StatusFreshness::Local).by(Caller::itself())).await {
            self.servers.set(status.servers.len() as f64);
            self.is_leader.set(if status.role == Role::Leader { 1.0 } else { 0.0 });
            self.applied_index.set(status.progress.applied.map_or(0.0, |at| at.index as f64));
            self.last_index.set(status.progress.last_log.map_or(0.0, |at| at.index as f64));
        }
        if let Ok(pool) = node.call(calls::pool_statistics().by(Caller::itself())).await {
            self.clients.set(pool.clients as f64);
        }
    }
}

/// The resident memory of this process, where the system reports it.
fn resident_bytes() -> Option<u64> {
    const PAGE_BYTES: u64 = 4096;
    let text = std::fs::read_to_string("/proc/self/statm").ok()?;
    Some(text.split_whitespace().nth(1)?.parse::<u64>().ok()? * PAGE_BYTES)
}
