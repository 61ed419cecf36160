//! Turns for expensive work: how much of it runs concurrently, and how many requests may wait.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// How many may run concurrently. More would take memory without being faster.
const AT_ONCE: usize = 4;

/// How many requests may wait for their turn. If each takes a second, the last one waits for minutes, and by then its
/// client has given up.
const WAITING_MAX: usize = 1_024;

/// Turns for one kind of work.
pub struct Turns {
    free: Arc<Semaphore>,
    waiting: AtomicUsize,
}

/// A turn, which lasts as long as this value lives. It belongs to the work, which continues even if the caller has gone
/// away. There is always a permit, because nobody closes the semaphore.
#[derive(Debug)]
pub struct Turn {
    _permit: Option<OwnedSemaphorePermit>,
}

impl Turn {
    /// Attaches the turn to `work`. It ends when the work is done, or when the work is dropped without having run.
    pub fn during<T>(self, work: impl FnOnce() -> T) -> impl FnOnce() -> T {
        move || {
            let result = work();
            drop(self);
            result
        }
    }
}

/// Too many requests are waiting for their turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{limit} expensive requests are already waiting, which is the limit; try again later")]
pub struct Busy {
    /// The limit.
    pub limit: usize,
}

impl Default for Turns {
    fn default() -> Self {
        Self { free: Arc::new(Semaphore::new(AT_ONCE)), waiting: AtomicUsize::new(0) }
    }
}

impl Turns {
    /// Waits for a turn, unless too many are waiting.
    pub async fn take(&self) -> Result<Turn, Busy> {
        let _place = Place::enter(&self.waiting)?;
        Ok(self.wait().await)
    }

    /// The same for work that can't be refused and is bounded by other means.
    pub async fn wait(&self) -> Turn {
        Turn { _permit: self.free.clone().acquire_owned().await.ok() }
    }
}

/// A slot in the wait queue.
struct Place<'a>(&'a AtomicUsize);

impl<'a> Place<'a> {
    fn enter(waiting: &'a AtomicUsize) -> Result<Self, Busy> {
        let before = waiting.fetch_add(1, Ordering::Relaxed);
        let place = Self(waiting);
        if before < WAITING_MAX { Ok(place) } else { Err(Busy { limit: WAITING_MAX }) }
    }
}

impl Drop for Place<'_> {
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
    fn the_number_of_waiting_requests_is_limited_and_leaving_frees_a_place() {
        let turns = Turns::default();
        let mut cx = Context::from_waker(Waker::noop());
        let mut requests: Vec<Pin<Box<_>>> = (0..AT_ONCE + WAITING_MAX).map(|_| Box::pin(turns.take())).collect();
        let mut taken = Vec::new();
        for request in &mut requests {
            taken.extend(match request.as_mut().poll(&mut cx) {
                Poll::Ready(turn) => Some(turn.expect("there is a place")),
                Poll::Pending => None,
            });
        }
        assert_eq!(taken.len(), AT_ONCE);
        let mut more = Box::pin(turns.take());
        assert!(matches!(more.as_mut().poll(&mut cx), Poll::Ready(Err(Busy { limit: WAITING_MAX }))));
        drop(requests.pop());
        assert!(Box::pin(turns.take()).as_mut().poll(&mut cx).is_pending(), "leaving frees the place");
    }

    #[test]
    fn a_turn_lasts_as_long_as_its_work() {
        let turns = Turns::default();
        let take = || match Box::pin(turns.wait()).as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(turn) => Some(turn),
            Poll::Pending => None,
        };
        let work = take().expect("there is a turn").during(|| assert!(take().is_none(), "the turn lasts"));
        let others: Vec<_> = std::iter::from_fn(take).collect();
        assert_eq!(others.len(), AT_ONCE - 1, "work that has not started keeps its turn");
        work();
        assert!(take().is_some());
        let work = take().expect("that turn has ended").during(|| ());
        assert!(take().is_none());
        drop(work);
        assert!(take().is_some(), "dropping unstarted work ends its turn");
    }
}
