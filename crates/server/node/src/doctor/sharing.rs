//! Lets many callers use the result of one piece of work.

use std::sync::{Arc, Mutex};

use futures_util::future::BoxFuture;
use quorate_base::Host;
use quorate_base::panics::{OrAbort as _, contain};
use quorate_protocol::Refusal;
use tokio::sync::watch;
use tokio::time::Instant;

/// A result, and the time until which it is used. `None` while the work runs.
type Slot<T> = watch::Receiver<Option<(Arc<T>, Instant)>>;

/// The latest result, or the work that will yield it.
pub(super) struct Shared<T>(Mutex<Option<Slot<T>>>);

impl<T> Default for Shared<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Send + Sync + 'static> Shared<T> {
    /// Returns the current result, or waits for the work that is running. Otherwise it starts `work`, which also says
    /// when its result expires. That goes on if the caller gives up, so impatient callers don't start it again and again.
    pub(super) async fn get(&self, host: &Host, work: BoxFuture<'static, (T, Instant)>) -> Result<Arc<T>, Refusal> {
        let mut slot = self.current_or_start(host, work);
        let result = slot.wait_for(Option::is_some).await.ok().and_then(|result| result.clone());
        result.map(|(value, _)| value).ok_or_else(|| Refusal::Failed("the examination was interrupted".to_owned()))
    }

    fn current_or_start(&self, host: &Host, work: BoxFuture<'static, (T, Instant)>) -> Slot<T> {
        let mut latest = self.0.lock().or_abort();
        if let Some(slot) = latest.as_ref().filter(|slot| is_current(slot)) {
            return slot.clone();
        }
        let (sender, slot) = watch::channel(None);
        host.spawn(async move {
            if let Ok((value, expires)) = contain(work).await {
                sender.send_replace(Some((Arc::new(value), expires)));
            }
        });
        latest.insert(slot).clone()
    }
}

fn is_current<T>(slot: &Slot<T>) -> bool {
    let is_running = slot.has_changed().is_ok();
    slot.borrow().as_ref().map_or(is_running, |(_, expires)| Instant::now() < *expires)
}
