//! Replaces the crate of this name that openraft depends on (`[patch.crates-io]` in the workspace's `Cargo.toml`).
//!
//! Version 0.2.3 of that crate fills tables for all its sixteen scales when the first histogram is made, though
//! openraft uses only one. That takes 26 MB, as much as the rest of an idle server. This crate has the part of the
//! interface that openraft uses, and counts by powers of two split in four: percentiles to within an eighth. openraft
//! shows them only with its feature `runtime-stats`, which is off. Remove this crate once a release of the original
//! builds its tables on first use.

use std::fmt;
use std::marker::PhantomData;

/// One bucket each for 0 to 3, then four for each further power of two.
const BUCKETS: usize = 4 + 62 * 4;

/// Counts values by size. The counts take no memory until the first value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Histogram<T = ()> {
    counts: Vec<u64>,
    total: u64,
    metadata: PhantomData<T>,
}

impl<T> Histogram<T> {
    /// An empty histogram.
    pub fn new() -> Self {
        Self { counts: Vec::new(), total: 0, metadata: PhantomData }
    }

    /// Counts a value.
    pub fn record(&mut self, value: u64) {
        self.record_n(value, 1);
    }

    /// Counts a value `n` times.
    pub fn record_n(&mut self, value: u64, n: u64) {
        self.counts.resize(BUCKETS, 0);
        self.counts[bucket(value)] += n;
        self.total += n;
    }

    /// How many values were counted.
    pub fn total(&self) -> u64 {
        self.total
    }

    /// The smallest value of the bucket in which this share of the values is reached; 0 if there are none.
    pub fn percentile(&self, share: f64) -> u64 {
        let wanted = ((self.total as f64 * share).ceil() as u64).max(1);
        let mut seen = 0;
        let reached = self.counts.iter().position(|count| {
            seen += count;
            seen >= wanted
        });
        reached.map_or(0, least)
    }

    /// The usual percentiles.
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats {
            samples: self.total,
            p0_1: self.percentile(0.001),
            p1: self.percentile(0.01),
            p5: self.percentile(0.05),
            p10: self.percentile(0.10),
            p50: self.percentile(0.50),
            p90: self.percentile(0.90),
            p99: self.percentile(0.99),
            p99_9: self.percentile(0.999),
        }
    }
}

impl<T> Default for Histogram<T> {
    fn default() -> Self {
        Self::new()
    }
}

/// The bucket of a value: its power of two, and the next two bits.
fn bucket(value: u64) -> usize {
    if value < 4 {
        return value as usize;
    }
    let power = value.ilog2() as usize;
    let quarter = (value >> (power - 2)) as usize & 3;
    4 + (power - 2) * 4 + quarter
}

/// The smallest value of a bucket.
fn least(bucket: usize) -> u64 {
    if bucket < 4 {
        return bucket as u64;
    }
    let power = (bucket - 4) / 4;
    let quarter = (bucket - 4) % 4;
    (4 + quarter as u64) << power
}

/// Percentiles of a [`Histogram`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each name says which percentile it is")]
pub struct PercentileStats {
    pub samples: u64,
    pub p0_1: u64,
    pub p1: u64,
    pub p5: u64,
    pub p10: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { samples, p1, p50, p99, p99_9, .. } = self;
        write!(f, "{samples} values, p1 {p1}, p50 {p50}, p99 {p99}, p99.9 {p99_9}")
    }
}

/// Several histograms, one per line, each as its percentiles.
#[derive(Clone, Debug, Default)]
pub struct AsciiChart {
    lines: Vec<(String, PercentileStats)>,
}

impl AsciiChart {
    /// An empty chart.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a histogram.
    #[allow(clippy::should_implement_trait, reason = "the name that openraft calls")]
    pub fn add(mut self, name: &str, histogram: Histogram) -> Self {
        self.lines.push((name.to_owned(), histogram.percentile_stats()));
        self
    }

    /// What to print.
    pub fn detailed(&self) -> &Self {
        self
    }
}

impl fmt::Display for AsciiChart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines.iter().try_for_each(|(name, stats)| writeln!(f, "{name}: {stats}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_value_lies_within_its_bucket() {
        let values = (0..64).flat_map(|power| (0..8).map(move |n| (1u64 << power).wrapping_add(n)));
        for value in values.chain([0, u64::MAX]) {
            let bucket = bucket(value);
            assert!(least(bucket) <= value, "{value}");
            assert!(bucket + 1 == BUCKETS || value < least(bucket + 1), "{value}");
        }
    }

    #[test]
    fn percentiles_match_the_values() {
        let mut histogram = Histogram::<()>::new();
        assert_eq!(histogram.percentile_stats().p99, 0);
        (1..=100).for_each(|value| histogram.record(value));
        let stats = histogram.percentile_stats();
        assert_eq!((stats.samples, stats.p1, stats.p50, stats.p99), (100, 1, 48, 96));
    }
}
