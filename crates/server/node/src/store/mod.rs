//! The published state, and what follows it: watches, the deadlines of sessions, and metrics.
//!
//! A client agent's state stays empty. Its watches follow its [views](crate::client).

pub(crate) mod clocks;
mod metrics;
mod standby;
pub(crate) mod watch;

use std::sync::Arc;

use arc_swap::{ArcSwap, Guard};
use quorate_base::metrics::Registry;
use quorate_protocol::TooManyWatches;
use quorate_state::{Changes, Session, SessionId, State, Topic};

use self::clocks::{LeaderClock, SessionClock};
use self::metrics::Metrics;
pub use self::standby::Predecessors;
use self::standby::Standby;
use self::watch::{Watch, WatchTable};

/// What the apply task shares with readers.
pub struct Store {
    /// The state after the last batch.
    pub(crate) published: ArcSwap<State>,
    /// The watches on that state.
    pub(crate) watches: Arc<WatchTable>,
    /// The deadlines of sessions, kept by the leader.
    pub(crate) sessions: SessionClock,
    /// The clock with which the leader stamps commands.
    pub(crate) clock: LeaderClock,
    pub(crate) metrics: Metrics,
    pub(crate) standby: Standby,
}

impl Store {
    pub(crate) fn new(watches_max: usize, registry: &Registry, predecessors: Option<Arc<dyn Predecessors>>) -> Self {
        Self {
            published: ArcSwap::from_pointee(State::default()),
            watches: WatchTable::new(watches_max),
            sessions: SessionClock::default(),
            clock: LeaderClock::default(),
            metrics: Metrics::new(registry),
            standby: Standby::new(predecessors),
        }
    }

    /// The state that this server has now, for a quick look. Costs a few nanoseconds; don't hold it across an await.
    pub fn published(&self) -> Guard<Arc<State>> {
        self.published.load()
    }

    /// The state that this server has now, to keep.
    pub fn snapshot(&self) -> Arc<State> {
        self.published.load_full()
    }

    /// Updates what follows the state, after it was published with these changes.
    pub(crate) fn follow(&self, state: &State, changes: &Changes) {
        self.sessions.follow(&self.published, changes);
        self.standby.follow(state);
    }

    /// Starts watching these topics. Call this before evaluating the query.
    pub(crate) fn watch(&self, topics: &[Topic]) -> Result<Watch, TooManyWatches> {
        self.watches.register(topics)
    }

    /// Gives a session its full lifetime again. `None` if it doesn't exist or is being ended. Only for a leader whose
    /// lease was checked.
    pub(crate) fn renew_session(&self, id: SessionId) -> Option<Arc<Session>> {
        self.published().session(id).filter(|session| self.sessions.renew(session)).cloned()
    }
}
