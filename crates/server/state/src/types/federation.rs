//! What datacenters agree on, and what they copy from each other.

use std::sync::Arc;

use uuid::Uuid;

use crate::{AclEntry, AclId, ConfigEdit, Index, Key, KeyEntry, Token, Topic};

/// How many deleted tokens are remembered, at about 150 bytes each. A secondary that has missed more needs a full copy.
pub const REVOCATIONS_MAX: usize = 65_536;

/// Two federations that were founded within this time, by datacenters that reach each other, were meant to be one.
const FOUNDING_RACE_MS: u64 = 60_000;

/// What the datacenters of a federation agree on. The primary changes it; the others adopt the newest that they hear
/// of.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Federation {
    /// Keeps federations apart.
    pub id: Uuid,
    /// When it was founded, in milliseconds since the Unix epoch.
    pub founded_ms: u64,
    /// Grows when the primary moves. See [`moved_to`](Self::moved_to).
    pub epoch: u64,
    /// The primary datacenter.
    pub primary: String,
    /// Counts the changes within the epoch.
    pub revision: u64,
    /// The datacenter that the primary is handing over to. Meanwhile nobody writes global ACLs.
    pub successor: Option<String>,
    /// The datacenters that the primary has seen and nobody has removed, in the order in which they came.
    pub datacenters: Vec<String>,
    /// All datacenters that are or were the primary.
    pub primaries: Vec<String>,
    /// The datacenters that may not come back.
    pub removed: Vec<String>,
    /// The key prefixes that are replicated. None contains another.
    pub prefixes: Vec<OwnedPrefix>,
    /// The federation that replaces this one as soon as they meet.
    pub merges_into: Option<Uuid>,
}

/// A key prefix that one datacenter writes and all others copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnedPrefix {
    pub prefix: Key,
    /// The datacenter that writes it.
    pub owner: String,
}

impl Federation {
    /// A new federation.
    pub fn found(id: Uuid, founded_ms: u64, primary: &str) -> Self {
        Self { id, founded_ms, datacenters: vec![primary.to_owned()], ..Self::default() }.moved_to(primary)
    }

    /// Returns the federation in this primary's next epoch. Each datacenter owns every Nth epoch, as proposers in
    /// Paxos own ballots, so two that are promoted at once never choose the same one. If their lists of datacenters
    /// differ, the name breaks a tie.
    pub fn moved_to(&self, primary: &str) -> Self {
        let count = self.datacenters.len() as u64;
        let place = self.datacenters.iter().position(|name| name == primary);
        let skipped = place.map_or(0, |place| (place as u64 + count - self.epoch % count) % count);
        let epoch = self.epoch.saturating_add(1 + skipped);
        let mut moved = Self { epoch, primary: primary.to_owned(), revision: 0, successor: None, ..self.clone() };
        if !self.was_primary(primary) {
            moved.primaries.push(primary.to_owned());
        }
        moved
    }

    /// Whether a datacenter that knows `old` must adopt this instead.
    pub fn supersedes(&self, old: &Self) -> bool {
        let is_newer =
            (self.epoch, &self.primary, self.revision, self.id) > (old.epoch, &old.primary, old.revision, old.id);
        match (old.merges_into == Some(self.id), self.merges_into == Some(old.id)) {
            (true, false) => true,
            (false, true) => false,
            (true, true) => is_newer,
            (false, false) => {
                let is_race = old.epoch == 1
                    && old.prefixes.is_empty()
                    && old.removed.is_empty()
                    && self.founded_ms.abs_diff(old.founded_ms) < FOUNDING_RACE_MS;
                is_newer && (self.id == old.id || is_race)
            }
        }
    }

    /// Whether the two are one federation, or about to be.
    pub fn belongs_with(&self, other: &Self) -> bool {
        self.id == other.id || self.supersedes(other) || other.supersedes(self)
    }

    /// Whether a datacenter is or was the primary.
    pub fn was_primary(&self, datacenter: &str) -> bool {
        self.primaries.iter().any(|name| name == datacenter)
    }

    /// Whether a datacenter is the primary, and is not handing over.
    pub fn is_led_by(&self, datacenter: &str) -> bool {
        self.primary == datacenter && self.successor.is_none()
    }

    /// Whether a datacenter was removed.
    pub fn has_removed(&self, datacenter: &str) -> bool {
        self.removed.iter().any(|name| name == datacenter)
    }

    /// The datacenter that owns exactly this prefix.
    pub fn owner_of(&self, prefix: &Key) -> Option<&str> {
        self.prefixes.iter().find(|owned| owned.prefix == *prefix).map(|owned| &*owned.owner)
    }
}

/// This datacenter as a member of a federation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FederationMember {
    pub datacenter: String,
    /// Differs from that of any other cluster that had this name.
    pub incarnation: Uuid,
    /// The federation, as far as it is known here.
    pub federation: Arc<Federation>,
    /// How often the primary has restored a snapshot, which voids all revocations.
    pub restores: u64,
    /// Revocations are complete only after this index. Up to it, global tokens may have been deleted without one.
    pub revocations_complete_after: Index,
    /// The primary, if it last reported that it has no config entries. Exists since format 10.
    pub empty_primary: Option<String>,
}

/// Something that is replicated from one datacenter to others.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub enum Feed {
    /// Policies, roles and global tokens.
    #[display("ACLs")]
    Acls,
    /// The keys with this prefix.
    #[display("keys under {}", _0.as_bytes().escape_ascii())]
    Keys(Key),
    /// All config entries. Exists since format 9.
    #[display("config entries")]
    Config,
}

impl Feed {
    /// The feeds that come from the primary datacenter, and move with it.
    pub const OF_PRIMARY: [Self; 2] = [Self::Acls, Self::Config];

    /// What a change to it touches.
    pub fn topics(&self) -> Vec<Topic> {
        match self {
            Self::Config => vec![Topic::Config],
            Self::Acls => vec![Topic::Tokens, Topic::Rules],
            Self::Keys(prefix) => vec![Topic::KeysUnder(prefix.clone())],
        }
    }
}

/// Which state of its source a copy is equal to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cursor {
    /// The source datacenter.
    pub source: String,
    /// Its [incarnation](FederationMember::incarnation), mixed with an id of the process that answered.
    pub incarnation: Uuid,
    pub index: Index,
    /// Whether a copy of the ACLs includes tokens.
    pub has_tokens: bool,
}

/// A copy of a feed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replica {
    /// The incarnation in which the data originated. It stays the same when the primary moves.
    pub lineage: Uuid,
    /// `None` once this datacenter writes the data itself.
    pub cursor: Option<Cursor>,
    /// When it last changed, by the state's clock.
    pub copied_ms: u64,
}

/// Says that the global tokens with an accessor are deleted, up to a time. A later token may have the same accessor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Revocation {
    pub accessor: Uuid,
    /// When the last of them was created.
    pub created_ns: i64,
}

impl Revocation {
    /// The revocation of a token.
    pub fn of(token: &Token) -> Self {
        Self { accessor: token.accessor, created_ns: token.created_ns }
    }
}

/// One change to a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// A key was written or deleted. Only the value and the flags are copied.
    Key(Key, Option<Arc<KeyEntry>>),
    /// An entry was written.
    Acl(AclEntry),
    /// The source doesn't have this entry.
    AclGone(AclId),
    /// A token was deleted for good.
    Revoked(Revocation),
    /// A token was written, for a copy without tokens. What is cached about it is out of date.
    TokenChanged(Uuid),
    /// A config entry was written or deleted. Exists since format 9.
    Config(ConfigEdit),
}

/// A change to this datacenter's part in a federation. Answered with [`Response::Flag`](crate::Response::Flag):
/// whether it was carried out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FederationOperation {
    /// Adopt a federation, if it is the first or [supersedes](Federation::supersedes) the known one.
    Adopt {
        /// This datacenter's name.
        datacenter: String,
        /// A fresh id, in case a new incarnation begins.
        incarnation: Uuid,
        federation: Arc<Federation>,
    },
    /// Update a copy. An update may be larger than a log entry, so it arrives in steps. Nothing is visible before the
    /// last.
    Copy {
        /// Which copy.
        feed: Feed,
        /// Counted from 0, which discards an unfinished update.
        step: usize,
        changes: Arc<[Change]>,
        /// Only in the last step.
        end: Option<CopyEnd>,
    },
    /// Delete tokens that a secondary knows to be revoked.
    Revoke(Vec<Revocation>),
    /// Make the copies of the primary's ACLs and config entries this datacenter's own, because its configuration says
    /// so. They get this lineage.
    OwnAcls(Uuid),
    /// Set [`FederationMember::empty_primary`]. Exists since format 10.
    NoteEmptyPrimary(Option<String>),
}

/// What completes the update of a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyEnd {
    /// The index of the state that the changes were worked out for.
    pub planned_at: Index,
    /// See [`Replica::lineage`].
    pub lineage: Uuid,
    /// What the copy is equal to afterwards.
    pub cursor: Cursor,
    /// The source's [`FederationMember::restores`].
    pub restores: u64,
}
