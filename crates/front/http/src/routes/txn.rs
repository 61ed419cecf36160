//! Transactions: `/v1/txn`.

pub(super) mod unused;

use std::cell::OnceCell;
use std::time::Duration;

use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::HeaderValue;
use quorate_api as api;
use quorate_protocol::{Freshness, InvalidStep, Txn, TxnAnswer, calls, validate};
use quorate_state::{CatalogVerb, Check, KeyOperation, KeyValue, KeyVerb, TxnError, TxnOperation, TxnResult};
use serde::Serialize;
use serde_json::Value;

use super::{dry_run, registration};
use crate::call::{Call, without_namespace};
use crate::encode;
use crate::go::quote;
use crate::reply::{self, Outcome, Refused, Reply};
use crate::settings::Limits;
use crate::views;

pub(super) async fn put(mut call: Call) -> Result<Outcome, Refused> {
    let body = take_body(&mut call).await?;
    let limits = call.server.in_force().terms.limits;
    let datacenter = call.remote_datacenter().unwrap_or_else(|| call.server.node.datacenter().into());
    let mut txn = call.server.decode(body, move |body| decode(body, &datacenter, &limits)).await?;
    if !call.server.node.uses_consul_servers() {
        forget_service_names(&mut txn);
    }
    let consistency = call.options()?.consistency;
    if call.parameters.has("dry-run") {
        return dry_run::answer(&call, txn, StatusCode::CONFLICT).await;
    }
    let reads_only = !txn.writes;
    if reads_only {
        txn.consistency = consistency;
    }
    let server = call.server.clone();
    let timers = &server.timers;
    let _timer = if reads_only { timers.txn_read.start() } else { timers.txn_apply.start() };
    let answer = call.ask(calls::txn(txn)).await?;
    send(&mut call, answer, reads_only).await
}

/// Consul's servers authorize a check by the name that the client gives for its service. Ours look that name up.
fn forget_service_names(txn: &mut Txn) {
    for operation in &mut txn.operations {
        if let TxnOperation::Check(_, check) = operation {
            check.service_name.clear();
        }
    }
}

fn decode(body: &[u8], datacenter: &str, limits: &Limits) -> Result<Txn, Refused> {
    let api::TxnOperations(wanted) = without_namespace(body, "Failed to parse body")?;
    let most = limits.txn_operations_max;
    if wanted.len() > most {
        let text = format!("Transaction contains too many operations ({} > {most})", wanted.len());
        return Err(Refused::too_large(text));
    }
    // A field that is left out is decoded like an empty one.
    let parsed = OnceCell::new();
    for (index, operation) in wanted.iter().enumerate() {
        let refuse = |unused| Refused::bad_request(format!("Operation {index} of the transaction: {unused}"));
        unused::check(operation, datacenter).map_err(refuse)?;
        if operation.kv.as_ref().is_some_and(|kv| kv.verb == "delete-tree" && kv.key.is_empty()) {
            let parsed = parsed.get_or_init(|| quorate_json::value(body).unwrap_or_default());
            if !field(field(&parsed[index], "KV"), "Key").is_string() {
                let text =
                    format!(r#"Operation {index} of the transaction has no Key; to delete all keys, give "Key": """#);
                return Err(Refused::bad_request(text));
            }
        }
    }
    convert(wanted, limits)
}

/// A field of an object, whatever its case.
fn field<'a>(object: &'a Value, name: &str) -> &'a Value {
    let found = object.as_object().into_iter().flatten().find(|(key, _)| key.eq_ignore_ascii_case(name));
    found.map_or(&Value::Null, |(_, value)| value)
}

/// Encodes the answer, on a different thread if it may be long.
async fn send(call: &mut Call, answer: TxnAnswer, reads_only: bool) -> Result<Outcome, Refused> {
    let is_long = answer.is_long();
    // The results count while they wait for a permit.
    let _waiting = call.server.node.workers().account().count(size_of_val(answer.results()));
    if is_long {
        // The body is gone. Its place goes to the answer, in which values are in base64. That of a write may exceed
        // its client's share, but not the total.
        call.held = call.server.node.workers().account().open(call.peer.filter(|_| reads_only));
        let bytes = answer.bytes() / 3 * 4;
        if reads_only { call.held.add(bytes)? } else { wait_for_room(call, bytes).await? }
    }
    let server = call.server.clone();
    let remote = call.remote_datacenter();
    let pretty = call.pretty();
    let encode = move || {
        let mut reply =
            encode_answer(&answer, remote.as_deref().unwrap_or(server.node.datacenter()), pretty, reads_only);
        if let reply::Body::Whole(body) = reply.body_mut() {
            *body = server.large.count_written(std::mem::take(body));
        }
        reply
    };
    let node = &call.server.node;
    Ok(Outcome::Ready(match (is_long, reads_only) {
        (false, _) => encode(),
        (true, true) => node.workers().run(encode).await?,
        // The result of a write is always reported: a refusal would look as if it had not taken place.
        (true, false) => {
            node.workers().run_always(encode).await.ok_or_else(|| Refused::internal("the server is stopping"))?
        }
    }))
}

/// A 429 would look as if the write had not taken place. So its results wait until earlier answers are read or have
/// timed out.
async fn wait_for_room(call: &mut Call, bytes: usize) -> Result<(), Refused> {
    const LOOK: Duration = Duration::from_millis(50);
    let started = tokio::time::Instant::now();
    while call.held.add(bytes).is_err() {
        if started.elapsed() > call.server.settings.stall_timeout {
            return Err(Refused::internal("the transaction was carried out, but there is no memory for its results"));
        }
        tokio::time::sleep(LOOK).await;
    }
    Ok(())
}

fn encode_answer(answer: &TxnAnswer, datacenter: &str, pretty: bool, reads_only: bool) -> Reply {
    let TxnAnswer { outcome, freshness, is_filtered } = answer;
    if !reads_only {
        return reply(encode::json(&response(outcome, datacenter), pretty), outcome.is_err());
    }
    // If it was refused before anything was read, the answer says nothing about freshness, as in Consul.
    let shown = freshness.unwrap_or(Freshness::UNKNOWN);
    let body = api::TxnReadResponse {
        response: response(outcome, datacenter),
        index: u64::from(freshness.is_some()),
        last_contact: shown.last_contact_ms.saturating_mul(1_000_000),
        known_leader: shown.known_leader,
        results_filtered_by_acls: *is_filtered,
        ..Default::default()
    };
    let mut reply = reply(encode::json(&body, pretty), outcome.is_err());
    reply.headers_mut().insert(reply::KNOWN_LEADER, reply::truth(shown.known_leader));
    reply.headers_mut().insert(reply::LAST_CONTACT, HeaderValue::from(shown.last_contact_ms));
    reply::show_filtered(&mut reply, *is_filtered);
    reply
}

fn reply(body: Vec<u8>, failed: bool) -> Reply {
    let mut reply = reply::json(body);
    if failed {
        *reply.status_mut() = StatusCode::CONFLICT;
    }
    reply
}

async fn take_body(call: &mut Call) -> Result<Bytes, Refused> {
    let limits = call.server.in_force().terms.limits;
    let bytes_max = limits.txn_body_bytes_max.max(limits.kv_value_bytes_max);
    call.take_body(bytes_max, Some("txn_max_req_len")).await
}

fn convert(wanted: Vec<api::TxnOperation>, limits: &Limits) -> Result<Txn, Refused> {
    let mut converted = Txn::default();
    // An empty operation is skipped and not numbered.
    for wanted in wanted {
        let (operation, writes) = if let Some(kv) = wanted.kv {
            let most = limits.kv_value_bytes_max;
            let length = kv.value.as_ref().map_or(0, |value| value.0.len());
            if length > most {
                let key = quote(&kv.key);
                return Err(Refused::too_large(format!("Value for key {key} is too large ({length} > {most} bytes)")));
            }
            let verb = key_verb(&kv);
            let writes = verb.as_ref().is_ok_and(KeyVerb::writes);
            let operation = verb.map(|verb| TxnOperation::Key(KeyOperation { key: (&*kv.key).into(), verb }));
            (operation, writes)
        } else if let Some(node) = wanted.node {
            let writes = node.verb != "get";
            (validate::node_step(verb_at(&node.verb, node.node.modify_index), registration::node(node.node)), writes)
        } else if let Some(service) = wanted.service {
            let writes = service.verb != "get";
            (service_operation(service), writes)
        } else if let Some(check) = wanted.check {
            let writes = check.verb != "get";
            (check_operation(check)?, writes)
        } else {
            continue;
        };
        converted.writes |= writes;
        converted.push(operation);
    }
    Ok(converted)
}

/// Clients send back the entry that they have read. A `delete` of it must not remove a newer one.
fn verb_at(verb: &str, modify_index: u64) -> &str {
    if verb == "delete" && modify_index != 0 { "delete-cas" } else { verb }
}

fn service_operation(wanted: api::txn::TxnService) -> Result<TxnOperation, InvalidStep> {
    let index = wanted.service.modify_index;
    let verb = validate::catalog_verb("Service", verb_at(&wanted.verb, index), index)?;
    let service = quorate_mesh::services::from_registration(&wanted.node, wanted.service.into_node_service());
    if matches!(verb, CatalogVerb::Set | CatalogVerb::Cas(_)) {
        registration::check_usable(&service).map_err(|error| InvalidStep::Incomplete(error.0))?;
        registration::validate_service(&service).map_err(|error| InvalidStep::Incomplete(error.0))?;
    }
    Ok(TxnOperation::Service(verb, Box::new(service)))
}

fn check_operation(wanted: api::TxnCheck) -> Result<Result<TxnOperation, InvalidStep>, Refused> {
    let index = wanted.check.modify_index;
    let verb = validate::catalog_verb("Check", verb_at(&wanted.verb, index), index);
    // Unlike a registration, a transaction does not derive the type of a check from its definition.
    let check = wanted.check.into_check().map_err(|error| Refused::internal(error.to_string()))?;
    let service_name = check.service_name.to_string();
    let check = Check { service_name, ..registration::check(check)? };
    Ok(verb.map(|verb| TxnOperation::Check(verb, Box::new(check))))
}

fn key_verb(kv: &api::txn::TxnKv) -> Result<KeyVerb, InvalidStep> {
    let value = KeyValue { value: kv.value.as_ref().map_or(&[][..], |value| &value.0).into(), flags: kv.flags };
    validate::key_verb(&kv.verb, kv.key.as_bytes(), value, kv.index, &kv.session)
}

fn shown<'a>(result: &'a TxnResult, datacenter: &'a str) -> api::TxnResult<'a> {
    match result {
        TxnResult::Key(key, entry, shown) => api::TxnResult::Kv(views::kv_pair(key.as_bytes(), entry, *shown)),
        TxnResult::Node(node) => api::TxnResult::Node(views::node(node, datacenter)),
        // For a service without tags, lists have `[]` and transactions `null`.
        TxnResult::Service(service) => {
            let view = views::service(service);
            api::TxnResult::Service(api::NodeService { tags: view.tags.filter(|tags| !tags.is_empty()), ..view })
        }
        TxnResult::Check(check) => {
            let view = views::check(check);
            let service_tags = view.service_tags.filter(|tags| !tags.is_empty());
            api::TxnResult::Check(api::HealthCheck { service_tags, ..view })
        }
    }
}

fn response<'a>(
    outcome: &'a Result<Vec<TxnResult>, Vec<TxnError>>,
    datacenter: &'a str,
) -> api::TxnResponse<'a, impl Serialize> {
    match outcome {
        Ok(results) => {
            // All of them together would take several times the memory of their JSON.
            let results = encode::lazy_list(results.iter().map(move |result| shown(result, datacenter)));
            api::TxnResponse { results: Some(results), errors: None }
        }
        Err(errors) => api::TxnResponse { results: None, errors: Some(errors.iter().map(dry_run::error).collect()) },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn converted(body: &str) -> Txn {
        decode(body.as_bytes(), "dc1", &Limits::default()).unwrap()
    }

    #[test]
    fn a_transaction_of_reads_is_no_write() {
        assert!(!converted(r#"[{"KV":{"Verb":"get","Key":"a"}},{"Node":{"Verb":"get"}}]"#).writes);
        assert!(converted(r#"[{"KV":{"Verb":"get","Key":"a"}},{"Check":{"Verb":"delete"}}]"#).writes);
    }

    #[test]
    fn unknown_verbs_are_reported_with_their_index() {
        let body = r#"[{},{"kv":{"verb":"get","key":"a"}},{"KV":{"Verb":"b\"s","Key":"a"}},{"Node":{"Verb":"x","Node":{"Node":"n"}}}]"#;
        let errors = converted(body).unknown_verbs;
        assert_eq!(
            errors,
            [
                TxnError { operation: 1, reason: r#"unknown KV verb "b\"s""#.into() },
                TxnError { operation: 2, reason: r#"unknown Node verb "x""#.into() },
            ]
        );
    }

    #[test]
    fn values_have_the_same_limit_as_in_the_key_store() {
        let limits = Limits { kv_value_bytes_max: 3, ..Limits::default() };
        let body = r#"[{"KV":{"Verb":"set","Key":"a","Value":"YWJjZA=="}}]"#;
        let refused = decode(body.as_bytes(), "dc1", &limits).unwrap_err();
        assert_eq!((refused.status.as_u16(), &*refused.text), (413, r#"Value for key "a" is too large (4 > 3 bytes)"#));
    }
}
