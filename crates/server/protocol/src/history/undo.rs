//! What taking back a change would do, and whether the caller may.

use quorate_state::history::{Action, Author, Conflict, Entry, Event, History, Log, Undo, UndoError};
use quorate_state::{Index, Key, State};

use super::{Failure, HistoryError};
use crate::config::{Revert, Site};
use crate::error::Refusal;
use crate::permissions::{Access, Permissions, Resource};

/// How many steps a report lists. It counts all.
const STEPS_MAX: usize = 1_000;
/// The list ends early when its names take this much.
const NAMES_BYTES_MAX: usize = 1 << 20;

/// Asks to take a change back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UndoRequest {
    pub undo: Undo,
    /// Whether to go ahead without the keys that can't be taken back.
    pub allows_partial: bool,
    /// Whether to change nothing.
    pub is_dry_run: bool,
}

/// What an undo has done, or would do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UndoReport {
    /// When the change was made.
    pub time_ms: u64,
    /// Who made it.
    pub author: Author,
    /// The kind of its config entry; empty if it changed keys.
    pub kind: String,
    /// The first steps, beginning with those that have a conflict.
    pub steps: Vec<Step>,
    /// How many steps nothing is in the way of.
    pub possible: usize,
    /// How many have a conflict.
    pub conflicts: usize,
    /// How many more keys were changed, which the history lacks.
    pub missing: usize,
    /// Whether the same command changed the catalog, which has no undo.
    pub changed_catalog: bool,
    /// Whether the possible steps were taken.
    pub is_done: bool,
}

/// What an undo does to one key or config entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The key, or the entry's name.
    pub name: Key,
    /// What the change did to it.
    pub action: Action,
    /// Whether a session held it before. It doesn't get its lock back.
    pub was_locked: bool,
    /// What is in the way.
    pub conflict: Option<Conflict>,
}

/// An undo that the caller may carry out.
pub enum Planned {
    /// It changes keys.
    Keys,
    /// It changes a config entry.
    Config(Revert),
}

impl UndoRequest {
    /// Works out what to do. The caller must be able to write everything that the report is about.
    pub fn plan(
        &self,
        state: &State,
        permissions: &Permissions,
        site: Site<'_>,
    ) -> Result<(UndoReport, Planned), Failure> {
        let history = super::of(state)?;
        match entries_at(history, Log::Config, self.undo.index).next() {
            Some(entry) if matches!(entry.what.event(), Some(Event::Config { .. })) => {
                self.plan_config(state, entry, permissions, site)
            }
            _ => Ok((self.plan_keys(state, history, permissions)?, Planned::Keys)),
        }
    }

    /// Whether to carry out a plan.
    pub fn accepts(&self, report: &UndoReport) -> bool {
        let is_whole = report.conflicts == 0 && report.missing == 0;
        !self.is_dry_run && report.possible > 0 && (is_whole || self.allows_partial)
    }

    fn plan_keys(&self, state: &State, history: &History, permissions: &Permissions) -> Result<UndoReport, Failure> {
        // Otherwise the answers for different prefixes would spell out names that the caller may not see.
        let prefix = self.undo.prefix.as_bytes();
        if !prefix.is_empty() {
            permissions.require_all_under(Resource::Key, Access::Write, prefix)?;
        }
        let plan = state.plan_undo(history, &self.undo).map_err(|error| match error {
            UndoError::TooLarge(prefix, keys) => match require_write(permissions, &prefix) {
                Ok(()) => Failure::History(HistoryError::TooLarge(prefix, keys)),
                Err(denied) => denied.into(),
            },
            UndoError::NotFound => HistoryError::NotFound(self.undo.index).into(),
            UndoError::Forgotten(horizon) => HistoryError::Forgotten(horizon).into(),
            UndoError::Restored(index) => HistoryError::Restored(index).into(),
        })?;
        plan.steps.iter().try_for_each(|step| require_write(permissions, &step.key))?;
        let entry =
            entries_at(history, Log::Keys, self.undo.index).next().ok_or(HistoryError::NotFound(self.undo.index))?;
        let listed = plan.steps.iter().filter(|step| step.conflict.is_some()).chain(plan.possible()).take(STEPS_MAX);
        let mut bytes = 0;
        let listed = listed.take_while(|step| {
            let has_room = bytes < NAMES_BYTES_MAX;
            bytes += step.key.as_bytes().len();
            has_room
        });
        let steps = listed.map(|step| Step {
            name: step.key.clone(),
            action: step.action,
            was_locked: step.old.as_ref().is_some_and(|old| old.session.is_some()),
            conflict: step.conflict,
        });
        let possible = plan.possible().count();
        Ok(UndoReport {
            steps: steps.collect(),
            possible,
            conflicts: plan.steps.len() - possible,
            missing: plan.missing,
            changed_catalog: entries_at(history, Log::Catalog, entry.index)
                .any(|it| !matches!(it.what.event(), Some(Event::LockLost { .. }))),
            ..UndoReport::of(entry)
        })
    }

    fn plan_config(
        &self,
        state: &State,
        entry: &Entry,
        permissions: &Permissions,
        site: Site<'_>,
    ) -> Result<(UndoReport, Planned), Failure> {
        let Some(Event::Config { kind, name, action, old }) = entry.what.event() else {
            return Err(HistoryError::NotFound(entry.index).into());
        };
        let need = quorate_mesh::old_value_need(kind, name);
        if !permissions.allows(need.resource, need.access, &need.name) {
            return Err(permissions.lacks(need.resource, need.access, b"").into());
        }
        if !self.undo.prefix.as_bytes().is_empty() {
            return Err(
                HistoryError::Invalid("this change is to a config entry, which takes no prefix".to_owned()).into()
            );
        }
        if entries_at(super::of(state)?, Log::Config, entry.index).count() > 1 {
            let reason =
                "this change copied several entries from a different datacenter; write their old versions instead";
            return Err(HistoryError::Invalid(reason.to_owned()).into());
        }
        if entry.index <= state.restored() {
            return Err(HistoryError::Restored(state.restored()).into());
        }
        let modified = state.config_entry(kind, name).map_or(0, |current| current.stamp.modified);
        let mut later = super::of(state)?.newest_first(Log::Config).take_while(|later| later.index > entry.index);
        let conflict = if state.has_read_only_config() {
            Some(Conflict::ReadOnly)
        } else if modified != if *action == Action::Deleted { 0 } else { entry.index }
            || later.any(|later| later.what.subject() == entry.what.subject())
        {
            Some(Conflict::Changed)
        } else {
            (old.is_none() && *action != Action::Created).then_some(Conflict::NoOldValue)
        };
        let report = UndoReport {
            kind: kind.clone(),
            steps: vec![Step { name: name.as_str().into(), action: *action, was_locked: false, conflict }],
            possible: conflict.is_none().into(),
            conflicts: conflict.is_some().into(),
            ..UndoReport::of(entry)
        };
        let revert = Revert { kind: kind.clone(), name: name.clone(), old: old.clone(), modified };
        if conflict.is_none() {
            site.plan_revert(state, permissions, &revert)?;
        }
        Ok((report, Planned::Config(revert)))
    }
}

impl UndoReport {
    /// A report without steps.
    fn of(&Entry { time_ms, author, .. }: &Entry) -> Self {
        Self {
            time_ms,
            author,
            kind: String::new(),
            steps: Vec::new(),
            possible: 0,
            conflicts: 0,
            missing: 0,
            changed_catalog: false,
            is_done: false,
        }
    }
}

fn entries_at(history: &History, log: Log, index: Index) -> impl Iterator<Item = &Entry> {
    history.newest_first(log).skip_while(move |entry| entry.index > index).take_while(move |entry| entry.index == index)
}

/// The caller has only named an index, so the refusal must not give away a name that it can't read.
fn require_write(permissions: &Permissions, key: &Key) -> Result<(), Refusal> {
    let allows = |access| permissions.allows(Resource::Key, access, key.as_bytes());
    if allows(Access::Write) {
        return Ok(());
    }
    Err(permissions.lacks(Resource::Key, Access::Write, if allows(Access::List) { key.as_bytes() } else { b"" }))
}
