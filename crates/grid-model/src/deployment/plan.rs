//! What a new descriptor or a new build would do to a deployment.

use std::collections::BTreeMap;
use std::fmt;

use super::builds::{BuildId, obstacles};
use super::descriptor::Descriptor;
use super::fit::check;
use super::layout::Layout;
use super::text::{list, policy_changes};
use crate::schema::Schema;

/// How the only obstacle begins if the two builds could work together.
const UNLISTED_BUILDS: &str = "for a rolling change, add this to the descriptor";

/// What a change would do to each subsystem and each state. `Display` writes it for people.
///
/// `Host::plan` makes one for a new descriptor. For a new build, store the [`Schema`] of the
/// running one, and call [`Plan::between`].
///
/// ```
/// # use quorate_grid::{Builder, Descriptor, deployment::{OnDeath, Plan, SubsystemChange}};
/// # let system = Builder::new("sink");
/// # system.input::<u32>("in").crosses().discard();
/// # let system = system.build()?;
/// let (current, new) = (Descriptor::new(1, "a", OnDeath::Wait), Descriptor::new(2, "b", OnDeath::Wait));
/// let plan = Plan::between((system.schema(), Some(&current)), (system.schema(), &new))?;
/// assert_eq!(plan.subsystems["/"], SubsystemChange::Moves { from: "a".into(), to: "b".into() });
/// println!("{plan}");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # What it can't know
/// - Its hosts are those of the descriptors. It assumes that they are alive, and that no other stands in for one.
/// - A schema has no closures, no migrations, and only the names of types. Only `hosts::check_stored` can tell whether a
///   build reads the stored states. A signal that can't be read becomes an error.
/// - It does not read the journal. A state that it calls new or lost is still restored if an old snapshot has it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Plan {
    /// How the change takes place.
    pub rollout: Rollout,
    /// Why it takes a [restart](Rollout::Restart). Empty for any other rollout.
    pub obstacles: Vec<String>,
    /// By path, those of both builds. Each [instance](Descriptor::instances) has its own entry.
    pub subsystems: BTreeMap<String, SubsystemChange>,
    /// By path, those of both builds.
    pub states: BTreeMap<String, StateChange>,
    /// A line for each change to `on_poison` or `on_divergence`.
    pub policies: Vec<String>,
}

/// How a [`Plan`] takes place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rollout {
    /// There is no descriptor yet, so nothing runs.
    First,
    /// The schema is the same. Apply the descriptor while the system runs.
    Live,
    /// The schemas differ, but their hosts can work together. Apply the descriptor, which lists both
    /// [builds](Descriptor::builds), and then replace the hosts one by one while the system runs. Each subsystem
    /// changes its build between two signals, when it moves to a new host.
    ///
    /// Links, states, outputs and whole subsystems may be added and removed. A subsystem that both builds have must
    /// keep its inputs, the types on its boundary, the subsystem around it, and the handlers of errors outside it.
    /// Signals on a new output are dropped until its reader has the new build too.
    ///
    /// If a host dies meanwhile, its subsystems catch up on a host of the same build. So keep one of the old build
    /// until the end.
    Rolling,
    /// Hosts of the two builds can't work together. Close the deployment, which stores all snapshots. Then stop all
    /// hosts, start the new build, and apply the descriptor.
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
    /// It runs on this host, and the new build does not have it, or the new descriptor has fewer instances.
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
    /// Its type or its version changes, as this text says. It keeps its value if the new build can read that, and
    /// otherwise its subsystem does not start.
    Converted(String),
    /// The new build won't find it, for this reason. A subsystem does not start, unless it has renamed the state.
    Unclaimed(String),
}

/// The new descriptor would be refused. The text has a line for each reason.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the descriptor can't be applied:\n{0}")]
pub struct PlanError(#[doc(hidden)] pub String);

/// A build with its descriptor.
type Deployment<'a> = (&'a Layout, &'a Descriptor);

impl Plan {
    /// Compares a build and its descriptor, if it has one yet, with new ones.
    ///
    /// # Errors
    /// If the new descriptor does not fit the new schema, or it would replace a running one without a higher version.
    pub fn between(current: (&Schema, Option<&Descriptor>), new: (&Schema, &Descriptor)) -> Result<Self, PlanError> {
        let layouts = (Layout::new(current.0), Layout::new(new.0));
        let current = current.1.map(|descriptor| (&layouts.0, descriptor));
        let new = (&layouts.1, new.1);
        check(new.0, new.1).map_err(PlanError)?;
        let (rollout, obstacles) = current.map_or(Ok((Rollout::First, Vec::new())), |current| rollout(current, new))?;
        let mut subsystems: BTreeMap<_, _> = hosts(new).map(|(path, to)| (path, SubsystemChange::New(to))).collect();
        for (path, from) in current.into_iter().flat_map(hosts) {
            let change = match subsystems.remove(&path) {
                Some(SubsystemChange::New(to)) if to == from => SubsystemChange::Stays(to),
                Some(SubsystemChange::New(to)) => SubsystemChange::Moves { from, to },
                _ => SubsystemChange::Ends(from),
            };
            subsystems.insert(path, change);
        }
        let mut states: BTreeMap<_, _> =
            new.0.schema().states.iter().map(|it| (it.path.clone(), StateChange::New)).collect();
        if let Some(current) = current {
            for (position, state) in current.0.schema().states.iter().enumerate() {
                let lack = lack_of_snapshots(current.1, new.1).filter(|_| rollout == Rollout::Restart);
                let change = lack.map_or_else(|| state_change(position, current.0, new), StateChange::Lost);
                states.insert(state.path.clone(), change);
            }
        }
        let policies = current.map(|current| policy_changes(current.1, new.1)).unwrap_or_default();
        Ok(Self { rollout, obstacles, subsystems, states, policies })
    }
}

/// With the reasons for a restart.
fn rollout(current: Deployment<'_>, new: Deployment<'_>) -> Result<(Rollout, Vec<String>), PlanError> {
    let builds = [current.0, new.0].map(|it| BuildId::of(it.schema()));
    let mut obstacles = obstacles(current.0, new.0);
    if builds[0] != builds[1] && obstacles.is_empty() {
        if builds.iter().all(|build| new.1.builds.contains(build)) {
            // Each host has to assume that a path which it lacks is for the other build.
            let is_unknown = |path: &&String| [current.0, new.0].iter().all(|it| !it.can_place(path));
            if let Some(path) = new.1.places.keys().find(is_unknown).filter(|_| new.1.builds.len() == 2) {
                return Err(PlanError(format!("{path}: neither build has such a subsystem")));
            }
            // The old hosts have to follow it too.
            obstacles.extend(check(current.0, new.1).err().iter().flat_map(|text| text.lines().map(str::to_owned)));
        } else {
            obstacles.push(format!("{UNLISTED_BUILDS}: builds = {}", list(builds)));
        }
    }
    if !obstacles.is_empty() {
        Ok((Rollout::Restart, obstacles))
    } else if current.1 != new.1 && current.1.version >= new.1.version {
        Err(PlanError(format!("its version must be higher than {}", current.1.version)))
    } else {
        Ok((if builds[0] == builds[1] { Rollout::Live } else { Rollout::Rolling }, obstacles))
    }
}

/// The name and the host of each instance that has a place.
fn hosts((layout, descriptor): Deployment<'_>) -> impl Iterator<Item = (String, String)> {
    layout.paths().flat_map(|path| descriptor.instances_of(path)).map(|(name, host)| (name, host.to_owned()))
}

/// A state moves and is stored under the names of the system and the subsystem.
fn state_change(state: usize, current: &Layout, (new, descriptor): Deployment<'_>) -> StateChange {
    let change = |what, from: &str, to: &str| (from != to).then(|| format!("{what} changes from {from} to {to}"));
    if let Some(reason) = change("the name of the system", &current.schema().name, &new.schema().name) {
        return StateChange::Lost(reason);
    }
    let before = &current.schema().states[state];
    let missing = if descriptor.discards().covers(&before.path) { StateChange::Lost } else { StateChange::Unclaimed };
    let Some(after) = new.schema().states.iter().find(|it| it.path == before.path) else {
        return missing("the new build does not have it".into());
    };
    let moved =
        change("its subsystem", current.path(current.around(before.system)), new.path(new.around(after.system)));
    let converted = || change("its type", &before.type_name, &after.type_name).map(StateChange::Converted);
    moved.map(missing).or_else(converted).unwrap_or(StateChange::CarriedOver)
}

fn lack_of_snapshots(current: &Descriptor, new: &Descriptor) -> Option<String> {
    let without = [("current", current), ("new", new)].into_iter().find(|(_, it)| it.snapshot_every_ms.is_none());
    without.map(|(which, _)| format!("the {which} descriptor has no snapshots"))
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let could_roll = matches!(&self.obstacles[..], [only] if only.starts_with(UNLISTED_BUILDS));
        f.write_str(match self.rollout {
            Rollout::First => "Nothing runs yet. If the descriptor asks for snapshots, any that exist are restored.\n",
            Rollout::Live => "The schema is the same, so the descriptor can be applied while the system runs.\n",
            Rollout::Rolling => "Apply the descriptor, and then replace the hosts one by one while the system runs.\n",
            Rollout::Restart if could_roll => {
                "The hosts can be replaced one by one, but the descriptor must list both builds:\n"
            }
            Rollout::Restart => {
                "Close the deployment, stop ALL hosts, start the new build, and apply the descriptor.\n\
                 Old and new hosts can't work together:\n"
            }
        })?;
        self.obstacles.iter().try_for_each(|obstacle| writeln!(f, "  {obstacle}"))?;
        if could_roll {
            writeln!(f, "Then plan again. Without that line, the change needs a full restart, with this result:")?;
        }
        self.policies.iter().try_for_each(|change| writeln!(f, "{change}"))?;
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
            StateChange::Converted(change) => {
                writeln!(f, "state {path} is carried over{source} if the new build can read it: {change}")
            }
            StateChange::Unclaimed(reason) => {
                writeln!(f, "state {path} STOPS the new build, unless it is renamed or in `discard`: {reason}")
            }
        })
    }
}
