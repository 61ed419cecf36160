//! Repeats a virtual actor's request to its shard, as a write to its own journal would be repeated.
//!
//! A request is repeated only after it has failed, never for silence. So copies don't pile up in a shard's mailbox.

use std::future::poll_fn;
use std::pin::pin;

use tokio::time::{Instant, sleep};

use crate::backoff::Backoff;
use crate::cluster::Cluster;
use crate::observer::{JournalCall, Progress, note_in_task};
use crate::stall::OUTAGE_TIME_MAX;
use crate::{Address, AskError, Reply, SendError};

/// Anybody but a virtual actor asks once.
pub(super) async fn ask<M: Send + 'static, T>(
    cluster: &Cluster,
    shard: &Address<M>,
    mut request: impl FnMut(Reply<T>) -> M,
) -> Result<T, AskError> {
    let Some(_call) = JournalCall::begin() else { return shard.ask(request).await };
    let deadline = Instant::now() + OUTAGE_TIME_MAX;
    let mut backoff = Backoff::USUAL;
    loop {
        let error = match shard.ask(&mut request).timeout(deadline - Instant::now()).await {
            Ok(answer) => return Ok(answer),
            Err(error) => error,
        };
        let pause = backoff.fail();
        let is_hosted = cluster.0.host.home(&shard.pid().name()).is_some() && !cluster.system().is_shutting_down();
        if !is_hosted || !is_transient(&error) || Instant::now() + pause >= deadline {
            return Err(error);
        }
        if let Some(suppressed) = cluster.system().0.journal_log.admit() {
            tracing::warn!(%error, suppressed, "can't reach an actor's reminders; trying again");
        }
        let mut pausing = pin!(sleep(pause));
        poll_fn(|task| {
            note_in_task(Progress::Waiting(task.waker()));
            pausing.as_mut().poll(task)
        })
        .await;
    }
}

fn is_transient(error: &AskError) -> bool {
    use SendError::{ConnectionLost, Full, NoRoute, Stopped, Unreachable};
    match error {
        AskError::Undelivered(reason) => matches!(reason, ConnectionLost | Full | NoRoute | Stopped | Unreachable),
        AskError::Unanswered | AskError::Activation(_) => true,
        AskError::TimedOut | AskError::Cycle(_) => false,
    }
}
