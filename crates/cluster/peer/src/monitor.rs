//! Whether a node can be reached.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::dial::Target;
use crate::link::{Link, Reach, State};
use crate::machine::SILENCE_MAX;

/// The shortest silence after which a connection is dropped. A shorter one would be normal between two processes that
/// have other things to do.
const SILENCE_MIN: Duration = Duration::from_millis(100);

/// Keeps a node connected, and reports whether it can be reached. Ends when dropped.
pub struct Monitor {
    link: Arc<Link>,
    states: watch::Receiver<State>,
    seen: Reach,
    silence: Duration,
}

impl Monitor {
    pub(crate) fn new(link: Arc<Link>, node: &Target, silence: Duration) -> Self {
        let silence = silence.clamp(SILENCE_MIN, SILENCE_MAX);
        let states = link.monitor(node, silence);
        let seen = states.borrow().reach;
        Self { link, states, seen, silence }
    }

    /// Whether the node can be reached now.
    pub fn reach(&self) -> Reach {
        self.states.borrow().reach
    }

    /// Waits until reachability has changed since the last call, or since monitoring began.
    pub async fn changed(&mut self) -> Reach {
        let seen = self.seen;
        // The borrowed state must not be held while waiting forever.
        let changed = self.states.wait_for(|state| state.reach != seen).await.map(|state| state.reach);
        match changed {
            Ok(reach) => self.seen = reach,
            // The sender is in `self.link`.
            Err(_) => std::future::pending().await,
        }
        self.seen
    }
}

impl Drop for Monitor {
    fn drop(&mut self) {
        self.link.end_monitor(self.silence);
    }
}
