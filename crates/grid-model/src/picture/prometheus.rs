//! Counters and gauges in Prometheus' text format.

use quorate_prometheus::Page;

use super::counters::{Counters, SystemCounters};
use super::gauges::{Gauges, Watermark};
use super::lag::Lag;

impl Counters {
    /// The reading in Prometheus' text format. Each sample has the label `grid` with this name.
    ///
    /// | metric | labels |
    /// |---|---|
    /// | `quorate_grid_signals_total` | `contact` |
    /// | `quorate_grid_errors_total`, `quorate_grid_queue_length`, `quorate_grid_mean_tick_seconds` | `system` |
    /// | `quorate_grid_system_info`, which is always 1 | `system`, `host` |
    ///
    /// Rates are left out, because Prometheus derives its own. The host has a metric to itself, so the others go on
    /// when it changes.
    pub fn prometheus(&self, grid: &str) -> String {
        let systems = |value: fn(&SystemCounters) -> Option<String>| {
            self.systems.iter().filter_map(move |(path, it)| Some((vec![("system", path.as_str())], value(it)?)))
        };
        let signals = self.contacts.iter().map(|(path, it)| (vec![("contact", path.as_str())], it.total.to_string()));
        let errors = systems(|it| Some(it.errors.to_string()));
        let queues = systems(|it| Some(it.queue_len?.to_string()));
        let ticks = systems(|it| Some(it.mean_tick_seconds?.to_string()));
        let hosts = self.systems.iter().filter_map(|(path, it)| {
            Some((vec![("system", path.as_str()), ("host", it.host.as_deref()?)], "1".to_owned()))
        });
        let mut metrics = Metrics { page: Page::default(), grid };
        metrics.add("signals_total", "counter", "Signals that a contact has had.", signals);
        metrics.add("errors_total", "counter", "Errors that have arrived at a system.", errors);
        metrics.add("queue_length", "gauge", "Signals that are waiting for a system.", queues);
        metrics.add("mean_tick_seconds", "gauge", "How long the ticks of a system take on average.", ticks);
        metrics.add("system_info", "gauge", "Where a system runs.", hosts);
        metrics.page.finish()
    }
}

impl Gauges {
    /// The reading in Prometheus' text format, to append to that of the [counters](Counters::prometheus).
    ///
    /// | metric | labels |
    /// |---|---|
    /// | `quorate_grid_watermark_seconds`, `quorate_grid_watermark_idle` | `state` |
    /// | `quorate_grid_open_items`, `quorate_grid_outliers_total` | `state` |
    /// | `quorate_grid_source_lag_bytes`, `quorate_grid_source_lag_records`, `quorate_grid_source_stalled_seconds` | `source` |
    /// | `quorate_grid_pipeline_up`, which is 0 for a [dead pipeline](Self::dead_pipelines) | `source` |
    ///
    /// A watermark is a timestamp, so `time() - quorate_grid_watermark_seconds` is how far it is behind. Before the first, it is 0.
    pub fn prometheus(&self, grid: &str) -> String {
        let states = |value: fn(&Watermark) -> Option<String>| {
            self.watermarks.iter().filter_map(move |(path, it)| Some((vec![("state", path.as_str())], value(it)?)))
        };
        let sources = |value: fn(&Lag) -> Option<u64>| {
            let sample = move |(name, it)| Some((vec![("source", String::as_str(name))], value(it)?.to_string()));
            self.sources.iter().filter_map(sample)
        };
        let times = states(|it| (!it.has_ended).then(|| (it.time.unwrap_or(0) as f64 / 1e3).to_string()));
        let idle = states(|it| (it.is_idle || it.waits_for.is_some()).then(|| u8::from(it.is_idle).to_string()));
        let open = states(|it| Some(it.open?.to_string()));
        let outliers = states(|it| Some(it.outliers?.to_string()));
        let mut metrics = Metrics { page: Page::default(), grid };
        metrics.add("watermark_seconds", "gauge", "The event time up to which results are complete.", times);
        metrics.add("watermark_idle", "gauge", "Whether all inputs of a clock or a merge are idle.", idle);
        metrics.add("open_items", "gauge", "Windows, timers or events of a join that are kept.", open);
        metrics.add("outliers_total", "counter", "Events that were too far ahead to move a clock.", outliers);
        metrics.add("source_lag_bytes", "gauge", "Bytes that a source has yet to read.", sources(|it| it.bytes));
        metrics.add("source_lag_records", "gauge", "Records that a source has yet to read.", sources(|it| it.records));
        let stalls = sources(|it| it.stalled_seconds);
        metrics.add("source_stalled_seconds", "gauge", "For how long a pipeline has stood still.", stalls);
        let pipelines = self.running.union(&self.unfinished);
        let up = pipelines.map(|it| (vec![("source", it.as_str())], u8::from(self.running.contains(it)).to_string()));
        metrics.add("pipeline_up", "gauge", "Whether a pipeline that has not ended is running.", up);
        metrics.page.finish()
    }
}

/// The metrics of one grid.
struct Metrics<'a> {
    page: Page,
    grid: &'a str,
}

/// Labels and a value.
type Sample<'a> = (Vec<(&'a str, &'a str)>, String);

impl<'a> Metrics<'a> {
    /// A metric without samples is left out.
    fn add(&mut self, name: &str, kind: &str, help: &str, samples: impl Iterator<Item = Sample<'a>>) {
        let name = format!("quorate_grid_{name}");
        for (number, (labels, value)) in samples.enumerate() {
            if number == 0 {
                self.page.help(&name, help);
                self.page.begin(&name, kind);
            }
            self.page.sample(&name, [("grid", self.grid)].into_iter().chain(labels), value);
        }
    }
}
