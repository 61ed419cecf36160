//! The task behind an open stream.
//!
//! **Invariant:** it asks for a batch only after the connection has taken the one before. So nothing queues up for a
//! slow reader, whose next batch has all that changed meanwhile.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::StatusCode;
use quorate_base::Backoff;
use quorate_base::account::Charge;
use quorate_base::panics::contain;
use quorate_protocol::feed::Cursor;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::events;
use super::subscriber::{Delivery, Subscriber};
use crate::reply::Refused;
use crate::shared::stopping;

/// How much the connection gets at a time.
const PIECE_BYTES: usize = 16 << 10;
/// The pieces of a larger event are copies, so that a stalled connection can't keep all of it alive.
const SLICED_BYTES_MAX: usize = 1 << 20;
/// The pauses after a limit was reached.
const BACKOFF: Backoff = Backoff::from_millis(500, 4_000);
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
        let _ = push.send(&events::end(refused).into()).await;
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
    async fn run(&self, first: Delivery) -> Ended {
        let mut sent = self.deliver(first).await;
        loop {
            sent = match sent {
                Ok(cursor) => self.advance(cursor).await,
                Err(ended) => return ended,
            };
        }
    }

    /// Sends the batch after a cursor. If a limit is reached, the stream falls behind for a while before it ends.
    async fn advance(&self, cursor: Cursor) -> Result<Cursor, Ended> {
        let server = &self.subscriber.server;
        let mut paused = Duration::ZERO;
        loop {
            match self.step(cursor).await {
                Err(Ended::Refused(Refused { status: StatusCode::TOO_MANY_REQUESTS, .. }))
                    if paused < server.settings.stall_timeout => {}
                sent => return sent,
            }
            let pause = server.node.host().random.jittered(BACKOFF.after_time(paused));
            self.send(&Bytes::from_static(events::KEEP_ALIVE)).await?;
            sleep(pause).await;
            paused += pause;
        }
    }

    async fn step(&self, cursor: Cursor) -> Result<Cursor, Ended> {
        let asked_at = Instant::now();
        let next = self.wait(cursor).await?;
        if next.is_empty {
            sleep_until(asked_at + EMPTY_BATCH_INTERVAL).await;
        }
        self.deliver(next).await
    }

    async fn deliver(&self, delivery: Delivery) -> Result<Cursor, Ended> {
        let counted = self.subscriber.server.large.send(self.subscriber.peer, delivery.events);
        self.send(&counted.map_err(|error| Ended::Refused(error.into()))?).await?;
        Ok(delivery.cursor)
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

    async fn send(&self, text: &Bytes) -> Result<(), Ended> {
        let stall_timeout = self.subscriber.server.settings.stall_timeout;
        for piece in text.chunks(PIECE_BYTES) {
            let piece =
                if text.len() > SLICED_BYTES_MAX { Bytes::copy_from_slice(piece) } else { text.slice_ref(piece) };
            let sent = timeout(stall_timeout, self.sender.send(piece)).await;
            if !matches!(sent, Ok(Ok(()))) {
                return Err(Ended::ClientGone);
            }
        }
        Ok(())
    }
}
