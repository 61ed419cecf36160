//! Expensive work: how much of it runs concurrently, and how many requests may wait.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures_util::FutureExt as _;
use quorate_base::{Account, Host};
use quorate_consensus::BoxFuture;
use quorate_protocol::{Busy, Refusal};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// How many may run concurrently. More would take memory without being faster.
const AT_ONCE: usize = 4;

/// How many requests may wait for a permit. If each takes a second, the last one waits for minutes, and by then its
/// client has given up.
const WAITING_MAX: usize = 1_024;

/// How many blocking queries may wait for a permit. One write may wake all that a node holds, and those that it has
/// answered come back at once.
const WATCHERS_WAITING_MAX: usize = 1 << 17;

tokio::task_local! {
    /// Set while a blocking query is being served.
    static IS_WATCHER: ();
}

type Erased = Box<dyn std::any::Any + Send>;

/// Runs expensive work on other threads, so that it delays no heartbeat.
pub struct Workers {
    host: Host,
    permits: Permits,
    /// Blocking queries have a queue of their own, so that their bursts don't cause others to be refused.
    watchers: Permits,
    account: Arc<Account>,
}

impl Workers {
    pub(crate) fn new(host: Host, account: Arc<Account>) -> Self {
        let watchers = Permits { waiting_max: WATCHERS_WAITING_MAX, ..Permits::default() };
        Self { host, permits: Permits::default(), watchers, account }
    }

    /// Marks a part of serving a blocking query. All expensive work in it waits in the queue of those.
    pub fn for_watcher<F: Future>(serving: F) -> impl Future<Output = F::Output> {
        IS_WATCHER.scope((), serving)
    }

    fn queue(&self) -> &Permits {
        IS_WATCHER.try_with(|()| &self.watchers).unwrap_or(&self.permits)
    }

    /// The memory that this node holds on behalf of clients.
    pub fn account(&self) -> &Arc<Account> {
        &self.account
    }

    /// Does expensive work for a request, on another thread once it has a permit. Refused if too many are waiting
    /// for one, or if there is no memory left for the result. Take the state beforehand: a newer one may have what was
    /// written after the caller's token was revoked.
    ///
    /// The future is boxed, so that the many requests that don't need it don't pay for its size.
    pub fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> BoxFuture<'_, Result<T, Refusal>> {
        let running = self.run_erased(Box::new(|| Box::new(work())));
        Box::pin(async move { running.await.map(|result| *result.downcast::<T>().expect("the work returns a T")) })
    }

    /// Has no type parameters, so that it is not compiled again for each kind of work.
    fn run_erased(&self, work: Box<dyn FnOnce() -> Erased + Send>) -> BoxFuture<'_, Result<Erased, Refusal>> {
        Box::pin(async move {
            let permit = self.queue().take().await?;
            self.account.check_room()?;
            self.host.offload(permit.during(work)).boxed().await.ok_or_else(Refusal::stopping)
        })
    }

    /// Does work for a request: like [`Self::run`] if it takes a long time, otherwise inline.
    pub async fn run_if_long<T: Send + 'static>(
        &self,
        is_long: bool,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Refusal> {
        if is_long { self.run(work).await } else { Ok(work()) }
    }

    /// Like [`Self::run_if_long`], but long work waits in a queue that is bounded elsewhere. It is refused only if
    /// there is no memory left for the result.
    pub async fn queue_if_long<T: Send + 'static>(
        &self,
        is_long: bool,
        queue: &Permits,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Refusal> {
        if !is_long {
            return Ok(work());
        }
        let permit = queue.wait().await;
        self.account.check_room()?;
        self.run_always(permit.during(work)).await.ok_or_else(Refusal::stopping)
    }

    /// Runs work that can't be refused, and is bounded elsewhere, on another thread. `None` if the process is ending.
    pub fn run_always<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> BoxFuture<'_, Option<T>> {
        Box::pin(async move {
            let permit = self.queue().wait().await;
            self.host.offload(permit.during(work)).await
        })
    }
}

/// Permits for one kind of work.
pub struct Permits {
    free: Arc<Semaphore>,
    waiting: AtomicUsize,
    waiting_max: usize,
}

/// A permit, which lasts as long as this value lives. It belongs to the work, which continues even if the caller has
/// gone away. There is always a permit, because nobody closes the semaphore.
#[derive(Debug)]
pub struct Permit {
    _permit: Option<OwnedSemaphorePermit>,
}

impl Permit {
    /// Attaches the permit to `work`. It ends when the work is done, or when the work is dropped without having run.
    pub fn during<T>(self, work: impl FnOnce() -> T) -> impl FnOnce() -> T {
        move || {
            let result = work();
            drop(self);
            result
        }
    }
}

impl Default for Permits {
    fn default() -> Self {
        Self { free: Arc::new(Semaphore::new(AT_ONCE)), waiting: AtomicUsize::new(0), waiting_max: WAITING_MAX }
    }
}

impl Permits {
    /// Waits for a permit, unless too many are waiting.
    pub async fn take(&self) -> Result<Permit, Busy> {
        let _waiter = PermitWaiter::enter(&self.waiting, self.waiting_max)?;
        Ok(self.wait().await)
    }

    /// Waits for a permit however long the queue is. For work that can't be refused and is bounded by other means.
    pub async fn wait(&self) -> Permit {
        Permit { _permit: self.free.clone().acquire_owned().await.ok() }
    }
}

/// Counts a request as waiting for a permit, until it is dropped.
struct PermitWaiter<'a>(&'a AtomicUsize);

impl<'a> PermitWaiter<'a> {
    fn enter(waiting: &'a AtomicUsize, limit: usize) -> Result<Self, Busy> {
        let before = waiting.fetch_add(1, Ordering::Relaxed);
        let waiter = Self(waiting);
        if before < limit { Ok(waiter) } else { Err(Busy { limit }) }
    }
}

impl Drop for PermitWaiter<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::future::Future;
    use std::pin::Pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    #[test]
    fn the_number_of_waiting_requests_is_limited_and_leaving_makes_room() {
        let permits = Permits::default();
        let mut cx = Context::from_waker(Waker::noop());
        let mut requests: Vec<Pin<Box<_>>> = (0..AT_ONCE + WAITING_MAX).map(|_| Box::pin(permits.take())).collect();
        let mut taken = Vec::new();
        for request in &mut requests {
            taken.extend(match request.as_mut().poll(&mut cx) {
                Poll::Ready(permit) => Some(permit.expect("there is room")),
                Poll::Pending => None,
            });
        }
        assert_eq!(taken.len(), AT_ONCE);
        let mut more = Box::pin(permits.take());
        assert!(matches!(more.as_mut().poll(&mut cx), Poll::Ready(Err(Busy { limit: WAITING_MAX }))));
        drop(requests.pop());
        assert!(Box::pin(permits.take()).as_mut().poll(&mut cx).is_pending(), "leaving makes room");
    }

    #[test]
    fn a_permit_lasts_as_long_as_its_work() {
        let permits = Permits::default();
        let take = || match Box::pin(permits.wait()).as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(permit) => Some(permit),
            Poll::Pending => None,
        };
        let work = take().expect("there is a permit").during(|| assert!(take().is_none(), "the permit lasts"));
        let others: Vec<_> = std::iter::from_fn(take).collect();
        assert_eq!(others.len(), AT_ONCE - 1, "work that has not started keeps its permit");
        work();
        assert!(take().is_some());
        let work = take().expect("that permit has ended").during(|| ());
        assert!(take().is_none());
        drop(work);
        assert!(take().is_some(), "dropping unstarted work ends its permit");
    }
}
