//! Clients that take a lock, hold it for a while and release it, or lose their session on purpose. Each call is
//! recorded.

use std::collections::BTreeSet;

use quorate_linearizability::{self as linearizability, Entry, LockAnswer, LockCall};
use quorate_protocol::{Answer, Consistency, Query};
use quorate_state::{
    KeyOperation, KeyValue, KeyVerb, Operation, Response, Session, SessionBehavior, SessionId, SessionReference,
};

use super::home::HOME;
use super::router::Write;
use super::{Accounts, Hold, Router};

/// The locks that clients compete for.
const LOCKS: u64 = 2;

/// A call on a lock, or one that concerns it.
#[derive(Clone, Debug)]
pub struct LockOperation {
    pub key: String,
    pub operation: linearizability::Operation<LockCall, LockAnswer>,
}

/// Takes locks until asked to stop.
pub async fn take_locks(client: u64, mut router: Router) {
    let mut user = User { client, values: 0 };
    while !router.accounts.stopped() {
        let lock_delay_ns = router.random().i64(0..2) * 100_000_000;
        let behavior = if router.random().bool() { SessionBehavior::Release } else { SessionBehavior::Delete };
        let session = Session { lock_delay_ns, behavior, ..new_session(client, &mut router) };
        if let Some(id) = create(session.clone(), &mut router).await {
            let keys = user.use_session(id, &mut router).await;
            user.destroy(&session, keys, &mut router).await;
        }
        router.pause(50).await;
    }
}

/// A session that ends only when its client ends it.
pub(super) fn new_session(client: u64, router: &mut Router) -> Session {
    // Neither part is 0.
    let id = uuid::Uuid::from_u64_pair(router.random().u64(1..), client + 1);
    Session {
        name: format!("client-{client}"),
        node: HOME.into(),
        node_checks: Some(Vec::new()),
        ..Session::new(SessionId::new(id).expect("it is not 0"))
    }
}

/// Creates a session; `None` if that is not certain.
pub(super) async fn create(session: Session, router: &mut Router) -> Option<SessionId> {
    let id = session.id;
    let answer = router.write(Operation::SessionCreate(session)).await;
    (answer == Write::Answered(Response::Session(id))).then_some(id)
}

/// The number by which the checker knows a session.
fn number_of(session: SessionId) -> u64 {
    session.get().as_u64_pair().0
}

struct User {
    client: u64,
    /// How many values it has written, so that each is unique.
    values: u64,
}

impl User {
    /// Returns the locks that the session may have.
    async fn use_session(&mut self, id: SessionId, router: &mut Router) -> BTreeSet<String> {
        let mut keys = BTreeSet::new();
        for _ in 0..router.random().u8(1..6) {
            let key = format!("lock/{}", router.random().u64(..LOCKS));
            keys.insert(key.clone());
            self.read(&key, router).await;
            match self.change(&key, id, true, router).await {
                Some(true) => {}
                Some(false) => {
                    router.pause(30).await;
                    continue;
                }
                None => return keys,
            }
            let position = router.accounts.begin_hold(&key, self.client);
            router.pause(60).await;
            router.accounts.end_hold(position);
            // Sometimes the lock is released by the end of the session instead.
            if router.random().bool() || self.change(&key, id, false, router).await.is_none() {
                return keys;
            }
        }
        keys
    }

    /// Takes or releases a lock. Returns whether that worked, if it is known.
    async fn change(&mut self, key: &str, id: SessionId, takes: bool, router: &mut Router) -> Option<bool> {
        self.values += 1;
        let value = self.client << 32 | self.values;
        let session = number_of(id);
        let call = if takes { LockCall::Acquire { value, session } } else { LockCall::Release { value, session } };
        let position = router.accounts.begin_lock_call(self.client, key, call);
        let content = KeyValue { value: value.to_be_bytes().into(), flags: 0 };
        let reference = SessionReference(id.to_string());
        let verb = if takes { KeyVerb::Lock(content, reference) } else { KeyVerb::Unlock(content, reference) };
        match router.write(Operation::Key(KeyOperation { key: key.into(), verb })).await {
            Write::Answered(Response::Flag(done)) => {
                router.accounts.end_lock_call(position, LockAnswer::Done(done));
                Some(done)
            }
            Write::Refused => {
                router.accounts.forget_lock_call(position);
                Some(false)
            }
            _ => None,
        }
    }

    async fn read(&self, key: &str, router: &mut Router) {
        let position = router.accounts.begin_lock_call(self.client, key, LockCall::Get);
        let Some(answered) = router.ask(Query::Key(key.into()), Consistency::Default).await else { return };
        let Answer::Key(found) = &answered.answer.answer else { return };
        let entry = found.as_ref().and_then(|entry| {
            let value = u64::from_be_bytes(entry.value[..].try_into().ok()?);
            Some(Entry { value, holder: entry.session.map(number_of), lock_index: entry.lock_index })
        });
        router.accounts.end_lock_call(position, LockAnswer::Entry(entry));
    }

    /// Ends a session, retrying until that is certain or the run ends.
    async fn destroy(&self, session: &Session, keys: BTreeSet<String>, router: &mut Router) {
        let end = LockCall::SessionEnds {
            session: number_of(session.id),
            deletes: session.behavior == SessionBehavior::Delete,
        };
        let begin = |key: &String| router.accounts.begin_lock_call(self.client, key, end.clone());
        let positions: Vec<usize> = keys.iter().map(begin).collect();
        while !router.accounts.stopped() {
            if let Write::Answered(_) = router.write(Operation::SessionDestroy(session.id)).await {
                positions
                    .into_iter()
                    .for_each(|position| router.accounts.end_lock_call(position, LockAnswer::Done(true)));
                return;
            }
            router.pause(100).await;
        }
    }
}

impl Accounts {
    pub(super) fn begin_hold(&self, key: &str, client: u64) -> usize {
        let from = self.moment();
        let mut inner = self.lock();
        inner.holds.push(Hold { key: key.to_owned(), client, from, until: None });
        inner.holds.len() - 1
    }

    pub(super) fn end_hold(&self, position: usize) {
        let now = self.moment();
        self.lock().holds[position].until = Some(now);
    }

    /// Records a call. Returns its position among all of them.
    fn begin_lock_call(&self, client: u64, key: &str, call: LockCall) -> usize {
        let operation = linearizability::Operation { client, called: self.moment(), call, answer: None };
        let mut inner = self.lock();
        inner.lock_calls.push(Some(LockOperation { key: key.to_owned(), operation }));
        inner.lock_calls.len() - 1
    }

    fn end_lock_call(&self, position: usize, answer: LockAnswer) {
        let now = self.moment();
        if let Some(call) = &mut self.lock().lock_calls[position] {
            call.operation.answer = Some((now, answer));
        }
    }

    /// The call was refused, as if it had never been made.
    fn forget_lock_call(&self, position: usize) {
        self.lock().lock_calls[position] = None;
    }

    /// All calls on locks that were not refused.
    pub fn lock_calls(&self) -> Vec<LockOperation> {
        self.lock().lock_calls.iter().flatten().cloned().collect()
    }
}
