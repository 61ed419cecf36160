//! Decides for how long a holder may go on.
//!
//! The holder regularly sends a transaction that marks its key as in use, and fails unless it has the lock. If that succeeds,
//! whatever ends the lock comes later in the log, and nobody gets the lock for the lock delay after that. So the holder
//! stops early enough to be done within the lock delay of its last such transaction. That holds whatever fails in
//! between, without any guess at how soon that is noticed.
//!
//! A read would not do. It shows the lock as held while the entry that ends it waits for a slow disk, and the lock
//! delay counts from that entry's timestamp.

use std::time::Duration;

use quorate_agent::run::GRACE;
use quorate_api::client::{Error, Query};
use quorate_api::{Bytes64, TxnKv, TxnOperation, TxnResult};
use quorate_state::{LOCK_FLAGS, LOCK_RUNNING, SEMAPHORE_FLAGS};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::holding::{Holding, HoldingError};
use super::semaphore;

/// How often the lease is renewed.
const RENEWAL: Duration = Duration::from_secs(2);
/// How soon a failed request is retried.
const INTERVAL: Duration = Duration::from_secs(1);
/// With the default of three retries, the lock delay is Consul's 15 s.
const LOCK_DELAY_MIN: Duration = Duration::from_secs(12);
/// Servers cut longer ones short.
const LOCK_DELAY_MAX: Duration = Duration::from_secs(60);
/// What is left of the lock delay after a command has been killed.
const MARGIN: Duration = Duration::from_secs(1);

/// Proof that the lock or slot was held.
pub(crate) struct Lease {
    /// Higher than that of any holder that had lost or released it before.
    pub(super) fencing_token: u64,
    /// When the transaction was sent that showed it.
    since: Instant,
}

/// The lock delay that gives a holder the time for so many retries, and then to stop.
pub(super) fn lock_delay(retries: u32) -> Duration {
    (LOCK_DELAY_MIN + INTERVAL * retries).min(LOCK_DELAY_MAX)
}

impl Holding<'_> {
    /// A lease that has most of its time left.
    pub(super) async fn lease(&self) -> Result<Lease, HoldingError> {
        loop {
            let since = Instant::now();
            let fencing_token = self.prove().await?.ok_or(HoldingError::NotHeld)?;
            if since.elapsed() < RENEWAL {
                return Ok(Lease { fencing_token, since });
            }
        }
    }

    /// Resolves when the lock or slot is lost, or when that can't be ruled out any more. `renewed` gets each new time
    /// by which the holder must be gone, should it not be renewed again.
    pub(crate) async fn lost(&self, lease: Lease, retries: u32, renewed: impl Fn(Instant)) {
        let delay = lock_delay(retries);
        tokio::select! {
            () = self.watch(retries) => {}
            () = self.renew(lease.since, delay - GRACE - MARGIN, |since| renewed(since + delay - MARGIN / 2)) => {}
        }
    }

    /// Returns when the lock is lost, or no renewal has succeeded for `duration`.
    async fn renew(&self, mut since: Instant, duration: Duration, renewed: impl Fn(Instant)) {
        let mut next = since + RENEWAL;
        loop {
            renewed(since);
            let proving = async {
                sleep_until(next).await;
                (Instant::now(), self.prove().await)
            };
            match timeout_at(since + duration, proving).await {
                Ok((sent, Ok(Some(_)))) => (since, next) = (sent, sent + RENEWAL),
                Ok((_, Err(_))) => next = Instant::now() + INTERVAL,
                Ok((_, Ok(None))) | Err(_) => return,
            }
        }
    }

    /// Sends the transaction. Returns the fencing token if this session is a holder.
    async fn prove(&self) -> Result<Option<u64>, Error> {
        let (own, flags) = match self.limit {
            1 => (self.key.clone(), LOCK_FLAGS),
            _ => (semaphore::contender(self, self.session), SEMAPHORE_FLAGS),
        };
        let step = |verb: &str, key: &str| TxnKv { verb: verb.to_owned(), key: key.to_owned(), ..TxnKv::default() };
        let value = Some(Bytes64(LOCK_RUNNING.into()));
        let steps = [
            TxnKv { session: self.session.to_owned(), ..step("check-session", &own) },
            TxnKv { session: self.session.to_owned(), flags, value, ..step("lock", &own) },
            step("get", &self.key),
        ];
        let steps = steps.map(|kv| TxnOperation { kv: Some(kv), ..TxnOperation::default() });
        let answer = self.client.txn(&steps, &Query::default()).await?;
        let Some(TxnResult::Kv(pair)) = answer.results.into_iter().flatten().last() else { return Ok(None) };
        Ok((self.limit == 1 || semaphore::is_listed(self, &pair)).then_some(pair.modify_index))
    }

    /// Notices a change of the lock's key immediately.
    async fn watch(&self, retries: u32) {
        let mut index = 0;
        let mut failures = 0;
        loop {
            match self.is_held(index).await {
                Ok((seen, true)) => {
                    index = seen;
                    failures = 0;
                }
                Err(_) if failures < retries => {
                    failures += 1;
                    index = 0;
                    sleep(INTERVAL).await;
                }
                Ok((_, false)) | Err(_) => return,
            }
        }
    }

    /// Waits for a change after `index`. Returns the answer's index, and whether the key names this session.
    async fn is_held(&self, index: u64) -> Result<(u64, bool), Error> {
        let (seen, pair) = self.read(index).await?;
        let Some(pair) = pair else { return Ok((seen, false)) };
        Ok((seen, if self.limit > 1 { semaphore::is_listed(self, &pair) } else { pair.session == self.session }))
    }
}
