//! Prepared queries.

use quorate_archive::structs::{Wire as _, field};
use quorate_base::msgpack::Value;
use quorate_protocol::{Answer, Body, Caller, Execute, Proposal, Query, Refusal, Reply, calls, done};
use quorate_state::{
    Failover, Operation, PreparedQuery, Refusal as StateRefusal, Selector, parse_id, quote, validate_query,
};
use uuid::Uuid;

use super::results::{self, no_such_query};
use crate::fields::Fields;
use crate::serve::context::{Context, Outcome, Output};
use crate::serve::method::only_fields_of;

pub(super) async fn all(context: &Context, _: &Value<'_>) -> Outcome {
    results::ask(context, Query::AllPrepared).await
}

pub(super) async fn get(context: &Context, arguments: &Value<'_>) -> Outcome {
    let answered = context.ask(Query::Prepared(id(field(arguments, "QueryID"))?)).await?;
    only_query(answered.content())?;
    results::encode(context, answered).await
}

pub(super) async fn explain(context: &Context, arguments: &Value<'_>) -> Outcome {
    let name = field(arguments, "QueryIDOrName").text().into();
    let answered = context.send(calls::explain(name, context.consistency())).await?;
    context.encode(answered, |answer| Ok(Fields::new().with("Query", only_query(answer)?.write()))).await
}

fn only_query(answer: &Answer) -> Result<&PreparedQuery, Refusal> {
    answer.queries()?.first().map(AsRef::as_ref).ok_or_else(no_such_query)
}

pub(super) async fn execute(context: &Context, arguments: &Value<'_>) -> Outcome {
    // Distances count only within the datacenter of the source, which by default is that of the agent.
    let origin = ["Source", "Agent"].map(|name| field(field(arguments, name), "Datacenter").bytes());
    let is_near = origin.into_iter().find(|name| !name.is_empty()) == Some(context.datacenter().as_bytes());
    let execute = if is_near { execution(arguments) } else { execution(arguments).for_remote() };
    results::encode(context, context.send(calls::execute(execute.into(), context.consistency())).await?).await
}

/// Runs the query of a different datacenter that is failing over.
pub(super) async fn execute_remote(context: &Context, arguments: &Value<'_>) -> Outcome {
    let mut query = read(field(arguments, "Query"), Uuid::nil())?;
    let runner = Caller::with_token(&std::mem::take(&mut query.token).exposed).or_else(|| context.caller().clone());
    let call = calls::execute_remotely(query, execution(arguments).for_remote().into(), context.consistency());
    results::encode(context, context.by(runner).send(call).await?).await
}

fn execution(arguments: &Value<'_>) -> Execute {
    let source = field(arguments, "Source");
    Execute {
        name: field(arguments, "QueryIDOrName").text().into(),
        near: field(source, "Node").text().into(),
        agent: field(field(arguments, "Agent"), "Node").text().into(),
        address: field(source, "Ip").text().parse().ok(),
        limit: usize::try_from(field(arguments, "Limit").unsigned()).ok().filter(|limit| *limit > 0),
        only_mesh: field(arguments, "Connect").is_true(),
    }
}

pub(super) async fn apply(context: &Context, arguments: &Value<'_>) -> Outcome {
    let verb = field(arguments, "Op").text();
    let sent = field(arguments, "Query");
    let id = match (&*verb, field(sent, "ID").bytes()) {
        ("create", b"") => context.node().host().random.uuid(),
        ("create", _) => {
            return Err(Refusal::Rejected("ID must be empty when creating a new prepared query".to_owned()));
        }
        _ => id(field(sent, "ID"))?,
    };
    let operation = match &*verb {
        "create" => Operation::QueryCreate(context.node().reads().try_template(read(sent, id)?).await?),
        "update" => Operation::QueryUpdate(context.node().reads().try_template(read(sent, id)?).await?),
        "delete" => Operation::QueryDelete(id),
        other => return Err(Refusal::Rejected(format!("Unknown prepared query operation: {other}"))),
    };
    match context.serve(Body::Propose(Proposal { operation, term: None })).await? {
        Reply::Written(response) => done(response).map(|()| Output::of(id)),
        // A datacenter of Consul chooses the id itself, and answers with the query.
        created => Ok(Output::of(only_query(created.into_answered()?.content())?.id)),
    }
}

fn id(text: &Value<'_>) -> Result<Uuid, Refusal> {
    let malformed =
        || Refusal::Rejected(format!("failed prepared query lookup: {} is not a UUID", quote(text.bytes())));
    parse_id(&text.text()).ok_or_else(malformed)
}

/// The query that was sent, unless it is invalid.
fn read(sent: &Value<'_>, id: Uuid) -> Result<Box<PreparedQuery>, Refusal> {
    only_fields_of::<PreparedQuery>(sent, &[])?;
    only_fields_of::<Selector>(field(sent, "Service"), &[])?;
    only_fields_of::<Failover>(field(field(sent, "Service"), "Failover"), &[])?;
    let query = PreparedQuery { id, ..PreparedQuery::read(sent) };
    let session = field(sent, "Session").text();
    if query.session.is_none() && !session.is_empty() {
        return Err(Refusal::Rejected(format!("raft apply failed: {}", StateRefusal::InvalidSession(session))));
    }
    validate_query(&query)?;
    Ok(Box::new(query))
}
