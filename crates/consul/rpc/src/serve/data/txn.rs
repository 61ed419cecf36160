//! Transactions.

use quorate_archive::structs::{Struct as _, Wire as _, field, given};
use quorate_base::msgpack::Value;
use quorate_protocol::{Freshness, InvalidStep, Refusal, Txn, TxnAnswer, calls, validate};
use quorate_state::{CatalogVerb, Node, Service, TxnError, TxnOperation, TxnResult};

use super::results::{self, list};
use super::{keys, registration};
use crate::fields::Fields;
use crate::serve::arguments::{argument, only_fields, only_stored, refuse_many};
use crate::serve::context::{Context, Outcome, Output, query_meta};
use crate::serve::entries;

/// No agent of Consul sends more than 128. One of ours may be set to more, and reach us through Consul's servers.
const STEPS_MAX: usize = 4_096;

type Step = Result<TxnOperation, InvalidStep>;

pub(super) async fn apply(context: &Context, steps: &[Value<'_>]) -> Outcome {
    transact(context, transaction(steps)?).await
}

pub(super) async fn read(context: &Context, steps: &[Value<'_>]) -> Outcome {
    let txn = transaction(steps)?;
    // Agents repeat this call whenever its answer is lost.
    if txn.writes {
        return Err(Refusal::Rejected("Txn.Read can't write; use Txn.Apply".to_owned()));
    }
    transact(context, Txn { consistency: context.consistency(), ..txn }).await
}

async fn transact(context: &Context, txn: Txn) -> Outcome {
    let node = context.node();
    let datacenter = context.datacenter().to_owned();
    let writes = txn.writes;
    let answer = context.send(calls::txn(txn)).await?;
    let is_long = answer.is_long();
    let _waiting = node.workers().account().count(size_of_val(answer.results()));
    let encode = move || Output::from(response(&answer, &datacenter));
    match is_long && writes {
        // A refusal would look as if the write had not taken place.
        true => node.workers().run_always(encode).await.ok_or_else(Refusal::stopping),
        false => node.workers().run_if_long(is_long, encode).await,
    }
}

fn transaction(steps: &[Value<'_>]) -> Result<Txn, Refusal> {
    const FAMILIES: [&str; 4] = ["KV", "Node", "Service", "Check"];
    let mut txn = Txn::default();
    refuse_many("operations", steps.len(), STEPS_MAX)?;
    for wanted in steps {
        let first = FAMILIES.into_iter().find_map(|family| Some((family, given(wanted, family)?)));
        let (family, part) = first.ok_or_else(|| Refusal::Rejected("no operation specified".to_owned()))?;
        only_fields(wanted, &[family])?;
        let verb = field(part, "Verb").text();
        let step = step(family, &verb, part)?;
        txn.writes |= match &step {
            Ok(TxnOperation::Key(operation)) => operation.verb.writes(),
            _ => family != "KV" && verb != "get",
        };
        txn.push(step);
    }
    Ok(txn)
}

fn step(family: &str, verb: &str, wanted: &Value<'_>) -> Result<Step, Refusal> {
    let name = if family == "KV" { "DirEnt" } else { family };
    only_fields(wanted, &["Verb", "Node", name])?;
    let entry = field(wanted, name);
    let catalog_verb = || validate::catalog_verb(family, verb, field(entry, "ModifyIndex").unsigned());
    Ok(match family {
        "KV" => keys::operation(verb, argument(wanted, name)?).map(TxnOperation::Key),
        "Node" => {
            only_stored(entry, Node::has, &["Datacenter"])?;
            validate::node_step(verb, Node::read(entry))
        }
        "Service" => {
            let service = registration::service(&field(wanted, "Node").text(), entry)?;
            catalog_verb().and_then(|verb| service_step(verb, service))
        }
        _ => {
            let check = registration::check(entry)?;
            catalog_verb().map(|verb| TxnOperation::Check(verb, Box::new(check)))
        }
    })
}

fn service_step(verb: CatalogVerb, service: Service) -> Step {
    if matches!(verb, CatalogVerb::Set | CatalogVerb::Cas(_)) {
        validate::service(&service).map_err(|error| InvalidStep::Incomplete(error.0))?;
    }
    Ok(TxnOperation::Service(verb, Box::new(service)))
}

fn response(TxnAnswer { outcome, freshness, is_filtered }: &TxnAnswer, datacenter: &str) -> Fields {
    let error = |error: &TxnError| Fields::new().with("OpIndex", error.operation).with("What", &error.reason);
    let meta = query_meta(freshness.is_some().into(), freshness.unwrap_or(Freshness::UNKNOWN), *is_filtered);
    match outcome {
        Ok(results) => meta.with("Results", Vec::from_iter(results.iter().map(|it| result(it, datacenter)))),
        Err(errors) => meta.with("Errors", list(errors, error)),
    }
}

fn result(result: &TxnResult, datacenter: &str) -> Fields {
    match result {
        TxnResult::Key(key, entry, shown) => Fields::new().with("KV", results::key(key, entry, *shown)),
        TxnResult::Node(node) => Fields::new().with("Node", entries::node(node, datacenter)),
        TxnResult::Service(service) => Fields::new().with("Service", entries::service(service)),
        TxnResult::Check(check) => Fields::new().with("Check", entries::check(check)),
    }
}
