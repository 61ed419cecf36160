//! Keeps a flood of reads from delaying heartbeats, session renewals and writes.
//!
//! Consensus shares its thread with the requests, and tasks run in the order in which they became ready. After a
//! server's death, tens of thousands of reads may be ready at once. So only a batch of them starts in each round of the
//! scheduler, and the rest wait here, oldest first.
//!
//! The gate reads no clock, so a slow or stalled machine with few requests delays nothing. A read holds nothing once it
//! has passed, so one that is parked, abandoned or no longer polled can't block the others.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use quorate_base::Host;
use quorate_base::metrics::{Counter, Registry};
use quorate_protocol::{Busy, Limit, Request};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};

/// How many queued reads start in one round. A heartbeat needs several rounds, so each may take only milliseconds.
const BATCH: usize = 64;
/// How many reads may wait: twice what a dead server leaves behind of 10,000 agents with ten blocking queries each.
const QUEUED_MAX: usize = 65_536;

/// A place in the queue. Dropping it lets the read pass.
type Ticket = oneshot::Sender<()>;

/// See the module's description.
pub(crate) struct Gate {
    /// How many reads have arrived since a round last ended with an empty queue.
    arrivals: Arc<AtomicUsize>,
    queue: mpsc::Sender<Ticket>,
    delayed: Counter,
    shed: Counter,
}

impl Gate {
    pub(super) fn start(host: &Host, metrics: &Registry) -> Self {
        let arrivals = Arc::new(AtomicUsize::new(0));
        let (queue, tickets) = mpsc::channel(QUEUED_MAX);
        host.spawn(release(tickets, arrivals.clone()));
        let delayed = metrics.counter("quorate.reads.delayed");
        Self { arrivals, queue, delayed, shed: metrics.counter("quorate.reads.shed") }
    }

    /// Lets a request pass: a client's read when there is room, and anything else immediately.
    pub(crate) async fn admit(&self, request: &Request) -> Result<(), Busy> {
        if request.body.rules().limit != Limit::ReadRate || request.caller.is_itself() {
            return Ok(());
        }
        self.pass().await
    }

    /// Waits until there is room for one more read.
    pub(crate) async fn pass(&self) -> Result<(), Busy> {
        let ahead = self.arrivals.fetch_add(1, Ordering::Relaxed);
        if ahead == BATCH {
            // Have the count reset before anybody must wait. If the queue is full, that task is awake anyway.
            let _ = self.queue.try_send(oneshot::channel().0);
        }
        if ahead < 2 * BATCH {
            return Ok(());
        }
        let (ticket, released) = oneshot::channel();
        if matches!(self.queue.try_send(ticket), Err(TrySendError::Full(_))) {
            self.shed.increment();
            return Err(Busy { limit: QUEUED_MAX });
        }
        self.delayed.increment();
        // Nothing is ever sent.
        let _ = released.await;
        Ok(())
    }
}

/// Releases one batch in each round. Ends with the gate.
async fn release(mut tickets: mpsc::Receiver<Ticket>, arrivals: Arc<AtomicUsize>) {
    let mut batch = Vec::new();
    while tickets.recv_many(&mut batch, BATCH).await > 0 {
        batch.clear();
        // Returns once all ready tasks have run and the sockets were polled.
        tokio::task::yield_now().await;
        if tickets.is_empty() {
            arrivals.store(0, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::FutureExt as _;
    use quorate_protocol::{Ask, Body, Caller, Consistency, Query, StatusFreshness, calls};
    use quorate_state::{Operation, SessionId};

    use super::*;

    fn gate() -> Arc<Gate> {
        Arc::new(Gate::start(&Host::real(), &Registry::default()))
    }

    #[tokio::test]
    async fn other_tasks_run_during_a_flood_of_reads() {
        const READS: usize = 33_000;
        let gate = gate();
        let host = Host::real();
        let started = Arc::new(AtomicUsize::new(0));
        for _ in 0..READS {
            let gate = gate.clone();
            let started = started.clone();
            host.spawn(async move {
                gate.pass().await.expect("the queue has room");
                started.fetch_add(1, Ordering::Relaxed);
            });
        }
        let mut before = 0;
        while before < READS {
            // Like a heartbeat, this task is scheduled after all that are ready.
            let (sender, seen) = oneshot::channel();
            let started = started.clone();
            host.spawn(async move { sender.send(started.load(Ordering::Relaxed)).expect("the test waits") });
            let now = seen.await.expect("the task runs");
            assert!(now - before <= 4 * BATCH, "{} reads ran in a row", now - before);
            before = now;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_few_reads_at_a_time_never_wait() {
        let gate = gate();
        for count in 0..=BATCH {
            assert!((0..count).all(|_| gate.pass().now_or_never() == Some(Ok(()))));
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_queue_refuses_only_reads_and_drains_by_itself() {
        let gate = gate();
        for _ in 0..2 * BATCH + QUEUED_MAX {
            let _ = gate.pass().now_or_never();
        }
        let query = Query::NodeEntries("n1".into());
        let resync = Body::Ask(Ask { query, consistency: Consistency::Default, wait: None, near: None });
        let resync = Request::by(Caller::anonymous(), resync);
        let status = Request::by(Caller::anonymous(), Body::Status(StatusFreshness::After(Consistency::Default)));
        assert_eq!(gate.admit(&resync).now_or_never(), Some(Err(Busy { limit: QUEUED_MAX })));
        let session = SessionId::new(uuid::Uuid::from_u128(1)).expect("it is not nil");
        let (write, _) = calls::commit(Operation::SessionDestroy(session)).split();
        for request in [status, Request::local(Body::RenewSession(session)), Request::local(write)] {
            assert_eq!(gate.admit(&request).now_or_never(), Some(Ok(())));
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(gate.admit(&resync).await, Ok(()));
    }
}
