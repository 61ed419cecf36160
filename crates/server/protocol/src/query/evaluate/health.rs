//! Joins instances with the checks that affect them.

use std::sync::Arc;

use quorate_state::{Check, CheckStatus, Node, Reach, Service, State};

use crate::query::room::{Room, TooCostly};
use crate::query::{HealthQuery, Instance};

/// The wanted instances of a service, with the checks that affect them.
pub(crate) fn instances_where(
    state: &State,
    reach: Reach,
    service: &str,
    is_wanted: impl Fn(&Instance) -> bool,
) -> Result<Vec<Instance>, TooCostly> {
    let mut room = Room::all();
    let all = state.instances_of(reach, service).map(|(node, service)| Instance {
        node: node.clone(),
        service: service.clone(),
        checks: checks_of(state, node, service).cloned().collect(),
    });
    all.filter(is_wanted).map(|it| room.count(&it.node, &it.service, &it.checks).map(|()| it)).collect()
}

/// The checks that affect an instance: first its node's, then its own.
pub(super) fn checks_of<'a>(
    state: &'a State,
    node: &'a Node,
    service: &'a Service,
) -> impl Iterator<Item = &'a Arc<Check>> {
    state.checks_of_node(&node.name).chain(state.checks_of_instance(&node.name, &service.id))
}

/// The checks of an instance and of its node, if the query includes the instance.
pub(super) fn wanted_checks(
    query: &HealthQuery,
    state: &State,
    node: &Node,
    service: &Service,
) -> Option<Vec<Arc<Check>>> {
    if !query.tags.matches(&service.tags) || !query.meta.matches(&node.meta) {
        return None;
    }
    let checks: Vec<Arc<Check>> = checks_of(state, node, service).cloned().collect();
    let is_wanted = !query.only_passing || checks.iter().all(|check| check.status == CheckStatus::Passing);
    is_wanted.then_some(checks)
}
