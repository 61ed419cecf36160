//! Keeps a thread responsive while many others connect at once.
//!
//! When a server dies, thousands of client agents turn to the others. A TLS handshake has a few CPU-bound steps, each
//! of which takes up to a millisecond. If all ready steps ran back to back, a heartbeat would arrive too late, and the
//! cluster would lose its leader, too. So there is one step at a time, and then whatever else the thread has to do.

use std::pin::pin;
use std::sync::Arc;
use std::task::ready;

use quorate_base::Host;
use tokio::sync::Semaphore;
use tokio::task::yield_now;

pub(crate) struct Turns {
    host: Host,
    turn: Arc<Semaphore>,
}

impl Turns {
    pub(crate) fn new(host: Host) -> Self {
        Self { host, turn: Arc::new(Semaphore::new(1)) }
    }

    /// Runs `work`, one step in each turn.
    pub(crate) async fn run<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        let mut turn = Box::pin(self.turn.clone().acquire_owned());
        std::future::poll_fn(|context| {
            // The semaphore is never closed, so this is always a turn.
            let taken = ready!(turn.as_mut().poll(context));
            let done = work.as_mut().poll(context);
            self.host.spawn(async move {
                // Until everything that was waiting has run, and new messages were looked for.
                yield_now().await;
                drop(taken);
            });
            if done.is_pending() {
                turn.set(self.turn.clone().acquire_owned());
            }
            done
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures_util::future::{join, join_all};

    use super::*;

    /// Needs three steps, each of which takes the thread's time.
    async fn handshake(steps: &AtomicUsize) {
        for _ in 0..3 {
            steps.fetch_add(1, Ordering::Relaxed);
            yield_now().await;
        }
    }

    #[tokio::test]
    async fn others_run_between_any_two_steps() {
        let turns = Arc::new(Turns::new(Host::real()));
        let steps = Arc::new(AtomicUsize::new(0));
        let handshakes = (0..50).map(|_| {
            let turns = turns.clone();
            let steps = steps.clone();
            #[allow(clippy::disallowed_methods, reason = "only tasks of their own compete for the thread")]
            tokio::spawn(async move { turns.run(handshake(&steps)).await })
        });
        let heartbeats = async {
            let mut most_at_once = 0;
            while steps.load(Ordering::Relaxed) < 150 {
                let before = steps.load(Ordering::Relaxed);
                yield_now().await;
                most_at_once = most_at_once.max(steps.load(Ordering::Relaxed) - before);
            }
            most_at_once
        };
        let (done, most_at_once) = join(join_all(handshakes), heartbeats).await;
        assert_eq!((done.len(), most_at_once), (50, 1));
    }
}
