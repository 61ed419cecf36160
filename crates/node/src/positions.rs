//! Asks the leader up to where a follower must have applied the log before it may answer a read.
//!
//! Reads that come while one such question is on its way share the next one. So thousands of reads cost the leader one small question for
//! each round trip.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};

use crate::error::Refusal;
use crate::freshness::Consistency;

/// A question that was put to the leader.
pub(crate) type Sent = BoxFuture<'static, Result<u64, Refusal>>;

type Answer = Shared<Sent>;

/// The questions to the leader: for reads under its lease, and for those that a majority must confirm.
#[derive(Default)]
pub(crate) struct Positions {
    default: Arc<Mutex<Asked>>,
    consistent: Arc<Mutex<Asked>>,
}

#[derive(Default)]
struct Asked {
    /// The question that is on its way, or the last one.
    current: Option<Answer>,
    /// The question that will be sent next. Until then, more reads may share it.
    next: Option<Answer>,
}

impl Positions {
    /// Up to where this server must have applied the log for a read that came before this call. `send` puts the question to the leader.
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
    let (before, there) = (all.current.clone(), asked.clone());
    let question = async move {
        if let Some(before) = before {
            // It concerns earlier reads.
            let _ = before.await;
        }
        {
            let mut all = lock(&there);
            // Whatever comes from now on may need a later answer.
            all.current = all.next.take();
        }
        send().await
    };
    let next = question.boxed().shared();
    all.next = Some(next.clone());
    next
}

fn lock(asked: &Mutex<Asked>) -> MutexGuard<'_, Asked> {
    // No invariant spans a panic here.
    asked.lock().unwrap_or_else(PoisonError::into_inner)
}
