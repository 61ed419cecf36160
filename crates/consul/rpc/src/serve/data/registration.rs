//! Writes to the catalog.

use quorate_archive::structs::{Wire as _, field, given};
use quorate_base::msgpack::Value;
use quorate_protocol::{Refusal, done, validate};
use quorate_state::{Check, Deregistration, Node, Operation, Registration, Service};

use super::arguments::names_peer;
use crate::serve::context::{Context, Outcome, Output};
use crate::serve::method::only_fields_of;

pub(super) async fn register(context: &Context, arguments: &Value<'_>) -> Outcome {
    let operation = Operation::Register(Box::new(registration(arguments)?));
    done(context.propose(operation).await?).map(|()| Output::empty())
}

pub(super) async fn deregister(context: &Context, arguments: &Value<'_>) -> Outcome {
    let [node, service_id, check_id] = ["Node", "ServiceID", "CheckID"].map(|name| field(arguments, name).text());
    let operation = Operation::Deregister(Deregistration { node, service_id, check_id });
    done(context.propose(operation).await?).map(|()| Output::empty())
}

fn registration(arguments: &Value<'_>) -> Result<Registration, Refusal> {
    let node = Node::read(arguments);
    let checks = field(arguments, "Checks").items();
    validate::check_count(checks.len())?;
    if [arguments, field(arguments, "Service"), field(arguments, "Check")].into_iter().chain(checks).any(names_peer) {
        return Err(Refusal::Rejected("cannot register requests with PeerName in them".to_owned()));
    }
    let service = given(arguments, "Service").map(|it| service(&node.name, it)).transpose()?;
    service.iter().try_for_each(validate::service)?;
    let checks = checks.iter().chain(given(arguments, "Check")).map(|it| check(it).map(Check::with_kind));
    let skip_node_update = field(arguments, "SkipNodeUpdate").is_true();
    Ok(Registration { node, skip_node_update, service, checks: checks.collect::<Result<_, _>>()? })
}

pub(super) fn service(node: &str, entry: &Value<'_>) -> Result<Service, Refusal> {
    // Only the agent itself needs `LocallyRegisteredAsSidecar`.
    only_fields_of::<Service>(entry, &["LocallyRegisteredAsSidecar"])?;
    Ok(Service { node: node.to_owned(), ..Service::read(entry) })
}

/// The state copies a service's tags to its checks. A node's check must not be listed under any service.
pub(super) fn check(entry: &Value<'_>) -> Result<Check, Refusal> {
    only_fields_of::<Check>(entry, &[])?;
    let mut check = Check { service_tags: [].into(), ..Check::read(entry) };
    if check.service_id.is_empty() {
        check.service_name.clear();
    }
    Ok(check)
}
