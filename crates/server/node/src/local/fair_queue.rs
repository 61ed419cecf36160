//! A queue for work that runs one at a time, in which callers take turns.
//!
//! Each caller has a lane, and only the first request of a lane waits for the permit. So however much one caller asks,
//! it delays a request of another by one piece of work at most.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use quorate_base::panics::OrAbort as _;
use quorate_protocol::Busy;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// How many requests one caller may have in the queue. Without ACLs, all open pages of the UI count as one caller.
const LANE_REQUESTS_MAX: usize = 256;
/// How many callers may be in the queue.
const LANES_MAX: usize = 256;

/// See the module's description.
pub(crate) struct FairQueue<Caller> {
    running: Arc<Semaphore>,
    /// Each request holds one reference to its lane.
    lanes: Mutex<BTreeMap<Caller, Weak<Semaphore>>>,
}

/// The right to run, until this is dropped. Both parts are there, because nobody closes the semaphores.
pub(crate) struct FairPermit {
    _lane: Option<OwnedSemaphorePermit>,
    _running: Option<OwnedSemaphorePermit>,
}

impl<Caller: Ord> FairQueue<Caller> {
    pub(crate) fn new() -> Self {
        Self { running: Arc::new(Semaphore::new(1)), lanes: Mutex::default() }
    }

    /// Waits for the caller's turn. A request that is dropped leaves the queue.
    pub(crate) async fn take(&self, caller: Caller) -> Result<FairPermit, Busy> {
        let lane = self.enter(caller)?.acquire_owned().await.ok();
        Ok(FairPermit { _lane: lane, _running: self.running.clone().acquire_owned().await.ok() })
    }

    fn enter(&self, caller: Caller) -> Result<Arc<Semaphore>, Busy> {
        let mut lanes = self.lanes.lock().or_abort();
        lanes.retain(|_, lane| lane.strong_count() > 0);
        match lanes.get(&caller).and_then(Weak::upgrade) {
            Some(lane) if Arc::strong_count(&lane) > LANE_REQUESTS_MAX => Err(Busy { limit: LANE_REQUESTS_MAX }),
            Some(lane) => Ok(lane),
            None if lanes.len() >= LANES_MAX => Err(Busy { limit: LANES_MAX }),
            None => {
                let lane = Arc::new(Semaphore::new(1));
                lanes.insert(caller, Arc::downgrade(&lane));
                Ok(lane)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_flood_delays_a_different_caller_by_one_piece_of_work() {
        let queue = FairQueue::new();
        let first = queue.take("flood").now_or_never().expect("nothing runs");
        let mut flood = Vec::from_iter((1..LANE_REQUESTS_MAX).map(|_| Box::pin(queue.take("flood"))));
        assert!(flood.iter_mut().all(|request| request.now_or_never().is_none()));
        assert!(matches!(queue.take("flood").now_or_never(), Some(Err(Busy { .. }))));

        let mut operator = Box::pin(queue.take("operator"));
        assert!((&mut operator).now_or_never().is_none());
        drop(first);
        assert!(flood.iter_mut().all(|request| request.now_or_never().is_none()));
        assert!(matches!(operator.now_or_never(), Some(Ok(_))));
        assert!(matches!((&mut flood[0]).now_or_never(), Some(Ok(_))));
    }

    #[test]
    fn callers_are_limited_and_leaving_makes_room() {
        let queue = FairQueue::new();
        let _first = queue.take(0).now_or_never().expect("nothing runs");
        let mut others = Vec::from_iter((1..LANES_MAX).map(|caller| Box::pin(queue.take(caller))));
        assert!(others.iter_mut().all(|request| request.now_or_never().is_none()));
        assert!(matches!(queue.take(LANES_MAX).now_or_never(), Some(Err(Busy { .. }))));
        others.pop();
        assert!(queue.take(LANES_MAX).now_or_never().is_none());
    }
}
