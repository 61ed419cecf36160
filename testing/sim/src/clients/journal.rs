//! Clients that write each key once and remember what was acknowledged.

use quorate_state::{KeyOperation, KeyValue, KeyVerb, Operation, Response};

use super::Router;
use super::router::Write;

/// Values of up to this length fill several log files in one run.
const VALUE_BYTES: usize = 600;

/// Writes until asked to stop.
pub async fn write_journal(client: u64, mut router: Router) {
    for number in 0u64.. {
        if router.accounts.stopped() {
            return;
        }
        let key = format!("journal/{client}/{number}");
        let value = format!("{key}{}", "x".repeat(router.random().usize(..VALUE_BYTES)));
        let verb = KeyVerb::Set(KeyValue { value: value.as_bytes().into(), flags: number });
        let operation = Operation::Key(KeyOperation { key: key.as_str().into(), verb });
        if router.write(operation).await == Write::Answered(Response::Flag(true)) {
            router.accounts.lock().journal.insert(key, value);
        }
        router.pause(80).await;
    }
}
