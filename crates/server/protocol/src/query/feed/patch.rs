//! The changes to one list, and how they lead from one answer to the next.

use std::sync::Arc;

use quorate_state::{Key, instance_order};

use crate::error::Refusal;
use crate::query::{Answer, Indexed};

/// The changes to one list. Removals come first. Either kind may turn out to change nothing.
#[derive(Clone, Debug, PartialEq)]
pub struct Patch {
    /// The rows that are gone, or that the query no longer selects.
    pub removed: Vec<RowId>,
    /// The rows that are new or different, in order, with the index of the whole list.
    pub written: Arc<Indexed>,
    /// Whether ACLs hide any rows of the whole list; `None` if that is as before.
    pub is_filtered: Option<bool>,
}

/// Names a row, as it was spelt when the subscriber got it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RowId {
    Key(Key),
    /// An instance of a service.
    Instance {
        /// The name of its node.
        node: String,
        id: String,
    },
}

impl Patch {
    /// The patch of a snapshot.
    pub fn whole(answer: Arc<Indexed>) -> Self {
        Self { removed: Vec::new(), is_filtered: Some(answer.is_filtered), written: answer }
    }

    /// Whether it has no rows.
    pub fn is_empty(&self) -> bool {
        self.entries() == 0
    }

    /// How much there is to send. See [`Answer::entries`].
    pub fn entries(&self) -> usize {
        self.removed.len() + self.written.answer.entries()
    }

    /// The keys that were removed.
    pub fn removed_keys(&self) -> impl Iterator<Item = &Key> {
        self.removed.iter().filter_map(|row| if let RowId::Key(key) = row { Some(key) } else { None })
    }

    /// The node and the id of each instance that was removed.
    pub fn removed_instances(&self) -> impl Iterator<Item = (&str, &str)> {
        self.removed.iter().filter_map(|row| match row {
            RowId::Instance { node, id } => Some((&**node, &**id)),
            RowId::Key(_) => None,
        })
    }

    /// The answer after these changes. It shares all other rows with the one before.
    pub fn apply(&self, before: &Indexed) -> Result<Indexed, Refusal> {
        let instances = self.removed_instances().map(|(node, id)| instance_order(node, id));
        let answer = match (&before.answer, &self.written.answer) {
            (Answer::Keys(old), Answer::Keys(new)) => {
                Answer::Keys(merge(old, self.removed_keys(), new, |(key, _)| key))
            }
            (Answer::Instances(old), Answer::Instances(new)) => {
                Answer::Instances(merge(old, instances, new, |(node, service)| instance_order(&node.name, &service.id)))
            }
            (Answer::Health(old), Answer::Health(new)) => {
                Answer::Health(merge(old, instances, new, |it| instance_order(&it.node.name, &it.service.id)))
            }
            _ => return Err(Refusal::wrong_reply()),
        };
        Ok(Indexed::new(self.written.index, answer).filtered(self.is_filtered.unwrap_or(before.is_filtered)))
    }
}

/// Edits a sorted list. The rows between two edits are copied without being compared.
fn merge<'a, Row: Clone, Id: Ord>(
    mut old: &'a [Row],
    removed: impl Iterator<Item = Id>,
    written: &'a [Row],
    id_of: impl Fn(&'a Row) -> Id,
) -> Vec<Row> {
    let writes = written.iter().map(|row| (id_of(row), Some(row)));
    let mut edits: Vec<_> = removed.map(|id| (id, None)).chain(writes).collect();
    edits.sort_by(|one, other| one.0.cmp(&other.0));
    let mut rows = Vec::with_capacity(old.len() + written.len());
    for (id, row) in edits {
        let (kept, rest) = match old.binary_search_by(|row| id_of(row).cmp(&id)) {
            Ok(at) => (&old[..at], &old[at + 1..]),
            Err(at) => old.split_at(at),
        };
        rows.extend_from_slice(kept);
        rows.extend(row.cloned());
        old = rest;
    }
    rows.extend_from_slice(old);
    rows
}
