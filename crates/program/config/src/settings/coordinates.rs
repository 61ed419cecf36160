//! Network coordinates: how often nodes report theirs, and how servers store them.

use quorate_base::duration::GoDuration;
use quorate_node::CoordinateConfig;

use super::Resolver;
use super::resolver::DAY;

/// The upper bound for reports per write and for writes per interval. Each write is one log entry.
const WRITES_LIMIT_MAX: i64 = 4_096;
/// The minimum report and write interval. Anything shorter would keep an otherwise idle cluster busy.
const INTERVAL_MIN: GoDuration = GoDuration(GoDuration::SECOND.0 / 10);

impl Resolver<'_> {
    /// Consul knows all of these keys, but ignores those other than `disable_coordinates`.
    pub(super) fn coordinates(&self) -> CoordinateConfig {
        const RATE: &str = "sync_coordinate_rate_target";
        let defaults = CoordinateConfig::default();
        let interval = |path, default| {
            self.given_duration(path).map_or(default, |given| self.nearest(path, given, INTERVAL_MIN..=DAY).to_std())
        };
        let count = |path, default: usize| self.number(path, default as i64, 1..=WRITES_LIMIT_MAX) as usize;
        let rate = self.entry(RATE).and_then(|entry| entry.value.as_f64()).unwrap_or(defaults.reports_per_second);
        CoordinateConfig {
            is_enabled: !self.is_on("disable_coordinates"),
            reports_per_second: self.nearest(RATE, rate, 0.1..=100_000.0),
            report_interval_min: interval("sync_coordinate_interval_min", defaults.report_interval_min),
            write_interval: interval("consul.coordinate.update_period", defaults.write_interval),
            write_reports_max: count("consul.coordinate.update_batch_size", defaults.write_reports_max),
            writes_max: count("consul.coordinate.update_max_batches", defaults.writes_max),
        }
    }
}
