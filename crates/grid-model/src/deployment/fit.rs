//! Whether a system can be deployed, and whether a descriptor fits it.

use super::builds::BuildId;
use super::descriptor::{Descriptor, INSTANCES_MAX, OnDeath, Spread, find_place, is_setting};
use super::layout::Layout;
use crate::schema::{KeyGroup, ROOT, Role};

/// How many subsystems are suggested for a path that is none.
const PATHS_LISTED_MAX: usize = 20;

/// The error has a line for each reason why the system can't be deployed.
#[doc(hidden)]
pub fn check_marks(layout: &Layout) -> Result<(), String> {
    if !layout.subsystems.contains(&ROOT) {
        return Err("/: its inputs and outputs must be marked with `crosses`".into());
    }
    let schema = layout.schema();
    let mut problems = Vec::new();
    for (position, state) in schema.states.iter().enumerate() {
        if !state.is_portable {
            problems.push(format!("{}: this state must be marked with `portable`", state.path));
        }
        let users = schema.links.iter().filter(|link| link.state == Some(position));
        if let Some(link) = { users }.find(|link| layout.around(link.system) != layout.around(state.system)) {
            let user = &schema.systems[link.system].path;
            problems.push(format!("{}: {user} shares this state, but may run on a different host", state.path));
        }
    }
    if problems.is_empty() { Ok(()) } else { Err(problems.join("\n")) }
}

/// The error has a line for each reason why the descriptor does not fit.
#[doc(hidden)]
pub fn check(layout: &Layout, descriptor: &Descriptor) -> Result<(), String> {
    check_marks(layout)?;
    let build = BuildId::of(layout.schema());
    let mut problems = Vec::new();
    if !descriptor.builds.is_empty() && !descriptor.builds.contains(&build) {
        problems.push(format!("`builds` does not list the build {build}"));
    }
    // A path that this build lacks may be for one of the others.
    if descriptor.builds.iter().all(|it| *it == build) {
        let unknown = descriptor.places.keys().filter(|path| !layout.can_place(path));
        problems.extend(unknown.map(|path| format!("{path}: {}", why_no_place(layout, path))));
    }
    for (path, place) in descriptor.places.iter().filter(|(_, it)| !(1..=INSTANCES_MAX).contains(&it.hosts.len())) {
        problems.push(format!("{path}: it has {} hosts, and must have 1 to {INSTANCES_MAX}", place.hosts.len()));
    }
    for (path, place) in &descriptor.places {
        let setting = place.hosts.iter().find(|name| is_setting(name));
        problems.extend(setting.map(|name| format!("{path}: {name:?} is a setting, not a host")));
    }
    let setting = descriptor.spares.iter().find(|name| is_setting(name));
    problems.extend(setting.map(|name| format!("`spares`: {name:?} is a setting, not a host")));
    for path in descriptor.discard.iter().filter(|path| !path.starts_with('/')) {
        problems.push(format!("`discard` lists {path:?}, but a path begins with \"/\""));
    }
    for KeyGroup { whole, count, .. } in layout.partitioned() {
        let hosts = descriptor.places.get(whole).map_or(0, |place| place.hosts.len());
        problems.extend((hosts > count).then(|| format!("{whole}: it has {hosts} hosts, but only {count} key groups")));
    }
    for &subsystem in &layout.subsystems {
        let problem = problem_with(layout, subsystem, descriptor);
        problems.extend(problem.map(|problem| format!("{}: {problem}", whole(layout.path(subsystem)))));
    }
    problems.dedup();
    if problems.is_empty() { Ok(()) } else { Err(problems.join("\n")) }
}

/// The key groups of a system are alike, so messages name the system once.
fn whole(path: &str) -> &str {
    KeyGroup::at(path).map_or(path, |group| group.whole)
}

fn why_no_place(layout: &Layout, path: &str) -> String {
    if layout.schema().systems.iter().any(|it| it.path == path || whole(&it.path) == path) {
        return "to have a place, its inputs and outputs must be marked with `crosses`".into();
    }
    let mut paths = Vec::from_iter(layout.paths().map(whole));
    paths.dedup();
    let others = paths.drain(PATHS_LISTED_MAX.min(paths.len())..).count();
    let more = if others == 0 { String::new() } else { format!(" and {others} more") };
    format!("there is no such system; there are {}{more}", paths.join(", "))
}

fn problem_with(layout: &Layout, subsystem: usize, descriptor: &Descriptor) -> Option<String> {
    let Some((place, group)) = find_place(&descriptor.places, layout.path(subsystem)) else {
        return Some("it has no place".into());
    };
    if let Some(reason) = layout.why_single(subsystem).filter(|_| group.is_none() && place.hosts.len() > 1) {
        return Some(format!("it can't have several instances, because {reason}"));
    }
    let mut inputs = layout.schema().contacts.iter().filter(|it| it.system == subsystem && it.role == Role::Input);
    if let Some(input) = inputs.find(|it| group.is_none() && place.spread == Spread::Key && !it.is_keyed) {
        return Some(format!("to be spread by key, its input {} must be marked with `keyed_by`", input.path));
    }
    match (place.on_death, descriptor.snapshot_every_ms) {
        (OnDeath::Restore, None) => Some("`restore` needs snapshots".into()),
        (OnDeath::Move, Some(_)) if layout.states(subsystem).next().is_some() => {
            Some("`move` would lose the states in its snapshots; use `restore`".into())
        }
        _ => None,
    }
}
