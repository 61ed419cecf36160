//! What taking back a change would do, and whether the caller may.

use quorate_state::history::{
    Action, Author, Conflict, Entry, Event, History, Log, Moment, Operation, Undo, UndoError, UndoPlan,
};
use quorate_state::{AclId, Changes, Command, Index, Key, Response, State};

use super::authors::{self, Authors};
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

/// Asks to put the keys with a prefix back as they were.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RevertRequest {
    pub prefix: Key,
    pub moment: Moment,
    /// Whether to go ahead without the keys that can't be put back.
    pub allows_partial: bool,
    /// Whether to change nothing.
    pub is_dry_run: bool,
}

/// What an undo has done, or would do. For a revert, the change is the last one that stays.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UndoReport {
    /// The change's index.
    pub index: Index,
    /// When the change was made.
    pub time_ms: u64,
    /// Who made it.
    pub author: Author,
    /// The name of that author.
    pub authors: Authors,
    /// The kind of its config entry or ACL entry; empty if it changed keys.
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

/// What an undo does to one key or entry.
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
    /// It changes keys or an ACL entry.
    Command(Operation),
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
        let index = self.undo.index;
        let config =
            history.entries_at(Log::Config, index).find(|it| matches!(it.what.event(), Some(Event::Config { .. })));
        let acl = history
            .entries_at(Log::Acl, index)
            .next()
            .filter(|_| history.entries_at(Log::Keys, index).next().is_none());
        let (report, planned) = match (config, acl) {
            (Some(entry), _) => self.plan_config(state, entry, permissions, site)?,
            (None, Some(entry)) => {
                (self.plan_acl(state, entry, permissions)?, Planned::Command(Operation::TakeBackAcl(index)))
            }
            (None, None) => {
                let report = self.plan_keys(state, history, permissions)?;
                let operation = Operation::TakeBack(self.undo.clone(), report.possible);
                (report, Planned::Command(operation))
            }
        };
        Ok((UndoReport { authors: authors::named([report.author], state, history, permissions), ..report }, planned))
    }

    fn refuse(&self, error: UndoError, permissions: &Permissions) -> Failure {
        match error {
            UndoError::TooLarge(prefix, keys) => match require_write(permissions, &prefix) {
                Ok(()) => HistoryError::TooLarge(prefix, keys).into(),
                Err(denied) => denied.into(),
            },
            UndoError::NotFound => HistoryError::NotFound(self.undo.index).into(),
            UndoError::Forgotten(horizon) => HistoryError::Forgotten(horizon).into(),
            UndoError::Restored(index) => HistoryError::Restored(index).into(),
        }
    }

    fn refuse_prefix(&self, what: &str) -> Result<(), HistoryError> {
        match self.undo.prefix.as_bytes() {
            [] => Ok(()),
            _ => Err(HistoryError::Invalid(format!("this change is to {what}, which takes no prefix"))),
        }
    }

    fn plan_keys(&self, state: &State, history: &History, permissions: &Permissions) -> Result<UndoReport, Failure> {
        // Otherwise the answers for different prefixes would spell out names that the caller may not see.
        let prefix = self.undo.prefix.as_bytes();
        if !prefix.is_empty() {
            permissions.require_all_under(Resource::Key, Access::Write, prefix)?;
        }
        let plan = state.plan_undo(history, &self.undo).map_err(|error| self.refuse(error, permissions))?;
        let index = self.undo.index;
        // The keys that are back already count too, or the report would tell anybody who changed them, and when.
        let keys = history.entries_at(Log::Keys, index).filter_map(|entry| entry.what.key());
        keys.filter(|key| key.as_bytes().starts_with(prefix)).try_for_each(|key| require_write(permissions, key))?;
        let entry = history.entries_at(Log::Keys, index).next().ok_or(HistoryError::NotFound(index))?;
        let is_lost_lock = |entry: &Entry| matches!(entry.what.event(), Some(Event::LockLost { .. }));
        let changed_catalog = !history.entries_at(Log::Catalog, index).all(is_lost_lock);
        Ok(UndoReport { changed_catalog, ..UndoReport::of(entry).with_keys(&plan) })
    }

    fn plan_acl(&self, state: &State, entry: &Entry, permissions: &Permissions) -> Result<UndoReport, Failure> {
        permissions.require(Resource::Acl, Access::Write, "")?;
        self.refuse_prefix("an ACL entry")?;
        let plan =
            state.plan_acl_undo(super::of(state)?, entry.index).map_err(|error| self.refuse(error, permissions))?;
        // Its name may be taken by now, or what it links to may be gone.
        let trial = Command::new(
            state.clock_ms(),
            quorate_state::Operation::History(Operation::TakeBackAcl(entry.index).into()),
        );
        if plan.conflict.is_none()
            && let Response::Refused(refusal) = state.clone().apply(state.index() + 1, trial, &mut Changes::default())
        {
            return Err(HistoryError::Invalid(format!("this change can't be taken back now: {refusal}")).into());
        }
        let (kind, name) = match plan.id {
            AclId::Token(accessor) => ("token", format!("{accessor} {}", plan.name)),
            AclId::Policy(_) => ("policy", plan.name),
            AclId::Role(_) => ("role", plan.name),
            AclId::AuthMethod(name) => ("auth-method", name),
            AclId::BindingRule(id) => ("binding-rule", id.to_string()),
        };
        Ok(UndoReport::of(entry).with_entry(kind, name.trim_end(), plan.action, plan.conflict))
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
        self.refuse_prefix("a config entry")?;
        let history = super::of(state)?;
        if history.entries_at(Log::Config, entry.index).count() > 1 {
            let reason =
                "this change copied several entries from a different datacenter; write their old versions instead";
            return Err(HistoryError::Invalid(reason.to_owned()).into());
        }
        if entry.index <= state.restored() {
            return Err(HistoryError::Restored(state.restored()).into());
        }
        let current = state.config_entry(kind, name);
        let modified = current.map_or(0, |current| current.stamp.modified);
        let has_replaced_it = |later: &Entry| match later.what.event() {
            Some(Event::Config { old: Some(left), .. }) if later.what.subject() == entry.what.subject() => {
                left.stamp.modified == entry.index && current.is_some_and(|current| current.body == left.body)
            }
            _ => false,
        };
        let is_as_left = modified == if *action == Action::Deleted { 0 } else { entry.index }
            || history.entries_after(Log::Config, entry.index).any(has_replaced_it);
        let conflict = if state.has_read_only_config() {
            Some(Conflict::ReadOnly)
        } else if !is_as_left {
            Some(Conflict::Changed)
        } else {
            (old.is_none() && *action != Action::Created).then_some(Conflict::NoOldValue)
        };
        let report = UndoReport::of(entry).with_entry(kind, name, *action, conflict);
        let revert = Revert { kind: kind.clone(), name: name.clone(), old: old.clone(), modified };
        if conflict.is_none() {
            site.plan_revert(state, permissions, &revert)?;
        }
        Ok((report, Planned::Config(revert)))
    }
}

impl RevertRequest {
    /// Works out what to do. The caller must be able to write all keys with the prefix.
    pub fn plan(&self, state: &State, permissions: &Permissions) -> Result<(UndoReport, Planned), Failure> {
        permissions.require_all_under(Resource::Key, Access::Write, self.prefix.as_bytes())?;
        let history = super::of(state)?;
        let index = state.index_at(history, self.moment).map_err(HistoryError::from)?;
        let undo = Undo { index, prefix: self.prefix.clone() };
        let plan = state.plan_revert(history, &undo).map_err(HistoryError::from)?;
        let last = history.newest_first(Log::Keys).find(|entry| entry.index <= index);
        let time_ms = last.map_or(history.horizon(Log::Keys).time_ms, |entry| entry.time_ms);
        let report = UndoReport { index, time_ms, ..UndoReport::default() }.with_keys(&plan);
        let operation = Operation::Revert(undo, report.possible);
        Ok((report, Planned::Command(operation)))
    }
}

impl UndoReport {
    /// Whether there is something to do, and nothing is in the way of any of it unless that is allowed.
    pub fn is_acceptable(&self, allows_partial: bool) -> bool {
        self.possible > 0 && (allows_partial || self.conflicts + self.missing == 0)
    }

    /// A report without steps.
    fn of(&Entry { index, time_ms, author, .. }: &Entry) -> Self {
        Self { index, time_ms, author, ..Self::default() }
    }

    fn with_keys(self, plan: &UndoPlan) -> Self {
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
        Self { steps: steps.collect(), possible, conflicts: plan.steps.len() - possible, missing: plan.missing, ..self }
    }

    fn with_entry(self, kind: &str, name: &str, action: Action, conflict: Option<Conflict>) -> Self {
        Self {
            kind: kind.to_owned(),
            steps: vec![Step { name: name.into(), action, was_locked: false, conflict }],
            possible: conflict.is_none().into(),
            conflicts: conflict.is_some().into(),
            ..self
        }
    }
}

/// The caller has only named an index, so the refusal must not give away a name that it can't read.
fn require_write(permissions: &Permissions, key: &Key) -> Result<(), Refusal> {
    let allows = |access| permissions.allows(Resource::Key, access, key.as_bytes());
    if allows(Access::Write) {
        return Ok(());
    }
    Err(permissions.lacks(Resource::Key, Access::Write, if allows(Access::List) { key.as_bytes() } else { b"" }))
}
