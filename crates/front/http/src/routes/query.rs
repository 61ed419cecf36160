//! Prepared queries: `/v1/query`.

use std::net::IpAddr;

use quorate_api::query as api;
use quorate_protocol::{self as protocol, Body, Execute, Query, Reply, calls, done};
use quorate_state::{Operation, PreparedQuery, Refusal, SessionId, parse_id, validate_query};
use uuid::Uuid;

use crate::ask::{self, Ask};
use crate::call::{Call, DECODE_FAILED};
use crate::render::Form;
use crate::reply::{Outcome, Refused};
use crate::{go, prepared};

pub(super) fn ask_list(call: &Call) -> Result<Ask, Refused> {
    Ok(Ask { query: Query::AllPrepared, options: call.options()?, form: Form::Queries })
}

pub(super) fn ask_one(call: &Call) -> Result<Ask, Refused> {
    let options = call.options()?;
    Ok(Ask { query: Query::Prepared(id(call)?), options, form: Form::Query })
}

pub(super) async fn create(mut call: Call) -> Result<Outcome, Refused> {
    let sent: api::PreparedQuery = call.take_decoded(DECODE_FAILED).await?;
    if !sent.id.is_empty() {
        return Err(Refused::internal("ID must be empty when creating a new prepared query"));
    }
    let id = call.server.node.host().random.uuid();
    let operation = Operation::QueryCreate(checked(&call, sent, id).await?);
    call.server.requests.increment();
    let (body, reader) = calls::commit(operation).split();
    let id = match call.serve(body).await.reply().await? {
        // Consul's servers choose the id themselves.
        Reply::Answered(answered) => match answered.content().queries()? {
            [query] => query.id,
            _ => return Err(protocol::Refusal::wrong_reply().into()),
        },
        reply => done(reader.read(reply)?).map(|()| id)?,
    };
    Ok(Outcome::Ready(call.json(&api::Created { id: id.to_string() })))
}

pub(super) async fn update(mut call: Call) -> Result<Outcome, Refused> {
    let sent: api::PreparedQuery = call.take_decoded_or_default(DECODE_FAILED).await?;
    let id = id(&call)?;
    if !sent.id.is_empty() && parse_id(&sent.id) != Some(id) {
        return Err(Refused::bad_request("Query ID in URL and payload do not match"));
    }
    write(&call, Operation::QueryUpdate(checked(&call, sent, id).await?)).await?;
    Ok(Outcome::empty())
}

pub(super) async fn delete(call: Call) -> Result<Outcome, Refused> {
    write(&call, Operation::QueryDelete(id(&call)?)).await?;
    Ok(Outcome::empty())
}

async fn write(call: &Call, operation: Operation) -> Result<(), Refused> {
    call.server.requests.increment();
    Ok(done(super::propose(call, operation).await?)?)
}

/// The query that a client sent, unless it is invalid.
async fn checked(call: &Call, sent: api::PreparedQuery, id: Uuid) -> Result<Box<PreparedQuery>, Refused> {
    let session = parse_id(&sent.session).and_then(SessionId::new);
    if session.is_none() && !sent.session.is_empty() {
        return Err(Refused::internal(format!("raft apply failed: {}", Refusal::InvalidSession(sent.session))));
    }
    let query = Box::new(prepared::stored(sent, id, session));
    validate_query(&query).map_err(Refused::internal)?;
    Ok(call.server.node.reads().try_template(query).await?)
}

pub(super) async fn explain(call: Call) -> Result<Outcome, Refused> {
    let options = call.options()?;
    let body = Body::Explain(name(&call), options.consistency);
    Ok(ask::answer_now(call, body, options, Form::Explained).await)
}

pub(super) async fn execute(call: Call) -> Result<Outcome, Refused> {
    let options = call.options()?;
    let execute = Execute {
        name: name(&call),
        near: call.parameters.first("near").into(),
        agent: (&*call.server.settings.node_name).into(),
        address: forwarded_for(&call).or(call.peer),
        limit: limit(&call)?,
        only_mesh: call.parameters.has("connect"),
    };
    Ok(ask::answer_now(call, Body::Execute(Box::new(execute), options.consistency), options, Form::Executed).await)
}

/// The id that the path ends with.
fn id(call: &Call) -> Result<Uuid, Refused> {
    let text = call.rest_text();
    let malformed = || format!("failed prepared query lookup: {} is not a UUID", go::quote(&*text));
    parse_id(&text).ok_or_else(|| Refused::internal(malformed()))
}

/// The name or id before the last part of the path.
fn name(call: &Call) -> Box<str> {
    call.rest_text().rsplit_once('/').map_or("", |(name, _)| name).into()
}

/// The most instances that the client wants. A number below 1 means all.
fn limit(call: &Call) -> Result<Option<usize>, Refused> {
    let number = match &*call.parameters.first("limit") {
        "" => 0,
        text => go::parse_signed(text).map_err(|error| Refused::internal(format!("Bad limit: {error}")))?,
    };
    Ok(usize::try_from(number).ok().filter(|limit| *limit > 0))
}

/// The client that a proxy asks for. Anybody can claim that, but it decides only the order of the answer.
fn forwarded_for(call: &Call) -> Option<IpAddr> {
    call.head.headers.get("x-forwarded-for")?.to_str().ok()?.split(',').next()?.trim().parse().ok()
}
