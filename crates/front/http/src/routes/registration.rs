//! Converts the bodies of registrations and transactions to what the state takes.

use std::collections::BTreeMap;

use quorate_api as api;
use quorate_mesh::{parts, services};
use quorate_protocol::{InvalidRequest, validate};
use quorate_state as state;
use quorate_state::{CheckStatus, Stamp};
use serde::de::DeserializeOwned;

use crate::call::{Call, DECODE_FAILED, without_namespace};
use crate::go::quote;
use crate::reply::Refused;

/// Reads the body of a registration and converts it.
pub(super) async fn decode<T: DeserializeOwned + 'static, M: Send + 'static>(
    call: &mut Call,
    make: fn(T) -> Result<M, Refused>,
) -> Result<M, Refused> {
    let body = call.take_json_body().await?;
    call.server.decode(body, move |body| make(without_namespace(body, DECODE_FAILED)?)).await
}

/// Converts a registration.
pub(super) fn registration(body: api::Registration) -> Result<state::Registration, Refused> {
    validate::check_count(body.checks.len()).map_err(Refused::bad_request)?;
    let node = state::Node {
        id: body.id,
        name: body.node,
        address: body.address,
        tagged_addresses: body.tagged_addresses,
        meta: body.node_meta,
        locality: parts::of(body.locality),
        stamp: Stamp::default(),
    };
    let service = body.service.map(|body| services::from_registration(&node.name, body));
    if let Some(problem) = service.as_ref().and_then(state::Service::problem) {
        return Err(Refused::bad_request(format!("{DECODE_FAILED}: {problem}")));
    }
    let settings = service.iter().try_for_each(parts::check_settings);
    settings.map_err(|error| Refused::bad_request(error.to_string()))?;
    service.iter().try_for_each(check_usable).map_err(Refused::bad_request)?;
    service.iter().try_for_each(validate_service).map_err(Refused::internal)?;
    for definition in body.check.iter().chain(&body.checks).filter_map(|check| check.definition.part().ok()) {
        quorate_agent::validate_for_catalog(definition).map_err(Refused::bad_request)?;
    }
    let checks = body.check.into_iter().chain(body.checks);
    let checks = checks.map(|body| check(body).map(state::Check::with_kind)).collect::<Result<Vec<_>, _>>()?;
    check_ids(&checks)?;
    Ok(state::Registration { skip_node_update: body.skip_node_update, service, checks, node })
}

/// Of two checks with one id, only the last would be stored. A check without an id goes by its name.
fn check_ids(checks: &[state::Check]) -> Result<(), Refused> {
    let mut by_id = BTreeMap::new();
    for check in checks {
        let id = if check.id.is_empty() { &check.name } else { &check.id };
        if by_id.insert(state::fold(id), check).is_some_and(|earlier| earlier != check) {
            return Err(Refused::bad_request(format!("Two different checks have the ID {}", quote(id))));
        }
    }
    Ok(())
}

/// Refuses a new service that nobody could find or reach.
pub(super) fn check_usable(service: &state::Service) -> Result<(), InvalidRequest> {
    // The state refuses an id without a name, in Consul's words.
    if service.id.is_empty() && service.name.trim().is_empty() {
        return Err("The service needs a name, in Service.Service".into());
    }
    let ports = service.tagged_addresses.values().map(|tagged| tagged.port).chain([service.port]);
    validate::kind_and_ports(&service.kind, ports).map_err(|error| error.to_string().into())
}

/// Refuses a service that contradicts itself.
pub(super) fn validate_service(service: &state::Service) -> Result<(), InvalidRequest> {
    let ports = parts::shown(&service.ports).part().map_err(|error| error.to_string())?;
    api::ServicePort::check(&ports).map_err(|error| error.to_string())?;
    parts::check_settings(service).map_err(|error| error.to_string())?;
    validate::service(service)
}

/// Converts a check. Its stamp has the index that `cas` compares.
pub(super) fn check(body: api::HealthCheck<'static>) -> Result<state::Check, Refused> {
    if body.service_id.is_empty() && !body.service_name.is_empty() {
        let text = "A check with a ServiceName needs the ServiceID; without that, it would count for the whole node";
        return Err(Refused::bad_request(text));
    }
    let status = match &*body.status {
        // Old clients still have the status `unknown`, which a new check once had.
        "" | "unknown" => CheckStatus::Critical,
        word => CheckStatus::from_word(word).ok_or_else(|| {
            Refused::bad_request(format!("Invalid check status {}; use passing, warning or critical", quote(word)))
        })?,
    };
    Ok(state::Check {
        node: body.node.into_owned(),
        id: body.check_id.into_owned(),
        name: body.name.into_owned(),
        status,
        notes: body.notes.into_owned(),
        output: body.output.into_owned(),
        service_id: body.service_id.into_owned(),
        // The state fills these in from the service.
        service_name: String::new(),
        service_tags: [].into(),
        kind: body.kind.into_owned(),
        interval: body.interval.into_owned(),
        timeout: body.timeout.into_owned(),
        exposed_port: body.exposed_port,
        definition: parts::of(body.definition),
        stamp: Stamp { created: 0, modified: body.modify_index },
    })
}

/// Converts the node of a transaction. Its stamp has the index that `cas` compares.
pub(super) fn node(body: api::Node<'static>) -> state::Node {
    state::Node {
        id: body.id.into_owned(),
        name: body.node.into_owned(),
        address: body.address.into_owned(),
        tagged_addresses: body.tagged_addresses.unwrap_or_default().into_owned(),
        meta: body.meta.unwrap_or_default().into_owned(),
        locality: parts::of(body.locality),
        stamp: Stamp { created: 0, modified: body.modify_index },
    }
}
