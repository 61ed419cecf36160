//! The plans for taking back changes.

use std::sync::Arc;

use super::{AclBefore, Action, Horizon};
use crate::{AclId, Index, Key, KeyEntry};

/// Which change to take back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Undo {
    /// The index of its command. For a revert, the last index whose changes stay.
    pub index: Index,
    /// Only its keys with this prefix.
    pub prefix: Key,
}

/// What taking back a change would do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UndoPlan {
    /// One step for each key that is not as it was, in order.
    pub steps: Vec<UndoStep>,
    /// How many more keys the command changed, under any prefix, that the history lacks. It is 0 if none of them can
    /// have the prefix that was asked for.
    pub missing: usize,
}

/// What taking back a change would do to one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UndoStep {
    pub key: Key,
    /// What the command did to it.
    pub action: Action,
    /// The entry to go back to; `None` to delete the key.
    pub old: Option<Arc<KeyEntry>>,
    /// What is in the way.
    pub conflict: Option<Conflict>,
}

/// What taking back a change to an ACL entry would do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclUndoPlan {
    pub id: AclId,
    /// Its name, as the history has it.
    pub name: String,
    /// What the command did to it.
    pub action: Action,
    /// What to go back to. Without an entry, it is deleted.
    pub before: AclBefore,
    /// What is in the way.
    pub conflict: Option<Conflict>,
}

/// Why a change to one key or entry can't be taken back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Conflict {
    /// The key has changed since.
    Changed,
    /// A session holds it.
    Locked,
    /// Its old value was not kept.
    NoOldValue,
    /// It is a copy from a different datacenter.
    ReadOnly,
    /// It only lost its lock, which never comes back.
    OnlyLock,
    /// It was to be deleted with its session. Without the lock, nothing would ever delete it.
    Ephemeral,
    /// It may have the only copy of a value that was moved here, and that doesn't go back to its old key.
    OnlyCopy,
    /// It is a prefix under which the history lacks changes.
    Gap,
    /// It is a policy or a role that others link to by now.
    InUse,
}

/// Why nothing of a change can be taken back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UndoError {
    /// The history has no such change.
    NotFound,
    /// The history reaches back only this far.
    Forgotten(Horizon),
    /// The command changed this many keys with this prefix, which was too much to keep.
    TooLarge(Key, u64),
    /// A snapshot was restored since, at this index.
    Restored(Index),
}

impl UndoPlan {
    /// The steps that nothing is in the way of.
    pub fn possible(&self) -> impl Iterator<Item = &UndoStep> {
        self.steps.iter().filter(|step| step.conflict.is_none())
    }
}
