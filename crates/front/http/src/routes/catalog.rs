//! Nodes and services: `/v1/catalog/`.

use std::collections::BTreeMap;

use quorate_api as api;
use quorate_protocol::{FilterText, HealthQuery, Query, Refusal, calls, done};
use quorate_state::{Operation, Reach};
use serde_json::Value;

use super::narrowing::{self, Instances};
use super::{Action, registration};
use crate::ask::Ask;
use crate::call::{Call, DECODE_FAILED, without_namespace};
use crate::catalog_log::Line;
use crate::render::Form;
use crate::reply::{self, Outcome, Refused};

pub(super) const SERVICE: Action = Action::Ask(|call| ask_service(call, Reach::Direct));
pub(super) const CONNECT: Action = Action::Ask(|call| ask_service(call, Reach::Mesh));

pub(super) fn ask_nodes(call: &Call) -> Result<Ask, Refused> {
    let options = call.discovery_options()?;
    let query = Query::Nodes { meta: narrowing::node_meta(call)?, filter: narrowing::filter(call) };
    Ok(Ask { query, options, form: Form::Nodes })
}

pub(super) fn ask_services(call: &Call) -> Result<Ask, Refused> {
    let options = call.discovery_options()?;
    let query = Query::Services { meta: narrowing::node_meta(call)?, filter: narrowing::extended_filter(call)? };
    Ok(Ask { query, options, form: Form::Services })
}

fn ask_service(call: &Call, reach: Reach) -> Result<Ask, Refused> {
    let options = call.discovery_options()?;
    let service = call.named("Missing service name")?.into();
    let tags = narrowing::tags(call)?;
    let meta = narrowing::node_meta(call)?;
    let filter = narrowing::filter(call);
    let query = if narrowing::instances(call) == Instances::Unserved {
        Query::nothing(FilterText::default())
    } else if call.parameters.has("passing") {
        if !call.parameters.first_bytes("filter").is_empty() {
            return Err(Refused::bad_request(
                "This route takes either passing or filter; /v1/health/service takes both",
            ));
        }
        Query::health(reach, HealthQuery { service, tags, only_passing: true, is_imported: false, meta, filter })
    } else if reach == Reach::Mesh {
        Query::MeshInstances { service, tags, meta, filter }
    } else {
        Query::Instances { service, tags, meta, filter }
    };
    Ok(Ask { query, options, form: Form::Instances })
}

pub(super) fn ask_node(call: &Call) -> Result<Ask, Refused> {
    ask_services_of_node(call, Form::NodeServices)
}

pub(super) fn ask_node_services(call: &Call) -> Result<Ask, Refused> {
    ask_services_of_node(call, Form::NodeServiceList)
}

fn ask_services_of_node(call: &Call, form: Form) -> Result<Ask, Refused> {
    let options = call.discovery_options()?;
    let node = call.named("Missing node name")?.into();
    Ok(Ask { query: Query::NodeServices { node, filter: narrowing::filter(call) }, options, form })
}

pub(super) async fn register(mut call: Call) -> Result<Outcome, Refused> {
    let read =
        |body: api::Registration| Ok((body.datacenter.clone(), body.token.clone(), registration::registration(body)?));
    let (datacenter, token, mut registration) = registration::decode(&mut call, read).await?;
    for (key, value) in narrowing::node_meta(&call)?.0 {
        if *registration.node.meta.entry(key).or_insert_with(|| value.clone()) != value {
            return Err(Refused::bad_request("node-meta and NodeMeta have different values for one key"));
        }
    }
    let datacenter = call.datacenter_with_body(&datacenter, &token)?;
    let line = Line::of(&registration);
    let operation = Operation::Register(Box::new(registration));
    let _timer = call.server.timers.catalog_register.start();
    done(call.ask_in(&datacenter, calls::commit(operation)).await?)?;
    if let Some(line) = line {
        call.server.catalog_log.registered(&line, call.peer);
    }
    Ok(Outcome::Ready(call.json(&true)))
}

/// To remove a node, Go's client sends both ids empty, and that of .NET both `null`. Only one of them like that is a
/// variable that was not set.
fn deregistration(body: &[u8]) -> Result<api::Deregistration, Refused> {
    let sent: api::Deregistration = without_namespace(body, DECODE_FAILED)?;
    if sent.service_id.is_empty() && sent.check_id.is_empty() {
        let fields: BTreeMap<String, Value> = api::go_json::from_slice(body).unwrap_or_default();
        let field = |name| fields.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value);
        if field("ServiceID") != field("CheckID") {
            return Err(Refused::bad_request(
                "The ServiceID or CheckID is empty; to remove the whole node, leave it out",
            ));
        }
    }
    Ok(sent)
}

pub(super) async fn deregister(mut call: Call) -> Result<Outcome, Refused> {
    let body = call.take_json_body().await?;
    let body = call.server.decode(body, deregistration).await?;
    let api::Deregistration { datacenter, node, service_id, check_id, token, .. } = body;
    let datacenter = call.datacenter_with_body(&datacenter, &token)?;
    let both = quorate_state::Deregistration { node, service_id, check_id };
    // The state removes one thing at a time. The service goes first: without its check, it would pass.
    let removals = match both.service_id.is_empty() || both.check_id.is_empty() {
        true => vec![both],
        false => vec![
            quorate_state::Deregistration { check_id: String::new(), ..both.clone() },
            quorate_state::Deregistration { service_id: String::new(), ..both },
        ],
    };
    let _timer = call.server.timers.catalog_deregister.start();
    for (position, what) in removals.into_iter().enumerate() {
        let request = calls::commit(Operation::Deregister(what.clone()));
        match call.ask_in(&datacenter, request).await {
            // It has gone with its service.
            Err(Refusal::NothingToRemove(_)) if position > 0 => {}
            response => done(response?)?,
        }
        call.server.catalog_log.deregistered(&what, call.peer);
    }
    Ok(Outcome::Ready(call.json(&true)))
}

pub(super) async fn datacenters(call: Call) -> Result<Outcome, Refused> {
    let mut reply = call.json(&call.datacenters().await?);
    if call.parameters.has("cached") {
        reply::show_cache(&mut reply, Some(0));
    }
    Ok(Outcome::Ready(reply))
}
