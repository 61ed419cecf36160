//! Writes to the catalog.

use quorate_archive::structs::{Struct as _, Wire as _, field};
use quorate_base::msgpack::Value;
use quorate_protocol::{Refusal, done, validate};
use quorate_state::{Check, Deregistration, Node, Operation, Registration, Service};

use crate::serve::arguments::{arguments, only_stored};
use crate::serve::context::{Context, Outcome, Output};

arguments! {
    /// What a registration has besides its node.
    pub(super) open struct Entries<'a> {
        service: Option<&'a Value<'a>> = "Service",
        check: Option<&'a Value<'a>> = "Check",
        checks: &'a [Value<'a>] = "Checks",
        skip_node_update: bool = "SkipNodeUpdate",
        peer: &'a [u8] = "PeerName",
    }
}

pub(super) async fn register(context: &Context, node: Node, entries: Entries<'_>) -> Outcome {
    let operation = Operation::Register(Box::new(registration(node, &entries)?));
    done(context.propose(operation).await?).map(|()| Output::empty())
}

pub(super) async fn deregister(context: &Context, node: String, service_id: String, check_id: String) -> Outcome {
    let operation = Operation::Deregister(Deregistration { node, service_id, check_id });
    done(context.propose(operation).await?).map(|()| Output::empty())
}

fn registration(node: Node, entries: &Entries<'_>) -> Result<Registration, Refusal> {
    validate::check_count(entries.checks.len())?;
    let checks = entries.checks.iter().chain(entries.check);
    let mut peers = checks.clone().chain(entries.service).map(|it| field(it, "PeerName").bytes());
    if !entries.peer.is_empty() || peers.any(|peer| !peer.is_empty()) {
        return Err(Refusal::Rejected("cannot register requests with PeerName in them".to_owned()));
    }
    let service = entries.service.map(|it| service(&node.name, it)).transpose()?;
    service.iter().try_for_each(validate::service)?;
    let checks = checks.map(|it| check(it).map(Check::with_kind)).collect::<Result<_, _>>()?;
    Ok(Registration { node, skip_node_update: entries.skip_node_update, service, checks })
}

pub(super) fn service(node: &str, entry: &Value<'_>) -> Result<Service, Refusal> {
    // Only the agent itself needs `LocallyRegisteredAsSidecar`.
    only_stored(entry, Service::has, &["LocallyRegisteredAsSidecar"])?;
    Ok(Service { node: node.to_owned(), ..Service::read(entry) })
}

/// The state copies a service's tags to its checks. A node's check must not be listed under any service.
pub(super) fn check(entry: &Value<'_>) -> Result<Check, Refusal> {
    only_stored(entry, Check::has, &[])?;
    let mut check = Check { service_tags: [].into(), ..Check::read(entry) };
    if check.service_id.is_empty() {
        check.service_name.clear();
    }
    Ok(check)
}
