//! Clients that read, write, compare and delete a few keys, and record each call with its result.

use quorate_protocol::{Answer, Body, Consistency, Query, Reply, Txn, TxnAnswer};
use quorate_state::{KeyEntry, KeyOperation, KeyValue, KeyVerb, Operation, Response, TxnOperation, TxnResult};

use super::Router;
use super::router::{Sent, Write};

/// How many keys the clients compete for: few, so that calls overlap.
const KEYS: u64 = 4;

/// A call and its result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    pub client: u64,
    pub key: String,
    /// What was requested.
    pub kind: CallKind,
    /// The moment of the call.
    pub called: u64,
    /// The moment of the answer, and the answer itself.
    pub result: Option<(u64, CallResult)>,
}

/// What was requested. Values are unique.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallKind {
    /// Read.
    Get,
    /// Write.
    Put(u64),
    /// Write if last changed at this index.
    Cas(u64, u64),
    /// Read, and write if the key exists, in one transaction.
    Swap(u64),
    Delete,
}

/// An answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallResult {
    /// The value and the index of its last change, or `None` if the key doesn't exist.
    Read(Option<(u64, u64)>),
    /// Whether the write was carried out.
    Written(bool),
    /// No server accepted the call, so it is as if it had never been made.
    Refused,
}

/// Uses registers until asked to stop.
pub async fn use_registers(client: u64, mut router: Router) {
    let mut last_index = 0;
    for number in 1u64.. {
        if router.accounts.stopped() {
            return;
        }
        let key = format!("register/{}", router.random().u64(..KEYS));
        let value = client << 32 | number;
        let kind = match router.random().u8(..10) {
            0..4 => CallKind::Get,
            4..7 => CallKind::Put(value),
            7 => CallKind::Swap(value),
            8 => CallKind::Cas(value, last_index),
            _ => CallKind::Delete,
        };
        let call = call(client, &key, kind, &mut router).await;
        if let Some((_, CallResult::Read(Some((_, index))))) = call {
            last_index = index;
        }
        router.pause(25).await;
    }
}

/// Only reads registers, until asked to stop. A client that also writes soon waits at a leader that was cut off, and
/// reads nothing there.
pub async fn read_registers(client: u64, mut router: Router) {
    while !router.accounts.stopped() {
        let key = format!("register/{}", router.random().u64(..KEYS));
        call(client, &key, CallKind::Get, &mut router).await;
        router.pause(100).await;
    }
}

/// Reads all registers, retrying until each was read.
pub async fn read_at_the_end(client: u64, mut router: Router) {
    for key in (0..KEYS).map(|number| format!("register/{number}")) {
        while call(client, &key, CallKind::Get, &mut router).await.is_none() {
            router.pause(100).await;
        }
    }
}

async fn call(client: u64, key: &str, kind: CallKind, router: &mut Router) -> Option<(u64, CallResult)> {
    let called = router.accounts.moment();
    let mut call = Call { client, key: key.to_owned(), kind, called, result: None };
    // The call is recorded before the answer, so that calls that never return are included.
    let position = {
        let mut inner = router.accounts.lock();
        inner.calls.push(call.clone());
        inner.calls.len() - 1
    };
    let result = match call.kind {
        CallKind::Get => read(key, router).await.map(CallResult::Read),
        CallKind::Put(number) => write(key, KeyVerb::Set(value(number)), router).await,
        CallKind::Cas(number, index) => write(key, KeyVerb::Cas(value(number), index), router).await,
        CallKind::Swap(number) => swap(key, number, router).await,
        CallKind::Delete => write(key, KeyVerb::Delete, router).await,
    };
    call.result = result.map(|result| (router.accounts.moment(), result));
    router.accounts.lock().calls[position] = call.clone();
    call.result
}

fn value(number: u64) -> KeyValue {
    KeyValue { value: number.to_be_bytes().into(), flags: 0 }
}

/// The value and the index of its last change.
fn content(entry: &KeyEntry) -> Option<(u64, u64)> {
    Some((u64::from_be_bytes(entry.value[..].try_into().ok()?), entry.stamp.modified))
}

async fn write(key: &str, verb: KeyVerb, router: &mut Router) -> Option<CallResult> {
    match router.write(Operation::Key(KeyOperation { key: key.into(), verb })).await {
        Write::Answered(Response::Flag(done)) => Some(CallResult::Written(done)),
        Write::Refused => Some(CallResult::Refused),
        _ => None,
    }
}

async fn swap(key: &str, number: u64, router: &mut Router) -> Option<CallResult> {
    let step = |verb| TxnOperation::Key(KeyOperation { key: key.into(), verb });
    let operations = vec![step(KeyVerb::Get), step(KeyVerb::Set(value(number)))];
    let txn = Txn { operations, places: vec![0, 1], writes: true, ..Txn::default() };
    match router.send(Body::Txn(txn)).await {
        Sent::Answered(Reply::Txn(TxnAnswer { outcome: Ok(results), .. })) => match results.first() {
            Some(TxnResult::Key(_, entry, _)) => Some(CallResult::Read(content(entry))),
            _ => None,
        },
        // The key doesn't exist.
        Sent::Answered(Reply::Txn(_)) => Some(CallResult::Read(None)),
        Sent::Refused => Some(CallResult::Refused),
        _ => None,
    }
}

async fn read(key: &str, router: &mut Router) -> Option<Option<(u64, u64)>> {
    let consistency = if router.random().bool() { Consistency::Default } else { Consistency::Consistent };
    let answered = router.ask(Query::Key(key.into()), consistency).await?;
    let Answer::Key(entry) = &answered.answer.answer else { return None };
    Some(entry.as_ref().and_then(|entry| content(entry)))
}
