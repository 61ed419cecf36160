//! Messages that are sent later.

use std::time::Duration;

use tokio::task::AbortHandle;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep_until};

use crate::address::Address;
use crate::delivery::SendError;

/// A message that was scheduled. Dropping this does not cancel it.
#[derive(Clone, Debug)]
pub struct Timer(pub(crate) AbortHandle);

impl Timer {
    /// Sends no more. A message that is already in the mailbox is still handled.
    pub fn cancel(&self) {
        self.0.abort();
    }
}

/// A moment that is far enough away to stand for a delay that overflows the clock.
const NEVER: Duration = Duration::from_secs(30 * 365 * 24 * 3_600);

impl<M: Send + 'static> Address<M> {
    /// Sends a message after `delay`. An actor's own timers are better set with
    /// [`Context::schedule_once`](crate::Context::schedule_once), since those end with it.
    pub fn tell_after(&self, delay: Duration, message: M) -> Timer {
        let (target, due) = (self.clone(), Instant::now() + delay.min(NEVER));
        Timer(self.system().spawn_task(async move {
            sleep_until(due).await;
            let _ = target.tell(message).await;
        }))
    }

    /// Sends what `message` returns once in each `period`, first after one period, until the actor stops. While its
    /// mailbox is full, no messages pile up.
    ///
    /// # Panics
    /// If `period` is zero.
    pub fn tell_every(&self, period: Duration, mut message: impl FnMut() -> M + Send + 'static) -> Timer {
        assert!(!period.is_zero(), "the period of a timer must not be zero");
        let (target, period) = (self.clone(), period.min(NEVER));
        let first = Instant::now() + period;
        Timer(self.system().spawn_task(async move {
            let mut ticks = interval_at(first, period);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
            loop {
                ticks.tick().await;
                if target.tell(message()).await == Err(SendError::Stopped) {
                    return;
                }
            }
        }))
    }
}
