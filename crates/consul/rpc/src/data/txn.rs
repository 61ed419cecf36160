//! Transactions.
//!
//! A step that the agent has found invalid is sent as one that must fail in the same phase. So nothing is applied, and
//! the client still gets the errors of its other steps, at the right positions.

use std::sync::Arc;

use quorate_archive::structs::{Wire, field, given, read_key};
use quorate_base::msgpack::Value;
use quorate_protocol::{InvalidRequest, Refusal, Reply, Txn, TxnAnswer};
use quorate_state::{CatalogVerb, Response, TxnError, TxnOperation, TxnResult, ValueShown};
use serde_json::Value as Json;

use super::entries::{self, list};
use super::{keys, registration};
use crate::call::Call;
use crate::error::Error;
use crate::fields::Fields;
use crate::message::QueryMeta;

/// Carries out a client's transaction, or only reads it.
pub(crate) async fn transact(call: &Call, txn: &Txn) -> Result<Reply, Error> {
    send(call, txn).await.map(Reply::Txn)
}

pub(super) async fn apply(call: &Call, steps: &[TxnOperation]) -> Result<Response, Error> {
    let txn = Txn { operations: steps.to_vec(), writes: true, ..Txn::default() };
    Ok(Response::Txn(send(call, &txn).await?.outcome))
}

async fn send(call: &Call, txn: &Txn) -> Result<TxnAnswer, Error> {
    let arguments = Fields::new().with("Ops", steps(call, txn).map_err(Refusal::rejected)?);
    let returned = match txn.writes {
        true => call.write("Txn.Apply", arguments).await?,
        false => call.query("Txn.Read", arguments, txn.consistency, None).await?,
    };
    let mut answer = call.decode(returned, read_answer).await?;
    for error in answer.outcome.as_mut().err().into_iter().flatten() {
        if let Some(own) = txn.incomplete.iter().chain(&txn.unknown_verbs).find(|it| it.operation == error.operation) {
            error.clone_from(own);
        }
    }
    Ok(answer)
}

fn steps(call: &Call, txn: &Txn) -> Result<Vec<Fields>, InvalidRequest> {
    let mut steps = txn.operations.iter().map(|it| step(call, it)).collect::<Result<Vec<_>, _>>()?;
    // A step without a key fails before any step is tried.
    let mut invalid = Vec::from_iter(txn.incomplete.iter().map(|error| (error.operation, "")));
    invalid.extend(txn.unknown_verbs.iter().map(|error| (error.operation, "invalid")));
    invalid.sort_unstable();
    for (position, key) in invalid {
        steps.insert(position.min(steps.len()), key_step(("invalid", Fields::new().with("Key", key))));
    }
    Ok(steps)
}

fn step(call: &Call, operation: &TxnOperation) -> Result<Fields, InvalidRequest> {
    Ok(match operation {
        TxnOperation::Key(operation) => key_step(keys::verb_and_entry(operation)),
        TxnOperation::Node(verb, node) => {
            let mut node = registration::node(call, node)?;
            node["Meta"] = node["NodeMeta"].take();
            Fields::new().with("Node", catalog_step(*verb, "Node", &node))
        }
        TxnOperation::Service(verb, service) => {
            let step = catalog_step(*verb, "Service", &registration::service(call, service)?);
            Fields::new().with("Service", step.with("Node", &service.node))
        }
        TxnOperation::Check(verb, check) => {
            Fields::new().with("Check", catalog_step(*verb, "Check", &registration::check(call, check)?))
        }
    })
}

fn key_step((verb, entry): (&str, Fields)) -> Fields {
    Fields::new().with("KV", Fields::new().with("Verb", verb).with("DirEnt", entry))
}

fn catalog_step(verb: CatalogVerb, kind: &str, entry: &Json) -> Fields {
    let index = match verb {
        CatalogVerb::Cas(index) | CatalogVerb::DeleteCas(index) => index,
        CatalogVerb::Set | CatalogVerb::Get | CatalogVerb::Delete => 0,
    };
    Fields::new().with("Verb", verb.word()).with(kind, Fields::new().with_all(entry).with("ModifyIndex", index))
}

fn read_answer(result: &Value<'_>) -> Result<TxnAnswer, Error> {
    let error = |it| TxnError { operation: field(it, "OpIndex").unsigned() as usize, reason: field(it, "What").text() };
    let errors = Vec::from_iter(list(result, "Errors").map(error));
    let outcome =
        if errors.is_empty() { Ok(list(result, "Results").filter_map(read_result).collect()) } else { Err(errors) };
    let meta = QueryMeta::of(result);
    let was_read = field(result, "Index").unsigned() > 0 || meta.freshness.known_leader;
    Ok(TxnAnswer { outcome, freshness: was_read.then_some(meta.freshness), is_filtered: meta.is_filtered_by_acls })
}

fn read_result(result: &Value<'_>) -> Option<TxnResult> {
    // Consul has already left out the values that were not asked for.
    let key = given(result, "KV").map(read_key).map(|(key, it)| TxnResult::Key(key, Arc::new(it), ValueShown::Yes));
    key.or_else(|| given(result, "Node").map(|it| TxnResult::Node(entries::node(it))))
        .or_else(|| given(result, "Service").map(|it| TxnResult::Service(Arc::new(Wire::read(it)))))
        .or_else(|| given(result, "Check").map(|it| TxnResult::Check(entries::check(it))))
}
