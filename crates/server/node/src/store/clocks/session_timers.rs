//! When sessions with a time-to-live end: a table of deadlines, updated by sessions and renewals.
//!
//! A session ends when it has not been renewed for twice its TTL. Clients rely on that factor (Patroni asks for half of
//! what it wants), and it gives a client one whole TTL to notice. Only the leader keeps deadlines. So renewals cost no
//! log entry, and a new leader, which doesn't know them, gives each session its full lifetime again.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;

use quorate_state::{Session, SessionId};
use tokio::time::Instant;

/// How many TTLs a session lives after its last renewal.
const LIFETIME_IN_TTLS: u32 = 2;

/// The deadlines of all sessions with a time-to-live.
#[derive(Default)]
pub(crate) struct SessionTimers {
    by_deadline: BTreeSet<(Instant, SessionId)>,
    by_session: HashMap<SessionId, Instant>,
    /// Sessions that are being ended. The command may be in the log already, so there is no way back.
    ending: HashSet<SessionId>,
}

impl SessionTimers {
    /// Gives a session its full lifetime, when it was created or renewed. Without a TTL it gets no deadline. Returns
    /// false if it is too late.
    pub(crate) fn renew(&mut self, now: Instant, session: &Session) -> bool {
        if self.ending.contains(&session.id) {
            return false;
        }
        if session.ttl_ms == 0 {
            return true;
        }
        self.forget(session.id);
        let deadline = now + Duration::from_millis(session.ttl_ms) * LIFETIME_IN_TTLS;
        self.by_deadline.insert((deadline, session.id));
        self.by_session.insert(session.id, deadline);
        true
    }

    /// Gives a session that appeared in a batch a deadline, unless it has one.
    pub(crate) fn notice(&mut self, now: Instant, session: &Session) {
        if !self.by_session.contains_key(&session.id) {
            self.renew(now, session);
        }
    }

    /// Makes a session due again at `deadline`, because it could not be ended.
    pub(crate) fn retry(&mut self, deadline: Instant, id: SessionId) {
        self.by_deadline.insert((deadline, id));
        self.by_session.insert(id, deadline);
    }

    /// Forgets a session that is gone.
    pub(crate) fn forget(&mut self, id: SessionId) {
        self.ending.remove(&id);
        if let Some(deadline) = self.by_session.remove(&id) {
            self.by_deadline.remove(&(deadline, id));
        }
    }

    /// When the next session is due.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.by_deadline.first().map(|(deadline, _)| *deadline)
    }

    /// Takes an expired session. It has no deadline any more and can't be renewed; if ending it fails, call
    /// [`Self::retry`].
    pub(crate) fn take_due(&mut self, now: Instant) -> Option<SessionId> {
        let (deadline, id) = *self.by_deadline.first()?;
        if deadline > now {
            return None;
        }
        self.forget(id);
        self.ending.insert(id);
        Some(id)
    }

    /// How many sessions have a deadline.
    pub(crate) fn count(&self) -> usize {
        self.by_session.len()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn session(number: u128, ttl_ms: u64) -> Session {
        Session { ttl_ms, ..Session::new(SessionId::new(uuid::Uuid::from_u128(number)).unwrap()) }
    }

    #[test]
    fn a_session_is_due_at_twice_its_ttl_after_the_last_renewal() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut timers = SessionTimers::default();
        let session = session(1, 1_000);
        timers.notice(start, &session);
        timers.notice(at(500), &session);
        assert_eq!(timers.next_deadline(), Some(at(2_000)));
        timers.renew(at(1_500), &session);
        assert_eq!(timers.take_due(at(3_499)), None);
        assert_eq!(timers.take_due(at(3_500)), Some(session.id));
        assert_eq!((timers.take_due(at(9_999)), timers.count()), (None, 0));
        assert!(!timers.renew(at(3_600), &session), "it is being ended");
        timers.retry(at(3_700), session.id);
        assert!(!timers.renew(at(3_650), &session), "an attempt that failed may still succeed");
        assert_eq!(timers.take_due(at(3_700)), Some(session.id));
        timers.forget(session.id);
        assert!(timers.renew(at(3_800), &session));
    }

    #[test]
    fn sessions_without_ttl_and_forgotten_sessions_have_no_deadline() {
        let start = Instant::now();
        let mut timers = SessionTimers::default();
        timers.notice(start, &session(1, 0));
        timers.notice(start, &session(2, 1));
        timers.forget(session(2, 1).id);
        assert_eq!(timers.next_deadline(), None);
    }
}
