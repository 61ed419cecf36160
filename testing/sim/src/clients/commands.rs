//! Clients that run a command under a lock as `quorate lock` does, while others break the lock in every way.
//!
//! A command here is as stubborn as can be: it runs until its lease is over, even if its client knows that the lock is
//! lost. Two of them must still never run at once.

use std::time::Duration;

use quorate_protocol::{Answer, Body, Consistency, Query, Reply, Txn, TxnAnswer};
use quorate_state::{
    KeyOperation, KeyValue, KeyVerb, LOCK_FLAGS, Operation, Response, Session, SessionId, SessionReference,
    TxnOperation,
};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::Router;
use super::home::finalize_upgrade;
use super::locks::{create, new_session};
use super::router::{Sent, Write};

const KEY: &str = "command/.lock";
const LOCK_DELAY: Duration = Duration::from_millis(1_500);
/// For how long a renewal proves that the lock is held. Timestamps are rounded, so it is a little less than the delay.
const LEASE: Duration = Duration::from_millis(1_490);

/// Runs commands until asked to stop.
pub async fn run_commands(client: u64, mut router: Router) {
    // Earlier formats have no delay for a deleted key.
    finalize_upgrade(router.fork()).await;
    while !router.accounts.stopped() {
        let session = Session { lock_delay_ns: LOCK_DELAY.as_nanos() as i64, ..new_session(client, &mut router) };
        let Some(id) = create(session, &mut router).await else {
            router.pause(200).await;
            continue;
        };
        while !router.accounts.stopped()
            && router.write(on_key(KEY, lock(id))).await == Write::Answered(Response::Flag(false))
        {
            router.pause(200).await;
        }
        run(client, id, &mut router).await;
        router.write(Operation::SessionDestroy(id)).await;
    }
}

/// Runs one command, for as long as its lease is renewed.
async fn run(client: u64, id: SessionId, router: &mut Router) {
    let mut until = Instant::now() + LEASE;
    if timeout_at(until, renew(id, router)).await != Ok(true) {
        return;
    }
    let position = router.accounts.begin_hold(KEY, client);
    while !router.accounts.stopped() {
        let renewal = async {
            router.pause(200).await;
            let sent = Instant::now();
            renew(id, router).await.then_some(sent)
        };
        let Ok(Some(sent)) = timeout_at(until, renewal).await else { break };
        until = sent + LEASE;
    }
    sleep_until(until).await;
    router.accounts.end_hold(position);
}

/// Whether a transaction that changes nothing finds the lock held by this session.
async fn renew(id: SessionId, router: &mut Router) -> bool {
    let verbs = [KeyVerb::CheckSession(SessionReference(id.to_string())), lock(id)];
    let operations = verbs.map(|verb| TxnOperation::Key(KeyOperation { key: KEY.into(), verb })).into();
    let txn = Txn { operations, places: vec![0, 1], writes: true, ..Txn::default() };
    matches!(router.send(Body::Txn(txn)).await, Sent::Answered(Reply::Txn(TxnAnswer { outcome: Ok(_), .. })))
}

fn lock(id: SessionId) -> KeyVerb {
    KeyVerb::Lock(KeyValue { value: Box::default(), flags: LOCK_FLAGS }, SessionReference(id.to_string()))
}

/// Takes the lock from whoever has it, again and again.
pub async fn break_lock(mut router: Router) {
    while !router.accounts.stopped() {
        router.pause(3_000).await;
        let operation = match router.random().u8(..3) {
            0 => on_key(KEY, KeyVerb::Delete),
            1 => on_key("command/", KeyVerb::DeleteTree),
            _ => match holder(&mut router).await {
                Some(id) => Operation::SessionDestroy(id),
                None => continue,
            },
        };
        router.write(operation).await;
    }
}

async fn holder(router: &mut Router) -> Option<SessionId> {
    let answered = router.ask(Query::Key(KEY.into()), Consistency::Consistent).await?;
    if let Answer::Key(Some(entry)) = answered.content() { entry.session } else { None }
}

fn on_key(key: &str, verb: KeyVerb) -> Operation {
    Operation::Key(KeyOperation { key: key.into(), verb })
}
