//! Suspects, and how long they have to refute.
//!
//! The time-out shrinks with each confirmation. A lone accuser may itself be the problem, so it starts out long.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::config::Config;
use crate::wire::message::Name;

/// The bounds of the suspicion time-out, and how many confirmations reduce it to the minimum.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Limits {
    pub(super) shortest: Duration,
    pub(super) longest: Duration,
    pub(super) confirmations: u32,
}

impl Limits {
    /// The limits in a pool with this many members.
    pub(super) fn of(config: &Config, members: usize) -> Self {
        // Time for an absence, and for the refutation to reach everyone.
        let news = config.gossip_interval * digits(members);
        let shortest = config.probe_interval * config.suspicion_mult + news;
        // Without the accuser and the suspect, there may be too few to agree.
        let wanted = config.suspicion_mult.saturating_sub(2);
        let confirmations = if members.saturating_sub(2) < wanted as usize { 0 } else { wanted };
        Self { shortest, longest: shortest * config.suspicion_max_timeout_mult, confirmations }
    }

    /// The time-out with this many confirmations. Each further one matters less (the formula is Lifeguard's).
    fn timeout(&self, agreeing: u32) -> Duration {
        if agreeing >= self.confirmations {
            return self.shortest;
        }
        let part = f64::from(agreeing + 1).ln() / f64::from(self.confirmations + 1).ln();
        self.longest - (self.longest - self.shortest).mul_f64(part)
    }
}

/// How many decimal digits a number has. What must grow with the logarithm of the pool grows with this.
pub(super) fn digits(number: usize) -> u32 {
    number.checked_ilog10().unwrap_or(0) + 1
}

struct Suspicion {
    since: Duration,
    limits: Limits,
    /// The first accuser, and those who agree: at most as many as matter.
    accusers: Vec<Name>,
}

impl Suspicion {
    fn agreeing(&self) -> u32 {
        // There are fewer than a hundred.
        self.accusers.len() as u32 - 1
    }

    fn due(&self) -> Duration {
        self.since + self.limits.timeout(self.agreeing())
    }
}

/// All suspects, by name and by deadline.
#[derive(Default)]
pub(super) struct Suspicions {
    by_node: BTreeMap<Name, Suspicion>,
    by_end: BTreeSet<(Duration, Name)>,
}

impl Suspicions {
    pub(super) fn is_empty(&self) -> bool {
        self.by_end.is_empty()
    }

    /// Starts a suspect's timer.
    pub(super) fn begin(&mut self, node: &Name, accuser: &Name, limits: Limits, now: Duration) {
        self.end(node);
        let suspicion = Suspicion { since: now, limits, accusers: vec![accuser.clone()] };
        self.by_end.insert((suspicion.due(), node.clone()));
        self.by_node.insert(node.clone(), suspicion);
    }

    /// Records a confirmation. Returns whether that is new and matters.
    pub(super) fn confirm(&mut self, node: &Name, accuser: &Name) -> bool {
        let Some(suspicion) = self.by_node.get_mut(node) else { return false };
        if suspicion.agreeing() >= suspicion.limits.confirmations || suspicion.accusers.contains(accuser) {
            return false;
        }
        self.by_end.remove(&(suspicion.due(), node.clone()));
        suspicion.accusers.push(accuser.clone());
        self.by_end.insert((suspicion.due(), node.clone()));
        true
    }

    /// Nobody else needs to agree, as others have done so before.
    pub(super) fn hurry(&mut self, node: &Name) {
        let Some(suspicion) = self.by_node.get_mut(node) else { return };
        self.by_end.remove(&(suspicion.due(), node.clone()));
        suspicion.limits.confirmations = 0;
        self.by_end.insert((suspicion.due(), node.clone()));
    }

    /// Whether one more accuser would make a difference.
    pub(super) fn wants_confirmation(&self, node: &str) -> bool {
        self.by_node.get(node).is_none_or(|suspicion| suspicion.agreeing() < suspicion.limits.confirmations)
    }

    /// A member is no longer a suspect.
    pub(super) fn end(&mut self, node: &Name) {
        if let Some(suspicion) = self.by_node.remove(node) {
            self.by_end.remove(&(suspicion.due(), node.clone()));
        }
    }

    /// When the next suspicion times out.
    pub(super) fn due(&self) -> Option<Duration> {
        self.by_end.first().map(|(end, _)| *end)
    }

    /// Removes a suspect that has timed out. Also returns whether it had too few confirmations.
    pub(super) fn take_due(&mut self, now: Duration) -> Option<(Name, bool)> {
        if self.due()? > now {
            return None;
        }
        let (_, node) = self.by_end.pop_first()?;
        let suspicion = self.by_node.remove(&node)?;
        Some((node, suspicion.agreeing() < suspicion.limits.confirmations))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(timeout: Duration) -> f64 {
        (timeout.as_secs_f64() * 10.0).round() / 10.0
    }

    #[test]
    fn the_time_shrinks_with_each_one_who_agrees() {
        let config = Config::default();
        // Members, then the time-out in seconds with 0, 1, 2 and 3 confirmations.
        let table = [
            (3, [4.2, 4.2, 4.2, 4.2]),
            (4, [25.2, 12.0, 4.2, 4.2]),
            (100, [27.6, 13.1, 4.6, 4.6]),
            (10_000, [30.0, 14.2, 5.0, 5.0]),
        ];
        for (members, expected) in table {
            let limits = Limits::of(&config, members);
            assert_eq!([0, 1, 2, 3].map(|agreeing| seconds(limits.timeout(agreeing))), expected, "{members}");
        }
    }

    #[test]
    fn nobody_counts_twice_and_nobody_beyond_the_number_that_matters() {
        let [suspect, one, two, three, four]: [Name; 5] = ["x", "1", "2", "3", "4"].map(Name::from);
        let mut suspicions = Suspicions::default();
        let limits = Limits::of(&Config::default(), 100);
        suspicions.begin(&suspect, &one, limits, Duration::ZERO);
        assert!(!suspicions.confirm(&suspect, &one));
        assert!(suspicions.confirm(&suspect, &two));
        assert!(!suspicions.confirm(&suspect, &two));
        assert!(suspicions.wants_confirmation(&suspect));
        assert!(suspicions.confirm(&suspect, &three));
        assert!(!suspicions.confirm(&suspect, &four));
        assert!(!suspicions.wants_confirmation(&suspect));
        assert_eq!(suspicions.take_due(limits.shortest - Duration::from_millis(1)), None);
        assert_eq!(suspicions.take_due(limits.shortest), Some((suspect, false)));
        assert_eq!(suspicions.due(), None);
    }
}
