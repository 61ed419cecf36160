//! Decides which checks run now. Checks that are due wait here for a free slot.
//!
//! Runs that start commands and runs that open connections wait separately. They use different resources, so each kind
//! has a bound of its own, and neither can hold up the other.
//!
//! Most runs take milliseconds; one that hangs lasts until its time-out. To keep those from holding up the rest, a run
//! that is slow moves from the *quick* slots to the *slow* ones, of which there are three times as many, and the next
//! run of that check waits for a slow slot. So a check that hangs takes a quick slot only for its first run, and only
//! for [`SLOW_MS`] unless all slow slots are taken.

use std::collections::{BTreeMap, VecDeque};

use super::Id;
use crate::definition::Check;
use crate::settings::Settings;

/// How long a run may take and still count as quick. Healthy checks need far less.
const SLOW_MS: u64 = 1_000;

/// One in this many places is for quick runs.
const QUICK_PART: usize = 4;

/// Runs of one speed, with the checks that wait for a place.
#[derive(Default)]
struct Places {
    /// Checks that are due, each at most once.
    waiting: VecDeque<Id>,
    /// When each run under way began. Runs are numbered in their order.
    runs: BTreeMap<u64, u64>,
}

/// Runs that use the same resource.
#[derive(Default)]
struct Lane {
    quick: Places,
    slow: Places,
}

impl Lane {
    fn next(&mut self, now: u64, max: usize) -> Option<Turn> {
        self.move_slow(now, max);
        if self.quick.runs.len() < quick_max(max)
            && let Some(id) = self.quick.waiting.pop_front()
        {
            return Some(Turn { id, is_slow: false });
        }
        if self.slow.runs.len() >= slow_max(max) {
            return None;
        }
        self.slow.waiting.pop_front().map(|id| Turn { id, is_slow: true })
    }

    /// Moves runs that have become slow, if there is room for them.
    fn move_slow(&mut self, now: u64, max: usize) {
        while self.slow.runs.len() < slow_max(max)
            && let Some(oldest) = self.quick.runs.first_entry()
            && now.saturating_sub(*oldest.get()) >= SLOW_MS
        {
            let (run, began) = oldest.remove_entry();
            self.slow.runs.insert(run, began);
        }
    }

    /// When a slot becomes free for a waiting check because a run has become slow.
    fn next_free(&self, max: usize) -> Option<u64> {
        if self.quick.waiting.is_empty() || self.slow.runs.len() >= slow_max(max) {
            return None;
        }
        self.quick.runs.first_key_value().map(|(_, began)| began.saturating_add(SLOW_MS))
    }
}

/// There is at least one place for each speed.
fn quick_max(max: usize) -> usize {
    (max / QUICK_PART).max(1)
}

fn slow_max(max: usize) -> usize {
    max.saturating_sub(quick_max(max)).max(1)
}

/// A check that may run now. It may have been removed or replaced while it waited.
pub(super) struct Turn {
    pub(super) id: Id,
    is_slow: bool,
}

/// The checks that run and those that wait.
#[derive(Default)]
pub(super) struct Turns {
    commands: Lane,
    connections: Lane,
}

impl Turns {
    fn lane(&mut self, check: &Check) -> &mut Lane {
        match check {
            Check::Script(_) | Check::Docker(_) | Check::OsService(_) => &mut self.commands,
            _ => &mut self.connections,
        }
    }

    /// A check is due; `was_slow` if its last run was slow.
    pub(super) fn wait(&mut self, id: Id, check: &Check, was_slow: bool) {
        let lane = self.lane(check);
        let places = if was_slow { &mut lane.slow } else { &mut lane.quick };
        places.waiting.push_back(id);
    }

    /// The next check that may run.
    pub(super) fn next(&mut self, now: u64, settings: &Settings) -> Option<Turn> {
        let command = self.commands.next(now, settings.commands_max);
        command.or_else(|| self.connections.next(now, settings.connections_max))
    }

    pub(super) fn begin(&mut self, now: u64, run: u64, check: &Check, turn: &Turn) {
        let lane = self.lane(check);
        let places = if turn.is_slow { &mut lane.slow } else { &mut lane.quick };
        places.runs.insert(run, now);
    }

    /// Ends a run, and returns whether it was slow. Runs that follow an alias hold no slot.
    pub(super) fn end(&mut self, now: u64, run: u64) -> bool {
        let Self { commands, connections } = self;
        let mut places = [&mut commands.quick, &mut commands.slow, &mut connections.quick, &mut connections.slow];
        let began = places.iter_mut().find_map(|places| places.runs.remove(&run));
        began.is_some_and(|began| now.saturating_sub(began) >= SLOW_MS)
    }

    /// When to ask for the next turn again, if no run ends before.
    pub(super) fn next_free(&self, settings: &Settings) -> Option<u64> {
        let command = self.commands.next_free(settings.commands_max);
        command.into_iter().chain(self.connections.next_free(settings.connections_max)).min()
    }
}
