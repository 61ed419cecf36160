//! Where signals enter a running system, and the sources that feed it.

use std::fmt;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::{FutureExt as _, Stream, StreamExt as _, stream};
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use super::error::FlowError;
use super::sampler::Sampler;
use super::shared::Shared;
use super::weights::BATCH_BYTES;
use crate::lags::LagEntry;
use crate::signals::{FOREIGN_PORT, Port, Signals};
use crate::value::Value;

/// Sends signals to a running system. Clone it for each sender; the flow ends after the last clone is dropped.
///
/// The signals of one sender are run in the order in which they were sent. Senders that wait for room take turns.
///
/// # Errors
/// Each method returns an error once the flow has failed, even if it is waiting at that time. It also does if it would
/// have to wait for a flow that is [stuck](super#stalls); then it has sent as much as if it had been cancelled.
///
/// # Panics
/// Each method panics if its port is not an input of this system.
pub struct Inlet(pub(super) Arc<Shared>);

impl Inlet {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        shared.change(|queues| queues.inlets += 1);
        Self(shared)
    }

    /// Sends one signal. It waits while the system is full, and not for the signal to be run.
    ///
    /// If it is cancelled, the signal has not been sent.
    pub async fn send<T: Value>(&self, input: Port<T>, value: T) -> Result<(), FlowError> {
        self.send_all(Signals::of(input, [value])).await
    }

    /// Sends any number of signals in order. Many at a time cost less than one each.
    ///
    /// A long list goes in parts, and signals of other senders can come between them. If it is cancelled, the first
    /// parts may have been sent.
    pub async fn send_all(&self, signals: Signals) -> Result<(), FlowError> {
        assert!(self.0.system.takes(&signals), "{FOREIGN_PORT}");
        for part in signals.into_parts(self.0.batch_max) {
            match self.0.scale.weigh(&part) {
                bytes if bytes <= BATCH_BYTES || part.len() == 1 => self.send_batch(part, bytes).await?,
                // The queue joins the small ones again.
                _ => {
                    for one in part.into_parts(1) {
                        let bytes = self.0.scale.weigh(&one);
                        self.send_batch(one, bytes).await?;
                    }
                }
            }
        }
        Ok(())
    }

    pub(crate) fn system(&self) -> &crate::StaticSystem {
        &self.0.system
    }

    /// Where a pipeline that feeds this input reports its lag.
    pub(crate) fn lag_entry<T>(&self, input: Port<T>) -> LagEntry {
        self.0.lags.entry(&self.0.system.schema().contacts.get(input.contact as usize).expect(FOREIGN_PORT).path)
    }

    async fn send_batch(&self, mut batch: Signals, bytes: usize) -> Result<(), FlowError> {
        let _turn = self.0.turn.lock().await;
        self.0.unless_stuck(|queues| queues.may_send().then(|| queues.send(std::mem::take(&mut batch), bytes))).await
    }

    /// Sends each value of a stream, until that ends. Values that are ready together are sent together.
    pub async fn send_stream<T: Value>(&self, input: Port<T>, values: impl Stream<Item = T>) -> Result<(), FlowError> {
        let mut values = pin!(values.fuse());
        let mut sampler = Sampler::default();
        loop {
            let mut next = tokio::select! {
                biased;
                failed = self.0.failure() => return Err(failed),
                next = values.next() => next,
            };
            let mut batch = Vec::new();
            let mut bytes = 0;
            while let Some(value) = next.take() {
                bytes += self.0.scale.weigh_one(input, &value, &mut sampler);
                batch.push(value);
                if batch.len() < self.0.batch_max && bytes < BATCH_BYTES {
                    next = values.next().now_or_never().flatten();
                }
            }
            if batch.is_empty() {
                return Ok(());
            }
            let batch = Signals::of(input, batch);
            assert!(self.0.system.takes(&batch), "{FOREIGN_PORT}");
            self.send_batch(batch, bytes).await?;
        }
    }

    /// Sends each value that a channel receives, until all its senders are dropped.
    pub async fn send_from<T: Value>(&self, input: Port<T>, mut channel: mpsc::Receiver<T>) -> Result<(), FlowError> {
        self.send_stream(input, stream::poll_fn(|task| channel.poll_recv(task))).await
    }

    /// Sends one of these values after each `period`, until there are no more. With `0..`, it counts ticks forever.
    ///
    /// Each value is taken at its time, so it may be a reading of a clock. Time during which the system was full is not
    /// made up for by a burst. Unless the values know their number, their end is noticed after one more period.
    ///
    /// # Panics
    /// If `period` is zero.
    pub async fn send_every<T: Value>(
        &self,
        input: Port<T>,
        period: Duration,
        values: impl IntoIterator<Item = T>,
    ) -> Result<(), FlowError> {
        let mut timer = interval_at(Instant::now() + period, period);
        timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut values = values.into_iter();
        let timely = stream::poll_fn(|task| match values.size_hint() {
            (_, Some(0)) => Poll::Ready(None),
            _ => timer.poll_tick(task).map(|_| values.next()),
        });
        self.send_stream(input, timely).await
    }

    /// Waits until all that any inlet has sent so far has been run, and its outputs are ready in the outlet or in their
    /// streams. That includes the calls of async links that it has caused, and all that comes of their results.
    ///
    /// It does not wait for what is sent later. If the outputs are more than a window, they must be read
    /// meanwhile.
    pub async fn quiescent(&self) -> Result<(), FlowError> {
        let epoch = self.0.change(|queues| queues.close_epoch());
        self.0.unless_stuck(|queues| queues.has_finished(epoch).then_some(())).await
    }
}

impl Clone for Inlet {
    fn clone(&self) -> Self {
        Self::new(self.0.clone())
    }
}

impl Drop for Inlet {
    fn drop(&mut self) {
        self.0.change(|queues| queues.inlets -= 1);
    }
}

impl fmt::Debug for Inlet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Inlet").field(&self.0.system).finish()
    }
}
