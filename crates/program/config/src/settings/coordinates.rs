//! Network coordinates: how often nodes report theirs, and how servers store them.

use std::time::Duration;

use quorate_base::duration::GoDuration;

use super::Resolver;
use super::resolver::{DAY, seconds};

/// How often nodes report their network coordinates, and how servers store them. Consul knows all but the first of
/// these keys, and ignores them.
#[derive(Clone, Debug, PartialEq)]
pub struct CoordinateSettings {
    /// Whether this node has one; by default it does.
    pub is_enabled: bool,
    /// How many nodes should report per second, cluster-wide; 64 by default. The more nodes there are, the less often
    /// each one reports.
    pub reports_per_second: f64,
    /// The shortest time between two reports of a node; 15 s by default.
    pub report_interval_min: Duration,
    /// How long a server collects reports before it writes them; 5 s by default.
    pub write_interval: Duration,
    /// How many reports go into one write; 128 by default.
    pub write_reports_max: usize,
    /// The maximum number of writes per interval; 5 by default. Reports beyond that are dropped: the nodes will send
    /// new ones.
    pub writes_max: usize,
}

/// The upper bound for reports per write and for writes per interval. Each write is one log entry.
const WRITES_LIMIT_MAX: i64 = 4_096;
/// The minimum report and write interval. Anything shorter would keep an otherwise idle cluster busy.
const INTERVAL_MIN: GoDuration = GoDuration(GoDuration::SECOND.0 / 10);

impl Resolver<'_> {
    pub(super) fn coordinates(&self) -> CoordinateSettings {
        const RATE: &str = "sync_coordinate_rate_target";
        let interval = |path, default| {
            self.nearest(path, self.given_duration(path).unwrap_or(default), INTERVAL_MIN..=DAY).to_std()
        };
        let count = |path, default| self.number(path, default, 1..=WRITES_LIMIT_MAX) as usize;
        let rate = self.entry(RATE).and_then(|entry| entry.value.as_f64()).unwrap_or(64.0);
        CoordinateSettings {
            is_enabled: !self.is_on("disable_coordinates"),
            reports_per_second: self.nearest(RATE, rate, 0.1..=100_000.0),
            report_interval_min: interval("sync_coordinate_interval_min", seconds(15)),
            write_interval: interval("consul.coordinate.update_period", seconds(5)),
            write_reports_max: count("consul.coordinate.update_batch_size", 128),
            writes_max: count("consul.coordinate.update_max_batches", 5),
        }
    }
}
