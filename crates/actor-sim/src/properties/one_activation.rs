//! No two activations of one identity are alive at once. A frozen process can't stop its own, so they don't count until
//! shortly after it has thawed.
//!
//! Support nodes have the two exceptions that their page lists: one of them has lost the view, or one of the two hosts
//! has never heard of the other.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::history::{Entry, Event, Instance, ProcessId};
use crate::plan::{Plan, ProviderKind};

/// How long a process that has thawed may take to stop its activations: a few turns of its tasks, if it is slow too.
const GRACE: Duration = Duration::from_millis(150);

pub(super) fn check(plan: &Plan, history: &[Entry]) -> Result<(), String> {
    let excuses_strangers = plan.provider == ProviderKind::SupportNode && !plan.is_calm();
    let mut watch = Watch { excuses_strangers, ..Watch::default() };
    for (time, event) in super::until_support_is_lost(plan, history) {
        // Before the event, because an excuse may have run out since the last one.
        watch.check(*time)?;
        watch.take_in(*time, event);
    }
    Ok(())
}

#[derive(Default)]
struct Watch<'a> {
    excuses_strangers: bool,
    alive: Vec<Instance>,
    /// The activations that have overlapped so far. Those that are excused as strangers are not listed.
    overlaps: Vec<[Instance; 2]>,
    excused_until: BTreeMap<ProcessId, Duration>,
    /// The id of each process as a member, and the ids in its view.
    views: BTreeMap<ProcessId, (&'a String, &'a [String])>,
}

impl<'a> Watch<'a> {
    fn check(&self, time: Duration) -> Result<(), String> {
        let is_alive = |it: &Instance| self.alive.contains(it);
        let is_excused = |it: &Instance| self.excused_until.get(&it.process).is_some_and(|until| time <= *until);
        match self.overlaps.iter().find(|pair| pair.iter().all(is_alive) && !pair.iter().any(is_excused)) {
            Some([earlier, later]) => Err(format!("at {time:?}, both {earlier:?} and {later:?} were alive")),
            None => Ok(()),
        }
    }

    fn take_in(&mut self, time: Duration, event: &'a Event) {
        match event {
            Event::Activated(new) => {
                let rivals =
                    self.alive.iter().filter(|old| old.identity == new.identity && !self.are_strangers(old, new));
                self.overlaps.extend(Vec::from_iter(rivals.map(|old| [*old, *new])));
                self.alive.push(*new);
            }
            Event::Deactivated(instance) => self.alive.retain(|other| other != instance),
            Event::Ended(process) => self.alive.retain(|other| other.process != *process),
            Event::Frozen(process) => _ = self.excused_until.insert(*process, Duration::MAX),
            Event::Thawed(process) => _ = self.excused_until.insert(*process, time + GRACE),
            Event::Saw { process, me, members, .. } => _ = self.views.insert(*process, (me, members)),
            _ => {}
        }
    }

    fn are_strangers(&self, one: &Instance, other: &Instance) -> bool {
        let (older, newer) = if one.epoch < other.epoch { (one, other) } else { (other, one) };
        let views = self.views.get(&older.process).zip(self.views.get(&newer.process));
        self.excuses_strangers && views.is_none_or(|((_, known), (newcomer, _))| !known.contains(newcomer))
    }
}
