//! The session timers, shared by the leader's apply task, renewals and duties.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use arc_swap::ArcSwap;
use quorate_base::panics::OrAbort as _;
use quorate_state::{Changes, Session, SessionId, State, Topic};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::session_timers::SessionTimers;

/// At most this many sessions are ended together.
const ENDED_TOGETHER_MAX: usize = 64;

/// How many deadlines are set before the lock is briefly released. A chunk takes about a millisecond.
const NOTICED_TOGETHER_MAX: usize = 1024;

/// The deadlines, while this server leads.
#[derive(Default)]
pub(crate) struct SessionClock {
    /// `None` while this server does not lead.
    timers: Mutex<Option<SessionTimers>>,
    /// Notifies when the first deadline may have changed.
    changed: Notify,
}

impl SessionClock {
    fn lock(&self) -> MutexGuard<'_, Option<SessionTimers>> {
        self.timers.lock().or_abort()
    }

    /// Starts keeping deadlines, when this server becomes leader. Call [`Self::notice_all`] next.
    pub(crate) fn start(&self) {
        *self.lock() = Some(SessionTimers::default());
    }

    /// Stops keeping deadlines, when this server is no longer leader. If there were many sessions, the result takes a
    /// long time to drop.
    pub(crate) fn stop(&self) -> Option<SessionTimers> {
        self.lock().take()
    }

    /// Updates the deadlines after a batch was published.
    pub(crate) fn follow(&self, published: &ArcSwap<State>, changes: &Changes) {
        if changes.everything {
            let before = self.lock().as_mut().map(std::mem::take);
            drop(before);
            self.notice_all(published);
        }
        let sessions = changes.topics.iter().filter_map(|topic| match topic {
            Topic::Session(id) => Some(*id),
            _ => None,
        });
        self.notice(published, sessions);
    }

    /// Gives its full lifetime to each session that has no deadline yet. A million sessions take about a second.
    /// Sessions that come or go meanwhile are covered by [`Self::follow`].
    pub(crate) fn notice_all(&self, published: &ArcSwap<State>) {
        self.notice(published, published.load_full().sessions().map(|session| session.id));
    }

    /// Updates the deadlines of these sessions to match the state, a few at a time, because clients that renew theirs
    /// wait for the same lock. The state is loaded under that lock, so of two concurrent calls the later one has the
    /// newer state.
    fn notice(&self, published: &ArcSwap<State>, sessions: impl Iterator<Item = SessionId>) {
        let mut sessions = sessions.peekable();
        while sessions.peek().is_some() {
            let mut timers = self.lock();
            let Some(timers) = timers.as_mut() else { return };
            let state = published.load();
            let now = Instant::now();
            for id in sessions.by_ref().take(NOTICED_TOGETHER_MAX) {
                match state.session(id) {
                    Some(session) => timers.notice(now, session),
                    None => timers.forget(id),
                }
            }
            // Only at the end: the duty would wait for the lock on the runtime's thread, and the lock is not fair.
            if sessions.peek().is_none() {
                self.changed.notify_one();
            }
        }
    }

    /// Gives a session its full lifetime again. Returns false if it is being ended already.
    pub(crate) fn renew(&self, session: &Session) -> bool {
        self.lock().as_mut().is_none_or(|timers| timers.renew(Instant::now(), session))
    }

    /// Makes a session due again after `delay`, because ending it failed.
    pub(crate) fn retry(&self, id: SessionId, delay: Duration) {
        if let Some(timers) = self.lock().as_mut() {
            timers.retry(Instant::now() + delay, id);
        }
        self.changed.notify_one();
    }

    /// How many sessions have a deadline here.
    pub(crate) fn count(&self) -> usize {
        self.lock().as_ref().map_or(0, SessionTimers::count)
    }

    /// Waits until sessions are due and takes some of them. Safe to cancel: nothing is taken before it returns.
    pub(crate) async fn due(&self) -> Vec<SessionId> {
        loop {
            let next = self.lock().as_ref().and_then(SessionTimers::next_deadline);
            let sleep = async {
                match next {
                    Some(deadline) => tokio::time::sleep_until(deadline).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = sleep => {
                    let due = self.take_due(Instant::now());
                    if !due.is_empty() {
                        return due;
                    }
                }
                () = self.changed.notified() => {}
            }
        }
    }

    fn take_due(&self, now: Instant) -> Vec<SessionId> {
        let mut timers = self.lock();
        let Some(timers) = timers.as_mut() else { return Vec::new() };
        std::iter::from_fn(|| timers.take_due(now)).take(ENDED_TOGETHER_MAX).collect()
    }
}

#[cfg(test)]
mod tests {
    use quorate_state::{Command, Node, Operation, Registration};

    use super::super::session_timers;
    use super::*;

    /// More sessions than fit in one chunk.
    const SESSIONS: u128 = 2 * NOTICED_TOGETHER_MAX as u128 + 1;

    fn id(number: u128) -> SessionId {
        SessionId::new(uuid::Uuid::from_u128(number)).expect("not 0")
    }

    fn session(number: u128) -> Session {
        Session { node: "n1".into(), ttl: "10s".into(), ..session_timers::tests::session(number, 10_000) }
    }

    /// Applies operations and publishes the state, as the node does.
    fn apply(published: &ArcSwap<State>, operations: impl Iterator<Item = Operation>) -> Changes {
        let mut state = State::clone(&published.load());
        let mut changes = Changes::default();
        for operation in operations {
            let index = state.index() + 1;
            state.apply(index, Command::new(0, operation), &mut changes);
        }
        published.store(state.into());
        changes
    }

    #[test]
    fn each_session_has_a_deadline_while_this_server_leads() {
        let published = ArcSwap::from_pointee(State::default());
        let node = Node { name: "n1".into(), address: "127.0.0.1".into(), ..Node::default() };
        let node = Registration { node, skip_node_update: false, service: None, checks: Vec::new() };
        let sessions = (1..=SESSIONS).map(|number| Operation::SessionCreate(session(number)));
        apply(&published, std::iter::once(Operation::Register(Box::new(node))).chain(sessions));
        let clock = SessionClock::default();
        clock.start();
        clock.notice_all(&published);
        assert_eq!(clock.count(), SESSIONS as usize);
        let ended = (2..=SESSIONS).map(|number| Operation::SessionDestroy(id(number)));
        clock.follow(&published, &apply(&published, ended));
        assert_eq!(clock.count(), 1);
        clock.follow(&published, &Changes::everything());
        assert_eq!(clock.count(), 1);
        assert!(clock.stop().is_some());
        clock.follow(&published, &Changes::everything());
        assert_eq!(clock.count(), 0);
    }
}
