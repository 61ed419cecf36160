//! When support nodes may have lost the newest view. `one_activation` and `same_views` make their exception only then.
//!
//! The view is *at risk* from the end of a support node that leaves no majority of them with the newest view. One death
//! among three is no risk if the other two are up to date. The risk is over when all members have one view that was
//! written since, and a majority of the support nodes is among them. Even at risk, a run is checked until members
//! really part ways. A calm run is never at risk: a rolling restart must lose nothing.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{Event, ProcessId};
use crate::plan::Plan;
use crate::world::PROVIDER;

/// The number and the epoch of a view. Zero stands for none.
type ViewName = (u64, u64);

#[derive(Default)]
pub(super) struct LostView {
    is_calm: bool,
    /// The machines of the support nodes.
    supports: BTreeSet<usize>,
    /// What each running member has seen last. One that is a support node has read it from itself too, so it holds it.
    views: BTreeMap<ProcessId, ViewName>,
    seen: BTreeSet<ViewName>,
    /// While there is a risk: the newest view when a support node last ended.
    at_risk: Option<ViewName>,
    /// A second series of views has begun, at a time when that can happen.
    pub(super) has_forked: bool,
}

impl LostView {
    pub(super) fn new(plan: &Plan) -> Self {
        Self { is_calm: plan.is_calm(), ..Self::default() }
    }

    /// Whether one of the two may go on in a view that the other has left, because the register has gone back.
    pub(super) fn may_have_parted(&self, one: ProcessId, other: ProcessId) -> bool {
        self.at_risk.is_some() && self.views.get(&one) != self.views.get(&other)
    }

    pub(super) fn take_in(&mut self, event: &Event) {
        match *event {
            Event::Started { process, is_support } => {
                self.supports.extend(is_support.then_some(process.machine));
                self.views.extend((process.machine != PROVIDER).then_some((process, (0, 0))));
            }
            Event::Ended(process) => {
                self.views.remove(&process);
                let is_support = !self.is_calm && self.supports.contains(&process.machine);
                if is_support && (self.at_risk.is_some() || !self.majority_holds(self.newest())) {
                    self.at_risk = Some(self.newest());
                }
            }
            Event::Saw { process, number, epoch, .. } => self.see(process, (number, epoch)),
            _ => {}
        }
    }

    fn see(&mut self, process: ProcessId, view: ViewName) {
        let goes_back = view.0 <= self.newest().0 && !self.seen.contains(&view);
        self.seen.insert(view);
        self.views.insert(process, view);
        let Some(at_risk) = self.at_risk else { return };
        self.has_forked |= goes_back;
        // A support node that only serves has the view, or nobody could have read it.
        let is_held = self.supports.contains(&PROVIDER) || self.majority_holds(view);
        if view > at_risk && is_held && self.views.values().all(|other| *other == view) {
            self.at_risk = None;
        }
    }

    fn newest(&self) -> ViewName {
        self.seen.last().copied().unwrap_or_default()
    }

    fn majority_holds(&self, view: ViewName) -> bool {
        let holders = self.views.iter().filter(|(it, held)| self.supports.contains(&it.machine) && **held == view);
        view.0 > 0 && 2 * holders.count() > self.supports.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(machine: usize) -> ProcessId {
        ProcessId { machine, life: 1 }
    }

    fn saw(machine: usize, number: u64, epoch: u64) -> Event {
        Event::Saw { process: process(machine), me: String::new(), number, epoch, members: Vec::new() }
    }

    fn ended(machine: usize) -> Event {
        Event::Ended(process(machine))
    }

    /// Members on the machines 0 to 3 have seen view 1. Whether it is excused if, after these events, 3 goes back.
    fn excuses(supports: &[usize], events: &[Event]) -> bool {
        let started = |machine| Event::Started { process: process(machine), is_support: supports.contains(&machine) };
        let start = (0..4).chain(supports.iter().copied()).map(started).chain((0..4).map(|it| saw(it, 1, 1)));
        let mut lost = LostView::default();
        start.chain(events.iter().cloned()).for_each(|event| lost.take_in(&event));
        assert!(!lost.has_forked, "a death alone excuses nothing");
        lost.take_in(&saw(3, 1, 99));
        lost.has_forked
    }

    #[test]
    fn one_death_among_three_is_a_risk_only_if_a_survivor_is_behind() {
        assert!(!excuses(&[0, 1, 2], &[ended(0)]));
        assert!(excuses(&[0, 1, 2], &[saw(0, 2, 2), saw(1, 2, 2), ended(0)]));
        assert!(excuses(&[0, 1, 2], &[ended(0), ended(1)]));
    }

    #[test]
    fn the_risk_is_over_when_all_have_a_later_view() {
        let events = [ended(PROVIDER), saw(0, 2, 2), saw(1, 2, 2), saw(2, 2, 2), saw(3, 2, 2)];
        assert!(excuses(&[PROVIDER], &events[..4]));
        assert!(!excuses(&[PROVIDER], &events));
    }
}
