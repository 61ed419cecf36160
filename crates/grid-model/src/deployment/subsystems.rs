//! The subsystems of a deployment as a tree, and which of them holds up the others.
//!
//! A subsystem waits for those in it, both to start and to finish a signal. So the cause of a stall is the innermost one
//! that is stuck, and those around it are only blocked.

use std::collections::{BTreeMap, BTreeSet};

use super::descriptor::subsystem_of;
use super::layout::Layout;
use super::overview::Overview;
use super::status::{Load, Phase};
use super::trouble::{Trouble, TroubleKind};
use crate::schema::Schema;

/// An instance of a subsystem that runs, or should.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Subsystem {
    /// The [name of the instance](crate::Descriptor::instances).
    pub name: String,
    /// The subsystem around it, which sends it all its signals.
    pub caller: Option<String>,
    /// Its host in the descriptor.
    pub place: Option<String>,
    /// The host that has it. While it moves, that is the new one.
    pub host: Option<String>,
    /// What it does there.
    pub phase: Option<Phase>,
    /// Its counters there.
    pub load: Load,
    /// Its part in a stall, if any.
    pub stall: Option<Stall>,
    /// The worst that is reported about it.
    pub trouble: Option<Trouble>,
}

/// The part of a subsystem in a stall.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stall {
    /// It is not running, is stuck or hung, or its queue has more than a second's work.
    Cause,
    /// It waits for such a subsystem.
    Blocked,
}

impl Subsystem {
    fn is_stuck(&self) -> bool {
        // One signal may just be passing through.
        let is_behind = |(queue_len, per_second): (u64, f64)| queue_len as f64 > per_second.max(1.0);
        self.trouble.as_ref().is_some_and(|it| it.is_stuck || it.kind == TroubleKind::Hung)
            || self.phase != Some(Phase::Running)
            || self.load.queue_len.zip(self.load.per_second).is_some_and(is_behind)
    }
}

impl Overview {
    /// The instances that the schema and the descriptor ask for, and any others that hosts run, by name.
    pub fn subsystems(&self, schema: Option<&Schema>) -> Vec<Subsystem> {
        let mut all = schema.map(|schema| self.wanted(schema)).unwrap_or_default();
        for host in &self.hosts {
            for (name, phase) in &host.subsystems {
                let it = all.entry(name.clone()).or_default();
                if matches!(it.phase, None | Some(Phase::Leaving)) {
                    (it.host, it.phase) = (Some(host.name.clone()), Some(*phase));
                    it.load = host.load(subsystem_of(name), schema);
                }
            }
        }
        for (name, it) in &mut all {
            it.trouble = self.troubles.iter().find(|trouble| trouble.subsystem == *name).cloned();
        }
        // Unlike `collect`, this drops duplicates as they come.
        let mut blocked = BTreeSet::new();
        blocked.extend(all.iter().filter(|(_, it)| it.is_stuck()).flat_map(|(name, _)| around(name)));
        let finished = all.iter().map(|(name, it)| Subsystem {
            name: name.clone(),
            caller: around(name).find(|path| all.contains_key(*path)).map(str::to_owned),
            stall: match it.phase {
                Some(_) if blocked.contains(name.as_str()) => Some(Stall::Blocked),
                _ => it.is_stuck().then_some(Stall::Cause),
            },
            ..it.clone()
        });
        finished.collect()
    }

    fn wanted(&self, schema: &Schema) -> BTreeMap<String, Subsystem> {
        let layout = Layout::new(schema);
        let descriptor = self.current_descriptor();
        let mut all = BTreeMap::new();
        for path in layout.paths() {
            all.insert(path.to_owned(), Subsystem::default());
            for (name, host) in descriptor.iter().flat_map(|it| it.instances_of(path)) {
                all.insert(name, Subsystem { place: Some(host.to_owned()), ..Subsystem::default() });
            }
        }
        all
    }
}

/// The paths of the systems around an instance, from the inside out.
fn around(name: &str) -> impl Iterator<Item = &str> {
    name.rmatch_indices('/').map(|(at, _)| &name[..at.max(1)]).filter(move |path| *path != name)
}
