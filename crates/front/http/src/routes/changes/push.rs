//! The task behind an open stream.
//!
//! **Invariant:** it asks for a batch only after the connection has taken the one before. So nothing queues up for a
//! slow reader, whose next batch has all that changed meanwhile.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::StatusCode;
use quorate_base::account::Charge;
use quorate_base::panics::contain;
use quorate_protocol::feed::Cursor;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::events;
use super::subscriber::{Delivery, Subscriber};
use crate::reply::Refused;
use crate::shared::stopping;

/// How much the connection gets at a time. Pieces are copies, so that a stalled connection can't keep a snapshot alive.
const PIECE_BYTES: usize = 16 << 10;
/// The node may end any wait early with nothing. This keeps the task from spinning if it does that again and again.
const EMPTY_BATCH_INTERVAL: Duration = Duration::from_millis(20);

/// Starts to send events, and returns the body's pieces. `held` stays charged until the stream ends.
pub(super) fn start(subscriber: Arc<Subscriber>, first: Delivery, held: Charge) -> mpsc::Receiver<Bytes> {
    let (sender, receiver) = mpsc::channel(1);
    let host = subscriber.server.node.host().clone();
    host.spawn(async move {
        let _held = held;
        let push = Push { subscriber, sender };
        let refused = match contain(Box::pin(push.run(first))).await {
            Ok(Ended::ClientGone) => return,
            Ok(Ended::Refused(refused)) => refused,
            Err(panicked) => Refused::internal(panicked.to_string()),
        };
        // The stream ends whether or not the client reads this.
        let _ = push.send(&events::end(refused)).await;
    });
    receiver
}

/// Why a stream ends.
enum Ended {
    /// The client has left, or has stopped reading.
    ClientGone,
    /// There is an error to report.
    Refused(Refused),
}

struct Push {
    subscriber: Arc<Subscriber>,
    sender: mpsc::Sender<Bytes>,
}

impl Push {
    async fn run(&self, mut delivery: Delivery) -> Ended {
        loop {
            delivery = match self.step(delivery).await {
                Ok(next) => next,
                Err(ended) => return ended,
            };
        }
    }

    /// Sends a batch, and waits for the next.
    async fn step(&self, delivery: Delivery) -> Result<Delivery, Ended> {
        let counted = self.subscriber.server.large.send(self.subscriber.peer, delivery.events);
        let counted = counted.map_err(|error| Ended::Refused(error.into()))?;
        self.send(&counted).await?;
        drop(counted);
        let asked_at = Instant::now();
        let next = self.wait(delivery.cursor).await?;
        if next.is_empty {
            sleep_until(asked_at + EMPTY_BATCH_INTERVAL).await;
        }
        Ok(next)
    }

    /// Waits for the batch after a cursor, and keeps the connection alive meanwhile.
    async fn wait(&self, cursor: Cursor) -> Result<Delivery, Ended> {
        let server = &self.subscriber.server;
        let mut draining = server.draining.subscribe();
        let mut next = pin!(self.subscriber.after(cursor));
        loop {
            tokio::select! {
                biased;
                () = self.sender.closed() => return Err(Ended::ClientGone),
                () = stopping(&mut draining) => {
                    let status = StatusCode::SERVICE_UNAVAILABLE;
                    return Err(Ended::Refused(Refused { status, text: "The agent is stopping".into() }));
                }
                delivery = &mut next => return delivery.map_err(Ended::Refused),
                () = sleep(server.settings.keep_alive_interval) => {
                    // This must not wait for the client: `next` may be encoding a batch that others wait for.
                    let _ = self.sender.try_send(Bytes::from_static(events::KEEP_ALIVE));
                }
            }
        }
    }

    async fn send(&self, text: &[u8]) -> Result<(), Ended> {
        let stall_timeout = self.subscriber.server.settings.stall_timeout;
        for piece in text.chunks(PIECE_BYTES) {
            let sent = timeout(stall_timeout, self.sender.send(Bytes::copy_from_slice(piece))).await;
            if !matches!(sent, Ok(Ok(()))) {
                return Err(Ended::ClientGone);
            }
        }
        Ok(())
    }
}
