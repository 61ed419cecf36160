//! The numbers that the subsystems of a host have reported, and the counters that they add up to. It is pure.

use std::collections::BTreeMap;

use super::layout::Layout;
use crate::picture::Counters;
use crate::schema::ROOT;

/// What one start of a subsystem has reported at its last tick.
#[derive(Clone)]
pub(super) struct Reading {
    pub(super) subsystem: usize,
    /// For each contact of the schema.
    pub(super) counts: Vec<u64>,
    pub(super) runs: usize,
    pub(super) mean_tick_seconds: Option<f64>,
}

/// Of several readings of one subsystem, the last counts.
pub(super) fn counters(layout: &Layout, host: &str, readings: &[Reading]) -> Counters {
    let (schema, here) = (layout.schema(), BTreeMap::from_iter(readings.iter().map(|it| (it.subsystem, it))));
    let total = |contact| here.values().map(|reading| reading.counts[contact]).sum();
    let mut counters = Counters::new(schema, &Vec::from_iter((0..schema.contacts.len()).map(total)));
    // Zeros for the rest would contradict the hosts that run it. A signal is counted where it is read.
    let is_elsewhere = |system| !here.contains_key(&layout.around(system));
    for (position, contact) in schema.contacts.iter().enumerate() {
        if is_elsewhere(schema.reader(position).unwrap_or(ROOT)) {
            counters.contacts.remove(&contact.path);
        }
    }
    for (position, system) in schema.systems.iter().enumerate() {
        if is_elsewhere(position) {
            counters.systems.remove(&system.path);
        } else if let (Some(reading), Some(its)) = (here.get(&position), counters.systems.get_mut(&system.path)) {
            (its.host, its.queue_len) = (Some(host.to_owned()), Some(reading.runs as u64));
            its.mean_tick_seconds = reading.mean_tick_seconds;
        }
    }
    counters
}
