//! Acquires a lock or a slot of a semaphore, and releases it.

use quorate_api::client::{Delete, PutCondition, Write};
use quorate_state::{LOCK_FLAGS, LOCK_STOPPED};

use super::holding::{DELAYED_RETRY, Holding, HoldingError};
use super::lease::Lease;
use super::semaphore;

impl Holding<'_> {
    /// Waits until the lock or slot is acquired.
    pub(crate) async fn acquire(&self) -> Result<Lease, HoldingError> {
        if self.limit > 1 {
            semaphore::acquire(self).await?
        } else {
            self.acquire_lock().await?
        }
        self.lease().await
    }

    async fn acquire_lock(&self) -> Result<(), HoldingError> {
        let mut index = 0;
        loop {
            let seen = self.read(index).await?;
            if let Some(pair) = &seen.1 {
                if pair.flags != LOCK_FLAGS {
                    return Err(HoldingError::OtherUse(self.key.clone()));
                }
                if pair.session == self.session {
                    return Ok(());
                }
                if !pair.session.is_empty() {
                    index = seen.0;
                    continue;
                }
            }
            let write = Write { flags: LOCK_FLAGS, condition: PutCondition::Acquire(self.session.to_owned()) };
            if self.put(&self.key, b"", &write).await? {
                return Ok(());
            }
            // Either somebody else was faster, or the lock is free and its lock delay is not over.
            let (now, pair) = self.read(0).await?;
            index = match pair {
                Some(pair) if !pair.session.is_empty() && pair.session != self.session => now,
                _ => {
                    tokio::time::sleep(DELAYED_RETRY).await;
                    0
                }
            };
        }
    }

    pub(super) async fn release(&self) -> Result<(), HoldingError> {
        if self.limit > 1 {
            return semaphore::release(self).await;
        }
        let write = Write { flags: LOCK_FLAGS, condition: PutCondition::Release(self.session.to_owned()) };
        let held = self.read(0).await?.1.is_some_and(|pair| pair.session == self.session);
        if held && self.client.kv_put(&self.key, LOCK_STOPPED, &write).await? {
            Ok(())
        } else {
            Err(HoldingError::NotHeld)
        }
    }

    /// Stops being a contender. If this fails, ending the session has the same effect.
    pub(super) async fn withdraw(&self) {
        if self.limit > 1 {
            semaphore::withdraw(self).await;
        }
    }

    /// Stops trying to acquire the lock. If it was acquired already, it is released: a session that ends while it holds
    /// a lock blocks everybody else for the lock delay.
    pub(crate) async fn give_up(&self) {
        let was_held = self.release().await.is_ok();
        self.withdraw().await;
        if was_held {
            // The lock is free, whether this deletes its key or not.
            let _ = self.clean_up().await;
        }
    }

    /// Deletes its key unless it is in use. Returns whether it was deleted.
    pub(super) async fn clean_up(&self) -> Result<bool, HoldingError> {
        let Some(pair) = self.read(0).await?.1 else { return Ok(true) };
        if self.limit <= 1 && pair.flags != LOCK_FLAGS {
            return Err(HoldingError::OtherUse(self.key.clone()));
        }
        if !pair.session.is_empty() || (self.limit > 1 && !semaphore::is_empty(&pair)) {
            return Ok(false);
        }
        Ok(self.client.kv_delete(&self.key, Delete::Cas(pair.modify_index)).await?)
    }
}
