//! Adds what a command has done to the history, and forgets what an operator wants forgotten.

use std::sync::Arc;

use super::large::Large;
use super::queue::Verdict;
use super::{Author, Entry, Event, Gap, History, KeyChange, Log, Settings, SettingsChange, What};
use crate::{Index, Key};

/// What all entries of one command have in common.
#[derive(Clone, Copy)]
pub(crate) struct Origin {
    pub(crate) index: Index,
    pub(crate) time_ms: u64,
    pub(crate) clock_ms: u64,
    pub(crate) author: Author,
    /// Whether the active format has a place for the last large change.
    pub(crate) keeps_large: bool,
}

impl Origin {
    fn entry(self, what: What) -> Entry {
        let Self { index, time_ms, clock_ms, author, .. } = self;
        Entry { index, time_ms, clock_ms, author, follows_gap: false, what }
    }
}

impl History {
    /// Adds what a command has done, and makes room for it.
    pub(crate) fn add(&mut self, origin: Origin, changes: Vec<KeyChange>, events: impl Iterator<Item = Event>) {
        let bytes_before = Log::ALL.map(|log| self.bytes(log));
        self.add_keys(origin, changes);
        events.for_each(|event| self.add_event(origin, event, bytes_before));
        self.fit(origin.keeps_large);
    }

    fn fit(&mut self, keeps_large: bool) {
        for log in Log::ALL {
            let bytes_max = self.bytes_max(log);
            self.logs[log as usize].fit(bytes_max, keeps_large.then_some(&mut self.large));
        }
    }

    /// Sets how many bytes the disk has room for, and makes do with them.
    pub(crate) fn fit_disk(&mut self, limit: Option<u64>) {
        self.disk_limit = limit;
        self.fit(true);
    }

    pub(crate) fn forget_large(&mut self) {
        self.large = Large::default();
    }

    /// Frees what a lower size no longer allows. That includes the last large change, if it is larger still.
    pub(crate) fn shrink(&mut self) {
        self.fit(false);
        if self.large.bytes() > self.settings.bytes_max {
            self.large = Large::default();
        }
    }

    /// Adds all changes of a command, or marks a gap if there are too many.
    fn add_keys(&mut self, origin: Origin, changes: Vec<KeyChange>) {
        let keys_in_command = u32::try_from(changes.len()).unwrap_or(u32::MAX);
        let settings = &self.settings;
        let kept = changes.into_iter().filter(|change| !settings.excludes(&change.key)).map(|change| {
            What::Key(KeyChange { old: change.old.filter(|_| settings.keeps_values), keys_in_command, ..change })
        });
        let kept = Vec::from_iter(kept);
        if kept.iter().map(What::bytes).sum::<u64>() <= self.bytes_max(Log::Keys) / 4 * 3 {
            kept.into_iter().for_each(|what| self.push(Log::Keys, origin, what));
        } else if let (Some(first), Some(last)) = (kept.first().and_then(What::key), kept.last().and_then(What::key)) {
            let gap = Event::of_gap(&common_prefix(first, last), Gap::TooLarge(kept.len() as u64));
            self.push(Log::Keys, origin, What::Event(gap.into()));
            if origin.keeps_large {
                let entries = Vec::from_iter(kept.into_iter().map(|what| origin.entry(what)));
                self.large.offer(entries.iter(), self.bytes_max(Log::Keys));
            }
        }
    }

    /// The events of one command may take a quarter of a log, so that it can't push out everything else. Those among the
    /// keys mark gaps, so they are always added.
    fn add_event(&mut self, origin: Origin, event: Event, bytes_before: [u64; Log::ALL.len()]) {
        let logs = event.logs();
        let what = What::Event(event.into());
        if what.key().is_some_and(|key| self.settings.excludes(key)) {
            return;
        }
        for &log in logs {
            let room = (bytes_before[log as usize] + self.bytes_max(log) / 4).saturating_sub(self.bytes(log));
            let keeps_value = self.settings.keeps_values && what.bytes() <= room;
            let kept = if keeps_value { None } else { what.without_value() }.unwrap_or_else(|| what.clone());
            if log == Log::Keys || kept.bytes() <= room {
                self.push(log, origin, kept);
            }
        }
    }

    fn push(&mut self, log: Log, origin: Origin, what: What) {
        self.logs[log as usize].push(origin.entry(what));
    }

    /// Forgets everything about the keys with a prefix. Returns the event that marks the gap.
    pub(crate) fn purge(&mut self, prefix: &Key) -> Event {
        let is_purged = |key: &Key| key.as_bytes().starts_with(prefix.as_bytes());
        for log in &mut self.logs {
            log.revise(|entry| if entry.what.key().is_some_and(is_purged) { Verdict::Drop } else { Verdict::Keep });
        }
        self.large = self.large.entries().iter().filter(|it| !it.what.key().is_some_and(is_purged)).cloned().collect();
        Event::of_gap(prefix, Gap::Purged)
    }

    /// Replaces the settings, and forgets the keys that they exclude. Returns the events to record.
    pub(crate) fn configure(&mut self, new: Settings) -> Vec<Event> {
        let old = self.settings.clone();
        if *old == new {
            return Vec::new();
        }
        let mut events = Vec::from_iter(new.excluded.difference(&old.excluded).map(|prefix| self.purge(prefix)));
        let included = old.excluded.difference(&new.excluded);
        events.extend(included.map(|prefix| Event::of_gap(prefix, Gap::Excluded)));
        self.settings = Arc::new(new);
        events.push(Event::Configured);
        events
    }

    /// Forgets all old values, and the outputs of checks.
    pub(crate) fn forget_values(&mut self) {
        let without_value = |entry: &Entry| match entry.what.without_value() {
            Some(what) => Verdict::Replace(Entry { what, ..*entry }),
            None => Verdict::Keep,
        };
        self.logs.iter_mut().for_each(|log| log.revise(without_value));
        self.large = Large::default();
    }

    /// The settings after the restore of a snapshot that has these, or none.
    ///
    /// Nothing is kept that either side would not have kept: the restored data may have secrets that this cluster never
    /// saw, and a prefix may have been excluded since the snapshot was saved. A limit that is at its default
    /// becomes the snapshot's, unless that would cut the history short.
    pub(crate) fn settings_after_restore(&self, saved: Option<&Settings>, now_ms: u64) -> Settings {
        let own = self.settings();
        let default = Settings::default();
        let has_room = |bytes_max: &u64| Log::ALL.into_iter().all(|log| self.bytes(log) <= log.share_of(*bytes_max));
        // Even a new cluster has its first election.
        let logs = Log::ALL.into_iter().zip(&self.logs).filter(|(log, _)| *log != Log::Cluster);
        let oldest_ms = logs.filter_map(|(_, queue)| Some(queue.oldest()?.clock_ms)).fold(now_ms, u64::min);
        let reaches_back = |age_max_ms: &u64| now_ms - oldest_ms <= *age_max_ms;
        let merged = saved.map(|saved| SettingsChange {
            keeps_values: Some(own.keeps_values && saved.keeps_values),
            bytes_max: (own.bytes_max == default.bytes_max).then_some(saved.bytes_max).filter(has_room),
            age_max_ms: (own.age_max_ms == default.age_max_ms).then_some(saved.age_max_ms).filter(reaches_back),
            exclude: saved.excluded.iter().cloned().collect(),
            include: Vec::new(),
        });
        let merged = merged.and_then(|change| own.changed_by(&change).ok());
        merged.unwrap_or_else(|| Settings { keeps_values: false, ..own.clone() })
    }
}

/// The longest prefix of two keys, and so of all between them. It doesn't end in the middle of a character.
pub fn common_prefix(one: &Key, other: &Key) -> Key {
    let bytes = one.as_bytes();
    let length = bytes.iter().zip(other.as_bytes()).take_while(|(one, other)| one == other).count();
    let is_boundary = |at: &usize| bytes.get(*at).is_none_or(|byte| byte & 0xc0 != 0x80);
    bytes[..(0..=length).rfind(is_boundary).unwrap_or(0)].into()
}
