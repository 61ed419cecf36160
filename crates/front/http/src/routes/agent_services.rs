//! The agent's services: `/v1/agent/services`, `/v1/agent/service/...` and `/v1/agent/maintenance`.

use std::collections::BTreeMap;

use hyper::header::HeaderValue;
use quorate_agent::machine::Services;
use quorate_agent::{Agent, AgentError};
use quorate_api as api;
use quorate_filter::CATALOG_NODE;
use quorate_mesh::parts;
use quorate_protocol::{Access, Resource, bytes_of};
use quorate_state::Service;
use tokio::time::Instant;

use super::filtering::{Filtering, is_long, own_answer, produce};
use crate::call::{Call, DECODE_FAILED};
use crate::content_hash;
use crate::encode;
use crate::go;
use crate::options::Options;
use crate::reply::{self, Outcome, Refused, Reply};
use crate::shared::{Shared, stopping};
use crate::views;

/// The agent that this server speaks for, on behalf of the caller.
pub(super) async fn agent(call: &Call) -> Result<Agent, Refused> {
    let local = call.server.local.as_ref().ok_or_else(|| Refused::internal("this server has no agent"))?;
    Ok(local.agent.for_client(call.peer, call.permissions().await?))
}

impl From<AgentError> for Refused {
    fn from(error: AgentError) -> Self {
        let text = match &error {
            AgentError::UnknownService(id) => format!(
                "Unknown service ID {}. Ensure that the service ID is passed, not the service name.",
                go::quote(id)
            ),
            AgentError::UnknownCheck(id) => {
                format!("Unknown check ID {}. Ensure that the check ID is passed, not the check name.", go::quote(id))
            }
            other => other.to_string(),
        };
        match error {
            AgentError::Definition(_) | AgentError::Protected(_) => Self::bad_request(text),
            AgentError::UnknownService(_) | AgentError::UnknownCheck(_) | AgentError::NoService(_) => {
                Self::not_found(text)
            }
            AgentError::Denied(_) => Self::forbidden(text),
            AgentError::TooMany(_) => Self::overloaded(text),
            AgentError::NotTtl(_)
            | AgentError::RemoteScripts
            | AgentError::Scripts
            | AgentError::NoSidecarPorts
            | AgentError::SidecarPortsUsedUp(..)
            | AgentError::Servers(_)
            | AgentError::NotKept(_) => Self::internal(text),
        }
    }
}

pub(super) async fn list(call: Call) -> Result<Outcome, Refused> {
    let mut filtering = Filtering::of(&call, &CATALOG_NODE, Refused::from).await?;
    let agent = agent(&call).await?;
    let (services, is_filtered) =
        call.server.node.workers().run_if_long(agent.is_long_to_filter(), move || agent.services()).await?;
    let is_long = filtering.may_be_slow || is_long(services.values().map(|entry| bytes_of(&entry.service)));
    own_answer(&call, is_long, is_filtered, move |server, pretty| {
        let mut passing = BTreeMap::new();
        for (id, entry) in &services {
            let service = views::agent_service(&entry.service, server.node.datacenter());
            if filtering.passes(&service)? {
                passing.insert(&**id, service);
            }
        }
        Ok(encode::json(&passing, pretty))
    })
    .await
}

fn service_of<'a>(services: &'a Services, id: &str) -> Option<&'a Service> {
    services.get(id).map(|entry| &entry.service)
}

/// A service with its hash, or a refusal if there is none.
async fn found(call: &Call, services: &Services, id: &str) -> Result<(String, Reply), Refused> {
    let service = service_of(services, id).ok_or_else(|| Refused::not_found(format!("unknown service ID: {id}")))?;
    call.permissions().await?.require(Resource::Service, Access::Read, &service.name)?;
    let service = service.clone();
    let is_long = is_long([bytes_of(&service)]);
    let encode = move |server: &Shared, pretty| {
        let mut service = views::agent_service(&service, server.node.datacenter());
        let hash = content_hash::of_service(&service);
        service.content_hash = (&*hash).into();
        let body = server.large.count(encode::json(&service, pretty).into())?;
        Ok((hash, body))
    };
    let (hash, body) = produce(call, is_long, encode).await?;
    let mut reply = reply::json(body);
    if let Ok(value) = HeaderValue::from_str(&hash) {
        reply.headers_mut().insert(reply::CONTENT_HASH, value);
    }
    Ok((hash, reply))
}

pub(super) async fn one(call: Call) -> Result<Outcome, Refused> {
    let options = Options::of_waiting(&call.parameters)?;
    let agent = agent(&call).await?;
    let id = call.rest_text().into_owned();
    let seen = call.parameters.first("hash").into_owned();
    let mut changes = agent.changes();
    changes.mark_unchanged();
    let mut services = agent.look(|machine| machine.services().clone());
    let (hash, reply) = found(&call, &services, &id).await?;
    if hash != seen {
        return Ok(Outcome::Ready(reply));
    }
    let place = call.server.node.wait_permit(call.peer)?;
    let deadline = Instant::now() + call.server.longest_wait(options.wait);
    Ok(Outcome::Parked(Box::pin(async move {
        let _place = place;
        let mut draining = call.server.draining.subscribe();
        let mut lost =
            call.read_permission_lost(Resource::Service, service_of(&services, &id).map_or("", |it| &it.name));
        loop {
            let ended = tokio::select! {
                _ = &mut lost => true,
                changed = changes.changed() => changed.is_err(),
                () = tokio::time::sleep_until(deadline) => true,
                () = stopping(&mut draining) => true,
            };
            // Compared before it is encoded: this runs for each waiting client whenever any service changes.
            let last = std::mem::replace(&mut services, agent.look(|machine| machine.services().clone()));
            if !ended && service_of(&services, &id) == service_of(&last, &id) {
                continue;
            }
            match found(&call, &services, &id).await {
                Ok((hash, _)) if !ended && hash == seen => {}
                Ok((_, reply)) => return reply,
                Err(refused) => return refused.into_reply(),
            }
        }
    })))
}

pub(super) async fn register(mut call: Call) -> Result<Outcome, Refused> {
    let body: api::ServiceDefinition = call.take_decoded(DECODE_FAILED).await?;
    parts::check_registration(&body).map_err(|problem| Refused::bad_request(format!("{DECODE_FAILED}: {problem}")))?;
    let replace = call.parameters.has("replace-existing-checks");
    agent(&call).await?.register_service(body, replace).await?;
    Ok(Outcome::empty())
}

pub(super) async fn deregister(call: Call) -> Result<Outcome, Refused> {
    deregistered(&call, agent(&call).await?.deregister_service(&call.rest_text()).await)
}

/// The answer to a deregistration. An unknown id is an error only with ACLs, as in every release of Consul, or with
/// `?must-exist`. Otherwise Consul answered 200 up to 1.10, and programs of that time fail on a 404, while newer ones
/// take either answer for "it is gone".
pub(super) fn deregistered(call: &Call, outcome: Result<(), AgentError>) -> Result<Outcome, Refused> {
    let must_exist = call.server.node.acl().config().is_some() || call.parameters.has("must-exist");
    match outcome {
        Err(AgentError::UnknownService(id) | AgentError::UnknownCheck(id)) if !must_exist && !id.is_empty() => {
            tracing::warn!(id, "nothing to deregister: this agent has no service or check with this ID");
        }
        outcome => outcome?,
    }
    Ok(Outcome::empty())
}

/// Whether to enable maintenance mode.
fn enabled(call: &Call) -> Result<bool, Refused> {
    let parameters = &call.parameters;
    if !parameters.has("enable") {
        return Err(Refused::bad_request("Missing value for enable"));
    }
    let value = parameters.first("enable");
    go::parse_bool(&value)
        .ok_or_else(|| Refused::bad_request(format!("Invalid value for enable: {}", go::quote(&*value))))
}

pub(super) async fn maintenance(call: Call) -> Result<Outcome, Refused> {
    let id = call.named("Missing service ID")?;
    let enable = enabled(&call)?;
    let reason = call.parameters.first("reason").into_owned();
    agent(&call).await?.service_maintenance(&id, enable.then_some(&reason)).await?;
    Ok(Outcome::empty())
}

pub(super) async fn node_maintenance(call: Call) -> Result<Outcome, Refused> {
    let enable = enabled(&call)?;
    let reason = call.parameters.first("reason").into_owned();
    agent(&call).await?.node_maintenance(enable.then_some(&reason)).await?;
    Ok(Outcome::empty())
}
