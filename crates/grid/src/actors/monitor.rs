//! The numbers of a flow on actors.

use std::fmt;
use std::sync::{Arc, Mutex};

use crate::flow::{Feed, Queued};
use crate::lock;
use crate::picture::{Counters, Gauges, Watermark};
use crate::schema::ROOT;
use crate::system::StaticSystem;

/// Shows what a flow on actors is doing. It is cheap to clone, does not keep the flow open, and works after its end.
///
/// Each actor reports whenever it has worked. So the numbers fit together exactly only while the flow is
/// [quiescent](crate::flow::Inlet::quiescent).
#[derive(Clone)]
pub struct Monitor {
    feed: Feed,
    system: StaticSystem,
    gauges: Arc<[(usize, Gauge)]>,
}

/// How busy the actor of one system is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Load {
    /// The path of the system.
    pub path: String,
    /// The runs that it has begun and not yet answered: at most a window.
    pub runs: usize,
    /// The signals that it has sent to detached systems, and that are not answered: at most a window for each.
    pub calls_sent: usize,
    /// The signals that wait for room in the window of a detached system.
    pub calls_waiting: usize,
}

/// What one actor has reported last.
pub(super) type Gauge = Arc<Mutex<Report>>;

#[derive(Default)]
pub(super) struct Report {
    pub(super) counts: Vec<u64>,
    pub(super) mean_tick_seconds: Option<f64>,
    pub(super) load: Load,
    /// For each system that it calls, the calls without an answer.
    pub(super) queues: Vec<(usize, usize)>,
    pub(super) watermarks: Vec<(String, Watermark)>,
}

impl Monitor {
    pub(super) fn new(system: &StaticSystem, tops: &[usize], feed: Feed) -> Self {
        let schema = system.schema();
        let gauge = |top: &usize| {
            let load = Load { path: schema.systems[*top].path.clone(), ..Load::default() };
            let counts = vec![0; schema.contacts.len()];
            (*top, Arc::new(Mutex::new(Report { counts, load, ..Report::default() })))
        };
        Self { feed, system: system.clone(), gauges: tops.iter().map(gauge).collect() }
    }

    pub(super) fn gauge(&self, top: usize) -> Gauge {
        self.gauges.iter().find(|(system, _)| *system == top).expect("each actor has a gauge").1.clone()
    }

    /// How many signals each contact has had, in the order of the [schema](crate::schema::Schema::contacts).
    pub fn counts(&self) -> Vec<u64> {
        let mut all = vec![0; self.system.schema().contacts.len()];
        for (_, gauge) in self.gauges.iter() {
            all.iter_mut().zip(&lock(gauge).counts).for_each(|(sum, count)| *sum += count);
        }
        all
    }

    /// The counts by path, for [pictures and metrics](crate::picture). A system that has an actor also has a
    /// [queue length](crate::picture::SystemCounters::queue_len) and a
    /// [tick time](crate::picture::SystemCounters::mean_tick_seconds).
    pub fn counters(&self) -> Counters {
        let schema = self.system.schema();
        let Queued { inputs, running, .. } = self.queued();
        // Only its caller knows all that waits for a system.
        let mut counters = Counters::new(schema, &self.counts());
        let mut queues = vec![(ROOT, inputs + running)];
        for (_, gauge) in self.gauges.iter() {
            let report = lock(gauge);
            counters.systems.entry(report.load.path.clone()).or_default().mean_tick_seconds = report.mean_tick_seconds;
            queues.extend(&report.queues);
        }
        for (top, _) in self.gauges.iter() {
            let len = queues.iter().find(|(system, _)| system == top).map_or(0, |(_, len)| *len as u64);
            counters.systems.entry(schema.systems[*top].path.clone()).or_default().queue_len = Some(len);
        }
        counters
    }

    /// The watermarks of the actors that have worked, and the lags of the pipelines that feed the flow.
    pub fn gauges(&self) -> Gauges {
        let watermarks = self.gauges.iter().flat_map(|(_, gauge)| lock(gauge).watermarks.clone()).collect();
        Gauges::of(watermarks, self.feed.lags().all())
    }

    /// The load of each actor, the outermost first.
    pub fn loads(&self) -> Vec<Load> {
        self.gauges.iter().map(|(_, gauge)| lock(gauge).load.clone()).collect()
    }

    /// The lengths of the queues at the boundary.
    pub fn queued(&self) -> Queued {
        self.feed.queued()
    }
}

impl fmt::Debug for Monitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Monitor").field("queued", &self.queued()).field("loads", &self.loads()).finish()
    }
}
