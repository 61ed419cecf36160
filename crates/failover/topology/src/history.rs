//! When a primary had which transactions. That tells how far a replica is behind it, whatever the replica says.

use std::sync::Arc;

use crate::Gtids;

/// With this many, the samples of a month are less than a factor of two apart in age.
const SAMPLES_MAX: usize = 32;

/// Samples of a server's transactions, each with the time at which it was first seen. The older they are, the sparser.
/// Copies are cheap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct History(Arc<[(u64, Arc<Gtids>)]>);

impl History {
    /// The shortest time between two samples.
    pub(crate) const SPACING_MS: u64 = 1_000;

    pub(crate) fn add(&mut self, executed: &Gtids, at_ms: u64) {
        if self.0.last().is_some_and(|(last_ms, last)| at_ms < last_ms + Self::SPACING_MS || **last == *executed) {
            return;
        }
        let mut samples = self.0.to_vec();
        samples.push((at_ms, Arc::new(executed.clone())));
        // The gap that a sample would leave, in thousandths of its age.
        let gap = |at: &usize| (samples[at + 1].0 - samples[at - 1].0) * 1_000 / (at_ms - samples[*at].0);
        if let Some(least) = (1..samples.len() - 1).min_by_key(gap).filter(|_| samples.len() > SAMPLES_MAX) {
            samples.remove(least);
        }
        self.0 = samples.into();
    }

    /// When the server was first seen with a transaction that `executed` lacks. It may have had it earlier.
    pub(crate) fn first_beyond(&self, executed: &Gtids) -> Option<u64> {
        self.around(executed).1
    }

    /// The time of the last sample that `executed` covers, and that of the next sample. Earlier ones don't count: the
    /// server may have been rebuilt since.
    pub(crate) fn around(&self, executed: &Gtids) -> (Option<u64>, Option<u64>) {
        let covered = self.0.iter().rposition(|(_, sample)| sample.beyond(executed) == 0);
        let time_of = |at: usize| self.0.get(at).map(|(at_ms, _)| *at_ms);
        (covered.and_then(time_of), time_of(covered.map_or(0, |at| at + 1)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lag_is_never_overstated_and_at_least_half_of_it_is_found() {
        const DAY_S: u64 = 86_400;
        let up_to = |second: u64| Gtids::parse(&format!("0-1-{second}")).unwrap();
        let mut history = History::default();
        (1..=DAY_S).for_each(|second| history.add(&up_to(second), second * 1_000));
        assert_eq!(history.0.len(), SAMPLES_MAX);
        for lag_s in [5, 60, 600, 3_600, 40_000] {
            let found_s = DAY_S - history.first_beyond(&up_to(DAY_S - lag_s)).unwrap() / 1_000;
            assert!((lag_s / 2..=lag_s).contains(&found_s), "{found_s} for {lag_s}");
        }
        assert_eq!(history.first_beyond(&up_to(DAY_S)), None);
    }
}
