//! Registering and removing services and checks. Re-registering an unchanged definition disturbs nothing.

use std::collections::BTreeSet;

use quorate_state::fold;

use super::sync::Entry;
use super::*;
use crate::definition::Check;
use crate::error::AgentError;

/// The ids of maintenance checks.
const NODE_MAINTENANCE: &str = "_node_maintenance";
const SERVICE_MAINTENANCE: &str = "_service_maintenance:";

/// Why maintenance mode is turned on, and by whom.
#[derive(Clone, Copy)]
pub struct Reason<'a> {
    /// For people to read.
    pub text: &'a str,
    /// The token with which its check is written to the catalog; empty for the agent's default.
    pub token: &'a str,
}

impl Machine {
    /// Refuses ids of the server's own entries, and new entries beyond the limit.
    fn admit(&self, id: &str, is_new: bool, count: usize) -> Result<(), AgentError> {
        if self.settings.protected.iter().any(|protected| *fold(protected) == *fold(id)) {
            return Err(AgentError::Protected(id.to_owned()));
        }
        if is_new && count >= self.settings.entries_max {
            return Err(AgentError::TooMany(count));
        }
        Ok(())
    }

    /// Refuses scripts unless they are enabled for this source.
    fn admit_script(&self, check: &Check, source: Source) -> Result<(), AgentError> {
        let settings = &self.settings;
        if !check.is_script() || settings.checks.enable_scripts {
            return Ok(());
        }
        match source {
            Source::Api => Err(AgentError::RemoteScripts),
            Source::File if settings.checks.enable_local_scripts => Ok(()),
            Source::File => Err(AgentError::Scripts),
        }
    }

    /// Refuses a service or one of its checks. The limits count what is registered `ahead` of it.
    pub(super) fn admit_service(
        &self,
        definition: &ServiceDefinition,
        source: Source,
        ahead: Option<&ServiceDefinition>,
    ) -> Result<(), AgentError> {
        let id = &*definition.service.id;
        self.admit(id, !self.services.contains_key(id), self.services.len() + usize::from(ahead.is_some()))?;
        let checks = self.checks.len() + ahead.map_or(0, |ahead| ahead.checks.len());
        for check in &definition.checks {
            self.admit(&check.id, !self.checks.contains_key(&*check.id), checks)?;
            self.admit_script(&check.check, source)?;
        }
        Ok(())
    }

    /// Registers a service with its checks. Checks that it already has stay, unless `replace_checks`. Its sidecar is
    /// registered separately: see [`Self::sidecar_of`].
    pub fn register_service(
        &mut self,
        now: u64,
        mut definition: ServiceDefinition,
        source: Source,
        replace_checks: bool,
    ) -> Result<(), AgentError> {
        let id: Id = definition.service.id.as_str().into();
        self.admit_service(&definition, source, None)?;
        if replace_checks {
            let named: BTreeSet<&str> = definition.checks.iter().map(|check| &*check.id).collect();
            let old: Vec<Id> = self.checks_of.get(&id).into_iter().flatten().cloned().collect();
            // A file replaces only checks that were part of the service's definition, not those that requests added.
            let is_replaced = |check: &Id| {
                let is_of_service = self.checks.get(check).is_some_and(|entry| entry.is_of_service);
                !named.contains(&**check) && (source == Source::Api || is_of_service)
            };
            let replaced: Vec<Id> = old.into_iter().filter(is_replaced).collect();
            for check in replaced {
                self.remove_check(now, &check);
            }
        }
        let of_file = (source == Source::File).then(|| Box::new(definition.clone()));
        self.put_proxy(&id, &mut definition, source);
        let ServiceDefinition { service, checks, token, .. } = definition;
        self.exposed.service_changed(&id, Some(&service));
        let is_same = self.services.get(&id).is_some_and(|entry| entry.service == service && entry.token == token);
        if self.services.insert(id.clone(), ServiceEntry { service, source, token, of_file }).is_none() {
            self.entry_is_new(Entry::Service(id.clone()));
        }
        if !is_same {
            self.service_is_dirty(&id);
            self.emit(Effect::ServicesChanged);
        }
        self.without_aliases(|machine| {
            for check in checks {
                let first = check.status.unwrap_or_default();
                machine.put_check(now, check, source, true, first);
            }
        });
        self.refresh_aliases(now, &id);
        Ok(())
    }

    /// Removes a service with its checks and its sidecar.
    pub fn deregister_service(&mut self, now: u64, id: &str) -> Result<(), AgentError> {
        let Some((id, entry)) = self.services.remove_with_key(id) else {
            return Err(AgentError::UnknownService(id.to_owned()));
        };
        let checks: Vec<Id> = self.checks_of.get(&id).into_iter().flatten().cloned().collect();
        self.without_aliases(|machine| checks.iter().for_each(|check| machine.remove_check(now, check)));
        if self.entry_is_gone(Entry::Service(id.clone()), &entry.token) {
            checks.into_iter().for_each(|check| self.check_goes_with(&id, check));
        }
        self.emit(Effect::Forget(StoreKey::Service(id.clone())));
        self.emit(Effect::ServicesChanged);
        self.exposed.service_changed(&id, None);
        self.remove_proxy(&id);
        self.remove_sidecar_of(now, &id);
        self.refresh_aliases(now, &id);
        Ok(())
    }

    /// Registers a check of the node or of an existing service.
    pub fn register_check(&mut self, now: u64, definition: CheckDefinition, source: Source) -> Result<(), AgentError> {
        self.admit_check(&definition, source)?;
        let first = definition.status.unwrap_or_default();
        self.put_check(now, definition, source, false, first);
        Ok(())
    }

    /// Restores a check that a client had registered, alone or with its service. Unless it resumes, it is critical
    /// until its first result, whatever its definition says: a service that was unhealthy when the agent stopped must
    /// not appear healthy now.
    pub fn restore_check(
        &mut self,
        now: u64,
        definition: CheckDefinition,
        is_of_service: bool,
    ) -> Result<(), AgentError> {
        if let Err(error) = self.admit_check(&definition, Source::Api) {
            if !matches!(error, AgentError::NoService(_)) {
                self.unrestored_checks.insert(definition.id.as_str().into(), definition);
            }
            return Err(error);
        }
        self.put_check(now, definition, Source::Api, is_of_service, CheckStatus::Critical);
        Ok(())
    }

    /// Whether the node or a service lacks a check that it had before the start.
    pub fn has_unrestored_checks(&self) -> bool {
        let is_there = |service: &str| service.is_empty() || self.services.contains_key(service);
        self.unrestored_checks.iter().any(|(id, check)| !self.checks.contains_key(id) && is_there(&check.service_id))
    }

    /// A stored check that was refused at the start.
    pub fn unrestored_check(&self, id: &str) -> Option<&CheckDefinition> {
        self.unrestored_checks.get(id)
    }

    fn admit_check(&self, definition: &CheckDefinition, source: Source) -> Result<(), AgentError> {
        let id = &definition.id;
        self.admit(id, !self.checks.contains_key(&**id), self.checks.len())?;
        if !definition.service_id.is_empty() && !self.services.contains_key(&*definition.service_id) {
            return Err(AgentError::NoService(definition.service_id.clone()));
        }
        self.admit_script(&definition.check, source)
    }

    /// Removes a check.
    pub fn deregister_check(&mut self, now: u64, id: &str) -> Result<(), AgentError> {
        let unrestored = self.unrestored_checks.remove_entry(id);
        let Some((id, _)) = self.checks.get_key_value(id) else {
            let (id, _) = unrestored.ok_or_else(|| AgentError::UnknownCheck(id.to_owned()))?;
            self.emit(Effect::Forget(StoreKey::Check(id)));
            return Ok(());
        };
        let id = id.clone();
        self.remove_check(now, &id);
        Ok(())
    }

    /// Turns maintenance mode of a service on (with a reason) or off. A new reason replaces the old one.
    pub fn service_maintenance(
        &mut self,
        now: u64,
        id: &str,
        reason: Option<Reason<'_>>,
    ) -> Result<Changed, AgentError> {
        if !self.services.contains_key(id) {
            return Err(AgentError::UnknownService(id.to_owned()));
        }
        Ok(self.maintenance(now, id, reason))
    }

    /// Turns maintenance mode of the node on (with a reason) or off.
    pub fn node_maintenance(&mut self, now: u64, reason: Option<Reason<'_>>) -> Changed {
        self.maintenance(now, "", reason)
    }

    fn maintenance(&mut self, now: u64, service_id: &str, reason: Option<Reason<'_>>) -> Changed {
        let id = maintenance_of(service_id);
        // A client may have registered an ordinary check with this id. That must not pass for maintenance.
        if reason.is_some() && self.checks.get(&*id).is_some_and(|old| old.definition.check != Check::Maintenance) {
            self.remove_check(now, &Id::from(&*id));
        }
        let notes = self.checks.get(&*id).map(|entry| &*entry.definition.notes);
        match reason {
            Some(Reason { text, token }) if notes.is_none_or(|old| !text.is_empty() && text != old) => {
                let definition = CheckDefinition { token: token.into(), ..maintenance_check(service_id, text) };
                self.put_check(now, definition.clone(), Source::Api, false, CheckStatus::Critical);
                Changed::Added(Box::new(definition))
            }
            None if notes.is_some() => {
                self.remove_check(now, &Id::from(id));
                Changed::Removed
            }
            _ => Changed::Nothing,
        }
    }

    /// The name of the first definition that [`Self::replace_files`] would refuse, and why. Changes nothing.
    pub fn refusal_of_files(
        &self,
        services: &[ServiceDefinition],
        checks: &[CheckDefinition],
    ) -> Option<(String, AgentError)> {
        let named: BTreeSet<&str> = services.iter().flat_map(ServiceDefinition::ids).collect();
        let stays = |id: &str| self.services.get(id).is_some_and(|entry| entry.source == Source::Api);
        let of_services = services.iter().map(|service| {
            let admitted = self.admit(&service.service.id, false, 0);
            let scripts = service.checks.iter().map(|check| {
                self.admit(&check.id, false, 0)?;
                self.admit_script(&check.check, Source::File)
            });
            (&service.service.name, admitted.and_then(|()| scripts.collect()))
        });
        let of_checks = checks.iter().map(|check| {
            let of = &*check.service_id;
            let has_service = of.is_empty() || named.contains(of) || stays(of);
            let exists = if has_service { Ok(()) } else { Err(AgentError::NoService(of.to_owned())) };
            let admitted = exists.and_then(|()| self.admit(&check.id, false, 0));
            (&check.name, admitted.and_then(|()| self.admit_script(&check.check, Source::File)))
        });
        let mut refused = of_services.chain(of_checks).filter_map(|(name, admitted)| Some((name, admitted.err()?)));
        refused.next().map(|(name, error)| (name.clone(), error))
    }

    /// Makes `services` and `checks` the only definitions from files: adds, changes and removes, without disturbing
    /// those that are the same or that requests registered. Returns the names of refused ones, and why.
    pub fn replace_files(
        &mut self,
        now: u64,
        mut services: Vec<ServiceDefinition>,
        mut checks: Vec<CheckDefinition>,
    ) -> Vec<(String, AgentError)> {
        let mut refused = self.add_sidecars(&mut services, &mut checks);
        let named: BTreeSet<&str> = services.iter().map(|service| &*service.service.id).collect();
        let of_files = self.services.iter().filter(|(_, entry)| entry.source == Source::File);
        let gone: Vec<Id> = of_files.filter(|(id, _)| !named.contains(&***id)).map(|(id, _)| id.clone()).collect();
        let named: BTreeSet<&str> = checks.iter().map(|check| &*check.id).collect();
        let of_files = self.checks.iter().filter(|(_, entry)| entry.source == Source::File && !entry.is_of_service);
        let gone_checks: Vec<Id> =
            of_files.filter(|(id, _)| !named.contains(&***id)).map(|(id, _)| id.clone()).collect();
        for id in gone {
            // A sidecar may have gone with its service.
            let _ = self.deregister_service(now, &id);
        }
        gone_checks.iter().for_each(|id| self.remove_check(now, id));
        for service in services {
            let id = Id::from(&*service.service.id);
            let name = service.service.name.clone();
            let same = |entry: &ServiceEntry| entry.of_file.as_deref() == Some(&service);
            if self.services.get(&id).is_some_and(same) {
                continue;
            }
            let gives_way = self.services.get(&id).is_some_and(|entry| entry.source == Source::Api);
            match self.register_service(now, service, Source::File, true) {
                // The file replaces what a request had registered under this id, also on disk.
                Ok(()) if gives_way => self.emit(Effect::Forget(StoreKey::Service(id))),
                Ok(()) => {}
                Err(error) => refused.push((name, error)),
            }
        }
        for check in checks {
            let name = check.name.clone();
            if let Err(error) = self.register_check(now, check, Source::File) {
                refused.push((name, error));
            }
        }
        refused
    }
}

/// What turning maintenance mode on or off changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Changed {
    /// It is on now, and this is the check that stands for it.
    Added(Box<CheckDefinition>),
    /// It is off now.
    Removed,
    /// Nothing: it already was as requested.
    Nothing,
}

/// The id of the check that stands for a service's maintenance mode, or the node's for the empty id.
pub(crate) fn maintenance_of(service_id: &str) -> String {
    if service_id.is_empty() { NODE_MAINTENANCE.to_owned() } else { format!("{SERVICE_MAINTENANCE}{service_id}") }
}

/// The check that stands for maintenance mode.
pub(crate) fn maintenance_check(service_id: &str, reason: &str) -> CheckDefinition {
    let what = if service_id.is_empty() { "node" } else { "service" };
    let notes = match reason {
        "" => format!(
            "Maintenance mode is enabled for this {what}, but no reason was provided. This is a default message."
        ),
        reason => reason.to_owned(),
    };
    let name = if service_id.is_empty() { "Node Maintenance Mode" } else { "Service Maintenance Mode" };
    CheckDefinition {
        id: maintenance_of(service_id),
        name: name.to_owned(),
        notes,
        service_id: service_id.to_owned(),
        status: None,
        check: Check::Maintenance,
        interval: Default::default(),
        timeout: Default::default(),
        interval_text: String::new(),
        timeout_text: String::new(),
        thresholds: Default::default(),
        deregister_after: None,
        output_bytes_max: None,
        token: Secret::default(),
    }
}
