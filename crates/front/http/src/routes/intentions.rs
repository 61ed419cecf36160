//! `connect/intentions`: single intentions, by id or by their two ends.

use quorate_mesh::{ConfigQuery, ConfigRequest, Intention, IntentionId};
use quorate_protocol::Configured;
use serde_json::{Value, json};

use super::Action;
use super::config::{is_done, query, write};
use crate::ask::Ask;
use crate::call::{Call, DECODE_FAILED};
use crate::config_form::ConfigForm;
use crate::go::quote;
use crate::reply::{self, Outcome, Refused};

pub(super) const GET: Action = Action::Ask(|call| get(call, by_id(call)?));
pub(super) const DELETE: Action = Action::Do(|call| Box::pin(delete(call, by_id)));
pub(super) const GET_EXACT: Action = Action::Ask(|call| get(call, by_ends(call)?));
pub(super) const DELETE_EXACT: Action = Action::Do(|call| Box::pin(delete(call, by_ends)));

/// What precedes the name of a peer.
const PEER: &str = "peer:";

pub(super) fn list(call: &Call) -> Result<Ask, Refused> {
    query(call, ConfigQuery::Intentions { filter: call.parameters.first("filter").into() }, ConfigForm::Intentions)
}

fn get(call: &Call, id: IntentionId) -> Result<Ask, Refused> {
    query(call, ConfigQuery::Intention(id), ConfigForm::Intention)
}

pub(super) fn matching(call: &Call) -> Result<Ask, Refused> {
    let by_source = required(call, "by")? == "source";
    let names: Vec<String> = call.parameters.all("name").map(Into::into).collect();
    if names.is_empty() {
        return Err(not_set("name"));
    }
    for name in &names {
        service("name", name)?;
    }
    query(call, ConfigQuery::Match { by_source, names }, ConfigForm::Derived)
}

pub(super) async fn check(call: Call) -> Result<Outcome, Refused> {
    let query = ConfigQuery::Check { source: end(&call, "source")?, destination: end(&call, "destination")? };
    if let Some(other) = call.parameters.all("source-type").find(|it| it != "consul") {
        return Err(Refused::internal(format!("unsupported SourceType: {}", quote(&*other))));
    }
    let answered = call.read(query.into()).await?;
    let json = answered.content().json()?;
    Ok(Outcome::Ready(reply::json(ConfigForm::Derived.render(json, &[], call.pretty())?)))
}

pub(super) async fn create(mut call: Call) -> Result<Outcome, Refused> {
    let intention = take_intention(&mut call, None).await?;
    write(&call, ConfigRequest::CreateIntention(intention.to_json()), id_of).await
}

pub(super) async fn update(mut call: Call) -> Result<Outcome, Refused> {
    let intention = take_intention(&mut call, None).await?.to_json();
    write(&call, ConfigRequest::UpdateIntention { id: id(&call)?, intention }, id_of).await
}

pub(super) async fn upsert(mut call: Call) -> Result<Outcome, Refused> {
    let source = end(&call, "source")?;
    let destination = end(&call, "destination")?;
    let intention = take_intention(&mut call, Some((source, destination))).await?;
    write(&call, ConfigRequest::UpsertIntention(intention.to_json()), is_done).await
}

async fn delete(call: Call, which: fn(&Call) -> Result<IntentionId, Refused>) -> Result<Outcome, Refused> {
    write(&call, ConfigRequest::DeleteIntention(which(&call)?), is_done).await
}

fn id_of(done: &Configured) -> Value {
    json!({"ID": done.id})
}

/// `ends` are a source and a destination that replace those in the body.
async fn take_intention(call: &mut Call, ends: Option<(String, String)>) -> Result<Intention, Refused> {
    let body = call.take_json_body().await?;
    let decode = move |body: &[u8]| {
        let decoded = Intention::from_json(body);
        let mut intention = decoded.map_err(|error| Refused::bad_request(format!("{DECODE_FAILED}: {error}")))?;
        if let Some((source, destination)) = ends {
            let agrees = |in_body: &str, in_query: &str| in_body.is_empty() || in_body.eq_ignore_ascii_case(in_query);
            if !agrees(&intention.source_name, &source) || !agrees(&intention.destination_name, &destination) {
                return Err(Refused::bad_request("The source or the destination in URL and payload do not match"));
            }
            intention = intention.between(&source, &destination);
        }
        intention.check_values().map_err(|error| Refused::bad_request(error.to_string()))?;
        Ok(intention)
    };
    let intention = call.server.decode(body, decode).await?;
    intention.check_namespaces().map_err(Refused::bad_request)?;
    Ok(intention)
}

fn id(call: &Call) -> Result<String, Refused> {
    match call.rest_text() {
        id if id.len() == uuid::fmt::Hyphenated::LENGTH => Ok(id.into()),
        _ => Err(Refused::bad_request("failed config entry lookup: index error: UUID must be 36 characters")),
    }
}

fn by_id(call: &Call) -> Result<IntentionId, Refused> {
    id(call).map(IntentionId::Legacy)
}

fn by_ends(call: &Call) -> Result<IntentionId, Refused> {
    let given = required(call, "source")?;
    let source = match given.split_once('/') {
        Some((peer, rest)) if peer.starts_with(PEER) => format!("{peer}/{}", service("source", rest)?),
        _ => service("source", &given)?,
    };
    Ok(IntentionId::Exact { source, destination: end(call, "destination")? })
}

fn end(call: &Call, parameter: &str) -> Result<String, Refused> {
    service(parameter, &required(call, parameter)?)
}

/// The name in `[[PARTITION/]NAMESPACE/]NAME`.
fn service(parameter: &str, text: &str) -> Result<String, Refused> {
    let (places, name) = text.rsplit_once('/').unwrap_or(("", text));
    // All services of all namespaces are those of the only one.
    let places = if text == "*/*" { "" } else { places };
    let problem = if text.starts_with(PEER) {
        "cannot specify a peer here"
    } else if places.split('/').count() > 2 {
        "input can contain at most two '/'"
    } else if places.split('/').any(|place| !place.is_empty() && !place.eq_ignore_ascii_case("default")) {
        "Namespaces is a Consul Enterprise feature"
    } else {
        return Ok(name.into());
    };
    Err(Refused::internal(format!("{parameter} {} is invalid: {problem}", quote(text))))
}

/// A parameter that must be given.
fn required(call: &Call, name: &str) -> Result<String, Refused> {
    let value = call.parameters.first(name);
    if value.is_empty() { Err(not_set(name)) } else { Ok(value.into()) }
}

fn not_set(name: &str) -> Refused {
    Refused::internal(format!("required query parameter '{name}' not set"))
}
