//! What a change would do, for an operator to confirm.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use quorate_topology::{InstanceKey, Refused};

/// What a change would do.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Plan {
    /// A sentence for each step.
    pub steps: Vec<String>,
    /// The new primary, if there is to be one.
    pub successor: Option<InstanceKey>,
}

impl Plan {
    /// Identifies the plan: equal plans have equal ids on all servers of one release. The id is no secret, and grants
    /// nothing.
    pub fn id(&self) -> String {
        format!("{:016x}", BuildHasherDefault::<DefaultHasher>::default().hash_one(self))
    }

    /// Refuses unless this is the plan that was confirmed.
    pub(crate) fn check(&self, confirmed: &str) -> Result<(), Refused> {
        match self.id() == confirmed {
            true => Ok(()),
            false => Err(Refused("the plan has changed since it was confirmed; review the new one".to_owned())),
        }
    }
}
