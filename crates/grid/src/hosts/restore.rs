//! What a build makes of the states in an image. Every start goes through here, and so does [`check_stored`]. It is pure.
//!
//! **Invariant:** each stored state ends up in a state of the build, or the descriptor discards it, or it is refused.
//!
//! [`check_stored`]: super::check_stored

use std::collections::BTreeMap;
use std::fmt;

use super::blocking::guarded;
use super::image::{Image, Record, States};
use super::layers::Baseline;
use crate::codec::states::{Decoded, StateCodec};
use crate::deployment::{Discards, Layout};
use crate::link::AnyState;
use crate::schema::KeyGroup;
use crate::system::StaticSystem;

/// What a build does with a stored state.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome {
    /// It is read whole.
    Kept,
    /// A [migration](crate::State::migrate) converts it from this version.
    Migrated(u32),
    /// Nothing is stored, so it has its initial value.
    New,
    /// All or a part of it is dropped for this reason, as the descriptor allows.
    Discarded(String),
    /// Its subsystem does not start, for this reason.
    Refused(String),
}

impl Outcome {
    pub(super) fn lost(path: &str, reason: String, discards: &Discards) -> Self {
        if discards.covers(path) { Self::Discarded(reason) } else { Self::Refused(reason) }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kept => f.write_str("kept"),
            Self::Migrated(version) => write!(f, "migrated from version {version}"),
            Self::New => f.write_str("new"),
            Self::Discarded(reason) => write!(f, "DISCARDED: {reason}"),
            Self::Refused(reason) => write!(f, "REFUSED: {reason}"),
        }
    }
}

/// By path.
pub(super) type Outcomes = BTreeMap<String, Outcome>;

/// Why a state can't be restored whole, and what is left of it.
struct Loss {
    reason: String,
    remainder: Option<AnyState>,
}

/// Makes the states of a subsystem. They must not be used if any outcome is a refusal.
pub(super) fn restore(
    image: &mut Image,
    (system, layout): (&StaticSystem, &Layout),
    subsystem: usize,
    discards: &Discards,
) -> (States, Baseline, Outcomes) {
    let lost = |path: &str, reason| Outcome::lost(path, reason, discards);
    let mut outcomes = Outcomes::new();
    outcomes.extend(missing_subsystems(image, layout).map(|(path, reason)| (path.to_owned(), lost(path, reason))));
    let missing =
        Vec::from_iter(image.downstream.keys().filter(|path| !image.stateless_callees.contains(*path)).cloned());
    image.discarded_callees.extend(missing);
    image.discarded_callees.retain(|path| layout.subsystem(path).is_none());
    // Its groups would keep entries that no signal reaches, so `discard` is not enough.
    let has_states = |whole: &String| {
        let is_within = |path: &str| path.strip_prefix(whole.as_str()).is_some_and(|rest| rest.starts_with('@'));
        layout.schema().states.iter().any(|state| is_within(&state.path))
    };
    let reason =
        "its key now leads signals to different groups; keep the key, or give the partitioned system a new name";
    let rerouted = image.samples.check(system).into_iter().filter(has_states);
    outcomes.extend(rerouted.map(|whole| (whole, Outcome::Refused(reason.into()))));
    if let Some(states) = image.live_states.take() {
        return (states, Baseline::default(), outcomes);
    }
    let mut states = States { values: system.initial_states(), type_names: BTreeMap::new() };
    let mut baseline = Baseline { chain: image.chain.clone(), stamps: BTreeMap::new() };
    let mut records = image.take_records();
    for position in layout.states(subsystem) {
        let path = &layout.schema().states[position].path;
        let codec = &system.0.code.codecs.states[&position];
        let stored = [path].into_iter().chain(&codec.earlier_paths).find_map(|path| records.remove_entry(path));
        let Some((stored_path, record)) = stored else {
            outcomes.entry(path.clone()).or_insert(Outcome::New);
            continue;
        };
        let (value, mut outcome) = match read(codec, &record) {
            Ok(value) if record.version == codec.version => (Some(value), Outcome::Kept),
            Ok(value) => (Some(value), Outcome::Migrated(record.version)),
            Err(Loss { reason, remainder }) => (remainder, lost(path, reason)),
        };
        if let Some(value) = value {
            // It can call the user's code, such as the key of a join.
            let refit = system.0.code.refits.get(&position);
            let loss = guarded(|| Ok(refit.and_then(|refit| refit(&value, record.version))));
            if loss.is_ok() {
                states.values[position] = value;
            }
            let loss = loss.unwrap_or_else(|problem| Some(format!("it can't be adapted to this build: {problem}")));
            if let (Some(reason), Outcome::Kept | Outcome::Migrated(_)) = (loss, &outcome) {
                outcome = lost(path, reason);
            }
        }
        if outcome == Outcome::Kept && stored_path == *path {
            states.type_names.insert(path.clone(), record.type_name);
            let map = codec.as_map.filter(|_| baseline.chain.paths.contains(path));
            baseline.stamps.extend(map.map(|as_map| (path.clone(), as_map(&states.values[position]).stamp())));
        }
        // A missing subsystem may have the same path.
        if !matches!(outcomes.get(path), Some(Outcome::Refused(_))) {
            outcomes.insert(path.clone(), outcome);
        }
    }
    for (path, Record { type_name, .. }) in records {
        let reason = format!("this build has no such state of the type {type_name} here; it may need `renamed_from`");
        let outcome = lost(&path, reason);
        outcomes.insert(path, outcome);
    }
    (states, baseline, outcomes)
}

fn read(codec: &StateCodec, Record { type_name, version, encoded }: &Record) -> Result<AnyState, Loss> {
    let all = |reason| Loss { reason, remainder: None };
    let is_current = *version == codec.version;
    let Some(read) = (if is_current { Some(&codec.read) } else { codec.migrations.get(version) }) else {
        return Err(all(format!("it has version {version}, and this build can't `migrate` that to {}", codec.version)));
    };
    match guarded(|| read(encoded)) {
        Err(problem) => Err(all(format!("it can't be decoded: {problem}; it was stored as {type_name}"))),
        Ok(Decoded { value, unread_field: Some(field) }) => {
            let remedy = match is_current {
                true => "it may need a `version` and `migrate`",
                false => "the type that a migration takes must have all stored fields",
            };
            let reason = format!("this build does not read its field {field:?}; {remedy}");
            Err(Loss { reason, remainder: Some(value) })
        }
        Ok(Decoded { value, .. }) => Ok(value),
    }
}

/// The callees that may have states, and that this build lacks. Their snapshots would never be read again.
fn missing_subsystems<'a>(image: &'a Image, layout: &'a Layout) -> impl Iterator<Item = (&'a str, String)> {
    let is_missing = |path: &&String| layout.subsystem(path).is_none() && !image.stateless_callees.contains(*path);
    image.downstream.keys().filter(is_missing).map(|path| {
        let in_this_build =
            |old: KeyGroup<'_>| layout.paths().filter_map(KeyGroup::around).find(|it| it.whole == old.whole);
        let groups = KeyGroup::around(path).and_then(|old| Some((old, in_this_build(old)?)));
        match groups.filter(|(old, new)| old.count != new.count) {
            Some((old, new)) => {
                (old.whole, format!("it has its states in {} key groups, but this build has {}", old.count, new.count))
            }
            None => (path.as_str(), "this build has no such subsystem, and it may have states".to_owned()),
        }
    })
}

/// Logs what is discarded, unless anything is refused.
pub(super) fn accept(outcomes: &Outcomes) -> Result<(), String> {
    let mut refusals = outcomes.iter().filter_map(|(path, outcome)| match outcome {
        Outcome::Refused(reason) => Some(format!("{path}: {reason}")),
        _ => None,
    });
    if let Some(first) = refusals.next() {
        let others = match refusals.count() {
            0 => String::new(),
            count => format!(" ({count} more are refused)"),
        };
        return Err(format!(
            "{first}{others}. Nothing is lost: go back to the last build, or to go on without it, add it to `discard` in \
             the descriptor"
        ));
    }
    for (path, outcome) in outcomes.iter().filter(|(_, it)| !matches!(it, Outcome::Kept | Outcome::New)) {
        match outcome {
            Outcome::Discarded(reason) => tracing::warn!(path, reason, "a state is discarded, as the descriptor says"),
            _ => tracing::info!(path, "a state is {outcome}"),
        }
    }
    Ok(())
}
