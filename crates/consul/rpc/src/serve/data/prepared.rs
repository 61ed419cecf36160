//! Prepared queries.

use quorate_archive::structs::{Struct as _, Wire as _, field};
use quorate_base::msgpack::Value;
use quorate_protocol::{Answer, Body, Caller, Execute, Proposal, Query, Refusal, Reply, calls, done};
use quorate_state::{
    Failover, Operation, PreparedQuery, Refusal as StateRefusal, Selector, parse_id, quote, validate_query,
};
use uuid::Uuid;

use super::results::{self, no_such_query};
use crate::fields::Fields;
use crate::serve::arguments::{arguments, only_stored};
use crate::serve::context::{Context, Outcome, Output, Source};

arguments! {
    #[derive(Default)]
    pub(super) open struct Execution {
        name: Box<str> = "QueryIDOrName",
        limit: u64 = "Limit",
        only_mesh: bool = "Connect",
        source: Source = "Source",
        agent: Source = "Agent",
    }
}

pub(super) async fn all(context: &Context) -> Outcome {
    results::ask(context, Query::AllPrepared).await
}

pub(super) async fn get(context: &Context, wanted: &Value<'_>) -> Outcome {
    let answered = context.ask(Query::Prepared(id(wanted)?)).await?;
    only_query(answered.content())?;
    results::encode(context, answered).await
}

pub(super) async fn explain(context: &Context, name: Box<str>) -> Outcome {
    let answered = context.send(calls::explain(name, context.consistency())).await?;
    context.encode(answered, |answer| Ok(Fields::new().with("Query", only_query(answer)?.write()))).await
}

fn only_query(answer: &Answer) -> Result<&PreparedQuery, Refusal> {
    answer.queries()?.first().map(AsRef::as_ref).ok_or_else(no_such_query)
}

pub(super) async fn execute(context: &Context, wanted: Execution) -> Outcome {
    // Distances count only within the datacenter of the source, which by default is that of the agent.
    let origin = if wanted.source.datacenter.is_empty() { &wanted.agent } else { &wanted.source };
    let is_near = *origin.datacenter == *context.datacenter();
    let execute = if is_near { execution(wanted) } else { execution(wanted).for_remote() };
    results::encode(context, context.send(calls::execute(execute.into(), context.consistency())).await?).await
}

/// Runs the query of a different datacenter that is failing over.
pub(super) async fn execute_remote(context: &Context, sent: &Value<'_>, limit: u64, only_mesh: bool) -> Outcome {
    let mut query = read(sent, Uuid::nil())?;
    let runner = Caller::with_token(&std::mem::take(&mut query.token).exposed).or_else(|| context.caller().clone());
    let wanted = Execution { limit, only_mesh, ..Execution::default() };
    let call = calls::execute_remotely(query, execution(wanted).for_remote().into(), context.consistency());
    results::encode(context, context.by(runner).send(call).await?).await
}

fn execution(Execution { name, limit, only_mesh, source, agent }: Execution) -> Execute {
    let limit = usize::try_from(limit).ok().filter(|limit| *limit > 0);
    Execute { name, near: source.node, agent: agent.node, address: source.ip.parse().ok(), limit, only_mesh }
}

pub(super) async fn apply(context: &Context, verb: String, sent: &Value<'_>) -> Outcome {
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
    only_stored(sent, PreparedQuery::has, &[])?;
    only_stored(field(sent, "Service"), Selector::has, &[])?;
    only_stored(field(field(sent, "Service"), "Failover"), Failover::has, &[])?;
    let query = PreparedQuery { id, ..PreparedQuery::read(sent) };
    let session = field(sent, "Session").text();
    if query.session.is_none() && !session.is_empty() {
        return Err(Refusal::Rejected(format!("raft apply failed: {}", StateRefusal::InvalidSession(session))));
    }
    validate_query(&query)?;
    Ok(Box::new(query))
}
