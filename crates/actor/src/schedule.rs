//! Messages that are sent later.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::task::AbortHandle;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep_until};

use crate::address::Address;
use crate::envelope::{Envelope, Label, Origin};
use crate::send_error::SendError;
use crate::system::NEVER;
use crate::system::shutdown::Timers;

/// A message that was scheduled. Dropping this does not cancel it.
#[derive(Clone, Debug)]
pub struct Timer(pub(crate) AbortHandle);

impl Timer {
    /// Sends no more. A message that is already in the mailbox is still handled.
    pub fn cancel(&self) {
        self.0.abort();
    }
}

impl<M: Send + 'static> Address<M> {
    /// Sends a message after `delay`. An actor's own timers are better set with
    /// [`Context::schedule_once`](crate::Context::schedule_once), since those end with it.
    pub fn tell_after(&self, delay: Duration, message: M) -> Timer {
        self.send_after(delay, Envelope::new(message))
    }

    pub(crate) fn send_after(&self, delay: Duration, envelope: Envelope<M>) -> Timer {
        let target = self.clone();
        let due = Instant::now() + delay.min(NEVER);
        Timer(self.system().spawn_task(async move {
            sleep_until(due).await;
            let _ = target.send(envelope).await;
        }))
    }

    /// Sends what `message` returns once in each `period`, first after one period, until the actor stops or the
    /// system [shuts down](crate::System::try_shutdown). While the mailbox is full, no messages pile up.
    ///
    /// # Panics
    /// If `period` is zero.
    pub fn tell_every(&self, period: Duration, message: impl FnMut() -> M + Send + 'static) -> Timer {
        self.send_every(period, Label::default(), message)
    }

    pub(crate) fn send_every(
        &self,
        period: Duration,
        label: Label,
        mut message: impl FnMut() -> M + Send + 'static,
    ) -> Timer {
        assert!(!period.is_zero(), "the period of a timer must not be zero");
        let target = self.clone();
        let period = period.min(NEVER);
        let first = Instant::now() + period;
        Timer(self.system().spawn_task(async move {
            let mut ticks = interval_at(first, period);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
            // The position of its last tick among all letters of the actor.
            let mut was_busy = false;
            let mut last_tick = None;
            loop {
                ticks.tick().await;
                let is_shutting_down = target.system().is_shutting_down();
                // A dead letter for a virtual actor that has moved would fail the leave of its member.
                if target.cell().is_some_and(|cell| cell.has_keeper.load(Relaxed) && !cell.inbox.is_open()) {
                    return;
                }
                let inbox = target.cell().map(|cell| &cell.inbox);
                // In a shutdown, the actor gets a period to become idle after it has handled the last tick.
                let is_busy = is_shutting_down
                    && inbox.is_some_and(|it| !it.awaits_letters() && Some(it.counts().1) <= last_tick);
                let is_needless = std::mem::replace(&mut was_busy, is_busy) || is_busy;
                let mut envelope = match target.system().timers() {
                    Timers::Running if is_needless => continue,
                    Timers::Running => Envelope { message: message(), label: label.clone() },
                    Timers::Paused => continue,
                    Timers::Ended => return,
                };
                if label.generation().is_some() && !is_shutting_down {
                    envelope.label.set_origin(Origin::Ticker);
                }
                if target.send(envelope).await == Err(SendError::Stopped) {
                    return;
                }
                last_tick = inbox.map(|it| it.counts()).map(|(queued, taken)| taken + queued as u64);
            }
        }))
    }
}
