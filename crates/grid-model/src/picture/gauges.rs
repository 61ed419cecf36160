//! How far a running system has come in event time, and how far its sources are behind.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::lag::Lag;

/// One reading of the watermarks and the sources of a running system. Unlike [`Counters`](super::Counters), these
/// outlast a move or a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Gauges {
    /// For each clock, merge, window, join and set of timers, by the path of its state.
    pub watermarks: BTreeMap<String, Watermark>,
    /// For each running pipeline whose source knows its lag: by the name of its feeder, or else by the path of its input.
    pub sources: BTreeMap<String, Lag>,
    /// The pipelines that run on a host.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    #[doc(hidden)]
    pub running: BTreeSet<String>,
    /// The pipelines with a feeder that have started and not ended. The host of the outermost system knows them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    #[doc(hidden)]
    pub unfinished: BTreeSet<String>,
}

/// Where one verb is in event time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Watermark {
    /// `None` before the first watermark, and after the stream has ended.
    pub time: Option<i64>,
    /// Whether the stream has ended.
    pub has_ended: bool,
    /// Whether all partitions of a clock, or both sides of a merge, are idle.
    pub is_idle: bool,
    /// The slowest partition of a clock, or the slower side of a merge: 0 for the first, and 1 for the second.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waits_for: Option<u16>,
    /// How many windows, timers or events of a join it keeps.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub open: Option<u64>,
    /// How many events a clock has doubted, because they were too far ahead (`time::Clock::jump_max`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outliers: Option<u64>,
}

impl Watermark {
    #[doc(hidden)]
    pub fn at(time: i64) -> Self {
        Self {
            time: Some(time).filter(|it| ![i64::MIN, i64::MAX].contains(it)),
            has_ended: time == i64::MAX,
            ..Self::default()
        }
    }

    #[doc(hidden)]
    pub fn with_open(self, open: usize) -> Self {
        Self { open: Some(open as u64), ..self }
    }

    /// `ended`, `idle` or `active`.
    pub fn word(&self) -> &'static str {
        match (self.has_ended, self.is_idle) {
            (true, _) => "ended",
            (false, true) => "idle",
            (false, false) => "active",
        }
    }
}

impl Gauges {
    #[doc(hidden)]
    pub fn of(watermarks: BTreeMap<String, Watermark>, sources: BTreeMap<String, Lag>) -> Self {
        Self { watermarks, sources, ..Self::default() }
    }

    /// Whether it has nothing about event time or pipelines.
    pub fn is_empty(&self) -> bool {
        self.watermarks.is_empty() && self.sources.is_empty() && self.running.is_empty() && self.unfinished.is_empty()
    }

    /// The feeders whose pipelines have not ended, but run on no host: they have failed, were dropped, or have died
    /// with their process. [Join](Self::join) the readings of all hosts first.
    pub fn dead_pipelines(&self) -> impl Iterator<Item = &str> {
        self.unfinished.difference(&self.running).map(String::as_str)
    }

    /// Adds the reading of a different host. Two have the same item only while it moves, and then this one's stays.
    pub fn join(&mut self, other: Self) {
        other.watermarks.into_iter().for_each(|(path, it)| _ = self.watermarks.entry(path).or_insert(it));
        other.sources.into_iter().for_each(|(name, it)| _ = self.sources.entry(name).or_insert(it));
        self.running.extend(other.running);
        self.unfinished.extend(other.unfinished);
    }
}
