//! The upstreams of a transparent proxy, which follow from the intentions.

use std::collections::BTreeMap;

use quorate_state::{Reach, State, VirtualIp, fold};

use crate::context::Context;
use crate::error::InvalidEntry;
use crate::intentions;
use crate::kinds::Kind;
use crate::model::{Action, Reachable};
use crate::tree::WILDCARD;

pub(crate) fn with_addresses(entry: &VirtualIp) -> Reachable {
    let virtual_ips = entry.addresses().map(|it| it.to_string()).collect();
    Reachable { name: entry.service.to_string(), virtual_ips, is_destination: false }
}

/// The services and destinations that a service may call, at least with some requests. This only decides what its proxy
/// has a route to: the other end enforces the intentions.
pub(crate) fn upstreams(state: &State, context: &Context<'_>, service: &str) -> Result<Vec<Reachable>, InvalidEntry> {
    let mut decisions = BTreeMap::new();
    for intention in intentions::from_source(state, service) {
        let is_allowed = intention.action == Action::Allow || !intention.permissions.is_empty();
        decisions.entry(fold(&intention.destination_name).into_owned()).or_insert(is_allowed);
    }
    let otherwise = decisions.get(WILDCARD).copied().unwrap_or(context.allows_by_default);
    let is_wanted =
        |name: &str| name != service && name != WILDCARD && decisions.get(&*fold(name)).copied().unwrap_or(otherwise);
    let services = state.virtual_ips().filter(|it| is_wanted(&it.service) && !state.is_destination(&it.service));
    let destinations = state.config_entries_of(Kind::ServiceDefaults.word());
    let destinations = destinations.filter(|entry| entry.links.is_destination && is_wanted(&entry.name));
    // Otherwise a token for any service could cut off any outside address.
    let mut destinations = Vec::from_iter(destinations.filter(|it| !state.gateways(Reach::Mesh, &it.name).is_empty()));
    // Of two with the same address, the first counts.
    destinations.sort_by_key(|entry| !state.is_named_by_terminating_gateway(&entry.name));
    let destinations = destinations.into_iter().map(|it| Reachable {
        name: it.name.clone(),
        is_destination: true,
        ..Default::default()
    });
    Ok(services.map(|entry| with_addresses(entry)).chain(destinations).collect())
}
