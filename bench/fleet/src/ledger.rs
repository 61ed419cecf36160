//! Which changes are under way, and how long the others took.
//!
//! An instance has at most one change under way, so every subscriber must see each of its versions.

use std::collections::{HashMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, Result};
use quorate_base::SplitMix64;
use tokio::time::Instant;

use crate::shape::Shape;

#[derive(Default)]
pub(crate) struct Ledger {
    fan_out: usize,
    /// The instances that may change, each with its next version.
    queue: VecDeque<(usize, u32)>,
    /// By instance and version.
    pending: HashMap<(usize, u32), Pending>,
    /// Each finished change, from when it was due to its last confirmation.
    finished: Vec<Range<Instant>>,
    /// How many subscriptions have had no answer since a failure.
    pub(crate) interrupted: usize,
    /// When such a subscription last got one.
    pub(crate) resumed_at: Option<Instant>,
    /// How many snapshots have arrived since this was last reset.
    pub(crate) snapshots: usize,
}

struct Pending {
    due: Instant,
    /// The writer and the subscribers that have not confirmed it yet.
    missing: usize,
}

impl Ledger {
    pub(crate) fn new(shape: Shape) -> Self {
        let instances = (0..shape.followed()).flat_map(|service| shape.instances_of(service));
        let mut queue: Vec<(usize, u32)> = instances.map(|instance| (instance, 1)).collect();
        let mut random = SplitMix64::new(0);
        queue.sort_by_cached_key(|_| random.number());
        Self { fan_out: shape.fan_out, queue: queue.into(), ..Self::default() }
    }

    /// Chooses the instance and the version of the next change.
    pub(crate) fn begin(&mut self, due: Instant) -> Result<(usize, u32)> {
        let change = self.queue.pop_front().context("every followed instance has a change under way; lower --rate")?;
        self.pending.insert(change, Pending { due, missing: self.fan_out + 1 });
        Ok(change)
    }

    /// Records that a write was acknowledged, or that one subscriber has it.
    pub(crate) fn confirm(&mut self, instance: usize, version: u32) -> Result<()> {
        let pending = self.pending.get_mut(&(instance, version));
        let pending = pending.with_context(|| format!("nobody wrote version {version} of instance {instance}"))?;
        pending.missing -= 1;
        if pending.missing == 0 {
            self.finished.push(pending.due..Instant::now());
            self.pending.remove(&(instance, version));
            self.queue.push_back((instance, version + 1));
        }
        Ok(())
    }

    pub(crate) fn is_settled(&self) -> bool {
        self.pending.is_empty() && self.interrupted == 0
    }

    /// How long the changes took that were due since then.
    pub(crate) fn latencies(&self, since: Instant) -> Vec<Duration> {
        self.finished.iter().filter(|change| change.start >= since).map(|change| change.end - change.start).collect()
    }

    /// How long after a kill all subscriptions had resumed, and had every change that was due by then.
    pub(crate) fn recovery(&self, killed_at: Instant) -> Duration {
        let resumed_at = self.resumed_at.map_or(killed_at, |at| at.max(killed_at));
        let backlog = self.finished.iter().filter(|change| change.start <= resumed_at);
        backlog.map(|change| change.end).fold(resumed_at, Instant::max) - killed_at
    }
}
