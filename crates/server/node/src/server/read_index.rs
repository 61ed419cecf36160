//! Asks the leader for the read index: how far a follower must have applied the log before it may serve a read.
//!
//! Reads that arrive while a request is in flight share the next request. So thousands of reads cost the leader one
//! small request per round trip.

use std::sync::{Arc, Mutex, MutexGuard};

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use quorate_base::panics::OrAbort as _;
use quorate_protocol::{Consistency, Refusal};

/// A read index request sent to the leader.
pub(crate) type Sent = BoxFuture<'static, Result<u64, Refusal>>;

type Answer = Shared<Sent>;

/// The read index requests: for reads under the leader's lease, and for those that a majority must confirm.
#[derive(Default)]
pub(crate) struct ReadIndices {
    default: Arc<Mutex<Asked>>,
    consistent: Arc<Mutex<Asked>>,
}

#[derive(Default)]
struct Asked {
    /// The request in flight, or the last one sent.
    current: Option<Answer>,
    /// The request that will be sent next. Until then, more reads may share it.
    next: Option<Answer>,
}

impl ReadIndices {
    /// The read index for a read that arrived before this call. `send` sends the request to the leader.
    pub(crate) async fn ask(
        &self,
        consistency: Consistency,
        send: impl FnOnce(Consistency) -> Sent + Send + 'static,
    ) -> Result<u64, Refusal> {
        let (asked, consistency) = match consistency {
            Consistency::Consistent => (&self.consistent, consistency),
            Consistency::Default | Consistency::Stale(_) => (&self.default, Consistency::Default),
        };
        join(asked, move || send(consistency)).await
    }
}

fn join(asked: &Arc<Mutex<Asked>>, send: impl FnOnce() -> Sent + Send + 'static) -> Answer {
    let mut all = lock(asked);
    if let Some(next) = &all.next {
        return next.clone();
    }
    let before = all.current.clone();
    let there = asked.clone();
    let query = async move {
        if let Some(before) = before {
            // That result is for earlier reads.
            let _ = before.await;
        }
        {
            let mut all = lock(&there);
            // Reads that arrive from now on may need a later index.
            all.current = all.next.take();
        }
        send().await
    };
    let next = query.boxed().shared();
    all.next = Some(next.clone());
    next
}

fn lock(asked: &Mutex<Asked>) -> MutexGuard<'_, Asked> {
    asked.lock().or_abort()
}
