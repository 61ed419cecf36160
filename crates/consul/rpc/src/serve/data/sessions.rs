//! Sessions.

use quorate_archive::structs::{Struct as _, Wire as _, field, read_session};
use quorate_base::msgpack::Value;
use quorate_protocol::{Query, Refusal, calls, done, unexpected, validate};
use quorate_state::{Operation, Response, Session, SessionId, SessionReference, quote};

use super::results::{self, list};
use crate::fields::Fields;
use crate::serve::arguments::{argument, only_stored, required, with_field};
use crate::serve::context::{Context, Outcome, Output};

pub(super) async fn get(context: &Context, newer: String, older: String) -> Outcome {
    results::ask(context, Query::Session(id(newer, older))).await
}

pub(super) async fn on_node(context: &Context, node: Box<str>) -> Outcome {
    results::ask(context, Query::NodeSessions(node)).await
}

pub(super) async fn all(context: &Context) -> Outcome {
    results::ask(context, Query::Sessions).await
}

pub(super) async fn renew(context: &Context, newer: String, older: String) -> Outcome {
    let Some(id) = id(newer, older) else { return results::ask(&context.without_wait(), Query::Session(None)).await };
    let session = context.send(calls::renew_session(id)).await?;
    Ok(Fields::new().with("Sessions", list(session.as_slice(), |it| it.write())).into())
}

/// `None` if no session can have that id. `Session` is the older name of the field.
fn id(newer: String, older: String) -> Option<SessionId> {
    SessionReference(if newer.is_empty() { older } else { newer }).id()
}

pub(super) async fn apply(context: &Context, verb: &[u8], session: &Value<'_>) -> Outcome {
    only_stored(session, Session::has, &[])?;
    match verb {
        b"create" => create(context, session).await,
        b"destroy" => destroy(context, session).await,
        other => Err(Refusal::Rejected(format!("Invalid session operation {}", quote(other)))),
    }
}

async fn create(context: &Context, wanted: &Value<'_>) -> Outcome {
    required(argument(wanted, "Node")?, "Node")?;
    validate::session_behavior(&field(wanted, "Behavior").text())?;
    // Consul's servers enforce their own bounds.
    let bounds = (!context.node().is_served_by_consul(context.datacenter())).then(|| context.settings().session_ttls);
    validate::session_ttl(&field(wanted, "TTL").text(), bounds)?;
    // Agents leave it to the servers to choose an id.
    let id = context.node().host().random.uuid().to_string();
    let session = read_session(&with_field(wanted, "ID", Value::Bytes(id.as_bytes())));
    let session = session.ok_or_else(|| Refusal::Rejected("the session can't be read".to_owned()))?;
    match context.propose(Operation::SessionCreate(session)).await? {
        Response::Session(id) => Ok(Output::of(id.get())),
        Response::Refused(refusal) => Err(Refusal::Rejected(format!("apply failed: {refusal}"))),
        other => Err(unexpected(&other)),
    }
}

async fn destroy(context: &Context, session: &Value<'_>) -> Outcome {
    match SessionReference(required(argument(session, "ID")?, "ID")?.into()).id() {
        Some(id) => done(context.propose(Operation::SessionDestroy(id)).await?)?,
        // That is no error, unless the token or the datacenter is unknown.
        None => drop(context.ask(Query::Session(None)).await?),
    }
    Ok(Output::of(""))
}
