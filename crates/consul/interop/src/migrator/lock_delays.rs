//! Finds out which keys have a lock delay in Consul, without changing anything.
//!
//! Its leader checks every step of a transaction before it logs any, and reports each lock that a delay forbids. One
//! more step, which is invalid, makes sure that the transaction ends there.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_node::extension::SendError;
use quorate_protocol::migration::PROBED_KEYS_MAX;
use quorate_protocol::{Consistency, Query, Refusal, Txn, calls};
use quorate_state::{Key, KeyOperation, KeyValue, KeyVerb, SessionReference, TxnError, TxnOperation};
use tokio::time::timeout;

use super::takeover::Undelayed;
use super::{Migrator, failed_at};

/// Requests are held meanwhile.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The last answer, with the epoch in which it holds.
#[derive(Default)]
pub(crate) struct LastProbe(Mutex<(u64, Arc<Undelayed>)>);

impl LastProbe {
    pub(super) fn take(&self, epoch: u64) -> Arc<Undelayed> {
        let (probed_in, undelayed) = std::mem::take(&mut *self.0.lock().or_abort());
        if probed_in == epoch { undelayed } else { Arc::default() }
    }
}

impl Migrator {
    pub(super) async fn probe_locks(&self, epoch: u64, leader: SocketAddr, keys: Vec<String>) -> Result<(), Refusal> {
        if keys.len() > PROBED_KEYS_MAX {
            return Err(Refusal::Failed(format!("{} keys are more than the limit of {PROBED_KEYS_MAX}", keys.len())));
        }
        let found = timeout(TIMEOUT, self.undelayed(leader, keys.iter().map(|key| Key::from(&**key)).collect())).await;
        let found = found.unwrap_or_else(|_| Err(SendError::Lost(format!("no answer within {TIMEOUT:?}"))));
        *self.last_probe.0.lock().or_abort() = (epoch, Arc::new(found.map_err(|error| failed_at(leader, &error))?));
        Ok(())
    }

    async fn undelayed(&self, leader: SocketAddr, keys: Vec<Key>) -> Result<Undelayed, SendError> {
        let leader = self.consul_server(leader);
        let send = |request| self.consul.ask(&leader, request);
        // A key that doesn't exist has the index of the last change to any.
        let missing = Query::Key((*self.node.host().random.uuid().to_string()).into());
        let index = calls::read(missing, Consistency::Consistent).by(self.caller.clone()).via(send).await?.answer.index;

        let invalid = TxnError { operation: keys.len(), reason: String::new() };
        let operations = keys.iter().cloned().map(lock).collect();
        let txn = Txn { operations, incomplete: vec![invalid], writes: true, ..Txn::default() };
        let errors = calls::txn(txn).by(self.caller.clone()).via(send).await?.outcome.err().unwrap_or_default();
        let refused = BTreeSet::from_iter(errors.iter().map(|error| error.operation));
        if !refused.contains(&keys.len()) {
            return Err(Refusal::Failed("it did not check all steps of a transaction".to_owned()).into());
        }
        let free = keys.into_iter().enumerate().filter(|(position, _)| !refused.contains(position));
        Ok(Undelayed { keys: free.map(|(_, key)| key).collect(), index })
    }
}

/// No session has this id.
fn lock(key: Key) -> TxnOperation {
    let session = SessionReference(uuid::Uuid::max().to_string());
    TxnOperation::Key(KeyOperation { key, verb: KeyVerb::Lock(KeyValue { value: [].into(), flags: 0 }, session) })
}
