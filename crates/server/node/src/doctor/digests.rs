//! Digests of what clients get from the catalog, so that two nodes can compare it without sending it. Nodes of different
//! releases must compute the same.

use quorate_protocol::EntryDigests;
use quorate_state::{CheckStatus, MEMBERSHIP_CHECK, SERVER_SERVICE, Service, State};
use ring::digest::{Context, SHA256};

/// Digests a node's entries. Each check is its id, that of its service, and its status.
pub fn entry_digests<'a>(
    address: &str,
    services: impl Iterator<Item = &'a Service>,
    checks: impl Iterator<Item = (&'a str, &'a str, CheckStatus)>,
) -> EntryDigests {
    let services = services.filter(|service| service.id != SERVER_SERVICE).map(of_service);
    let checks = checks.map(|(id, service_id, status)| of_texts([id, service_id, status.as_str()]));
    EntryDigests { services: sum(services.chain([of_texts([address])])), checks: sum(checks) }
}

/// The entries of a live node in the catalog, except those that its agent doesn't own.
pub(super) fn in_catalog(state: &State, node: &str) -> EntryDigests {
    let checks = state.checks_on(node).filter(|check| {
        let is_alive = check.id == MEMBERSHIP_CHECK && check.status == CheckStatus::Passing;
        !is_alive && !check.is_operator_maintenance()
    });
    entry_digests(
        state.node(node).map_or("", |node| &node.address),
        state.services_on(node).map(|service| &**service),
        checks.map(|check| (&*check.id, &*check.service_id, check.status)),
    )
}

/// Digests the instances of a service that are not critical.
pub(super) fn of_instances(state: &State, name: &str) -> u64 {
    sum(state.instances(name).filter_map(|(node, service)| {
        let status = Some(health(state, service)).filter(|status| *status != CheckStatus::Critical)?;
        let own = of_service(service).to_string();
        let tags = service.tags.iter().map(String::as_str);
        Some(of_texts([&*node.name, &node.address, status.as_str(), &own].into_iter().chain(tags)))
    }))
}

/// The worst status among the checks of an instance and of its node.
pub(super) fn health(state: &State, service: &Service) -> CheckStatus {
    let checks = state.checks_of_node(&service.node).chain(state.checks_of_instance(&service.node, &service.id));
    checks.map(|check| check.status).max().unwrap_or(CheckStatus::Passing)
}

/// Tags that others may override are left out.
fn of_service(service: &Service) -> u64 {
    let numbers = format!("{} {} {}", service.port, service.weights.passing, service.weights.warning);
    let tags = service.tags.iter().filter(|_| !service.enable_tag_override);
    let meta = service.meta.iter().flat_map(|(key, value)| [key, value]);
    let texts = [&service.id, &service.name, &service.address, &numbers].into_iter().chain(tags).chain(meta);
    of_texts(texts.map(String::as_str))
}

fn of_texts<'a>(texts: impl IntoIterator<Item = &'a str>) -> u64 {
    let mut context = Context::new(&SHA256);
    for text in texts {
        context.update(&(text.len() as u64).to_be_bytes());
        context.update(text.as_bytes());
    }
    context.finish().as_ref().first_chunk().copied().map_or(0, u64::from_be_bytes)
}

/// The order doesn't matter, since agents and the catalog sort ids differently.
fn sum(digests: impl Iterator<Item = u64>) -> u64 {
    digests.fold(0, u64::wrapping_add)
}
