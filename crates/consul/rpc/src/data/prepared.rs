//! Prepared queries. The servers fill in templates, sort and fail over.

use std::sync::Arc;

use quorate_archive::structs::{Wire as _, field, read_query};
use quorate_base::msgpack::Value;
use quorate_protocol::{Answer, Answered, Ask, Consistency, Execute, Execution, Freshness, Indexed, Refusal, Reply};
use quorate_state::{Failover, PreparedQuery, Response, parse_id};
use serde_json::{Value as Json, json};
use uuid::Uuid;

use super::entries::{instance, list};
use super::read::{Read, source};
use super::releases;
use crate::call::Call;
use crate::error::Error;
use crate::fields::Fields;

pub(super) fn all() -> Read {
    Read::new("PreparedQuery.List", |result| queries(field(result, "Queries").items()))
}

pub(super) async fn get(call: &Call, id: Uuid, ask: &Ask) -> Result<Answered, Error> {
    let read = Read::new("PreparedQuery.Get", |result| queries(field(result, "Queries").items())).with("QueryID", id);
    or_missing(read.ask(call, ask).await, Answer::Queries(Vec::new()))
}

/// Finds the query for a name or id.
pub(crate) async fn explain(call: &Call, name: &str, consistency: Consistency) -> Result<Reply, Error> {
    let read = Read::new("PreparedQuery.Explain", |result| queries(std::slice::from_ref(field(result, "Query"))))
        .with("QueryIDOrName", name)
        .with("Agent", source(call.local_datacenter(), call.node_name()));
    or_missing(read.send(call, consistency, None).await, Answer::Queries(Vec::new())).map(Reply::Answered)
}

/// Runs a query.
pub(crate) async fn execute(call: &Call, execute: &Execute, consistency: Consistency) -> Result<Reply, Error> {
    let Execute { name, near, agent, address, limit, only_mesh } = execute;
    let address = address.map(|address| address.to_canonical().to_string());
    let read = Read::new("PreparedQuery.Execute", |result| Ok(Answer::Execution(Some(Arc::new(execution(result))))))
        .with("QueryIDOrName", &**name)
        .with("Limit", limit)
        .with("Connect", only_mesh)
        .with("Source", source(call.datacenter(), near).with("Ip", address))
        .with("Agent", source(call.local_datacenter(), agent));
    or_missing(read.send(call, consistency, None).await, Answer::Execution(None)).map(Reply::Answered)
}

/// Runs a query that has failed over from a different datacenter.
pub(crate) async fn execute_remote(
    call: &Call,
    query: &PreparedQuery,
    execute: &Execute,
    consistency: Consistency,
) -> Result<Reply, Error> {
    let mut query = query.clone();
    // It fails over no further, and older releases lack some of these fields.
    query.selector.failover = Failover::default();
    let read = Read::new("PreparedQuery.ExecuteRemote", |it| Ok(Answer::Execution(Some(Arc::new(execution(it))))))
        .with("Query", checked(call, &query)?)
        .with("Limit", execute.limit)
        .with("Connect", execute.only_mesh);
    read.send(call, consistency, None).await.map(Reply::Answered)
}

fn execution(result: &Value<'_>) -> Execution {
    let failovers = field(result, "Failovers").unsigned() as usize;
    Execution {
        service: field(result, "Service").text(),
        peer: field(result, "PeerName").text(),
        dns_ttl: field(field(result, "DNS"), "TTL").text(),
        instances: list(result, "Nodes").map(instance).collect(),
        datacenter: Some(field(result, "Datacenter").text()).filter(|name| failovers > 0 && !name.is_empty()),
        failovers,
    }
}

fn queries(values: &[Value<'_>]) -> Result<Answer, Error> {
    let queries: Option<_> = values.iter().map(|it| read_query(it).map(Arc::new)).collect();
    queries.map(Answer::Queries).ok_or_else(invalid_id)
}

fn invalid_id() -> Error {
    Error::malformed("a prepared query's id is not a UUID")
}

/// For Consul a missing query is an error, and for us an answer.
fn or_missing(answered: Result<Answered, Error>, missing: Answer) -> Result<Answered, Error> {
    match answered {
        Err(error) if error.says("Query not found") => Ok(without_index(missing)),
        answered => answered,
    }
}

fn without_index(answer: Answer) -> Answered {
    Answered::new(Arc::new(Indexed::new(1, answer)), Freshness::LEADER)
}

/// Consul chooses the id, so the reply is the new query.
pub(super) async fn create(call: &Call, query: &PreparedQuery) -> Result<Reply, Error> {
    let mut entry = checked(call, query)?;
    entry["ID"].take();
    let id = apply(call, "create", entry).await?;
    Ok(Reply::Answered(without_index(Answer::Queries(vec![Arc::new(PreparedQuery { id, ..query.clone() })]))))
}

pub(super) async fn update(call: &Call, query: &PreparedQuery) -> Result<Response, Error> {
    apply(call, "update", checked(call, query)?).await.map(|_| Response::Done)
}

pub(super) async fn delete(call: &Call, id: Uuid) -> Result<Response, Error> {
    apply(call, "delete", json!({"ID": id.to_string()})).await.map(|_| Response::Done)
}

fn checked(call: &Call, query: &PreparedQuery) -> Result<Json, Refusal> {
    releases::checked(&releases::QUERY, query.write(), call.version()).map_err(Refusal::rejected)
}

async fn apply(call: &Call, verb: &str, query: Json) -> Result<Uuid, Error> {
    let returned = call.write("PreparedQuery.Apply", Fields::new().with("Op", verb).with("Query", query)).await?;
    parse_id(&returned.value()?.text()).ok_or_else(invalid_id)
}
