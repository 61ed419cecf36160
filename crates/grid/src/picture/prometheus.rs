//! Counters in Prometheus' text format.

use quorate_prometheus::Page;

use super::counters::{Counters, SystemCounters};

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
