//! A register that a few nodes hold in memory: one holder's rules, and how votes are counted. No clock, no socket.
//!
//! A swap takes two rounds, as in single-decree Paxos. The writer asks the holders to *promise* its ballot, and learns
//! the view with the highest ballot that any of them has accepted. If that is the view it expects, it asks them to
//! *accept* the next one. Each round needs a quorum, and a holder denies every ballot below one it has promised. A read
//! takes one round if the quorum agrees; if not, it first finishes the write that it has run into.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::cluster::membership::View;

/// How long after its start a holder denies the first view of a cluster. If it has restarted, this gives the members
/// time to reconnect and bring their view, before a newcomer founds a second cluster beside theirs.
pub(super) const BOOTSTRAP_DELAY: Duration = Duration::from_millis(1500);

/// Orders the attempts to write. No two have the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Ballot {
    pub(super) round: u64,
    pub(super) writer: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Motion {
    Read,
    Promise(Ballot),
    Accept(Ballot, View),
}

/// A holder's answer to a motion, with its state after it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Vote {
    pub(super) is_granted: bool,
    pub(super) promised: Ballot,
    pub(super) accepted: Ballot,
    pub(super) view: View,
    /// The lowest epoch for a new view.
    pub(super) epoch_min: u64,
}

#[derive(Debug)]
pub(super) struct Holder {
    started_at: Instant,
    /// The lowest epoch at the start. It grows by one per millisecond, so that a clock can outlast the memory.
    first_epoch: u64,
    promised: Ballot,
    accepted: Ballot,
    view: View,
}

impl Holder {
    pub(super) fn new(now: Instant, first_epoch: u64) -> Self {
        let zero = Ballot::default();
        Self { started_at: now, first_epoch, promised: zero, accepted: zero, view: View::default() }
    }

    pub(super) fn age(&self, now: Instant) -> Duration {
        now - self.started_at
    }

    pub(super) fn vote(&mut self, now: Instant, motion: Motion) -> Vote {
        let is_granted = match motion {
            Motion::Read => true,
            Motion::Promise(ballot) if ballot >= self.promised => {
                self.promised = ballot;
                true
            }
            Motion::Accept(_, view) if view.number == 1 && self.age(now) < BOOTSTRAP_DELAY => false,
            Motion::Accept(ballot, view) if ballot >= self.promised => {
                (self.promised, self.accepted, self.view) = (ballot, ballot, view);
                true
            }
            Motion::Promise(_) | Motion::Accept(..) => false,
        };
        let epoch_min = self.first_epoch.saturating_add(self.age(now).as_millis().try_into().unwrap_or(u64::MAX));
        Vote { is_granted, promised: self.promised, accepted: self.accepted, view: self.view.clone(), epoch_min }
    }
}

/// The granted votes of one round.
#[derive(Debug)]
pub(super) struct Tally {
    /// How many holders may be running.
    holders: usize,
    votes: Vec<Vote>,
}

impl Tally {
    pub(super) fn new(holders: usize) -> Self {
        Self { holders, votes: Vec::new() }
    }

    pub(super) fn grant(&mut self, vote: Vote) {
        self.votes.push(vote);
    }

    /// A holder has refused the connection. It is not running and remembers nothing, so a quorum can do without it.
    pub(super) fn excuse(&mut self) {
        self.holders -= 1;
    }

    pub(super) fn has_quorum(&self) -> bool {
        2 * self.votes.len() > self.holders
    }

    /// Whether none has ever accepted a write. They may have restarted and forgotten one.
    pub(super) fn is_blank(&self) -> bool {
        self.votes.iter().all(|vote| vote.accepted == Ballot::default())
    }

    /// Whether all have accepted the same write.
    pub(super) fn is_unanimous(&self) -> bool {
        self.votes.windows(2).all(|pair| pair[0].accepted == pair[1].accepted)
    }

    /// The view of the latest write that any of them has accepted.
    pub(super) fn view(&self) -> View {
        self.votes.iter().max_by_key(|vote| vote.accepted).map(|vote| vote.view.clone()).unwrap_or_default()
    }

    pub(super) fn epoch_min(&self) -> u64 {
        self.votes.iter().map(|vote| vote.epoch_min).max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::cluster::membership::Member;

    #[test]
    fn a_new_holder_takes_a_restored_view_but_no_first_one() {
        let start = Instant::now();
        let accept = |number| Motion::Accept(Ballot::default(), View { number, ..View::default() });
        assert!(!Holder::new(start, 0).vote(start, accept(1)).is_granted);
        assert!(Holder::new(start, 0).vote(start, accept(2)).is_granted);
        assert!(Holder::new(start, 0).vote(start + BOOTSTRAP_DELAY, accept(1)).is_granted);
    }

    #[test]
    fn a_quorum_does_without_a_holder_that_is_not_running() {
        let now = Instant::now();
        let mut tally = Tally::new(2);
        tally.grant(Holder::new(now, 0).vote(now, Motion::Read));
        assert!(!tally.has_quorum());
        tally.excuse();
        assert!(tally.has_quorum());
    }

    proptest! {
        /// Three writers append to a list. In each step one of them does its next round with some of the holders.
        #[test]
        fn no_write_that_had_a_quorum_is_lost(
            steps in prop::collection::vec((0..3usize, prop::sample::subsequence(vec![0, 1, 2], 1..=3)), 0..60),
        ) {
            let start = Instant::now();
            let now = start + BOOTSTRAP_DELAY;
            let mut holders = [(); 3].map(|()| Holder::new(start, 0));
            let mut drafts = [const { None }; 3];
            let mut written = View::default();
            for (round, (writer, reached)) in (1..).zip(steps) {
                let motion = drafts[writer].take().unwrap_or(Motion::Promise(Ballot { round, writer: 0 }));
                let mut tally = Tally::new(3);
                let votes = reached.into_iter().map(|index| holders[index].vote(now, motion.clone()));
                votes.filter(|vote| vote.is_granted).for_each(|vote| tally.grant(vote));
                match motion {
                    Motion::Promise(ballot) if tally.has_quorum() => {
                        let mut view = tally.view();
                        view.members.push(Member { id: round.to_string(), ..Member::default() });
                        drafts[writer] = Some(Motion::Accept(ballot, view));
                    }
                    Motion::Accept(_, view) if tally.has_quorum() => {
                        prop_assert!(view.members.starts_with(&written.members));
                        written = view;
                    }
                    _ => {}
                }
            }
        }
    }
}
