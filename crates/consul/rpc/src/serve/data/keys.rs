//! Keys and their locks.

use quorate_archive::structs::field;
use quorate_base::msgpack::Value;
use quorate_protocol::{Answer, InvalidStep, Query, Refusal, unexpected, validate};
use quorate_state::{Key, KeyOperation, KeyValue, Operation, Refusal as StateRefusal, Response, ValueShown};

use super::results::{self, list};
use crate::fields::Fields;
use crate::serve::context::{Context, Outcome, Output};
use crate::serve::method::only_fields;

pub(super) const ENTRY_FIELDS: &[&str] = &["Key", "Value", "Flags", "Session", "ModifyIndex"];

pub(super) async fn get(context: &Context, arguments: &Value<'_>) -> Outcome {
    let key = Key::from(field(arguments, "Key").bytes());
    let answered = context.ask(Query::Key(key.clone())).await?;
    let result = move |answer: &Answer| {
        let entry = answer.key()?;
        Ok(Fields::new().with("Entries", list(entry.as_slice(), |entry| results::key(&key, entry, ValueShown::Yes))))
    };
    context.encode(answered, result).await
}

pub(super) async fn under(context: &Context, arguments: &Value<'_>) -> Outcome {
    results::ask(context, Query::Keys(field(arguments, "Key").bytes().into())).await
}

pub(super) async fn names(context: &Context, arguments: &Value<'_>) -> Outcome {
    // That is Consul's spelling.
    let [prefix, separator] = ["Prefix", "Seperator"].map(|name| field(arguments, name).bytes());
    results::ask(context, Query::KeyNames { prefix: prefix.into(), separator: separator.into() }).await
}

pub(super) async fn apply(context: &Context, arguments: &Value<'_>) -> Outcome {
    let verb = field(arguments, "Op").text();
    let entry = field(arguments, "DirEnt");
    only_fields(entry, ENTRY_FIELDS)?;
    let operation = operation(&verb, entry).ok().filter(|operation| operation.verb.writes());
    let operation = operation.ok_or_else(|| Refusal::Rejected(format!("Invalid KVS operation '{verb}'")))?;
    match context.propose(Operation::Key(operation)).await? {
        Response::Flag(held) => Ok(Output::of(held)),
        Response::Refused(StateRefusal::Invalid(reason)) => {
            Err(Refusal::Rejected(format!("raft apply failed: {reason}")))
        }
        Response::Refused(refusal) => Err(Refusal::Rejected(refusal.to_string())),
        other => Err(unexpected(&other)),
    }
}

/// An operation as Consul sends it, alone or in a transaction.
pub(super) fn operation(verb: &str, entry: &Value<'_>) -> Result<KeyOperation, InvalidStep> {
    let key = field(entry, "Key").bytes();
    let value = KeyValue { value: field(entry, "Value").bytes().into(), flags: field(entry, "Flags").unsigned() };
    let index = field(entry, "ModifyIndex").unsigned();
    let session = field(entry, "Session").text();
    Ok(KeyOperation { key: key.into(), verb: validate::key_verb(verb, key, value, index, &session)? })
}
