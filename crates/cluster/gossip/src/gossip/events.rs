//! Delivers the events that members fire to subscribers.

use quorate_base::metrics::Counter;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;

use crate::wire::serf::{Event, LamportTime};

/// Events as they arrive.
pub struct Events {
    pub(super) receiver: Receiver<(LamportTime, Event)>,
    pub(super) missed: Counter,
}

impl Events {
    /// Waits for the next event, with its time; `None` when the member is stopped. A slow subscriber misses the oldest
    /// ones, which are counted.
    pub async fn next(&mut self) -> Option<(LamportTime, Event)> {
        loop {
            match self.receiver.recv().await {
                Ok(heard) => return Some(heard),
                Err(RecvError::Lagged(count)) => {
                    tracing::warn!("{count} events were missed, because they came faster than they were handled");
                    self.missed.add(count as f64);
                }
                Err(RecvError::Closed) => return None,
            }
        }
    }
}
