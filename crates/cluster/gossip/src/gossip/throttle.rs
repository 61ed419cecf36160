//! Keeps the log readable when others trigger the same line repeatedly.

use std::fmt;
use std::sync::Mutex;
use std::time::Duration;

use super::locked;

/// The least time between two lines.
const EVERY: Duration = Duration::from_secs(10);

/// The lines that others can cause.
#[derive(Default)]
pub(super) struct Throttles {
    /// Packets and streams that are dropped.
    pub(super) dropped: Throttle,
    /// Members that are refused.
    pub(super) refused: Throttle,
    /// Names that two members have.
    pub(super) names: Throttle,
    /// Errors of the network.
    pub(super) network: Throttle,
}

/// When the last line was written, and how many have been left out since.
#[derive(Default)]
pub(super) struct Throttle(Mutex<Option<(Duration, LeftOut)>>);

/// How many lines were left out before this one. Its text belongs at the end of the line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LeftOut(u64);

impl fmt::Display for LeftOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 == 0 { Ok(()) } else { write!(f, " (and {} more since the last such line)", self.0) }
    }
}

impl Throttle {
    /// Writes a line, or leaves it out.
    pub(super) fn write(&self, now: Duration, line: impl FnOnce(LeftOut)) {
        let mut last = locked(&self.0);
        match &mut *last {
            Some((at, left_out)) if now < *at + EVERY => left_out.0 += 1,
            _ => {
                let left_out = last.replace((now, LeftOut(0))).map_or(LeftOut(0), |(_, left_out)| left_out);
                drop(last);
                line(left_out);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_counted_that_are_left_out() {
        let (throttle, mut written) = (Throttle::default(), Vec::new());
        for second in [1, 2, 3, 11, 12, 40] {
            throttle.write(Duration::from_secs(second), |left_out| written.push(format!("{second}{left_out}")));
        }
        let more = |count: u64| format!(" (and {count} more since the last such line)");
        assert_eq!(written, ["1".to_owned(), format!("11{}", more(2)), format!("40{}", more(1))]);
    }
}
