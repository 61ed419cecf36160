//! No two activations of one identity are alive at once. A frozen process can't stop its own, so they don't count until
//! shortly after it has thawed.
//!
//! Support nodes have the two exceptions that their page lists: they have lost the newest view (see `lost_view`), or
//! one of the two hosts has never heard of the other.

use std::collections::BTreeMap;
use std::time::Duration;

use super::lost_view::LostView;
use crate::history::{Entry, Event, Instance, ProcessId};
use crate::plan::{Plan, ProviderKind};

/// How long a process that has thawed may take to stop its activations: a few turns of its tasks, if it is slow too.
const GRACE: Duration = Duration::from_millis(150);

pub(super) fn check(plan: &Plan, history: &[Entry]) -> Result<(), String> {
    let excuses_strangers = plan.provider == ProviderKind::SupportNode && !plan.is_calm();
    let mut watch = Watch { excuses_strangers, lost: LostView::new(plan), ..Watch::default() };
    for (time, event) in history {
        // Before the event, because an excuse may have run out since the last one.
        match watch.overlap(*time) {
            Some(Overlap { has_parted: true, .. }) => break,
            Some(Overlap { pair: [earlier, later], .. }) => {
                return Err(format!("at {time:?}, both {earlier:?} and {later:?} were alive"));
            }
            None if watch.lost.has_forked => break,
            None => watch.take_in(*time, event),
        }
    }
    Ok(())
}

struct Overlap {
    pair: [Instance; 2],
    /// It began while the register may have led the two hosts apart.
    has_parted: bool,
}

#[derive(Default)]
struct Watch<'a> {
    excuses_strangers: bool,
    lost: LostView,
    alive: Vec<Instance>,
    /// The activations that have overlapped so far. Those that are excused as strangers are not listed.
    overlaps: Vec<Overlap>,
    excused_until: BTreeMap<ProcessId, Duration>,
    /// The id of each process as a member, and the ids in its view.
    views: BTreeMap<ProcessId, (&'a String, &'a [String])>,
}

impl<'a> Watch<'a> {
    fn overlap(&self, time: Duration) -> Option<&Overlap> {
        let is_alive = |it: &Instance| self.alive.contains(it);
        let is_excused = |it: &Instance| self.excused_until.get(&it.process).is_some_and(|until| time <= *until);
        self.overlaps.iter().find(|it| it.pair.iter().all(is_alive) && !it.pair.iter().any(is_excused))
    }

    fn take_in(&mut self, time: Duration, event: &'a Event) {
        self.lost.take_in(event);
        match event {
            Event::Activated(new) => {
                let rivals =
                    self.alive.iter().filter(|old| old.identity == new.identity && !self.are_strangers(old, new));
                let overlap = |old: &Instance| Overlap {
                    pair: [*old, *new],
                    has_parted: self.lost.may_have_parted(old.process, new.process),
                };
                self.overlaps.extend(Vec::from_iter(rivals.map(overlap)));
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
