//! What a tick does with the signals on each contact, as far as the graph determines it.

use super::Junction;
use crate::link::FOR_EACH;
use crate::reach::{Reach, Resources};
use crate::schema::{Link, LinkKind, Role, Schema};

/// A set of resources distinguishes 64 states, so more are spread over up to so many plans. Beyond that, they share bits.
const PLANS_MAX: usize = 8;

pub(crate) struct Plan {
    /// For each contact, the systems that it does not leave, each with its step there.
    steps: Vec<[Option<(usize, Step)>; 2]>,
    /// The plans for the states that this one leaves out.
    others: Vec<Self>,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Step {
    /// The inner system that runs the signals. Without one, the contact's links fire.
    pub(crate) enters: Option<usize>,
    /// Whether it starts a nested run, uses a resource in two links, or has a `for_each` beside other links.
    is_serial: bool,
    /// Whether it has a `for_each`. That must be all that is left to do, because it can't be undone if an earlier run
    /// panics afterwards.
    has_effect: bool,
    uses: Resources,
    /// What the signals that it makes can lead to.
    leads_to: Resources,
    /// Whether it can make several signals of one.
    pub(crate) multiplies: bool,
    /// Whether it fills several lanes, so that only their tags give the order of its signals.
    pub(crate) forks: bool,
}

impl Plan {
    pub(crate) fn new(schema: &Schema, junctions: &[Junction]) -> Self {
        let count = schema.states.len().div_ceil(Resources::BITS as usize).clamp(1, PLANS_MAX);
        let plan = |number| {
            let reach = Reach::of_states(schema, |state| state % count == number);
            let mut entries = entries(schema, &reach);
            for link in schema.links.iter().filter(|link| is_for_each(link)) {
                schema.outwards(link.system).for_each(|system| entries[system].is_serial = true);
            }
            Self::with_entries(schema, junctions, &reach, &entries)
        };
        Self { others: (1..count).map(plan).collect(), ..plan(0) }
    }

    /// For the waves of a stage. They can call detached systems, but not from within an inner system.
    #[cfg(feature = "hosts")]
    pub(crate) fn for_stage(schema: &Schema, junctions: &[Junction], reach: &Reach) -> Self {
        let mut entries = entries(schema, reach);
        for system in (0..entries.len()).filter(|system| reach.used_by_call(*system) != 0) {
            entries[system] = Step { uses: reach.used_by_call(system), multiplies: false, ..entries[system] };
            schema.outwards(system).skip(1).for_each(|around| entries[around].is_serial = true);
        }
        Self::with_entries(schema, junctions, reach, &entries)
    }

    fn with_entries(schema: &Schema, junctions: &[Junction], reach: &Reach, entries: &[Step]) -> Self {
        let steps = |junction: &Junction| {
            let fire = junction.reader.map(|reader| (reader, firing(schema, reach, &junction.links)));
            [fire, junction.entered_from.zip(junction.reader.map(|inner| entries[inner]))]
        };
        Self { steps: junctions.iter().map(steps).collect(), others: Vec::new() }
    }

    /// `None` if the signals are outputs of a run in this system.
    #[inline]
    pub(crate) fn step(&self, system: usize, contact: u32) -> Option<&Step> {
        self.steps[contact as usize].iter().flatten().find(|it| it.0 == system).map(|it| &it.1)
    }

    /// What a tick with signals on these contacts uses.
    #[cfg(feature = "hosts")]
    pub(crate) fn uses(&self, system: usize, contacts: impl Iterator<Item = u32>) -> Resources {
        contacts.filter_map(|contact| self.step(system, contact)).fold(0, |all, step| all | step.uses)
    }

    /// Whether runs with signals on these contacts may take their next tick together.
    #[inline]
    pub(crate) fn allows(&self, system: usize, contacts: impl IntoIterator<Item = u32> + Clone) -> bool {
        let mut used = 0;
        let mut later = 0;
        let mut has_effect = false;
        for (position, step) in contacts.clone().into_iter().filter_map(|it| self.step(system, it)).enumerate() {
            has_effect |= step.has_effect;
            if step.is_serial || step.uses & used != 0 || has_effect && position > 0 {
                return false;
            }
            (used, later) = (used | step.uses, later | step.leads_to);
        }
        used & later == 0 && self.others.iter().all(|other| other.allows(system, contacts.clone()))
    }
}

fn is_for_each(link: &Link) -> bool {
    link.to.is_empty() && link.label == FOR_EACH
}

fn firing(schema: &Schema, reach: &Reach, links: &[usize]) -> Step {
    let mut step = Step::default();
    let mut lanes = 0;
    let mut makers = 0;
    for &position in links {
        let link = &schema.links[position];
        let uses = reach.used_by_link(position);
        step.is_serial |= matches!(link.kind, LinkKind::Nested { .. }) || uses & step.uses != 0;
        step.has_effect |= is_for_each(link);
        step.uses |= uses;
        step.leads_to = link.to.iter().fold(step.leads_to, |all, to| all | reach.of_contact(*to as u32));
        step.multiplies |= link.kind == LinkKind::FlatMap;
        (lanes, makers) = (lanes + link.to.len(), makers + link.to.len().min(1));
    }
    step.is_serial |= step.has_effect && links.len() > 1;
    Step { multiplies: step.multiplies || makers > 1, forks: lanes > 1, ..step }
}

/// For each system, the step that enters it. Seen from outside, it is one link that uses all that its own links use.
fn entries(schema: &Schema, reach: &Reach) -> Vec<Step> {
    let entry = |system| {
        let leads_to = reach.of_excess(system, false);
        Step { enters: Some(system), leads_to, multiplies: true, ..Step::default() }
    };
    let mut steps = Vec::from_iter((0..schema.systems.len()).map(entry));
    for (position, link) in schema.links.iter().enumerate() {
        schema.outwards(link.system).for_each(|system| steps[system].uses |= reach.used_by_link(position));
    }
    for (position, output) in schema.contacts.iter().enumerate().filter(|(_, it)| it.role == Role::Output) {
        steps[output.system].leads_to |= reach.of_contact(position as u32);
    }
    steps
}
