//! The rules of a network: how long messages take, which ones are lost, and which directions are cut.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Range;
use std::time::Duration;

use quorate_base::SplitMix64;

/// How bad the network is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Weather {
    /// How many of a thousand messages are lost.
    pub lost_per_mille: u32,
    /// How many of a thousand are delivered twice.
    pub repeated_per_mille: u32,
    /// How many of a thousand take up to [`Weather::slow_ms`] rather than up to a few milliseconds.
    pub slow_per_mille: u32,
    /// The longest delay, in milliseconds.
    pub slow_ms: u64,
}

impl Weather {
    /// No loss, short delays.
    pub const FAIR: Self = Self { lost_per_mille: 0, repeated_per_mille: 0, slow_per_mille: 0, slow_ms: 0 };
}

/// The delay of a message that is not slow, in microseconds. It is typical of one data centre, and varied enough that
/// messages sent together arrive in any order.
const USUAL_DELAY_US: Range<usize> = 50..3_000;

/// The rules in force now.
pub(super) struct Rules {
    pub(super) random: SplitMix64,
    pub(super) weather: Weather,
    /// The directions that carry nothing.
    pub(super) cut: BTreeSet<(IpAddr, IpAddr)>,
    /// What some directions add to every delay.
    pub(super) distances: BTreeMap<(IpAddr, IpAddr), Duration>,
}

impl Rules {
    pub(super) fn new(seed: u64) -> Self {
        Self { random: SplitMix64::new(seed), weather: Weather::FAIR, cut: BTreeSet::new(), distances: BTreeMap::new() }
    }

    /// The delays of all copies of a message sent now; empty if it is lost.
    pub(super) fn delays(&mut self, from: IpAddr, to: IpAddr) -> Vec<Duration> {
        let distance = self.distances.get(&(from, to)).copied().unwrap_or_default();
        let is_lost = self.happens(self.weather.lost_per_mille);
        let copies = if is_lost { 0 } else { 1 + usize::from(self.happens(self.weather.repeated_per_mille)) };
        (0..copies).map(|_| distance + self.delay()).collect()
    }

    fn delay(&mut self) -> Duration {
        if self.happens(self.weather.slow_per_mille) {
            return Duration::from_millis(self.random.index(self.weather.slow_ms as usize + 1) as u64);
        }
        let delay_us = USUAL_DELAY_US.start + self.random.index(USUAL_DELAY_US.len());
        Duration::from_micros(delay_us as u64)
    }

    fn happens(&mut self, per_mille: u32) -> bool {
        self.random.index(1000) < per_mille as usize
    }
}
