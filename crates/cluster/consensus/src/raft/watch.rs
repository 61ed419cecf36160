//! openraft's watch channels.
//!
//! tokio's spreads its waiters over eight lists, and locks each of them for each change. These channels have few
//! receivers, and change more than a dozen times for each write, so they have one list. openraft's suite for runtimes
//! tests them.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, RwLock, RwLockReadGuard};

use openraft::rt::watch::{self, RecvError, SendError, WatchReceiver, WatchSender};
use quorate_base::panics::OrAbort as _;
use tokio::sync::Notify;
use tokio::task::coop::cooperative;

pub(crate) struct Watch;

struct Shared<T> {
    value: RwLock<T>,
    /// Changes only while `value` is locked for writing.
    version: AtomicU64,
    is_closed: AtomicBool,
    changes: Notify,
}

pub(crate) struct Sender<T>(Arc<Senders<T>>);

/// All senders share one reference to the channel, so any other belongs to a receiver.
struct Senders<T>(Arc<Shared<T>>);

pub(crate) struct Receiver<T> {
    shared: Arc<Shared<T>>,
    seen: u64,
}

impl watch::Watch for Watch {
    type Sender<T: Send + Sync> = Sender<T>;
    type Receiver<T: Send + Sync> = Receiver<T>;
    type Ref<'a, T: Send + 'a> = RwLockReadGuard<'a, T>;

    fn channel<T: Send + Sync>(value: T) -> (Sender<T>, Receiver<T>) {
        let value = RwLock::new(value);
        let shared = Arc::new(Shared { value, version: 0.into(), is_closed: false.into(), changes: Notify::new() });
        (Sender(Arc::new(Senders(shared.clone()))), Receiver { shared, seen: 0 })
    }
}

impl<T> Sender<T> {
    fn shared(&self) -> &Arc<Shared<T>> {
        &self.0.0
    }
}

impl<T: Send + Sync> WatchSender<Watch, T> for Sender<T> {
    fn send(&self, mut value: T) -> Result<(), SendError<T>> {
        if Arc::strong_count(self.shared()) == 1 {
            return Err(SendError(value));
        }
        // The old value is dropped outside the lock.
        self.send_if_modified(|old| {
            std::mem::swap(old, &mut value);
            true
        });
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        let mut value = self.shared().value.write().or_abort();
        let is_modified = modify(&mut value);
        if is_modified {
            self.shared().version.fetch_add(1, SeqCst);
            drop(value);
            self.shared().changes.notify_waiters();
        }
        is_modified
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.shared().value.read().or_abort()
    }

    fn subscribe(&self) -> Receiver<T> {
        Receiver { shared: self.shared().clone(), seen: self.shared().version.load(SeqCst) }
    }
}

impl<T: Send + Sync> WatchReceiver<Watch, T> for Receiver<T> {
    fn changed(&mut self) -> impl Future<Output = Result<(), RecvError>> + Send {
        cooperative(async {
            loop {
                // In this order, no change is missed, not even the last one before the channel closes.
                let notified = self.shared.changes.notified();
                let is_closed = self.shared.is_closed.load(SeqCst);
                let version = self.shared.version.load(SeqCst);
                if std::mem::replace(&mut self.seen, version) != version {
                    return Ok(());
                }
                if is_closed {
                    return Err(RecvError(()));
                }
                notified.await;
            }
        })
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.shared.value.read().or_abort()
    }

    fn borrow_and_update(&mut self) -> RwLockReadGuard<'_, T> {
        let value = self.shared.value.read().or_abort();
        self.seen = self.shared.version.load(SeqCst);
        value
    }
}

impl<T> Drop for Senders<T> {
    fn drop(&mut self) {
        self.0.is_closed.store(true, SeqCst);
        self.0.changes.notify_waiters();
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Self { shared: self.shared.clone(), seen: self.seen }
    }
}
