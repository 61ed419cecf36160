//! Reads and writes many keys with few requests.
//!
//! Each request is a transaction, small enough for the default limits of old versions of Consul. The keys are in its
//! body, so every name is taken literally, even one that servers would change in the path of a URL.

use std::collections::BTreeMap;

use quorate_api::client::{Client, Error, PutCondition, Query, RawAnswer, Write};
use quorate_api::{KvPair, TxnError, TxnKv, TxnOperation, TxnResult};
use serde_json::{Value, json};

/// The most operations in one transaction: what Consul up to 1.13 allows.
pub(super) const OPERATIONS_MAX: usize = 64;

/// The most bytes of keys and values in one transaction. As base64 in JSON they stay below the default limit of 512
/// KiB.
const BYTES_MAX: usize = 256 << 10;

/// The results of some operations.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// The keys that were read or written. Written ones come without their values.
    pub(super) pairs: Vec<KvPair<'static>>,
    /// The operations that the server refused, each with its reason.
    pub(super) refused: Vec<(TxnKv, String)>,
}

/// Runs operations on keys. A refused one does not stop the others.
///
/// After an error, some of them may have been applied.
pub(super) async fn run(client: &Client, operations: Vec<TxnKv>) -> Result<Outcome, Error> {
    let mut outcome = Outcome::default();
    let mut pending = batches(operations);
    pending.reverse();
    while let Some(batch) = pending.pop() {
        let wrap = |kv| TxnOperation { kv: Some(kv), ..TxnOperation::default() };
        let wrapped: Vec<TxnOperation> = batch.into_iter().map(wrap).collect();
        let answer = client.txn(&wrapped, &Query::default()).await;
        let mut batch: Vec<TxnKv> = wrapped.into_iter().filter_map(|operation| operation.kv).collect();
        match answer {
            Ok(answer) => match answer.errors {
                Some(errors) if !errors.is_empty() => {
                    let rest = outcome.refuse(batch, errors)?;
                    pending.extend((!rest.is_empty()).then_some(rest));
                }
                _ => outcome.pairs.extend(answer.results.into_iter().flatten().filter_map(key_of)),
            },
            Err(error) if is_too_large(&error) && batch.len() > 1 => {
                let second = batch.split_off(batch.len() / 2);
                pending.extend([second, batch]);
            }
            Err(error) if is_too_large(&error) => {
                for operation in batch {
                    outcome.put(client, operation).await?;
                }
            }
            Err(error) => return Err(error),
        }
    }
    Ok(outcome)
}

/// Why the server would refuse one of these writes, as far as it can say without writing. Consul has no dry runs, so
/// there this finds only a value that is too large.
pub(super) async fn foresee_refusal(client: &Client, writes: &[TxnKv]) -> Result<Option<String>, Error> {
    let largest = writes.iter().max_by_key(|write| value(write).len());
    if let Some(largest) = largest {
        // No key has this index, so the server checks the size and writes nothing.
        let never = Write { flags: 0, condition: PutCondition::Cas(u64::MAX) };
        if let Some(error) = client.kv_put(&largest.key, value(largest), &never).await.err().filter(is_too_large) {
            return Ok(Some(format!("key {}: {error}", largest.key)));
        }
    }
    // An agent that doesn't know dry runs would carry one out, so the first is empty.
    if read_json(&dry_run(client, &[]).await?)["DryRun"] != true {
        return Ok(None);
    }
    for batch in writes.chunks(OPERATIONS_MAX) {
        let answer = dry_run(client, batch).await?;
        match answer.status {
            403 => return Ok(Some(String::from_utf8_lossy(&answer.body).into_owned())),
            409 => return Ok(read_json(&answer)["Errors"][0]["What"].as_str().map(str::to_owned)),
            _ => {}
        }
    }
    Ok(None)
}

/// Tries to set these keys, without their values.
async fn dry_run(client: &Client, writes: &[TxnKv]) -> Result<RawAnswer, Error> {
    let steps = Value::from_iter(writes.iter().map(|write| json!({"KV": {"Verb": "set", "Key": write.key}})));
    client.raw_put("/v1/txn", &[("dry-run", "")], steps.to_string().into()).await
}

fn read_json(answer: &RawAnswer) -> Value {
    quorate_json::value(&answer.body).unwrap_or_default()
}

fn is_too_large(error: &Error) -> bool {
    error.status() == Some(413)
}

fn key_of(result: TxnResult<'static>) -> Option<KvPair<'static>> {
    match result {
        TxnResult::Kv(pair) => Some(pair),
        _ => None,
    }
}

/// Splits operations into transactions, in the same order.
fn batches(operations: Vec<TxnKv>) -> Vec<Vec<TxnKv>> {
    let mut batches: Vec<Vec<TxnKv>> = Vec::new();
    let mut bytes = 0;
    for operation in operations {
        let size = operation.key.len() + value(&operation).len();
        match batches.last_mut() {
            Some(batch) if batch.len() < OPERATIONS_MAX && bytes + size <= BYTES_MAX => {
                bytes += size;
                batch.push(operation);
            }
            _ => {
                bytes = size;
                batches.push(vec![operation]);
            }
        }
    }
    batches
}

fn value(operation: &TxnKv) -> &[u8] {
    operation.value.as_ref().map_or(&[], |value| &value.0)
}

impl Outcome {
    /// Removes the operations that made a transaction fail, and returns the others.
    fn refuse(&mut self, batch: Vec<TxnKv>, errors: Vec<TxnError<'static>>) -> Result<Vec<TxnKv>, Error> {
        let mut reasons: BTreeMap<usize, String> =
            errors.into_iter().map(|error| (error.op_index, error.what.into_owned())).collect();
        let refused_before = self.refused.len();
        let mut rest = Vec::new();
        for (position, operation) in batch.into_iter().enumerate() {
            match reasons.remove(&position) {
                Some(reason) => self.refused.push((operation, reason)),
                None => rest.push(operation),
            }
        }
        if self.refused.len() == refused_before {
            // Otherwise the same transaction would be retried forever.
            let problem = "its errors are about operations that the transaction does not have".to_owned();
            return Err(Error::Answer { url: "/v1/txn".to_owned(), problem });
        }
        Ok(rest)
    }

    /// Writes a value that is too large for a transaction by a request of its own, whose limit is the same but without
    /// base64.
    async fn put(&mut self, client: &Client, operation: TxnKv) -> Result<(), Error> {
        let condition = match operation.verb.as_str() {
            "set" => PutCondition::None,
            "cas" => PutCondition::Cas(operation.index),
            _ => {
                self.refused.push((operation, "the server says that this request is too large".to_owned()));
                return Ok(());
            }
        };
        let write = Write { flags: operation.flags, condition };
        match client.kv_put(&operation.key, value(&operation), &write).await {
            Ok(true) => self.pairs.push(KvPair { key: operation.key.into(), ..KvPair::default() }),
            Ok(false) => self.refused.push((operation, "the key has changed".to_owned())),
            Err(error @ (Error::Connect { .. } | Error::Transport { .. } | Error::Timeout { .. })) => {
                return Err(error);
            }
            Err(error) => self.refused.push((operation, error.to_string())),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::kv::Bytes64;

    use super::*;

    #[test]
    fn a_transaction_is_bounded_in_operations_and_bytes() {
        let set = |bytes: usize| TxnKv { value: Some(Bytes64(vec![0; bytes].into())), ..TxnKv::default() };
        let sizes = |operations: Vec<TxnKv>| batches(operations).iter().map(Vec::len).collect::<Vec<_>>();
        assert_eq!(sizes(vec![set(1); 130]), [64, 64, 2]);
        assert_eq!(sizes(vec![set(100 << 10), set(100 << 10), set(100 << 10), set(600 << 10), set(1)]), [2, 1, 1, 1]);
        assert!(sizes(Vec::new()).is_empty());
    }
}
