//! Decides for how long a holder may go on.
//!
//! A consistent read that shows the lock as held proves that the session was alive when the read was sent. Whenever it
//! ends after that, nobody gets the lock for the lock delay. So the holder stops early enough to be done within the lock
//! delay of its last such read. That holds whatever fails in between, without any guess at how soon that is noticed.

use std::time::Duration;

use quorate_agent::run::GRACE;
use quorate_api::client::Error;
use tokio::time::{Instant, sleep, timeout_at};

use super::holding::{Holding, HoldingError};
use super::semaphore;

/// How often the lease is renewed, and a failed read is retried.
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
    /// When the read was sent that showed it.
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
            let fencing_token = self.fencing_token(0).await?.1.ok_or(HoldingError::NotHeld)?;
            if since.elapsed() < 2 * INTERVAL {
                return Ok(Lease { fencing_token, since });
            }
        }
    }

    /// Resolves when the lock or slot is lost, or when that can't be ruled out any more.
    pub(crate) async fn lost(&self, lease: Lease, retries: u32) {
        tokio::select! {
            () = self.watch(retries) => {}
            () = self.renew(lease.since, lock_delay(retries) - GRACE - MARGIN) => {}
        }
    }

    /// These reads don't block, because to a blocking query an agent that hangs looks like a key that doesn't change.
    async fn renew(&self, mut since: Instant, duration: Duration) {
        loop {
            let reading = async {
                sleep(INTERVAL).await;
                (Instant::now(), self.fencing_token(0).await)
            };
            match timeout_at(since + duration, reading).await {
                Ok((sent, Ok((_, Some(_))))) => since = sent,
                Ok((_, Err(_))) => {}
                Ok((_, Ok((_, None)))) | Err(_) => return,
            }
        }
    }

    /// Notices a change of the lock's key immediately.
    async fn watch(&self, retries: u32) {
        let mut index = 0;
        let mut failures = 0;
        loop {
            match self.fencing_token(index).await {
                Ok((seen, Some(_))) => {
                    index = seen;
                    failures = 0;
                }
                Err(_) if failures < retries => {
                    failures += 1;
                    index = 0;
                    sleep(INTERVAL).await;
                }
                Ok((_, None)) | Err(_) => return,
            }
        }
    }

    /// Waits for a change after `index`. Returns the answer's index, and the token if this session is a holder.
    async fn fencing_token(&self, index: u64) -> Result<(u64, Option<u64>), Error> {
        let (seen, pair) = self.read(index).await?;
        let Some(pair) = pair else { return Ok((seen, None)) };
        let is_holder =
            if self.limit > 1 { semaphore::is_holder(self, &pair).await? } else { pair.session == self.session };
        Ok((seen, is_holder.then_some(pair.modify_index)))
    }
}
