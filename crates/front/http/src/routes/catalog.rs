//! Nodes and services: `/v1/catalog/`.

use quorate_api as api;
use quorate_protocol::{FilterText, Query, Refusal, calls, done};
use quorate_state::{Operation, Reach};

use super::narrowing::{self, Instances};
use super::{Action, registration};
use crate::ask::Ask;
use crate::call::Call;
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
    let query = Query::Services { meta: narrowing::node_meta(call)?, filter: narrowing::service_filter(call)? };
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
    let _timer = call.server.timers.catalog_register.start();
    done(call.ask_in(&datacenter, calls::commit(operation)).await?)?;
    if let Some(line) = line {
        call.server.catalog_log.registered(&line, call.peer);
    }
    Ok(Outcome::Ready(call.json(&true)))
}

pub(super) async fn deregister(mut call: Call) -> Result<Outcome, Refused> {
    let body: api::Deregistration = registration::decode(&mut call, Ok).await?;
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
