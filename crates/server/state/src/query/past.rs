//! Keys as they were.
//!
//! The value of a key at an index is the one that its next change replaced, or else its current one. Each value has the
//! index of its own write, so one that came too late shows that a change is missing.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::history::{Action, Entry, Event, History, Log, Moment, Past, PastError, What, overlap};
use crate::{Index, Key, KeyEntry, State};

impl State {
    /// The keys with a prefix at a moment.
    pub fn keys_at(&self, history: &History, prefix: &Key, moment: Moment) -> Result<Past, PastError> {
        self.past(history, prefix, moment, |key| key.as_bytes().starts_with(prefix.as_bytes()))
    }

    /// One key at a moment. If the history can't tell, it is among the unknown keys.
    pub fn key_at(&self, history: &History, key: &Key, moment: Moment) -> Result<Past, PastError> {
        let mut past = self.past(history, key, moment, |other| other == key)?;
        if std::mem::take(&mut past.unknown_prefixes).contains(key) && past.entries.is_empty() {
            past.unknown_keys.insert(key.clone());
        }
        Ok(past)
    }

    /// The wanted keys must be the first of those with the prefix.
    fn past(
        &self,
        history: &History,
        prefix: &Key,
        moment: Moment,
        is_wanted: impl Fn(&Key) -> bool,
    ) -> Result<Past, PastError> {
        let index = self.index_at(history, moment)?;
        let current = self.keys.under(prefix).take_while(|(key, _)| is_wanted(key));
        let mut then: BTreeMap<&Key, Version<'_>> =
            current.map(|(key, entry)| (key, Version::Present(entry))).collect();
        let mut gaps = Vec::from_iter(&history.settings().excluded);
        for Entry { what, follows_gap, .. } in history.entries_after(Log::Keys, index) {
            match what {
                What::Key(change) if is_wanted(&change.key) => {
                    let version = match &change.old {
                        Some(old) => Version::Present(old),
                        None if change.action == Action::Created && !follows_gap => Version::Absent,
                        None => Version::Unknown,
                    };
                    then.insert(&change.key, version);
                }
                What::Key(_) => {}
                What::Event(event) => {
                    if let Event::KeysUnknown(gap, _) = &**event {
                        gaps.push(gap);
                    }
                }
            }
        }
        let unknown_prefixes = gaps.into_iter().filter_map(|gap| overlap(gap, prefix)).cloned().collect();
        let mut past = Past { unknown_prefixes, ..Past::default() };
        for (key, version) in then {
            match version {
                Version::Present(entry) if entry.stamp.modified <= index => {
                    past.entries.push((key.clone(), entry.clone()));
                }
                Version::Present(_) | Version::Unknown => drop(past.unknown_keys.insert(key.clone())),
                Version::Absent => {}
            }
        }
        Ok(past)
    }

    /// The index that a moment stands for.
    pub fn index_at(&self, history: &History, moment: Moment) -> Result<Index, PastError> {
        let horizon = history.horizon(Log::Keys);
        // An event such as an election has an index, but is no write.
        let newest = Log::ALL.into_iter().filter_map(|log| history.newest(log)).map(|entry| entry.index);
        let reached = newest.fold(self.index().max(horizon.index), Index::max);
        let index = match moment {
            Moment::Index(index) if index > reached => return Err(PastError::Future(reached)),
            Moment::Index(index) => Some(index).filter(|index| *index >= horizon.index),
            Moment::Time(time_ms) => {
                let last = history.newest_first(Log::Keys).find(|entry| entry.time_ms <= time_ms);
                last.map(|entry| entry.index).or((horizon.time_ms <= time_ms).then_some(horizon.index))
            }
        };
        match index {
            None => Err(PastError::Forgotten(horizon)),
            Some(index) if index < self.restored() => Err(PastError::Restored(self.restored())),
            Some(index) => Ok(index),
        }
    }
}

/// A key just before its first known change after the moment.
enum Version<'a> {
    Present(&'a Arc<KeyEntry>),
    Absent,
    Unknown,
}
