//! Group Replication and Galera, as one member reports them.

use serde::{Deserialize, Serialize};

use crate::InstanceKey;

/// A kind of cluster that chooses its writers by itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupKind {
    /// MySQL's group replication.
    #[default]
    Replication,
    /// Galera, in which all nodes take writes, and may each number them in their own way.
    Galera,
}

/// A server's place in a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Group {
    pub kind: GroupKind,
    /// Whether this member's GTIDs mean nothing to the others, as in Galera without `wsrep_gtid_mode`.
    pub has_own_gtids: bool,
    pub name: String,
    /// Whether only one member takes writes.
    pub is_single_primary: bool,
    /// `ONLINE`, `RECOVERING` and so on.
    pub state: String,
    /// Whether this member is a primary.
    pub is_primary: bool,
    /// The primary of a group that has only one.
    pub primary: Option<InstanceKey>,
    /// The other members.
    pub members: Vec<InstanceKey>,
}
