//! Counters in Prometheus' text format.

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
        let grid = label("grid", grid);
        let of_system = |path: &str| format!("{grid},{}", label("system", path));
        let systems = |value: fn(&SystemCounters) -> Option<String>| {
            self.systems.iter().filter_map(move |(path, it)| Some((of_system(path), value(it)?)))
        };
        let signals =
            self.contacts.iter().map(|(path, it)| (format!("{grid},{}", label("contact", path)), it.total.to_string()));
        let errors = systems(|it| Some(it.errors.to_string()));
        let queues = systems(|it| Some(it.queue_len?.to_string()));
        let ticks = systems(|it| Some(it.mean_tick_seconds?.to_string()));
        let hosts = self.systems.iter().filter_map(|(path, it)| {
            Some((format!("{},{}", of_system(path), label("host", it.host.as_ref()?)), "1".to_owned()))
        });
        [
            family("signals_total", "counter", "Signals that a contact has had.", signals),
            family("errors_total", "counter", "Errors that have arrived at a system.", errors),
            family("queue_length", "gauge", "Signals that are waiting for a system.", queues),
            family("mean_tick_seconds", "gauge", "How long the ticks of a system take on average.", ticks),
            family("system_info", "gauge", "Where a system runs.", hosts),
        ]
        .concat()
    }
}

/// A sample is its labels and its value. A metric without samples is left out.
fn family(name: &str, kind: &str, help: &str, samples: impl Iterator<Item = (String, String)>) -> String {
    let name = format!("quorate_grid_{name}");
    let lines: Vec<_> = samples.map(|(labels, value)| format!("{name}{{{labels}}} {value}\n")).collect();
    if lines.is_empty() {
        String::new()
    } else {
        format!("# HELP {name} {help}\n# TYPE {name} {kind}\n{}", lines.concat())
    }
}

fn label(name: &str, value: &str) -> String {
    format!("{name}=\"{}\"", value.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n"))
}
