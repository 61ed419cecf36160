//! Coalesces identical blocking queries into a single query to a server.
//!
//! The answer is shared, the deadlines are not. An answer is valid only for callers that arrived before the query was
//! sent: for later callers, it might miss a write that was acknowledged before they arrived. They share one more query
//! as soon as a change is reported.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared, WeakShared};
use quorate_base::panics::OrAbort as _;
use quorate_protocol::{Answered, Ask, Caller, Refusal};
use tokio::sync::watch;

/// The datacenter, the caller and its query. Waits are equal if they wait for the same change.
pub(crate) type Key = (Box<str>, Caller, Ask);

/// The answer to a query, shared by all its waiters.
pub(crate) type Answer = Shared<BoxFuture<'static, Result<Answered, Refusal>>>;

/// The queries in flight to a server. Each has at least one local waiter.
#[derive(Default)]
pub(crate) struct Waits {
    sent: Arc<Mutex<HashMap<Key, Sent>>>,
    /// A sequence number shared by sent queries and arriving callers, which orders them.
    last: AtomicU64,
    /// Signals that all waits must end.
    ends: watch::Sender<()>,
}

/// A query in flight to a server.
struct Sent {
    number: u64,
    answer: WeakShared<BoxFuture<'static, Result<Answered, Refusal>>>,
}

/// Removes a query from the table when it was answered, or when nobody waits for it any more.
struct Listed {
    table: Arc<Mutex<HashMap<Key, Sent>>>,
    key: Key,
    number: u64,
}

impl Drop for Listed {
    fn drop(&mut self) {
        let mut table = lock(&self.table);
        // By now the same query may have been sent again.
        if table.get(&self.key).is_some_and(|sent| sent.number == self.number) {
            table.remove(&self.key);
        }
    }
}

fn lock(table: &Mutex<HashMap<Key, Sent>>) -> MutexGuard<'_, HashMap<Key, Sent>> {
    table.lock().or_abort()
}

impl Waits {
    /// Ends all waits. Each is answered with the current state.
    pub(crate) fn end(&self) {
        self.ends.send_replace(());
    }

    /// Signals that all waits must end.
    pub(crate) fn ends(&self) -> watch::Receiver<()> {
        self.ends.subscribe()
    }

    /// The sequence number for a caller that arrives now.
    pub(crate) fn next(&self) -> u64 {
        self.last.fetch_add(1, Ordering::Relaxed)
    }

    /// The answer to a query, which `send` sends unless it is already in flight. Also returns the query's number.
    pub(crate) fn join(
        &self,
        key: &Key,
        send: impl FnOnce() -> BoxFuture<'static, Result<Answered, Refusal>>,
    ) -> (u64, Answer) {
        let mut table = lock(&self.sent);
        if let Some(sent) = table.get(key)
            && let Some(answer) = sent.answer.upgrade()
        {
            return (sent.number, answer);
        }
        let number = self.next();
        let listed = Listed { table: self.sent.clone(), key: key.clone(), number };
        let sent = send();
        let answer = async move {
            let _listed = listed;
            sent.await
        };
        let answer = answer.boxed().shared();
        if let Some(weak) = answer.downgrade() {
            table.insert(key.clone(), Sent { number, answer: weak });
        }
        (number, answer)
    }
}
