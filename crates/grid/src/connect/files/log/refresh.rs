//! Keeps what a log knows of its files up to date, and bounded.
//!
//! A scan changes nothing unless the listing after it equals the one before. So a rotation is seen whole or not at all.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use super::{Log, Rules, UNBEGUN_MAX};
use crate::connect::files::clock::{self, Nanos, SECOND};
use crate::connect::files::cursor::{BYTES_MAX, Growth};
use crate::connect::files::entry::Entry;
use crate::connect::files::listing::{Found, TICK, Watch, existing};
use crate::connect::files::places::Places;
use crate::connect::files::position::{Forgotten, State};
use crate::connect::files::replacement::Replacement;
use crate::connect::files::scan::{GRACE, Outcome, Scan, is_copy_elsewhere};

/// A rotation is a few renames, so it hardly disturbs so many scans in a row. After them, the next read tries again.
const ATTEMPTS_MAX: usize = 3;
/// How long a deleted file is kept open after its last line, for a writer that has not noticed.
const LINGER: Nanos = 60 * SECOND;
/// How many deleted files linger. They still take up their space.
const LINGERING_MAX: usize = 2;
/// How many of the newest empty files are polled. The others are seen by the next scan.
const POLLED_MAX: usize = 16;

impl Log {
    /// Notes what has changed. Returns false if a rotation is under way.
    pub(in crate::connect::files) fn refresh(&mut self, rules: Rules<'_>) -> io::Result<bool> {
        if self.is_current(rules)? {
            return Ok(true);
        }
        self.outdate();
        for _ in 0..ATTEMPTS_MAX {
            if existing(self.scan(rules))? == Some(true) {
                // The scan has measured the old files before the new ones.
                return self.poll();
            }
        }
        Ok(false)
    }

    /// Makes the next refresh scan.
    pub(super) fn outdate(&mut self) {
        self.watch = Watch::default();
    }

    fn is_current(&mut self, rules: Rules<'_>) -> io::Result<bool> {
        if rules.growth == Growth::Complete && self.entries.iter().all(|it| it.file.is_some()) {
            // It does not matter what the file is called by now.
            let are_intact = self.entries.iter_mut().map(Entry::update).collect::<io::Result<Vec<_>>>()?;
            return Ok(!are_intact.is_empty() && !are_intact.contains(&false));
        }
        // A backlog comes first anyway, so a busy directory need not be listed for each batch of it.
        let has_backlog = self.entries.iter().any(|it| it.mark.len.saturating_sub(it.mark.cursor.offset) > BYTES_MAX);
        let is_listed = has_backlog && self.watch.is_recent() || self.watch.is_current();
        Ok(is_listed && self.ignored.iter().take(POLLED_MAX).all(Found::is_unchanged) && self.poll()?)
    }

    /// Measures the files from new to old. So when a writer moves on, its last old lines are seen before any new one.
    fn poll(&mut self) -> io::Result<bool> {
        let now = clock::now();
        for index in (0..self.entries.len()).rev() {
            if !self.entries[index].poll()? {
                self.outdate();
                return Ok(false);
            }
        }
        self.last_seen = Some(now);
        Ok(true)
    }

    /// Returns false if a rotation is under way.
    fn scan(&mut self, rules: Rules<'_>) -> io::Result<bool> {
        let mut places = self.places.clone();
        let started = clock::now();
        let births = self.count_births(rules);
        let born = births.zip(self.births_seen).map_or(0, |(now, before)| now.saturating_sub(before));
        let familiar = places.list(&mut Watch::start())?;
        let earlier_target = places.follow_link();
        let has_new_places = places.widen() || earlier_target.is_some();
        let mut listing = if has_new_places { places.list(&mut Watch::start())? } else { familiar.clone() };
        let mut outcome = self.compare(&listing, &familiar, born, rules)?;
        // A file can have had a temporary name on its way.
        for _ in 0..2 {
            let Some(missing) = outcome.missing.take() else { break };
            let contents = &mut self.contents;
            let target = places.target.clone();
            let is_copy =
                |file: &Found| Ok(!outcome.is_continued && is_copy_elsewhere(&missing.mark, &target, file, contents)?);
            if places.search(&missing, earlier_target.as_deref(), is_copy)? {
                listing = places.list(&mut Watch::start())?;
                outcome = self.compare(&listing, &familiar, born, rules)?;
            }
        }
        let is_unread =
            |file: &Found| file.size > 0 && !listing.iter().any(|it| it.id == file.id) && !(rules.is_taken)(file.id);
        if let Some(stray) = self.strays(&places, earlier_target.as_deref(), &outcome)?.into_iter().find(is_unread) {
            let path = stray.path.display();
            outcome.losses.push(format!("{path} looks like one of its rotated files; if so, add it with `rotated_to`"));
        }
        let mut watch = Watch::start();
        let names = |files: &[Found]| BTreeSet::from_iter(files.iter().map(|it| (it.id, it.path.clone())));
        if outcome.is_unsettled || names(&listing) != names(&places.list(&mut watch)?) {
            return Ok(false);
        }
        if births != self.count_births(rules) {
            return Ok(false);
        }
        let appeared = listing.iter().filter(|it| !self.listed.contains(&it.id)).count();
        if outcome.lacks_evidence && born > appeared {
            outcome.losses.push("a file was created and deleted before it could be read".into());
        } else if outcome.lacks_evidence && self.last_seen.or(self.start).is_none() && outcome.losses.is_empty() {
            tracing::warn!(path = ?self.path(), "an empty log was rotated unseen; files may have been deleted");
        }
        if self.forgotten.is_some_and(|it| !it.explains(&outcome.forgotten)) && listing.len() == familiar.len() {
            outcome.losses.push("a new file is dated before the oldest ones that were read".into());
        }
        let is_replaced =
            outcome.superseded.take().is_some_and(|old| old.path.is_none_or(|it| places.may_be_backup(&it)));
        if !self.report(std::mem::take(&mut outcome.losses), is_replaced, rules)? {
            return Ok(false);
        }
        (self.watch, self.last_seen, self.births_seen) = (watch, Some(started), births);
        self.accept(places, &listing, outcome, rules);
        Ok(true)
    }

    /// Reports what a scan has found, before that is accepted. `is_replaced` says that a file will be read from its
    /// start which has taken the log's name without a rotation. Returns false if a sync may be under way.
    fn report(&mut self, mut losses: Vec<String>, is_replaced: bool, rules: Rules<'_>) -> io::Result<bool> {
        let on_replaced = self.places.scope.on_replaced;
        if on_replaced == Some(Replacement::SameLog) {
            losses.extend(is_replaced.then(|| "the log was replaced by a file that does not continue it".into()));
            let may_heal = !losses.is_empty() && rules.growth == Growth::Growing;
            if may_heal && clock::is_within(GRACE, *self.doubted_since.get_or_insert_with(clock::now)) {
                return Ok(false);
            }
        }
        losses.into_iter().try_for_each(|it| self.lose(it, rules))?;
        self.doubted_since = None;
        if is_replaced && on_replaced.is_none() {
            tracing::warn!(
                path = ?self.path(),
                "the log was replaced and is read from its start, so lines may be repeated; see `on_replaced`"
            );
        }
        Ok(true)
    }

    /// How many files the log has got since it is watched. A new target starts a new count.
    fn count_births(&mut self, rules: Rules<'_>) -> Option<usize> {
        let Places { target, scope, .. } = &self.places;
        if rules.growth == Growth::Growing && self.births.as_ref().is_none_or(|it| it.log != *target) {
            (self.births, self.births_seen) = (scope.births.watch(target), None);
        }
        self.births.as_ref().map(|counter| scope.births.count(counter))
    }

    /// After a rotation, the files that came and went like the log, in places that it has not learned.
    fn strays(&self, places: &Places, earlier_target: Option<&Path>, outcome: &Outcome) -> io::Result<Vec<Found>> {
        let mut strays = match earlier_target.zip(self.entries.last()) {
            Some((earlier, newest)) => places.passed_over(earlier, self.last_seen.unwrap_or(newest.mark.modified))?,
            None => Vec::new(),
        };
        let live = |entries: &[Entry]| entries.last().map(|it| it.mark).filter(|it| it.state == State::Live);
        let (Some(before), after) = (live(&self.entries), live(&outcome.entries)) else { return Ok(strays) };
        let is_same = after.is_some_and(|it| it.id.matches(before.id));
        if is_same && after.is_some_and(|it| it.cursor.offset == before.cursor.offset && it.len >= before.len) {
            return Ok(strays);
        }
        let replaced = after.and_then(|it| it.id.created()).filter(|_| !is_same).map_or(Nanos::MAX, |it| it + TICK);
        let is_between = |file: &Found| {
            file.id.created().unwrap_or(file.modified) >= before.modified
                && (file.is_compressed() || file.modified <= replaced)
        };
        strays.extend(places.lookalikes()?.into_iter().filter(is_between));
        Ok(strays)
    }

    /// `familiar` are the files in the places that were known before. Old files in new places are from before the start.
    fn compare(&mut self, listing: &[Found], familiar: &[Found], born: usize, rules: Rules<'_>) -> io::Result<Outcome> {
        let familiar = BTreeSet::from_iter(familiar.iter().map(|it| it.id));
        let unbroken = self.entries.get(..self.omitted_at.unwrap_or(usize::MAX)).unwrap_or(&self.entries);
        let newest = unbroken.iter().rfind(|it| it.mark.state != State::Gone).map(|it| it.mark.modified);
        // The files that a glob matches at the first start are all wanted.
        let wanted = self.places.scope.pattern.as_ref().filter(|_| self.entries.is_empty());
        // A new match may have been unpacked from an archive that is still beside it.
        let live = listing.last().filter(|it| it.is_live());
        let packed = wanted.and(live).and_then(|live| {
            let archive = listing.iter().find(|it| it.is_compressed() && it.path.with_extension("") == live.path)?;
            self.contents.is_unpacked_from(live, archive).ok()?.then_some(archive.id)
        });
        let is_history = |file: &Found| {
            let start = if familiar.contains(&file.id) { self.start } else { self.start.max(newest) };
            (start.is_some_and(|it| file.modified < it) || packed == Some(file.id))
                && !wanted.is_some_and(|it| it.matches(&file.path))
        };
        let mut scan = Scan {
            contents: &mut self.contents,
            is_history: &is_history,
            is_taken: rules.is_taken,
            may_be_backup: &|path| self.places.may_be_backup(path),
            copies: &self.copies,
            omitted_at: self.omitted_at,
            may_end: self.places.scope.pattern.is_some(),
            forgotten: self.forgotten,
            last_seen: self.last_seen,
            has_one_birth: born == 1,
            follows: rules.growth == Growth::Growing,
            on_replaced: self.places.scope.on_replaced,
        };
        scan.run(&self.entries, listing)
    }

    fn accept(&mut self, places: Places, listing: &[Found], outcome: Outcome, rules: Rules<'_>) {
        (self.places, self.entries, self.ignored) = (places, outcome.entries, outcome.ignored);
        // A source that does not follow has looked at no other files.
        if rules.growth == Growth::Growing {
            let copies = self.ignored.iter().filter(|it| it.size > 0);
            let newest_empty = self.ignored.iter().find(|it| it.size == 0);
            self.copies = copies.chain(newest_empty).map(|it| (it.id, it.size)).collect();
        }
        self.omitted_at = None;
        self.listed = listing.iter().map(|it| it.id).collect();
        self.contents.retain(listing);
        self.forgotten = self.forgotten.map(|it| Forgotten::of(it.before, &outcome.forgotten));
        // A source that does not follow has left the rotated files out, so they must stay history for one that does.
        let oldest = self.entries.first().map(|it| it.mark.modified);
        self.start = self.start.min(oldest).filter(|_| rules.growth == Growth::Complete);
        self.drop_lingering();
        self.forget(rules.finished_max);
        self.hold_files();
    }

    fn drop_lingering(&mut self) {
        // The writer of a deleted log is waited for until it has a new one. A glob would collect such logs without end.
        let is_awaited = self.places.scope.pattern.is_none()
            && self.entries.iter().all(|it| it.mark.state == State::Gone || it.mark.len == 0);
        let is_lingering = |entry: &Entry| entry.mark.state == State::Gone && entry.mark.is_finished();
        let mut left = self.entries.iter().filter(|it| is_lingering(it)).count();
        self.entries.retain(|entry| {
            let keeps = !is_lingering(entry) || left <= LINGERING_MAX && (is_awaited || !has_expired(entry));
            left -= usize::from(is_lingering(entry));
            keeps
        });
    }

    /// Replaces the oldest finished files with a time. That must be earlier than the time of any file with unread lines.
    fn forget(&mut self, finished_max: usize) {
        let is_done =
            |entry: &Entry| matches!(entry.mark.state, State::Rotated | State::Archived) && entry.mark.is_finished();
        let mut times = Vec::from_iter(self.entries.iter().filter(|it| is_done(it)).map(|it| it.mark.modified));
        times.sort_unstable();
        let Some(oldest_kept) = times.len().checked_sub(finished_max).filter(|it| *it > 0) else { return };
        let needed = self.entries.iter().filter(|it| !it.mark.is_finished()).chain(self.entries.last());
        let limit = needed.map(|it| it.mark.modified).fold(times[oldest_kept], Nanos::min);
        let Some(newest) = times.iter().rfind(|it| **it < limit) else { return };

        let forgotten = self.forgotten.get_or_insert(Forgotten::of(Nanos::MIN, &[]));
        let before = forgotten.before.max(newest + 1);
        forgotten.before = before;
        for Entry { mark, .. } in self.entries.extract_if(.., |it| is_done(it) && it.mark.modified <= *newest) {
            forgotten.add(mark.id, mark.modified, mark.state);
        }
        for file in self.ignored.extract_if(.., |it| it.modified < before) {
            forgotten.add(file.id, file.modified, State::of(&file));
        }
    }

    /// Keeps the newest two files and the next unread ones open, so that deleting them loses nothing.
    fn hold_files(&mut self) {
        let newest = self.entries.iter().filter(|it| it.mark.state != State::Gone).count().saturating_sub(2);
        let mut unread = 0;
        for (index, entry) in self.entries.iter_mut().filter(|it| it.mark.state != State::Gone).enumerate() {
            unread += usize::from(!entry.mark.is_finished());
            let is_needed = index >= newest || !entry.mark.is_finished() && unread <= UNBEGUN_MAX;
            // An error shows when the file is read.
            entry.file = if is_needed && !entry.is_compressed() { entry.open().ok() } else { None };
        }
    }
}

/// Whether a deleted file has waited long enough for more lines.
pub(super) fn has_expired(entry: &Entry) -> bool {
    entry.mark.state == State::Gone && !clock::is_within(LINGER, entry.since.max(entry.mark.modified))
}
