//! The instances of all services, from the summary of all nodes. Consul's agents sum them up themselves.

use std::collections::BTreeMap;

use quorate_filter::HEALTH_SERVICE;
use quorate_state::fold;

use super::room::Room;
use super::select::Run;
use super::{FilterText, Instance, NodeEntries};
use crate::error::Refusal;
use crate::selection;

/// The instances on these nodes that pass a filter, with the checks that affect them. This may take long.
pub fn instances_on(nodes: &[NodeEntries], filter: &FilterText, datacenter: &str) -> Result<Vec<Instance>, Refusal> {
    let compiled = filter.compile(&HEALTH_SERVICE).map_err(|error| Refusal::Filter(error.to_string()))?;
    let mut filter = Run::new(compiled.as_ref());
    let mut room = Room::all();
    let mut instances = Vec::new();
    for NodeEntries { node, services, checks } in nodes {
        let Some(node) = node else { continue };
        let mut by_service = BTreeMap::<_, Vec<_>>::new();
        checks.iter().for_each(|check| by_service.entry(fold(&check.service_id)).or_default().push(check.clone()));
        let of_node = by_service.remove("").unwrap_or_default();
        for service in services {
            let mut checks = of_node.clone();
            checks.extend(by_service.remove(&*fold(&service.id)).into_iter().flatten());
            if filter.passes(&selection::health(node, service, &checks, datacenter)).map_err(too_costly)? {
                room.count(node, service, &checks).map_err(too_costly)?;
                instances.push(Instance { node: node.clone(), service: service.clone(), checks });
            }
        }
    }
    Ok(instances)
}

fn too_costly(error: impl ToString) -> Refusal {
    Refusal::TooCostly(error.to_string())
}
