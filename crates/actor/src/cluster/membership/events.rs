//! What membership publishes on the system's event stream.

use std::sync::Arc;

use super::view::{Member, Reason, View};

/// Members have joined or left. The first such event of a member lists all members as joined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopologyChanged {
    /// The new view. [`View::eviction`] says why a member has left, unless it wanted to.
    pub view: Arc<View>,
    /// Who is new since the last event.
    pub joined: Vec<Member>,
    /// Who is gone since the last event.
    pub left: Vec<Member>,
}

/// This member has found that it was evicted. It joins again under a new id when its block ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evicted {
    /// The id that it had.
    pub id: String,
    /// Why the others removed it.
    pub reason: Reason,
}
