//! Writes to the catalog.

use quorate_archive::structs::{Wire as _, node_fields};
use quorate_protocol::InvalidRequest;
use quorate_state::{Check, Deregistration, Node, Refusal, Registration, Response, Service};
use serde_json::{Value as Json, json};

use super::releases;
use crate::call::Call;
use crate::error::Error;
use crate::fields::Fields;

/// How the errors about an invalid registration begin. The agent sets such an entry aside. After any other error it
/// pauses and tries again, which would hold up its other entries.
const INVALID: [&str; 7] =
    ["Must provide ", "Bad node ID", "Invalid ", "Unknown service", "Node '", "failed inserting ", "check node "];

pub(super) async fn register(call: &Call, registration: &Registration) -> Result<Response, Error> {
    let refused = |reason| Ok(Response::Refused(Refusal::Invalid(reason)));
    let arguments = match arguments(call, registration) {
        Ok(arguments) => arguments,
        Err(InvalidRequest(reason)) => return refused(reason),
    };
    match call.write("Catalog.Register", arguments).await {
        Ok(_) => Ok(Response::Done),
        Err(Error::Server(reason)) if is_invalid(&reason) => refused(reason),
        Err(error) => Err(error),
    }
}

pub(super) fn is_invalid(reason: &str) -> bool {
    // The validation of a service counts its errors: "2 errors occurred".
    let is_list = reason.trim_start_matches(|it: char| it.is_ascii_digit()).starts_with(" error");
    is_list || INVALID.iter().any(|start| reason.starts_with(start))
}

fn arguments(call: &Call, registration: &Registration) -> Result<Fields, InvalidRequest> {
    let checks: Result<Vec<_>, _> = registration.checks.iter().map(|it| check(call, it)).collect();
    Ok(Fields::new()
        .with_all(&node(call, &registration.node)?)
        .with("SkipNodeUpdate", registration.skip_node_update)
        .with("Service", registration.service.as_ref().map(|it| service(call, it)).transpose()?)
        .with("Checks", checks?))
}

pub(super) async fn deregister(call: &Call, what: &Deregistration) -> Result<Response, Error> {
    let Deregistration { node, service_id, check_id } = what;
    let arguments = Fields::new().with("Node", node).with("ServiceID", service_id).with("CheckID", check_id);
    match call.write("Catalog.Deregister", arguments).await {
        Err(Error::Server(text)) if text.starts_with("Unknown service ") || text.starts_with("Unknown check ") => {
            Err(quorate_protocol::Refusal::NothingToRemove(text).into())
        }
        written => written.map(|_| Response::Done),
    }
}

pub(super) fn node(call: &Call, node: &Node) -> Result<Json, InvalidRequest> {
    releases::checked(&releases::NODE, to_write(node_fields(node, call.datacenter())), call.version())
}

pub(super) fn service(call: &Call, service: &Service) -> Result<Json, InvalidRequest> {
    releases::checked(&releases::SERVICE, to_write(service.write()), call.version())
}

pub(super) fn check(call: &Call, check: &Check) -> Result<Json, InvalidRequest> {
    releases::checked(&releases::CHECK, to_write(check.write()), call.version())
}

/// An entry without its indices, and without empty lists and maps. Consul's agents send nil for those, and the servers
/// would take the difference for a change.
fn to_write(mut entry: Json) -> Json {
    let empty = [json!([]), json!({})];
    if let Some(fields) = entry.as_object_mut() {
        fields.retain(|name, value| !matches!(&**name, "CreateIndex" | "ModifyIndex") && !empty.contains(value));
    }
    entry
}
