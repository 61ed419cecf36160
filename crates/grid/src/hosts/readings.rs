//! The numbers that the subsystems of a host have reported, and the counters that they add up to. It is pure.

use crate::deployment::{BuildId, Layout};
use crate::picture::{Counters, Watermark};
use crate::schema::ROOT;

/// What one start of a subsystem has reported at its last tick.
#[derive(Clone)]
pub(super) struct Reading {
    pub(super) subsystem: usize,
    /// For each contact of the schema.
    pub(super) counts: Vec<u64>,
    /// The calls that it runs, and those that have arrived and wait.
    pub(super) queue_len: usize,
    pub(super) mean_tick_seconds: Option<f64>,
    /// By the paths of their states.
    pub(super) watermarks: Vec<(String, Watermark)>,
    /// While it is recovering, the build that has stored its snapshot.
    pub(super) needed_build: Option<BuildId>,
}

/// The instances of one subsystem add up.
pub(super) fn counters(layout: &Layout, host: &str, readings: &[Reading]) -> Counters {
    let schema = layout.schema();
    let of = |subsystem| readings.iter().filter(move |it| it.subsystem == subsystem);
    let total = |contact| readings.iter().map(|reading| reading.counts[contact]).sum();
    let mut counters = Counters::new(schema, &Vec::from_iter((0..schema.contacts.len()).map(total)));
    // Zeros for the rest would contradict the hosts that run it. A signal is counted where it is read.
    let is_elsewhere = |system| of(layout.around(system)).next().is_none();
    for (position, contact) in schema.contacts.iter().enumerate() {
        if is_elsewhere(schema.reader(position).unwrap_or(ROOT)) {
            counters.contacts.remove(&contact.path);
        }
    }
    for (position, system) in schema.systems.iter().enumerate() {
        if is_elsewhere(position) {
            counters.systems.remove(&system.path);
        } else if let Some(its) = counters.systems.get_mut(&system.path).filter(|_| of(position).next().is_some()) {
            (its.host, its.queue_len) = (Some(host.to_owned()), Some(of(position).map(|it| it.queue_len as u64).sum()));
            let times = Vec::from_iter(of(position).filter_map(|it| it.mean_tick_seconds));
            its.mean_tick_seconds = (!times.is_empty()).then(|| times.iter().sum::<f64>() / times.len() as f64);
        }
    }
    counters
}
