//! Turns a snapshot of Consul into this cluster's state, in one epoch of a migration.
//!
//! Consul keeps lock delays in memory, so its snapshots lack them. A migration delays every key that may have had one,
//! unless Consul has said that it has none.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_node::extension::Import;
use quorate_state::{Index, Key, MigrationStep, Operation, Record, RestoreStep};

/// The lock delay of a session that names none.
const DEFAULT_MS: u64 = 15_000;

/// A restore that fails unless it ends in its epoch.
pub(super) struct Takeover {
    epoch: u64,
    delays: LockDelays,
}

impl Takeover {
    pub(super) fn new(epoch: u64, undelayed: Arc<Undelayed>) -> Self {
        Self { epoch, delays: LockDelays::new(undelayed) }
    }
}

impl Import for Takeover {
    fn amend(&mut self, records: &mut Vec<Record>, archive_index: Index) {
        // Our indexes start above Consul's log, not only above its tables. It also numbers certificates by its log, and
        // its agents ignore a renewal with a lower index.
        if let Some(Record::Header(header)) = records.first_mut() {
            header.index = header.index.max(archive_index);
        }
        self.delays.add_to(records);
    }

    fn operation(&self, step: RestoreStep) -> Operation {
        Operation::Migrate(self.epoch, MigrationStep::Restore(step).into())
    }
}

/// Keys that had no lock delay after an index. A delay begins with a change of its key.
#[derive(Debug, Default)]
pub(super) struct Undelayed {
    pub(super) keys: BTreeSet<Key>,
    pub(super) index: Index,
}

impl Undelayed {
    fn covers(&self, key: &Key, modified: Index) -> bool {
        modified <= self.index && self.keys.contains(key)
    }
}

/// The sessions that caused the delays are gone, so their length is judged by those that are left.
struct LockDelays {
    undelayed: Arc<Undelayed>,
    longest_ms: u64,
    /// Consul keeps the tombstone of a key that was created again. A delay would refuse even its holder.
    held: BTreeSet<Key>,
}

impl LockDelays {
    fn new(undelayed: Arc<Undelayed>) -> Self {
        Self { undelayed, longest_ms: 0, held: BTreeSet::new() }
    }

    /// Adds the delays for the next records of a snapshot. Consul writes sessions, then keys, then tombstones.
    fn add_to(&mut self, records: &mut Vec<Record>) {
        let mut keys = Vec::new();
        for record in records.iter() {
            match record {
                Record::Session(session) => {
                    self.longest_ms = self.longest_ms.max(session.lock_delay_ns.max(0).unsigned_abs() / 1_000_000);
                }
                Record::Key(key, entry) if entry.session.is_some() => _ = self.held.insert(key.clone()),
                Record::Key(key, entry) if self.undelayed.covers(key, entry.stamp.modified) => {}
                Record::Tombstone(key, deleted) if self.undelayed.covers(key, *deleted) => {}
                Record::Key(key, entry) if entry.lock_index > 0 => keys.push(key.clone()),
                Record::Tombstone(key, _) if !self.held.contains(key) => keys.push(key.clone()),
                _ => {}
            }
        }
        records.extend(keys.into_iter().map(|key| Record::LockDelay(key, self.longest_ms.max(DEFAULT_MS))));
    }
}

#[cfg(test)]
mod tests {
    use quorate_state::{KeyEntry, SessionId, Stamp};

    use super::*;

    #[test]
    fn only_freed_and_deleted_keys_are_delayed() {
        let key = |name: &str, lock_index, session| {
            let entry = KeyEntry { value: [].into(), flags: 0, session, lock_index, stamp: Stamp::default() };
            Record::Key(name.into(), entry.into())
        };
        let held = key("held", 1, SessionId::new(uuid::Uuid::from_u128(1)));
        let mut records = vec![key("plain", 0, None), held, key("freed", 1, None), Record::Tombstone("gone".into(), 1)];
        let mut delays = LockDelays::new(Arc::default());
        delays.add_to(&mut records);
        assert_eq!(records[4..], ["freed", "gone"].map(|key| Record::LockDelay(key.into(), DEFAULT_MS)));
        let mut later = vec![Record::Tombstone("held".into(), 1)];
        delays.add_to(&mut later);
        assert_eq!(later.len(), 1);
    }

    #[test]
    fn a_key_without_a_delay_in_consul_gets_none_unless_it_has_changed_since() {
        let undelayed = Undelayed { keys: ["clean".into(), "changed".into()].into(), index: 5 };
        let deleted = [("clean", 5), ("changed", 6), ("unasked", 5)];
        let mut records = Vec::from(deleted.map(|(key, index)| Record::Tombstone(key.into(), index)));
        LockDelays::new(undelayed.into()).add_to(&mut records);
        assert_eq!(records[3..], ["changed", "unasked"].map(|key| Record::LockDelay(key.into(), DEFAULT_MS)));
    }
}
