//! Plans a change from what the store has, and refuses what the running hosts would refuse.

use std::collections::{BTreeMap, BTreeSet};

use super::builds::BuildId;
use super::descriptor::Descriptor;
use super::overview::Overview;
use super::plan::{Plan, Rollout};
use crate::schema::Schema;

/// The longest path of a schema in the store. Links repeat paths, so a forged one could otherwise fill the memory.
const PATH_BYTES_MAX: usize = 1 << 10;

/// Reads the value of a [build's key](super::Keys::build). A damaged schema counts as missing.
pub fn stored_schema(value: &[u8]) -> Option<Schema> {
    let schema: Schema = quorate_json::from_slice(value).ok()?;
    let paths = schema.contacts.iter().map(|it| &it.path).chain(schema.states.iter().map(|it| &it.path));
    let longest = paths.chain(schema.systems.iter().map(|it| &it.path)).map(String::len).max();
    (longest <= Some(PATH_BYTES_MAX)).then_some(schema)
}

impl Overview {
    /// The builds that the hosts run.
    pub fn builds(&self) -> BTreeSet<BuildId> {
        self.hosts.iter().map(|host| host.build).collect()
    }

    /// Plans the change to a new schema and descriptor. `current` is the schema of the [running build](Self::build), or
    /// else of the last one that ran. `running` has those of all [builds](Self::builds), as far as they are stored.
    ///
    /// # Errors
    /// A text for people, if the descriptor does not fit or a host would refuse it.
    pub fn plan(
        &self,
        current: Option<&Schema>,
        running: &BTreeMap<BuildId, Schema>,
        (new, descriptor): (&Schema, &Descriptor),
    ) -> Result<Plan, String> {
        if let Some(build) = self.build().filter(|it| current.is_none() && *it != BuildId::of(new)) {
            return Err(format!("can't compare with the running build {build}: its schema is not stored"));
        }
        let plan = Plan::between((current.unwrap_or(new), self.current_descriptor().as_ref()), (new, descriptor));
        let plan = plan.map_err(|error| error.to_string())?;
        if plan.rollout != Rollout::Restart {
            self.check_hosts(running, descriptor)?;
        }
        Ok(plan)
    }

    /// During a rolling change, the descriptor must fit more builds than the plan has looked at.
    fn check_hosts(&self, running: &BTreeMap<BuildId, Schema>, descriptor: &Descriptor) -> Result<(), String> {
        let mut builds = BTreeSet::new();
        for host in &self.hosts {
            let refused = format!("host {} would refuse", host.name);
            if descriptor.snapshot_every_ms.is_some() && !host.has_journal {
                return Err(format!("{refused}: the descriptor asks for snapshots, and it has no journal"));
            }
            if builds.insert(host.build)
                && let Some(schema) = running.get(&host.build)
            {
                Plan::between((schema, None), (schema, descriptor)).map_err(|error| format!("{refused}: {error}"))?;
            }
        }
        match self.current_descriptor().filter(|_| builds.len() > 1).and_then(|it| descriptor.newly_spread(&it)) {
            Some(path) => Err(format!("{path} can't get its second instance while different builds run")),
            None => Ok(()),
        }
    }
}
