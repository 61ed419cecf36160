//! Network coordinates: places in a space in which distances are round-trip times.
//!
//! Each node learns its own place from the times of its probes, so the time between any two nodes can be estimated
//! although they never talked to each other.

use std::time::Duration;

/// How many dimensions the space has. Serf has the same.
pub const DIMENSIONS: usize = 8;

/// The uncertainty of a node that knows nothing.
pub const ERROR_MAX: f64 = 1.5;

/// The least height, in seconds. No way into the network takes no time at all.
pub const HEIGHT_MIN: f64 = 10.0e-6;

/// A node's place.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Coordinate {
    /// The position, in seconds.
    pub position: [f64; DIMENSIONS],
    /// How uncertain the position is, from 0 to [`ERROR_MAX`]; no unit.
    pub error: f64,
    /// What to add to each distance, in seconds. It corrects what the space can't express.
    pub adjustment: f64,
    /// How long each packet takes to reach the network in the first place, in seconds.
    pub height: f64,
}

impl Default for Coordinate {
    /// Where every node starts.
    fn default() -> Self {
        Self { position: [0.0; DIMENSIONS], error: ERROR_MAX, adjustment: 0.0, height: HEIGHT_MIN }
    }
}

impl Coordinate {
    /// Whether all of it are numbers that can be calculated with.
    pub fn is_valid(&self) -> bool {
        self.position.iter().chain([&self.error, &self.adjustment, &self.height]).all(|number| number.is_finite())
    }

    /// The estimated round-trip time between two nodes.
    pub fn distance_to(&self, other: &Self) -> Duration {
        let raw = self.raw_distance_to(other);
        let adjusted = raw + self.adjustment + other.adjustment;
        // Corrections may be larger than a short distance.
        let seconds = if adjusted > 0.0 { adjusted } else { raw };
        Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
    }

    /// The distance without the adjustments, in seconds.
    pub fn raw_distance_to(&self, other: &Self) -> f64 {
        let squares = self.position.iter().zip(&other.position).map(|(here, there)| (here - there).powi(2));
        squares.sum::<f64>().sqrt() + self.height + other.height
    }
}

/// The network segment in which two nodes can be compared, given the segments for which each has a coordinate. A client
/// is in one segment, which then decides. Servers are in all of them, and are compared in the default one, which has an
/// empty name.
pub fn common_segment<'a>(
    of_one: impl IntoIterator<Item = &'a str>,
    of_other: impl IntoIterator<Item = &'a str>,
) -> &'a str {
    fn only<'a>(segments: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
        let mut segments = segments.into_iter();
        segments.next().filter(|_| segments.next().is_none())
    }
    only(of_other).or_else(|| only(of_one)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(x: f64) -> Coordinate {
        Coordinate { position: [x, 0.0, 0.0, 0.0, 0.0, 0.0, 0.0, 0.0], height: 0.001, ..Coordinate::default() }
    }

    #[test]
    fn a_distance_has_both_heights_and_the_adjustments_unless_they_exceed_it() {
        assert_eq!(at(0.0).distance_to(&at(0.010)).as_micros(), 12_000);
        let adjusted = Coordinate { adjustment: -0.004, ..at(0.010) };
        assert_eq!(at(0.0).distance_to(&adjusted).as_micros(), 8_000);
        let odd = Coordinate { adjustment: -1.0, ..at(0.010) };
        assert_eq!(at(0.0).distance_to(&odd).as_micros(), 12_000);
    }

    #[test]
    fn a_client_is_compared_in_its_own_segment() {
        let server = ["", "a", "b"];
        let client = ["a"];
        assert_eq!(common_segment(server, client), "a");
        assert_eq!(common_segment(client, server), "a");
        assert_eq!(common_segment(server, server), "");
        assert_eq!(common_segment(server, []), "");
    }

    #[test]
    fn numbers_that_are_none_give_the_longest_distance() {
        let broken = Coordinate { height: f64::NAN, ..at(0.0) };
        assert!(!broken.is_valid() && at(1.0).is_valid());
        assert_eq!(broken.distance_to(&at(0.0)), Duration::MAX);
    }
}
