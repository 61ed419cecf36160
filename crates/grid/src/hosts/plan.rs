//! What a new descriptor or a new build would do to a deployment. It is pure.

use std::collections::BTreeMap;
use std::fmt;

use super::descriptor::Descriptor;
use super::layout::{around, check, describe, subsystems};
use crate::schema::Schema;

/// What a change would do to each subsystem and each state. `Display` writes it for people.
///
/// [`Host::plan`](super::Host::plan) makes one for a new descriptor. For a new build, store the [`Schema`] of the
/// running one, and call [`Plan::new`].
///
/// ```
/// # use quorate_grid::{Builder, hosts::{Descriptor, OnDeath, Plan, SubsystemChange}};
/// # let system = Builder::new("sink");
/// # system.input::<u32>("in").crosses().discard();
/// # let system = system.build()?;
/// let (current, new) = (Descriptor::new(1, "a", OnDeath::Wait), Descriptor::new(2, "b", OnDeath::Wait));
/// let plan = Plan::new((system.schema(), Some(&current)), (system.schema(), &new))?;
/// assert_eq!(plan.subsystems["/"], SubsystemChange::Moves { from: "a".into(), to: "b".into() });
/// println!("{plan}");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # What it can't know
/// - Its hosts are those of the descriptors. It assumes that they are alive, and that no other stands in for one.
/// - A schema has no closures, and only the names of types. If a state's type keeps its name but can't read its old
///   encoding, its subsystem does not start.
/// - It does not read the journal. A state that it calls new or lost is still restored if an old snapshot has it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Plan {
    /// How the change takes place.
    pub rollout: Rollout,
    /// By path, those of both builds.
    pub subsystems: BTreeMap<String, SubsystemChange>,
    /// By path, those of both builds.
    pub states: BTreeMap<String, StateChange>,
}

/// How a [`Plan`] takes place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rollout {
    /// There is no descriptor yet, so nothing runs.
    First,
    /// The schema is the same. Apply the descriptor while the system runs.
    Live,
    /// The schemas differ, and such hosts can't work together. Stop all hosts, start the new build, and apply the
    /// descriptor. States come from the last snapshots; stopping a host does not store one.
    Restart,
}

/// What happens to a subsystem. The strings are the names of hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SubsystemChange {
    /// It keeps this host.
    Stays(String),
    /// It gets a different host.
    Moves {
        /// The host that it has now.
        from: String,
        /// The host that it will have.
        to: String,
    },
    /// It does not run yet, and starts on this host.
    New(String),
    /// It runs on this host, and the new build does not have it.
    Ends(String),
}

/// What happens to a state.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StateChange {
    /// It keeps its value; in a [restart](Rollout::Restart), the value in the last snapshot.
    CarriedOver,
    /// It does not exist yet.
    New,
    /// Its value is lost, for this reason.
    Lost(String),
}

/// The new descriptor would be refused. The text has a line for each reason.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the descriptor can't be applied:\n{0}")]
pub struct PlanError(pub(super) String);

/// A build with its descriptor.
type Deployment<'a> = (&'a Schema, &'a Descriptor);

impl Plan {
    /// Compares a build and its descriptor, if it has one yet, with new ones.
    ///
    /// # Errors
    /// If the new descriptor does not fit the new schema, or it would replace a running one without a higher version.
    pub fn new(current: (&Schema, Option<&Descriptor>), new: (&Schema, &Descriptor)) -> Result<Self, PlanError> {
        check(new.0, new.1).map_err(PlanError)?;
        let current = current.1.map(|descriptor| (current.0, descriptor));
        let rollout = match current {
            None => Rollout::First,
            Some((schema, _)) if schema.name != new.0.name || describe(schema) != describe(new.0) => Rollout::Restart,
            Some((_, descriptor)) if descriptor != new.1 && descriptor.version >= new.1.version => {
                return Err(PlanError(format!("its version must be higher than {}", descriptor.version)));
            }
            Some(_) => Rollout::Live,
        };
        let mut subsystems: BTreeMap<_, _> = hosts(new).map(|(path, to)| (path, SubsystemChange::New(to))).collect();
        for (path, from) in current.into_iter().flat_map(hosts) {
            let change = match subsystems.remove(&path) {
                Some(SubsystemChange::New(to)) if to == from => SubsystemChange::Stays(to),
                Some(SubsystemChange::New(to)) => SubsystemChange::Moves { from, to },
                _ => SubsystemChange::Ends(from),
            };
            subsystems.insert(path, change);
        }
        let mut states: BTreeMap<_, _> = new.0.states.iter().map(|it| (it.path.clone(), StateChange::New)).collect();
        if let Some(current) = current {
            for (position, state) in current.0.states.iter().enumerate() {
                let loss = (rollout == Rollout::Restart).then(|| loss_in_restart(position, current, new)).flatten();
                states.insert(state.path.clone(), loss.map_or(StateChange::CarriedOver, StateChange::Lost));
            }
        }
        Ok(Self { rollout, subsystems, states })
    }
}

/// The path and the host of each subsystem that has a place.
fn hosts((schema, descriptor): Deployment<'_>) -> impl Iterator<Item = (String, String)> {
    let paths = subsystems(schema).into_iter().map(|subsystem| &schema.systems[subsystem].path);
    paths.filter_map(|path| Some((path.clone(), descriptor.place_of(path)?.host.clone())))
}

/// Why the new build won't find a state. Snapshots are stored by the names of the system and the subsystem.
fn loss_in_restart(state: usize, current: Deployment<'_>, new: Deployment<'_>) -> Option<String> {
    let before = &current.0.states[state];
    let Some(after) = new.0.states.iter().find(|it| it.path == before.path) else {
        return Some("the new build does not have it".into());
    };
    let subsystem = |schema: &Schema, system| schema.systems[around(schema, &subsystems(schema), system)].path.clone();
    let compared = [
        ("its type", before.type_name.clone(), after.type_name.clone()),
        ("its subsystem", subsystem(current.0, before.system), subsystem(new.0, after.system)),
        ("the name of the system", current.0.name.clone(), new.0.name.clone()),
    ];
    if let Some((what, from, to)) = compared.into_iter().find(|(_, from, to)| from != to) {
        return Some(format!("{what} changes from {from} to {to}"));
    }
    let without = [("current", current.1), ("new", new.1)].into_iter().find(|(_, it)| it.snapshot_every_ms.is_none());
    without.map(|(which, _)| format!("the {which} descriptor has no snapshots"))
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.rollout {
            Rollout::First => "Nothing runs yet. If the descriptor asks for snapshots, any that exist are restored.\n",
            Rollout::Live => "The schema is the same, so the descriptor can be applied while the system runs.\n",
            Rollout::Restart => {
                "The schemas differ, so old and new hosts can't work together.\n\
                 Stop ALL hosts, start the new build, and apply the descriptor.\n\
                 Signals under way are lost, and so is what a state has had since its last snapshot.\n"
            }
        })?;
        for (path, change) in &self.subsystems {
            match change {
                SubsystemChange::Stays(host) => writeln!(f, "subsystem {path} stays on {host}"),
                SubsystemChange::Moves { from, to } => writeln!(f, "subsystem {path} moves from {from} to {to}"),
                SubsystemChange::New(host) => writeln!(f, "subsystem {path} is new on {host}"),
                SubsystemChange::Ends(host) => writeln!(f, "subsystem {path} ends on {host}"),
            }?;
        }
        let source = if self.rollout == Rollout::Restart { " from its last snapshot" } else { "" };
        self.states.iter().try_for_each(|(path, change)| match change {
            StateChange::CarriedOver => writeln!(f, "state {path} is carried over{source}"),
            StateChange::New => writeln!(f, "state {path} is new"),
            StateChange::Lost(reason) => writeln!(f, "state {path} is LOST: {reason}"),
        })
    }
}
