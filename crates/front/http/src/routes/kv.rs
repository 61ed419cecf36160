//! Keys: `/v1/kv/`.

use bytes::Bytes;
use hyper::StatusCode;
use quorate_protocol::{Query, Txn, unexpected};
use quorate_state::{
    Key, KeyOperation, KeyValue, KeyVerb, Operation, Refusal, Response, SessionReference, TxnOperation,
};

use super::dry_run;
use crate::ask::Ask;
use crate::call::Call;
use crate::go;
use crate::render::Form;
use crate::reply::{Outcome, Refused};

pub(super) fn ask(call: &Call) -> Result<Ask, Refused> {
    let options = call.options()?;
    let parameters = &call.parameters;
    let key = Key::from(&*call.rest());
    let (query, form) = if parameters.has("keys") {
        // The misspelt name is older, and clients still send it.
        let name = if parameters.has("separator") { "separator" } else { "seperator" };
        let form = if key.as_bytes().is_empty() { Form::RootNames } else { Form::Names };
        (Query::KeyNames { prefix: key, separator: parameters.first_bytes(name).into() }, form)
    } else if parameters.has("recurse") {
        (Query::Keys(key), Form::Keys)
    } else if key.as_bytes().is_empty() {
        return Err(missing_key());
    } else {
        (Query::Key(key), if parameters.has("raw") { Form::RawKey } else { Form::Key })
    };
    Ok(Ask { query, options, form })
}

fn missing_key() -> Refused {
    Refused::bad_request("Missing key name")
}

/// Refuses parameters that contradict each other.
fn refuse_conflict(call: &Call, names: &[&str]) -> Result<(), Refused> {
    let parameters = &call.parameters;
    match names.iter().filter(|name| parameters.has(name)).count() {
        0 | 1 => Ok(()),
        _ => Err(Refused::bad_request(format!("Conflicting flags: {}", parameters.encoded()))),
    }
}

/// A numeric parameter, if present.
fn number(call: &Call, name: &str) -> Result<Option<u64>, Refused> {
    let parameters = &call.parameters;
    match parameters.has(name) {
        true => go::parse_unsigned(&parameters.first(name)).map(Some).map_err(Refused::internal),
        false => Ok(None),
    }
}

pub(super) async fn put(mut call: Call) -> Result<Outcome, Refused> {
    let key = Key::from(&*call.rest());
    if key.as_bytes().is_empty() {
        return Err(missing_key());
    }
    refuse_conflict(&call, &["cas", "acquire", "release"])?;
    let flags = number(&call, "flags")?.unwrap_or(0);
    let cas = number(&call, "cas")?;
    let session = |name| call.parameters.has(name).then(|| SessionReference(call.parameters.first(name).into_owned()));
    let acquire = session("acquire");
    let release = session("release");
    let body = take_value(&mut call).await?;
    let value = KeyValue { value: (&*body).into(), flags };
    let is_plain = cas.is_none() && acquire.is_none() && release.is_none();
    let verb = match (cas, acquire, release) {
        (Some(index), ..) => KeyVerb::Cas(value, index),
        (_, Some(session), _) => KeyVerb::Lock(value, session),
        (.., Some(session)) => KeyVerb::Unlock(value, session),
        _ => KeyVerb::Set(value),
    };
    let held = apply(&call, KeyOperation { key, verb }).await?;
    Ok(Outcome::Ready(call.json(&(is_plain || held))))
}

/// Reads the value of a key.
pub(super) async fn take_value(call: &mut Call) -> Result<Bytes, Refused> {
    let bytes_max = call.server.in_force().terms.limits.kv_value_bytes_max;
    call.take_body(bytes_max, Some("kv_max_value_size")).await
}

pub(super) async fn delete(call: Call) -> Result<Outcome, Refused> {
    refuse_conflict(&call, &["recurse", "cas"])?;
    let key = Key::from(&*call.rest());
    let recurse = call.parameters.has("recurse");
    if key.as_bytes().is_empty() && !recurse {
        return Err(missing_key());
    }
    let cas = number(&call, "cas")?;
    let verb = match (cas, recurse) {
        (Some(index), _) => KeyVerb::DeleteCas(index),
        (None, true) => KeyVerb::DeleteTree,
        (None, false) => KeyVerb::Delete,
    };
    let operation = KeyOperation { key, verb };
    if call.parameters.has("dry-run") {
        let mut txn = Txn { writes: true, ..Txn::default() };
        txn.push(Ok(TxnOperation::Key(operation)));
        return dry_run::answer(&call, txn, StatusCode::OK).await;
    }
    let held = apply(&call, operation).await?;
    Ok(Outcome::Ready(call.json(&(cas.is_none() || held))))
}

pub(super) async fn apply(call: &Call, operation: KeyOperation) -> Result<bool, Refused> {
    let _timer = call.server.timers.kvs_apply.start();
    match super::propose(call, Operation::Key(operation)).await? {
        Response::Flag(held) => Ok(held),
        Response::Refused(refusal) => Err(refuse(&refusal)),
        other => Err(unexpected(&other).into()),
    }
}

/// Consul's text, without its `raft apply failed: ` where clients look at how the rest begins.
fn refuse(refusal: &Refusal) -> Refused {
    Refused::internal(match refusal {
        Refusal::NotPrimary | Refusal::Fenced | Refusal::Outdated | Refusal::InvalidSession(_) => refusal.to_string(),
        Refusal::Invalid(reason) => format!("raft apply failed: {reason}"),
    })
}
