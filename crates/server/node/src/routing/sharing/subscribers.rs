//! Lets subscribers of the same lists share one wait at a server, although their cursors and deadlines differ.
//!
//! **Invariant:** a subscriber waits at another one's cursor only after a server has confirmed that the lists haven't
//! changed since either cursor. So both have the same rows, and the next batch suits both.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_protocol::feed::Cursor;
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
        // Whoever comes back first must not find this cursor, which is outdated now.
        self.close();
        answered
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
    cursor: Cursor,
    mut at_most: Duration,
) -> Result<Answered, Refusal> {
    let key = at(key, None);
    let deadline = Instant::now() + at_most;
    let ends = queries.ends.subscribe();
    let current = || Box::pin(queries.latest(at(key.clone(), Some(cursor)), queries.next()));
    while let Some(group) = queries.groups.find(&key) {
        if (group.cursor, group.at_most) == (cursor, at_most) {
            return group.wait(queries).await;
        }
        if group.cursor != cursor {
            let answered = current().await?;
            let batch = answered.content().batch()?;
            if !batch.is_empty() || ends.has_changed().unwrap_or(true) {
                return Ok(Answered { is_shared: true, ..answered });
            }
            let unchanged = answered.answer.index..=batch.cursor.index;
            let has_same_rows = unchanged.contains(&cursor.index) && unchanged.contains(&group.cursor.index);
            if !has_same_rows || !group.cursor.has_scope_of(batch.cursor) {
                break;
            }
        }
        let Ok(answered) = timeout_at(deadline, group.wait(queries)).await else { return current().await };
        let answered = answered?;
        let batch = answered.content().batch()?;
        at_most = deadline.saturating_duration_since(Instant::now());
        // Unless the permissions have changed, a snapshot may be due to the other cursor alone.
        let is_needless = batch.is_snapshot && group.cursor != cursor && batch.cursor.has_scope_of(group.cursor);
        if !batch.is_empty() && !is_needless && batch.cursor.index >= cursor.index {
            return Ok(answered);
        }
        if at_most.is_zero() || ends.has_changed().unwrap_or(true) {
            return current().await;
        }
    }
    queries.groups.start(key, cursor, at_most).wait(queries).await
}
