//! Keys and their locks.

use std::sync::Arc;

use quorate_archive::structs::read_key;
use quorate_protocol::Answer;
use quorate_state::{Key, KeyOperation, KeyValue, KeyVerb, Refusal, Response};

use super::entries::list;
use super::read::Read;
use crate::call::Call;
use crate::error::Error;
use crate::fields::{Binary, Fields};

pub(super) fn get(key: &Key) -> Read {
    Read::new("KVS.Get", |result| Ok(Answer::Key(list(result, "Entries").next().map(|it| Arc::new(read_key(it).1)))))
        .with("Key", Binary(key.as_bytes()))
}

pub(super) fn under(prefix: &Key) -> Read {
    Read::new("KVS.List", |result| {
        Ok(Answer::Keys(list(result, "Entries").map(read_key).map(|(key, entry)| (key, Arc::new(entry))).collect()))
    })
    .with("Key", Binary(prefix.as_bytes()))
}

pub(super) fn names(prefix: &Key, separator: &[u8]) -> Read {
    Read::new("KVS.ListKeys", |result| Ok(Answer::Names(list(result, "Keys").map(|it| it.bytes().into()).collect())))
        .with("Prefix", Binary(prefix.as_bytes()))
        // That is Consul's spelling.
        .with("Seperator", Binary(separator))
}

pub(super) async fn apply(call: &Call, operation: &KeyOperation) -> Result<Response, Error> {
    let (verb, entry) = verb_and_entry(operation);
    let returned = call.write("KVS.Apply", Fields::new().with("Op", verb).with("DirEnt", entry)).await;
    match (returned, &operation.verb) {
        // Consul answers `false` to a write without a condition.
        (Ok(_), KeyVerb::Set(_) | KeyVerb::Delete | KeyVerb::DeleteTree) => Ok(Response::Flag(true)),
        (Ok(returned), _) => Ok(Response::Flag(returned.value()?.is_true())),
        (Err(error), KeyVerb::Lock(_, session)) if error.says("invalid session \"") => {
            Ok(Response::Refused(Refusal::InvalidSession(session.0.clone())))
        }
        (Err(error), _) => Err(error),
    }
}

/// An operation as Consul takes it, alone or in a transaction.
pub(super) fn verb_and_entry(operation: &KeyOperation) -> (&'static str, Fields) {
    let key = || Fields::new().with("Key", Binary(operation.key.as_bytes()));
    let pair = |value: &KeyValue| key().with("Value", Binary(&value.value)).with("Flags", value.flags);
    let entry = match &operation.verb {
        KeyVerb::Set(value) => pair(value),
        KeyVerb::Cas(value, index) => pair(value).with("ModifyIndex", index),
        KeyVerb::Lock(value, session) | KeyVerb::Unlock(value, session) => pair(value).with("Session", &session.0),
        KeyVerb::DeleteCas(index) | KeyVerb::CheckIndex(index) => key().with("ModifyIndex", index),
        KeyVerb::CheckSession(session) => key().with("Session", &session.0),
        KeyVerb::Delete | KeyVerb::DeleteTree | KeyVerb::CheckNotExists => key(),
        KeyVerb::Get | KeyVerb::GetOrEmpty | KeyVerb::GetTree => key(),
    };
    (operation.verb.word(), entry)
}
