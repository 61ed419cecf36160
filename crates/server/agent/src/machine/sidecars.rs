//! Sidecars: their ports, and their life beside their services.
//!
//! **Invariant:** a sidecar keeps its port through registrations, reloads and restarts, because its proxy is listening
//! there. It moves only if the port leaves the range, or a different service is registered with it.

use super::*;
use crate::definition::{SIDECAR_SUFFIX, Sidecar};
use crate::error::AgentError;

type Ports = BTreeSet<i64>;
type Refused = Vec<(String, AgentError)>;

impl Machine {
    /// Whether sidecars are registered. A client agent learns that from its servers.
    pub fn has_mesh(&self) -> bool {
        self.has_mesh
    }

    /// Whether configuration files have sidecars that wait for [`Self::enable_mesh`].
    pub fn awaits_mesh(&self) -> bool {
        self.awaiting_mesh.is_some()
    }

    /// Notes that the servers have service identities, and registers the sidecars that waited for it.
    pub fn enable_mesh(&mut self, now: u64) -> Refused {
        self.has_mesh = true;
        let Some((mut services, mut checks)) = self.awaiting_mesh.take() else { return Vec::new() };
        // What clients have removed or replaced since then returns only with a reload.
        services.retain(|it| self.services.get(&*it.service.id).is_some_and(|entry| entry.source == Source::File));
        let sidecars: BTreeSet<&str> = sidecars_among(&services).into_iter().map(Sidecar::id).collect();
        checks.retain(|check| match self.checks.get(&*check.id) {
            Some(entry) => entry.source == Source::File,
            None => sidecars.contains(&*check.service_id),
        });
        self.replace_files(now, services, checks)
    }

    /// The sidecar of a service that a client registers, with its port. Changes nothing. If this succeeds, the sidecar
    /// will be accepted right after its service.
    pub fn sidecar_of(&self, parent: &ServiceDefinition) -> Result<Option<ServiceDefinition>, AgentError> {
        let Some(sidecar) = &parent.sidecar else { return Ok(None) };
        let others = self.services.values().filter(|entry| entry.service.id != sidecar.id());
        let taken = others.map(|entry| entry.service.port).chain([parent.service.port]).collect();
        let definition = self.place_sidecar(sidecar, &taken)?;
        self.admit_service(&definition, Source::Api, Some(parent))?;
        Ok(Some(definition))
    }

    /// Adds their sidecars to the services of files. A service that has the id of a sidecar takes its place.
    pub(super) fn add_sidecars(
        &mut self,
        services: &mut Vec<ServiceDefinition>,
        checks: &mut Vec<CheckDefinition>,
    ) -> Refused {
        let mut sidecars = sidecars_among(services);
        let ids: BTreeSet<&str> = sidecars.iter().map(|sidecar| sidecar.id()).collect();
        self.awaiting_mesh = None;
        if !self.has_mesh && !sidecars.is_empty() {
            self.awaiting_mesh = Some((services.clone(), checks.clone()));
            self.emit(Effect::ServicesChanged);
            checks.retain(|check| !ids.contains(&*check.service_id) || self.services.contains_key(&*check.service_id));
            return Vec::new();
        }
        let staying = self.services.values().filter(|it| it.source == Source::Api && !ids.contains(&*it.service.id));
        let mut taken: Ports = staying.map(|entry| entry.service.port).collect();
        taken.extend(services.iter().map(|definition| definition.service.port));
        taken.extend(sidecars.iter().map(|sidecar| sidecar.body.port));
        // New ones choose last.
        sidecars.sort_by_key(|sidecar| self.settled_port(sidecar, &taken).is_none());
        let mut placed = Vec::new();
        let mut refused = Vec::new();
        for sidecar in sidecars {
            match self.place_sidecar(sidecar, &taken) {
                Ok(definition) => {
                    taken.insert(definition.service.port);
                    placed.push(definition);
                }
                Err(error) => refused.push((sidecar.body.name.clone(), error)),
            }
        }
        services.extend(placed);
        refused
    }

    /// Removes the sidecar of a service. A proxy that merely has such an id stays.
    pub(super) fn remove_sidecar_of(&mut self, now: u64, parent: &str) {
        let id = format!("{parent}{SIDECAR_SUFFIX}");
        if self.sidecar_port(&id).is_some() {
            // The only error is that it is gone already.
            let _ = self.deregister_service(now, &id);
        }
    }

    fn place_sidecar(&self, sidecar: &Sidecar, taken: &Ports) -> Result<ServiceDefinition, AgentError> {
        let port = match (self.settled_port(sidecar, taken), &self.settings.mesh.sidecar_ports) {
            (Some(port), _) => port,
            (None, None) => return Err(AgentError::NoSidecarPorts),
            (None, Some(range)) => {
                let free = range.clone().map(i64::from).find(|port| !taken.contains(port));
                free.ok_or(AgentError::SidecarPortsUsedUp(*range.start(), *range.end()))?
            }
        };
        Ok(sidecar.definition(port)?)
    }

    /// The port that a sidecar asks for, or else the one that it has and may keep.
    fn settled_port(&self, sidecar: &Sidecar, taken: &Ports) -> Option<i64> {
        if sidecar.body.port > 0 {
            return Some(sidecar.body.port);
        }
        let port = self.sidecar_port(sidecar.id())?;
        let range = self.settings.mesh.sidecar_ports.as_ref()?;
        (range.contains(&u16::try_from(port).ok()?) && !taken.contains(&port)).then_some(port)
    }
}

/// The sidecars of services, in order. Of several services with one id, the last counts.
fn sidecars_among(services: &[ServiceDefinition]) -> Vec<&Sidecar> {
    let mut ids = BTreeSet::new();
    let last: Vec<_> = services.iter().rev().filter(|definition| ids.insert(&*definition.service.id)).collect();
    let sidecars = last.into_iter().rev().filter_map(|definition| definition.sidecar.as_deref());
    sidecars.filter(|sidecar| !ids.contains(sidecar.id())).collect()
}
