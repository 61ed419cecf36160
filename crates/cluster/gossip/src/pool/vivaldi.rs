//! Learning this member's [`Coordinate`] from the round-trip times of its pings.
//!
//! Each sample pulls it towards the other member, or pushes it away, until distances match times. Serf does the same
//! with the same numbers, so the coordinates of both can be compared. The sources are:
//!
//! - the algorithm: Dabek et al., "Vivaldi: A decentralized network coordinate system", SIGCOMM 2004;
//! - the median of the latest samples of each member, and gravity: Ledlie et al., "Network coordinates in the wild",
//!   NSDI 2007;
//! - the adjustment: Lee et al., "On suitability of Euclidean embedding for host-based network coordinate systems",
//!   IEEE/ACM Transactions on Networking 18(1), 2010.

use std::time::Duration;

use quorate_base::Coordinate;
use quorate_base::coordinate::{DIMENSIONS, ERROR_MAX, HEIGHT_MIN};

use crate::swim::Random;

/// How much one sample may change the uncertainty, and the position.
const ERROR_GAIN: f64 = 0.25;
const POSITION_GAIN: f64 = 0.25;

/// The adjustment is the mean of this many samples.
const ADJUSTMENTS: usize = 20;

/// Gravity keeps all coordinates together from drifting away. At this distance from the origin, in seconds, it is 1.
const GRAVITY_RADIUS: f64 = 150.0;

/// Times and distances below this, in seconds, count as none.
const TINY: f64 = 1.0e-6;

/// No round trip takes longer than this, in seconds, so no coordinate has larger numbers. A peer that claims to be
/// further away would throw this member out of the space.
const SECONDS_MAX: f64 = 10.0;

/// The last round-trip times of a member, in seconds. Their median ignores a single slow answer.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Latencies {
    last: [f64; 3],
    count: usize,
}

impl Latencies {
    /// Adds a time, and returns the median.
    fn add(&mut self, seconds: f64) -> f64 {
        self.last.rotate_right(1);
        self.last[0] = seconds;
        self.count = self.last.len().min(self.count + 1);
        let mut sorted = self.last;
        let known = &mut sorted[..self.count];
        known.sort_by(f64::total_cmp);
        known[known.len() / 2]
    }
}

/// This member's coordinate, and what it was learned from.
pub(super) struct Vivaldi {
    here: Coordinate,
    adjustments: [f64; ADJUSTMENTS],
    next_adjustment: usize,
}

impl Vivaldi {
    pub(super) fn new() -> Self {
        Self { here: Coordinate::default(), adjustments: [0.0; ADJUSTMENTS], next_adjustment: 0 }
    }

    pub(super) fn here(&self) -> Coordinate {
        self.here
    }

    /// Learns from a ping how far away a member is. Returns whether its coordinate and the time are possible.
    pub(super) fn learn(
        &mut self,
        other: &Coordinate,
        time: Duration,
        latencies: &mut Latencies,
        random: &mut Random,
    ) -> bool {
        if !is_possible(other) || time.as_secs_f64() > SECONDS_MAX {
            return false;
        }
        let seconds = latencies.add(time.as_secs_f64()).max(TINY);
        self.approach(other, seconds, random);
        self.adjust(other, seconds);
        self.sink(random);
        if !self.here.is_valid() {
            *self = Self::new();
        }
        true
    }

    /// Moves until the distance to the other member is closer to the time. The less certain member moves more.
    fn approach(&mut self, other: &Coordinate, seconds: f64, random: &mut Random) {
        let distance = self.here.distance_to(other).as_secs_f64();
        let weight = self.here.error / (self.here.error + other.error).max(TINY);
        let gain = ERROR_GAIN * weight;
        let wrong = (distance - seconds).abs() / seconds;
        self.here.error = (gain * wrong + (1.0 - gain) * self.here.error).min(ERROR_MAX);
        self.push(other, POSITION_GAIN * weight * (seconds - distance), random);
    }

    /// Corrects what the space can't express, by half the mean difference: the other member has the other half.
    fn adjust(&mut self, other: &Coordinate, seconds: f64) {
        self.adjustments[self.next_adjustment] = seconds - self.here.raw_distance_to(other);
        self.next_adjustment = (self.next_adjustment + 1) % ADJUSTMENTS;
        self.here.adjustment = self.adjustments.iter().sum::<f64>() / (2 * ADJUSTMENTS) as f64;
    }

    fn sink(&mut self, random: &mut Random) {
        let origin = Coordinate::default();
        let distance = origin.distance_to(&self.here).as_secs_f64();
        self.push(&origin, -(distance / GRAVITY_RADIUS).powi(2), random);
    }

    /// Moves away from a place, or towards it if the force is negative.
    fn push(&mut self, from: &Coordinate, force: f64, random: &mut Random) {
        let mut direction: [f64; DIMENSIONS] = std::array::from_fn(|at| self.here.position[at] - from.position[at]);
        let mut length = magnitude(&direction);
        if length > TINY {
            self.here.height = ((self.here.height + from.height) * force / length + self.here.height).max(HEIGHT_MIN);
        } else {
            // Both are at the same place, so any direction is right.
            direction = std::array::from_fn(|_| f64::from(random.small()) / f64::from(u32::MAX) - 0.5);
            length = magnitude(&direction).max(TINY);
        }
        for (position, direction) in self.here.position.iter_mut().zip(direction) {
            *position += force * direction / length;
        }
    }
}

fn magnitude(vector: &[f64; DIMENSIONS]) -> f64 {
    vector.iter().map(|number| number.powi(2)).sum::<f64>().sqrt()
}

fn is_possible(coordinate: &Coordinate) -> bool {
    let Coordinate { position, error, adjustment, height } = coordinate;
    // Comparisons with NaN are false.
    position.iter().chain([adjustment, error, height]).all(|number| number.abs() <= SECONDS_MAX)
        && *error >= 0.0
        && *height >= 0.0
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members that ping each other until they know their places. `time_ms` is the time between two of them.
    fn learned(members: usize, rounds: usize, time_ms: impl Fn(usize, usize) -> u64) -> Vec<Vivaldi> {
        let mut random = Random::new(1);
        let mut all: Vec<Vivaldi> = (0..members).map(|_| Vivaldi::new()).collect();
        let mut latencies = vec![Latencies::default(); members * members];
        for _ in 0..rounds * members {
            let one = random.below(members);
            let other = random.below(members);
            if one != other {
                let there = all[other].here();
                let time = Duration::from_millis(time_ms(one, other));
                assert!(all[one].learn(&there, time, &mut latencies[one * members + other], &mut random));
            }
        }
        all
    }

    fn distance_ms(one: &Vivaldi, other: &Vivaldi) -> f64 {
        one.here().distance_to(&other.here()).as_secs_f64() * 1_000.0
    }

    #[test]
    fn distances_become_round_trip_times() {
        // Two sites, 50 ms apart, with 2 ms between the members of each.
        let all = learned(10, 200, |one, other| if one % 2 == other % 2 { 2 } else { 50 });
        let near = distance_ms(&all[0], &all[2]);
        let far = distance_ms(&all[0], &all[1]);
        assert!((near - 2.0).abs() < 1.0 && (far - 50.0).abs() < 2.5, "{near} and {far}");
        assert!(all.iter().all(|member| member.here().error < 0.3));
    }

    #[test]
    fn one_slow_answer_does_not_count() {
        let mut latencies = Latencies::default();
        let medians = [0.010, 0.011, 5.0, 0.012, 0.013].map(|seconds| latencies.add(seconds));
        assert_eq!(medians, [0.010, 0.011, 0.011, 0.012, 0.013]);
    }

    #[test]
    fn impossible_values_change_nothing() {
        let mut vivaldi = Vivaldi::new();
        let mut random = Random::new(1);
        let mut learn = |other: Coordinate, seconds: u64| {
            vivaldi.learn(&other, Duration::from_secs(seconds), &mut Latencies::default(), &mut random)
        };
        let fine = Coordinate::default();
        assert!(!learn(fine, 11));
        for number in [f64::NAN, f64::INFINITY, 1.0e300, -11.0] {
            assert!(!learn(Coordinate { position: [number; DIMENSIONS], ..fine }, 0));
            assert!(!learn(Coordinate { adjustment: number, ..fine }, 0));
        }
        assert!(!learn(Coordinate { height: -0.1, ..fine }, 0) && !learn(Coordinate { error: -0.1, ..fine }, 0));
        assert_eq!(vivaldi.here(), fine);
    }

    #[test]
    fn a_coordinate_that_became_invalid_starts_again() {
        let mut vivaldi = Vivaldi::new();
        let mut random = Random::new(1);
        vivaldi.here.height = f64::NAN;
        vivaldi.adjustments[3] = f64::NAN;
        let learn = |vivaldi: &mut Vivaldi, random: &mut Random| {
            vivaldi.learn(&Coordinate::default(), Duration::from_millis(5), &mut Latencies::default(), random)
        };
        assert!(learn(&mut vivaldi, &mut random));
        assert_eq!(vivaldi.here(), Coordinate::default());
        assert!(learn(&mut vivaldi, &mut random));
        assert!(vivaldi.here().is_valid() && vivaldi.here() != Coordinate::default());
    }
}
