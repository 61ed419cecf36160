//! Nodes and services: `/v1/catalog/`.

use quorate_api as api;
use quorate_protocol::{FilterText, Query, calls, done};
use quorate_state::{Operation, Reach};

use super::narrowing::{self, Instances};
use super::{Action, registration};
use crate::ask::Ask;
use crate::call::Call;
use crate::catalog_log::Line;
use crate::measure::{Timer, Timers};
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
    let query = Query::Services { meta: narrowing::node_meta(call)?, filter: narrowing::filter(call) };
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
    let outcome = propose(&call, &datacenter, operation, |timers| &timers.catalog_register).await?;
    if let Some(line) = line {
        call.server.catalog_log.registered(&line, call.peer);
    }
    Ok(outcome)
}

pub(super) async fn deregister(mut call: Call) -> Result<Outcome, Refused> {
    let body: api::Deregistration = registration::decode(&mut call, Ok).await?;
    let api::Deregistration { datacenter, node, service_id, check_id, token, .. } = body;
    let datacenter = call.datacenter_with_body(&datacenter, &token)?;
    if !service_id.is_empty() && !check_id.is_empty() {
        return Err(Refused::bad_request("Give either ServiceID or CheckID, not both"));
    }
    let what = quorate_state::Deregistration { node, service_id, check_id };
    let operation = Operation::Deregister(what.clone());
    let outcome = propose(&call, &datacenter, operation, |timers| &timers.catalog_deregister).await?;
    call.server.catalog_log.deregistered(&what, call.peer);
    Ok(outcome)
}

async fn propose(
    call: &Call,
    datacenter: &str,
    operation: Operation,
    timer: fn(&Timers) -> &Timer,
) -> Result<Outcome, Refused> {
    let _timer = timer(&call.server.timers).start();
    done(call.ask_in(datacenter, calls::commit(operation)).await?)?;
    Ok(Outcome::Ready(call.json(&true)))
}

pub(super) async fn datacenters(call: Call) -> Result<Outcome, Refused> {
    let mut reply = call.json(&call.datacenters().await?);
    if call.parameters.has("cached") {
        reply::show_cache(&mut reply, Some(0));
    }
    Ok(Outcome::Ready(reply))
}
