//! The permissions that reading and changing the local state need.
//!
//! Changing a service needs `write` on its name. A check needs it on its service or, without one, on this node. Replacing
//! an entry also needs the right to the old one.

use imbl::OrdMap;
use quorate_protocol::{Access, Resource};
use quorate_state::{MESH_GATEWAY, fold};

use super::Agent;
use crate::definition::{CheckDefinition, ServiceDefinition};
use crate::error::AgentError;
use crate::machine::{Entries, Id, Machine, Services};

type Decision = Result<(), AgentError>;

impl Agent {
    /// Whether leaving out what the client may not read takes more than about a millisecond.
    pub fn is_long_to_filter(&self) -> bool {
        const ENTRIES_MAX: usize = 2_000;
        !self.permissions.is_unlimited()
            && self.look(|machine| machine.services().len() + machine.checks().len()) > ENTRIES_MAX
    }

    /// The services that the client may read, and whether to report that there are others.
    pub fn services(&self) -> (Services, bool) {
        let mut services = self.look(|machine| machine.services().clone());
        let is_filtered = self.filter(&mut services, |entry| self.permissions.sees_service(&entry.service.name));
        (services, is_filtered)
    }

    /// The checks that the client may read, and whether to report that there are others. All services are left in, so
    /// that a check's service can be looked up.
    pub fn checks(&self) -> (Entries, bool) {
        let mut entries = self.look(Machine::entries);
        let is_filtered =
            self.filter(&mut entries.checks, |check| match entries.services.get(&*check.definition.service_id) {
                Some(entry) => self.permissions.sees_service(&entry.service.name),
                None => self.permissions.sees_node(&self.inner.node_name),
            });
        (entries, is_filtered)
    }

    fn filter<T: Clone>(&self, entries: &mut OrdMap<Id, T>, sees: impl Fn(&T) -> bool) -> bool {
        if self.permissions.is_unlimited() {
            return false;
        }
        let hidden: Vec<Id> = entries.iter().filter(|(_, entry)| !sees(entry)).map(|(id, _)| id.clone()).collect();
        hidden.iter().for_each(|id| drop(entries.remove(id)));
        !hidden.is_empty() && self.permissions.learns_of_hidden()
    }

    /// The client's token, which its registrations keep; empty for none.
    pub(super) fn token(&self) -> &str {
        self.permissions.caller().token().unwrap_or_default()
    }

    fn may_write(&self, resource: Resource, name: &str) -> Decision {
        self.permissions
            .require(resource, Access::Write, name)
            .map_err(|refusal| AgentError::Denied(refusal.to_string()))
    }

    pub(super) fn may_change_node(&self) -> Decision {
        self.may_write(Resource::Node, &self.inner.node_name)
    }

    /// An unknown id is left for the machine to report.
    pub(super) fn may_change_service(&self, machine: &Machine, id: &str) -> Decision {
        self.for_all_spellings(machine.services(), id, |entry| self.may_write(Resource::Service, &entry.service.name))
    }

    pub(super) fn may_change_check(&self, machine: &Machine, id: &str) -> Decision {
        machine.unrestored_check(id).map_or(Ok(()), |check| self.may_change_owner(machine, check))?;
        self.for_all_spellings(machine.checks(), id, |entry| self.may_change_owner(machine, &entry.definition))
    }

    /// Ids that differ only in case are one entry in the catalog, which the agent may remove with its own token.
    fn for_all_spellings<T>(&self, entries: &OrdMap<Id, T>, id: &str, may: impl Fn(&T) -> Decision) -> Decision {
        if self.permissions.is_unlimited() {
            return Ok(());
        }
        let id = fold(id);
        entries.iter().filter(|(other, _)| fold(other) == id).try_for_each(|(_, entry)| may(entry))
    }

    fn may_change_owner(&self, machine: &Machine, check: &CheckDefinition) -> Decision {
        match &*check.service_id {
            "" => self.may_change_node(),
            id => self.may_change_service(machine, id),
        }
    }

    pub(super) fn may_register_service(&self, machine: &Machine, definition: &ServiceDefinition) -> Decision {
        self.may_write(Resource::Service, &definition.service.name)?;
        self.may_change_service(machine, &definition.service.id)?;
        if let Some(destination) = definition.service.proxy_destination() {
            self.may_write(Resource::Service, &destination)?;
        }
        if definition.service.kind == MESH_GATEWAY {
            self.may_write(Resource::Mesh, "")?;
        }
        definition.checks.iter().try_for_each(|check| self.may_change_check(machine, &check.id))
    }

    pub(super) fn may_register_check(&self, machine: &Machine, check: &CheckDefinition) -> Decision {
        self.may_change_owner(machine, check)?;
        self.may_change_check(machine, &check.id)
    }
}
