//! Writes and queries of config entries and intentions. `quorate_mesh` knows what they mean; this applies a caller's
//! permissions and the limit on their total size.

use std::sync::Arc;

use quorate_mesh::{ConfigQuery, ConfigRequest, Context, Error, Evaluated, Plan};
use quorate_state::{CONFIG_BYTES_MAX, ConfigEdit, ConfigEntry, Index, State};
use uuid::Uuid;

use crate::error::Refusal;
use crate::permissions::Permissions;

/// The outcome of a [`ConfigRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Configured {
    /// False if a check-and-set failed.
    pub is_done: bool,
    /// The id of the intention that was created; otherwise empty.
    pub id: String,
    /// What was accepted, but has no effect here.
    pub warnings: Vec<String>,
    /// A copy that has reached this index of the primary has the change.
    pub index: Index,
}

/// Going back to an earlier version of a config entry.
#[derive(Clone, Debug)]
pub struct Revert {
    /// The entry's kind.
    pub kind: String,
    pub name: String,
    /// What to go back to; `None` to delete it.
    pub old: Option<Arc<ConfigEntry>>,
    /// When it must have last changed; 0 if it must not exist.
    pub modified: Index,
}

/// What answers depend on besides the state and the caller.
#[derive(Clone, Copy, Debug)]
pub struct Site<'a> {
    /// The server's datacenter.
    pub datacenter: &'a str,
    /// The id of its cluster, once it has joined one.
    pub cluster: Option<uuid::Uuid>,
    /// Whether a connection without an intention is allowed.
    pub allows_by_default: bool,
}

impl Site<'_> {
    /// Checks a request against the state, and works out what to commit. A new intention gets the time and the id.
    pub fn plan(
        self,
        state: &State,
        permissions: &Permissions,
        request: &ConfigRequest,
        (now_ms, id): (u64, Uuid),
    ) -> Result<Plan, Refusal> {
        self.check(state, permissions, |context| quorate_mesh::plan(state, request, context, now_ms, &id.to_string()))
    }

    /// Like [`Self::plan`], for going back to an earlier version of an entry.
    pub fn plan_revert(self, state: &State, permissions: &Permissions, revert: &Revert) -> Result<Plan, Refusal> {
        let Revert { kind, name, old, modified } = revert;
        self.check(state, permissions, |context| {
            quorate_mesh::plan_revert(state, context, (kind, name), old.as_deref(), *modified)
        })
    }

    fn check(
        self,
        state: &State,
        permissions: &Permissions,
        plan: impl FnOnce(&Context<'_>) -> Result<Plan, Error>,
    ) -> Result<Plan, Refusal> {
        let plan = self.with_context(state, permissions, plan).map_err(|error| match error {
            Error::Denied(need) => permissions.lacks(need.resource, need.access, need.name.as_bytes()),
            Error::Invalid(reason) => Refusal::Rejected(reason),
        })?;
        plan.edit.iter().try_for_each(|edit| check_size(state, edit))?;
        Ok(plan)
    }

    pub(crate) fn evaluate(self, state: &State, permissions: &Permissions, query: &ConfigQuery) -> Evaluated {
        self.with_context(state, permissions, |context| query.evaluate(state, context))
    }

    fn with_context<T>(self, state: &State, permissions: &Permissions, work: impl FnOnce(&Context<'_>) -> T) -> T {
        work(&Context {
            datacenter: self.datacenter,
            trust_domain: &state.service_ca().map(|ca| format!("{}.consul", ca.cluster_id)).unwrap_or_default(),
            allows_by_default: self.allows_by_default,
            allows: &|resource, access, name| permissions.allows(resource, access, name),
        })
    }
}

/// An archive may bring more than the limit allows, so an entry may always shrink.
fn check_size(state: &State, edit: &ConfigEdit) -> Result<(), Refusal> {
    let ConfigEdit::Put(entry) = edit else { return Ok(()) };
    let old = state.config_entry(&entry.kind, &entry.name).map_or(0, |old| old.body.len());
    let new = entry.body.len();
    let total = state.config_bytes() - old + new;
    if new > old && total > CONFIG_BYTES_MAX {
        return Err(Refusal::Rejected(format!(
            "all config entries would take {total} bytes, and the limit is {CONFIG_BYTES_MAX}"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_state::Record;

    use super::*;

    #[test]
    fn entries_grow_up_to_the_limit_and_may_always_shrink() {
        let entry = |name: &str, bytes| {
            Arc::new(ConfigEntry { name: name.into(), body: " ".repeat(bytes), ..ConfigEntry::default() })
        };
        let fits = |state: &State, name, bytes| check_size(state, &ConfigEdit::Put(entry(name, bytes))).is_ok();
        let holding = |bytes| {
            let mut restored = State::from_records();
            restored.push(Record::Config(entry("large", bytes)));
            restored.finish()
        };
        let almost_full = holding(CONFIG_BYTES_MAX - 10);
        assert!(fits(&almost_full, "new", 10) && !fits(&almost_full, "new", 11));
        assert!(fits(&holding(CONFIG_BYTES_MAX + 2), "large", CONFIG_BYTES_MAX + 1));
    }
}
