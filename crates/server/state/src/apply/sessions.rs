//! Creates and ends sessions.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use crate::effects::Effects;
use crate::history::{Author, Event, LockLoss};
use crate::{
    Check, CheckStatus, Key, Refusal, Response, Session, SessionBehavior, SessionId, Stamp, State, Topic, upgrade,
};

impl State {
    /// Creates a session if its node and all its checks exist and no check is critical. Checks that follow it may be
    /// critical, since it makes them pass.
    pub(super) fn create_session(&mut self, mut session: Session, effects: &mut Effects) -> Response {
        let id = session.id;
        if let Some(old) = self.sessions.get(id) {
            // A proposal may arrive twice, if its sender couldn't see whether the first one was applied.
            session.stamp = old.stamp;
            return if **old == session { Response::Session(id) } else { refused(format!("Session '{id}' exists")) };
        }
        if let Err(refusal) = self.can_live(&session) {
            return Response::Refused(refusal);
        }
        session.stamp = Stamp { created: effects.index, modified: effects.index };
        touch(&session, effects);
        for check in self.checks_following(&session).cloned().collect::<Vec<_>>() {
            self.set_check_status(&check, CheckStatus::Passing, effects);
        }
        self.sessions.put(Arc::new(session));
        Response::Session(id)
    }

    /// The checks whose status a session sets.
    pub(crate) fn checks_following<'a>(&'a self, session: &'a Session) -> impl Iterator<Item = &'a Arc<Check>> {
        let ids = self.catalog.session_checks.ids(&session.node, &session.name);
        ids.take_while(|_| self.follows(upgrade::SESSION_CHECKS)).filter_map(|id| self.check(&session.node, id))
    }

    fn can_live(&self, session: &Session) -> Result<(), Refusal> {
        if self.node(&session.node).is_none() {
            return Err("Missing node registration".into());
        }
        let following: BTreeSet<_> = self.checks_following(session).map(|check| &check.id).collect();
        for id in session.all_checks() {
            if id.is_empty() {
                return Err("failed check lookup: index error: object is missing a value for this index".into());
            }
            match self.check(&session.node, id) {
                None => return Err(format!("Missing check '{id}' registration").into()),
                Some(check) if check.status == CheckStatus::Critical && !following.contains(&check.id) => {
                    return Err(format!("Check '{id}' is in {} state", check.status.as_str()).into());
                }
                Some(_) => {}
            }
        }
        Ok(())
    }

    /// Ends a session if it exists.
    pub(super) fn destroy_session(&mut self, id: SessionId, effects: &mut Effects) {
        let cause = if effects.author == Author::Cluster { LockLoss::Expired } else { LockLoss::Destroyed };
        self.end_sessions([(id, cause)].into(), effects);
    }

    /// Ends sessions of one node. The checks that follow them turn critical, which may end more sessions. Clients decide
    /// how long that chain is, so this doesn't recurse.
    fn end_sessions(&mut self, mut ids: VecDeque<(SessionId, LockLoss)>, effects: &mut Effects) {
        let mut names = BTreeSet::new();
        while let Some((id, cause)) = ids.pop_front() {
            let Some(session) = self.sessions.remove(id) else { continue };
            self.clean_up_after(&session, &cause, effects);
            if self.checks_following(&session).next().is_none() || !names.insert(session.name.clone()) {
                continue;
            }
            for check in self.checks_following(&session).cloned().collect::<Vec<_>>() {
                self.set_check_status(&check, CheckStatus::Critical, effects);
                let dependent = self.sessions.depending_on(&check.node, &check.id);
                ids.extend(dependent.map(|session| (session.id, LockLoss::check_failed(&check.id))));
            }
        }
    }

    /// The keys of an ended session are released or deleted, and can't be locked until its lock delay is over. Its
    /// prepared queries are deleted.
    fn clean_up_after(&mut self, session: &Session, cause: &LockLoss, effects: &mut Effects) {
        let id = session.id;
        touch(session, effects);
        self.delete_queries_of(id, effects);
        let keys: Vec<Key> = self.keys.held_by(id).cloned().collect();
        for key in keys {
            effects.note(|| Event::of_lock(&key, session, cause.clone()));
            match session.behavior {
                SessionBehavior::Release => self.release(&key, effects),
                SessionBehavior::Delete => self.delete(&key, effects),
            }
            self.start_lock_delay(key, session.lock_delay_ms());
        }
    }

    /// Ends the sessions that depend on a check.
    pub(super) fn end_sessions_depending_on(
        &mut self,
        node: &str,
        check: &str,
        cause: fn(&str) -> LockLoss,
        effects: &mut Effects,
    ) {
        let ids = self.sessions.depending_on(node, check).map(|session| (session.id, cause(check))).collect();
        self.end_sessions(ids, effects);
    }

    /// Ends all sessions of a node.
    pub(super) fn end_sessions_on(&mut self, node: &str, effects: &mut Effects) {
        let ids = self.sessions.on(node).map(|session| (session.id, LockLoss::NodeRemoved)).collect();
        self.end_sessions(ids, effects);
    }
}

fn touch(session: &Session, effects: &mut Effects) {
    effects.touch(Topic::Sessions);
    effects.touch(Topic::node_sessions(&session.node));
    effects.touch(Topic::Session(session.id));
}

fn refused(reason: String) -> Response {
    Response::Refused(Refusal::Invalid(reason))
}
