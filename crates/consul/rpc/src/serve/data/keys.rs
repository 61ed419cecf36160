//! Keys and their locks.

use quorate_protocol::{Answer, InvalidStep, Query, Refusal, unexpected, validate};
use quorate_state::{Key, KeyOperation, KeyValue, Operation, Refusal as StateRefusal, Response, ValueShown};

use super::results::{self, list};
use crate::fields::Fields;
use crate::serve::arguments::arguments;
use crate::serve::context::{Context, Outcome, Output};

arguments! {
    /// What an operation is about. Each verb takes what it needs.
    pub(super) closed struct Entry<'a> {
        key: &'a [u8] = "Key",
        value: &'a [u8] = "Value",
        flags: u64 = "Flags",
        session: String = "Session",
        index: u64 = "ModifyIndex",
    }
}

pub(super) async fn get(context: &Context, key: Key) -> Outcome {
    let answered = context.ask(Query::Key(key.clone())).await?;
    let result = move |answer: &Answer| {
        let entry = answer.key()?;
        Ok(Fields::new().with("Entries", list(entry.as_slice(), |entry| results::key(&key, entry, ValueShown::Yes))))
    };
    context.encode(answered, result).await
}

pub(super) async fn under(context: &Context, prefix: Key) -> Outcome {
    results::ask(context, Query::Keys(prefix)).await
}

pub(super) async fn names(context: &Context, prefix: Key, separator: &[u8]) -> Outcome {
    results::ask(context, Query::KeyNames { prefix, separator: separator.into() }).await
}

pub(super) async fn apply(context: &Context, verb: String, entry: Entry<'_>) -> Outcome {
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
pub(super) fn operation(
    verb: &str,
    Entry { key, value, flags, session, index }: Entry<'_>,
) -> Result<KeyOperation, InvalidStep> {
    let value = KeyValue { value: value.into(), flags };
    Ok(KeyOperation { key: key.into(), verb: validate::key_verb(verb, key, value, index, &session)? })
}
