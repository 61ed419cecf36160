//! Lets subscribers of the same lists share one wait at a server, although their cursors and deadlines differ.
//!
//! **Invariant:** a subscriber waits at another one's cursor only after a server has confirmed that the lists haven't
//! changed since either cursor. So both have the same rows, and the next batch suits both.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_protocol::feed::{Batch, Cursor};
use quorate_protocol::{Answered, Query, Refusal, Wait};
use tokio::time::{Instant, timeout_at};

use super::{Key, SharedQueries};

/// The newest group of each subscription. The keys have no cursor.
#[derive(Clone, Default)]
pub(super) struct Groups(Arc<Mutex<HashMap<Key, Weak<Group>>>>);

/// A wait that others may join. It is listed until it ends, or the last subscriber has left.
struct Group {
    groups: Groups,
    key: Key,
    cursor: Cursor,
    at_most: Duration,
}

impl Drop for Group {
    fn drop(&mut self) {
        self.close();
    }
}

impl Groups {
    fn find(&self, key: &Key) -> Option<Arc<Group>> {
        self.0.lock().or_abort().get(key)?.upgrade()
    }

    fn start(&self, key: Key, cursor: Cursor, at_most: Duration) -> Arc<Group> {
        let group = Arc::new(Group { groups: self.clone(), key: key.clone(), cursor, at_most });
        self.0.lock().or_abort().insert(key, Arc::downgrade(&group));
        group
    }
}

impl Group {
    async fn wait(&self, queries: &SharedQueries) -> Result<Answered, Refusal> {
        let answered = queries.wait_for(at(self.key.clone(), Some(self.cursor)), Wait::for_batch(self.at_most)).await;
        // This cursor is outdated now, so the next request must not find it.
        self.close();
        answered
    }

    /// Whether its batch is also the next one for a member with this cursor.
    fn suits(&self, batch: &Batch, cursor: Cursor) -> bool {
        // Unless the permissions have changed, a snapshot may be due to the group's cursor alone.
        let is_needless = batch.is_snapshot && batch.cursor.has_scope_of(self.cursor);
        cursor == self.cursor || !is_needless && batch.cursor.index >= cursor.index
    }

    fn close(&self) {
        let mut groups = self.groups.0.lock().or_abort();
        if groups.get(&self.key).is_some_and(|listed| std::ptr::eq(listed.as_ptr(), self)) {
            groups.remove(&self.key);
        }
    }
}

fn at(mut key: Key, cursor: Option<Cursor>) -> Key {
    if let Query::Changes(subscription) = &mut key.2.query {
        subscription.cursor = cursor;
    }
    key
}

/// Waits for the batch after a cursor.
pub(super) async fn wait(
    queries: &SharedQueries,
    key: Key,
    mut cursor: Cursor,
    at_most: Duration,
) -> Result<Answered, Refusal> {
    let key = at(key, None);
    let deadline = Instant::now() + at_most;
    let ends = queries.ends.subscribe();
    let is_over = || Instant::now() >= deadline || ends.has_changed().unwrap_or(true);
    let current = |cursor| Box::pin(queries.latest(at(key.clone(), Some(cursor)), queries.next()));
    let mut is_first_wait = true;
    loop {
        let mut found = queries.groups.find(&key);
        if let Some(other) = found.as_ref().map(|group| group.cursor).filter(|other| *other != cursor) {
            let answered = current(cursor).await?;
            let batch = answered.content().batch()?;
            if !batch.is_empty() || is_over() {
                return Ok(Answered { is_shared: true, ..answered });
            }
            let unchanged = answered.answer.index..=batch.cursor.index;
            let has_same_rows = unchanged.contains(&cursor.index) && unchanged.contains(&other.index);
            found = found.filter(|_| has_same_rows && other.has_scope_of(batch.cursor));
        }
        // A group waits the whole time, even if its founder has less left. Otherwise each deadline would wake everybody.
        let group = found.unwrap_or_else(|| queries.groups.start(key.clone(), cursor, at_most));
        if std::mem::take(&mut is_first_wait) && (group.cursor, group.at_most) == (cursor, at_most) {
            return group.wait(queries).await;
        }
        let Ok(answered) = timeout_at(deadline, group.wait(queries)).await else { break };
        let answered = answered?;
        let batch = answered.content().batch()?;
        if group.suits(batch, cursor) {
            if !batch.is_empty() || batch.patches.iter().any(|patch| patch.is_filtered.is_some()) {
                return Ok(answered);
            }
            cursor = batch.cursor;
        }
        if is_over() {
            break;
        }
    }
    current(cursor).await
}
