//! How network coordinates get into the catalog.
//!
//! Each agent reports its own from time to time, less often in a larger pool. A server collects the reports that reach
//! it and writes them together, because each write is a log entry. Lost reports don't matter: the next ones supersede
//! them.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_state::{COORDINATES_MAX, NodeCoordinate, Operation, State};

/// The maximum number of nodes whose reports are held at a time. Further ones are dropped.
const REPORTS_MAX: usize = 16_384;

/// How often coordinates are reported and written.
#[derive(Clone, Debug, PartialEq)]
pub struct CoordinateConfig {
    /// Whether this node reports its own.
    pub is_enabled: bool,
    /// How many nodes should report per second, across the pool. Above 0; 64 in Consul.
    pub reports_per_second: f64,
    /// The shortest time between two reports of a node; 15 s in Consul. Jitter adds 50% on average.
    pub report_interval_min: Duration,
    /// How long a server collects reports before it writes them; 5 s in Consul.
    pub write_interval: Duration,
    /// How many reports go into one write, at most [`COORDINATES_MAX`].
    pub write_reports_max: usize,
    /// The maximum number of writes per interval. Reports beyond that are dropped.
    pub writes_max: usize,
}

impl Default for CoordinateConfig {
    /// Consul's defaults.
    fn default() -> Self {
        Self {
            is_enabled: true,
            reports_per_second: 64.0,
            report_interval_min: Duration::from_secs(15),
            write_interval: Duration::from_secs(5),
            write_reports_max: COORDINATES_MAX,
            writes_max: 5,
        }
    }
}

impl CoordinateConfig {
    /// The time until the next report in a pool of this size, without jitter.
    pub(crate) fn report_interval(&self, members: usize) -> Duration {
        let shared = Duration::try_from_secs_f64(members as f64 / self.reports_per_second).unwrap_or(Duration::MAX);
        self.report_interval_min.max(shared)
    }
}

/// The reports that a server has collected, by node and segment.
#[derive(Default)]
pub(crate) struct Reports(Mutex<BTreeMap<(String, String), NodeCoordinate>>);

impl Reports {
    /// Stores a report, replacing any older one from the same node.
    pub(crate) fn add(&self, report: NodeCoordinate) {
        let mut reports = self.0.lock().or_abort();
        let key = (report.node.clone(), report.segment.clone());
        if reports.len() < REPORTS_MAX || reports.contains_key(&key) {
            reports.insert(key, report);
        }
    }

    /// The operations that write what is new. Whatever does not fit into them is dropped.
    pub(crate) fn take(&self, state: &State, config: &CoordinateConfig) -> Vec<Operation> {
        let reports = std::mem::take(&mut *self.0.lock().or_abort());
        let is_new = |report: &NodeCoordinate| {
            let known = state.coordinates_of(&report.node).find(|known| known.segment == report.segment);
            state.node(&report.node).is_some() && known.is_none_or(|known| known.coordinate != report.coordinate)
        };
        let new: Vec<NodeCoordinate> = reports.into_values().filter(is_new).collect();
        let together = config.write_reports_max.clamp(1, COORDINATES_MAX);
        let batches = new.chunks(together).take(config.writes_max);
        batches.map(|batch| Operation::UpdateCoordinates(batch.to_vec())).collect()
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::Coordinate;
    use quorate_state::{Node, Record};

    use super::*;

    fn at(node: &str, height: f64) -> NodeCoordinate {
        let coordinate = Coordinate { height, ..Coordinate::default() };
        NodeCoordinate { node: node.into(), coordinate, ..NodeCoordinate::default() }
    }

    #[test]
    fn nodes_report_less_often_in_a_large_pool() {
        let config = CoordinateConfig::default();
        assert_eq!(config.report_interval(3), Duration::from_secs(15));
        assert_eq!(config.report_interval(6_400), Duration::from_secs(100));
    }

    #[test]
    fn only_the_newest_reports_of_known_nodes_are_written_and_only_if_they_changed() {
        let mut builder = State::from_records();
        for name in ["a", "b", "c", "d"] {
            builder.push(Record::Node(Node { name: name.into(), ..Node::default() }.into()));
        }
        builder.push(Record::Coordinate(at("a", 0.1).into()));
        let state = builder.finish();
        let reports = Reports::default();
        for report in [at("a", 0.1), at("b", 0.2), at("b", 0.3), at("c", 0.4), at("d", 0.5), at("stranger", 0.6)] {
            reports.add(report);
        }
        let config = CoordinateConfig { write_reports_max: 1, writes_max: 2, ..CoordinateConfig::default() };
        let written = [at("b", 0.3), at("c", 0.4)].map(|report| Operation::UpdateCoordinates(vec![report]));
        assert_eq!(reports.take(&state, &config), written);
        assert_eq!(reports.take(&state, &config), [], "the rest is dropped");
    }
}
