//! Metrics of the process, under the names that Prometheus expects of every program, of the cluster's health as
//! Consul's autopilot reports it, of backups, and of the HTTPS certificate under Consul's name. They are measured when
//! somebody reads the metrics.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::metrics::{Gauge, MetricName, Registry};
use quorate_http::tls::Tls;
use quorate_node::Handle;
use quorate_protocol::{Caller, ClusterHealth, calls};
use rustix::process::{Resource, getrlimit};

use quorate_config::definitions::{SNAPSHOT_CHECK, SNAPSHOT_SERVICE};
use quorate_config::version;

/// How often a follower asks the leader about the health of the servers. Consul's autopilot uses the same interval.
const ASK_INTERVAL: Duration = Duration::from_secs(2);

/// Registers these metrics. The certificate is measured if there is HTTPS, health and backups on servers.
pub(super) fn register(registry: &Registry, node: &Handle, tls: Option<Arc<Tls>>) {
    let version = [("version", version::CONSUL_API), ("pre_release", "")];
    registry.gauge(MetricName::with_labels("consul.version", &version)).set(1.0);
    register_process(registry);
    if node.is_server() {
        let autopilot = Autopilot::new(registry, node.clone());
        node.host().spawn(autopilot.clone().follow_leader());
        registry.before_reading(move || autopilot.measure());
        // Snapshot agents are separate processes, and report through their checks.
        let node = node.clone();
        let failing = registry.gauge("quorate.backups.failing");
        registry.before_reading(move || failing.set(node.services_failing(SNAPSHOT_CHECK, SNAPSHOT_SERVICE) as f64));
    }
    if let Some(tls) = tls {
        let host = node.host().clone();
        let seconds_left = registry.gauge("consul.agent.tls.cert.expiry");
        registry.before_reading(move || {
            // A reload may have replaced the certificate.
            if let Some(expires_at) = tls.expires_at() {
                seconds_left.set(expires_at as f64 - host.wall.now_ms() as f64 / 1_000.0);
            }
        });
    }
}

/// Registers what Linux knows of this process.
fn register_process(registry: &Registry) {
    if let Some(started) = Usage::read().and_then(|usage| usage.started_at()) {
        registry.gauge("process_start_time_seconds").set(started);
    }
    let cpu_seconds = registry.counter("process_cpu_seconds_total");
    let open_files = registry.gauge("process_open_fds");
    let open_files_max = registry.gauge("process_max_fds");
    let virtual_bytes = registry.gauge("process_virtual_memory_bytes");
    let virtual_bytes_max = registry.gauge("process_virtual_memory_max_bytes");
    let resident_bytes = registry.gauge("process_resident_memory_bytes");
    let threads = registry.gauge("process_threads");
    registry.before_reading(move || {
        if let Some(usage) = Usage::read() {
            cpu_seconds.raise_to(usage.cpu_seconds);
            virtual_bytes.set(usage.virtual_bytes);
            resident_bytes.set(usage.resident_bytes);
            threads.set(usage.threads);
        }
        if let Some(count) = count_open_files() {
            open_files.set(count as f64);
        }
        // Prometheus has -1 for no limit.
        let limit = |resource| getrlimit(resource).current.map_or(-1.0, |limit| limit as f64);
        open_files_max.set(limit(Resource::Nofile));
        virtual_bytes_max.set(limit(Resource::As));
    });
}

/// How many files are open. Before Linux 6.2, they have to be counted one by one.
fn count_open_files() -> Option<usize> {
    const FILES: &str = "/proc/self/fd";
    match std::fs::metadata(FILES).ok()?.len() {
        // Reading the directory takes a file, too.
        0 => Some(std::fs::read_dir(FILES).ok()?.count().saturating_sub(1)),
        count => usize::try_from(count).ok(),
    }
}

/// The parts of `/proc/self/stat` that are metrics.
#[derive(Debug, PartialEq)]
struct Usage {
    cpu_seconds: f64,
    threads: f64,
    /// Since the machine was started.
    started_seconds: f64,
    virtual_bytes: f64,
    resident_bytes: f64,
}

impl Usage {
    fn read() -> Option<Self> {
        Self::parse(&std::fs::read_to_string("/proc/self/stat").ok()?)
    }

    /// Selects fields by their position in `proc(5)`, which counts from 1.
    fn parse(stat: &str) -> Option<Self> {
        // The second field is the name of the program in parentheses, which may contain anything.
        let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
        let field = |place: usize| fields.get(place - 3)?.parse::<f64>().ok();
        let ticks_per_second = rustix::param::clock_ticks_per_second() as f64;
        Some(Self {
            cpu_seconds: (field(14)? + field(15)?) / ticks_per_second,
            threads: field(20)?,
            started_seconds: field(22)? / ticks_per_second,
            virtual_bytes: field(23)?,
            resident_bytes: field(24)? * rustix::param::page_size() as f64,
        })
    }

    /// When the process was started, in seconds since 1970.
    fn started_at(&self) -> Option<f64> {
        let stat = std::fs::read_to_string("/proc/stat").ok()?;
        let machine = stat.lines().find_map(|line| line.strip_prefix("btime "))?;
        Some(machine.trim().parse::<f64>().ok()? + self.started_seconds)
    }
}

/// What `/v1/operator/autopilot/health` reports.
#[derive(Clone)]
struct Autopilot {
    node: Handle,
    healthy: Gauge,
    failure_tolerance: Gauge,
}

impl Autopilot {
    fn new(registry: &Registry, node: Handle) -> Self {
        Self {
            node,
            healthy: registry.gauge("consul.autopilot.healthy"),
            failure_tolerance: registry.gauge("consul.autopilot.failure_tolerance"),
        }
    }

    fn measure(&self) {
        if let Some(health) = self.node.cluster_health() {
            self.set(health);
        }
    }

    /// Only the leader knows, and reading metrics must not wait for it. So the other servers ask in the background.
    async fn follow_leader(self) {
        loop {
            tokio::time::sleep(ASK_INTERVAL).await;
            let health = match self.node.cluster_health() {
                Some(health) => health,
                None => self.ask_leader().await,
            };
            self.set(health);
        }
    }

    /// A cluster whose leader does not answer is not healthy.
    async fn ask_leader(&self) -> ClusterHealth {
        let reply = self.node.call(calls::servers().by(Caller::itself()));
        match tokio::time::timeout(ASK_INTERVAL, reply).await {
            Ok(Ok(servers)) => ClusterHealth::of(&servers),
            _ => ClusterHealth::default(),
        }
    }

    fn set(&self, health: ClusterHealth) {
        self.healthy.set(if health.healthy { 1.0 } else { 0.0 });
        self.failure_tolerance.set(health.failure_tolerance as f64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usage_of_a_process_is_read_whatever_its_name_is() {
        let rest = "S 1 2 3 4 5 6 7 8 9 10 300 200 0 0 20 0 12 0 5000 1000000 250 0";
        let usage = Usage::parse(&format!("42 (a) b) {rest}")).unwrap();
        let ticks = rustix::param::clock_ticks_per_second() as f64;
        assert_eq!((usage.cpu_seconds, usage.started_seconds), (500.0 / ticks, 5_000.0 / ticks));
        assert_eq!((usage.threads, usage.virtual_bytes), (12.0, 1_000_000.0));
        assert!(Usage::read().is_some_and(|own| own.threads >= 1.0 && own.resident_bytes > 0.0));
        assert_eq!(Usage::parse("no stat"), None);
    }

    #[test]
    fn a_process_is_measured_when_its_metrics_are_read() {
        let registry = Registry::new(0);
        register_process(&registry);
        let text = format!("{:?}", registry.read());
        assert!(registry.gauge("process_open_fds").value() >= 3.0, "{text}");
    }
}
