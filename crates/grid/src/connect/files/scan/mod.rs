//! Compares the known files of a log with a listing: which have moved, which are new, and whether any can be missing.
//!
//! Each listed file is exactly one of: a known file, the copy of a known file, from before the start, or unread. It is
//! recognised by its inode and its contents. Times and names only decide the order and settle doubts.
//!
//! Going on to a new file needs evidence that none came between. Loggers delete their oldest files first, so the
//! evidence is that the newest known file, the *anchor*, is still there.
//!
//! With [`Replacement::SameLog`], a sync replaces the files one by one, so each can be missing or there twice for a while.
//! A copy is then recognised by its contents alone, and a rotated file that is missing stays known.

mod copies;

use std::io;
use std::path::Path;

use self::copies::Successor;
pub(super) use self::copies::{COPY_MAX, is_copy_elsewhere};
use super::clock::{self, Nanos, SECOND};
use super::contents::{Contents, Summary, head_of_archive};
use super::cursor::Cursor;
use super::entry::Entry;
use super::listing::{FileId, Found, Kind, name_of};
use super::names;
use super::position::{Forgotten, Mark, State};
use super::replacement::Replacement;

/// How long a file must be unchanged before it counts as complete. A writer can pause in the middle of a line.
pub(super) const GRACE: Nanos = 5 * SECOND;
/// No logger creates a file, rotates it and deletes it within this time. On Linux, [births](super::births) show it anyway.
const LIFETIME_MIN: Nanos = SECOND / 4;

pub(super) struct Scan<'a> {
    pub(super) contents: &'a mut Contents,
    /// Whether a rotated file is from before the start.
    pub(super) is_history: &'a dyn Fn(&Found) -> bool,
    /// Whether a different log of the source has this file.
    pub(super) is_taken: &'a dyn Fn(FileId) -> bool,
    /// Whether a name shows no rotation, like `app.log.bak`.
    pub(super) may_be_backup: &'a dyn Fn(&Path) -> bool,
    /// The copies that the last scan has ignored, each with its size.
    pub(super) copies: &'a [(FileId, u64)],
    /// Where among the known files some unread ones are left out.
    pub(super) omitted_at: Option<usize>,
    /// Whether the log is one of those of a glob, which come and go.
    pub(super) may_end: bool,
    pub(super) forgotten: Option<Forgotten>,
    /// When the known files were last seen in their places. `None` after a restart.
    pub(super) last_seen: Option<Nanos>,
    /// Whether the [births](super::births) show that exactly one file was created since then.
    pub(super) has_one_birth: bool,
    /// False if only the known files are read.
    pub(super) follows: bool,
    pub(super) on_replaced: Option<Replacement>,
}

#[derive(Default)]
pub(super) struct Outcome {
    /// From old to new.
    pub(super) entries: Vec<Entry>,
    /// Empty files, and copies whose originals are still read.
    pub(super) ignored: Vec<Found>,
    /// The files that are as old as those that were forgotten.
    pub(super) forgotten: Vec<Found>,
    pub(super) losses: Vec<String>,
    /// Whether the log has moved on, and none of its earlier files shows that no others have come and gone.
    pub(super) lacks_evidence: bool,
    /// The anchor, if it or its copy may be in a place that was not listed.
    pub(super) missing: Option<Entry>,
    /// Whether a copy with the log's name continues the anchor, so that no other copy is of interest.
    pub(super) is_continued: bool,
    /// The known file that a new one with the log's name directly follows, unless it is empty or has an archive.
    pub(super) superseded: Option<Entry>,
    /// A rotation is under way, so the scan must be repeated.
    pub(super) is_unsettled: bool,
}

/// What has become of a known file.
#[derive(Clone, Copy, PartialEq)]
enum Fate {
    /// It has the log's name.
    Live,
    /// It or its copy is among the rotated files.
    Rotated,
    Truncated,
    /// It is not listed.
    Gone,
}

/// What has become of all known files.
struct Survey<'a> {
    known: &'a [Entry],
    /// One for each of those.
    fates: Vec<Fate>,
    anchor: Option<usize>,
    /// The anchor, if neither it nor a copy shows that no newer file was deleted.
    lost_anchor: Option<Entry>,
    is_same_log: bool,
    /// Whether rotated files that are missing stay known, because a sync may bring them back.
    keeps_missing: bool,
    /// Whether the position has left out some unread files.
    has_omitted: bool,
    /// How many of the outcome's entries come after those.
    after_omitted: Option<usize>,
}

impl Survey<'_> {
    /// Whether the anchor still has the log's name.
    fn is_live(&self) -> bool {
        self.anchor.is_some_and(|it| self.fates[it] == Fate::Live)
    }

    /// Whether it is certain that the log has not been rotated.
    fn is_unrotated(&self) -> bool {
        !self.has_omitted && self.is_live() && self.anchor.is_some_and(|it| self.known[it].mark.len > 0)
    }
}

impl Scan<'_> {
    /// `listing` is sorted from old to new.
    pub(super) fn run(&mut self, known: &[Entry], listing: &[Found]) -> io::Result<Outcome> {
        let mut outcome = Outcome::default();
        let mut free = listing.to_vec();
        let survey = self.survey(known, listing, &mut free, &mut outcome)?;
        let newest = outcome.newest_without_archive().cloned();
        if self.is_same_log() && self.follows {
            self.drop_twins(&mut free, &mut outcome)?;
        }
        let new = self.admit(free, survey.is_unrotated(), &mut outcome)?;
        // The copy that a sync owes can come after other rotated files.
        let next = if self.is_same_log() { new.last() } else { new.first() };
        outcome.superseded = newest.filter(|_| next.is_some_and(|it| it.mark.state == State::Live));
        self.check_gap(&survey, &new, listing, &mut outcome)?;

        let unordered = survey.after_omitted.map(|it| outcome.entries.len() - it);
        outcome.entries.extend(new);
        if let Some(start) = unordered {
            outcome.entries[start..].sort_by_cached_key(|entry| listing.iter().position(|it| it.id == entry.mark.id));
        }
        outcome.entries.sort_by_key(|it| it.mark.state == State::Live);
        // A truncation during the scan makes its copy look new.
        if let Some(live) = outcome.entries.last_mut().filter(|it| it.mark.state == State::Live) {
            outcome.is_unsettled |= !live.update()?;
        }
        Ok(outcome)
    }

    /// Finds the known files or their copies, and moves them from `free` to the outcome.
    fn survey<'k>(
        &mut self,
        known: &'k [Entry],
        listing: &[Found],
        free: &mut Vec<Found>,
        outcome: &mut Outcome,
    ) -> io::Result<Survey<'k>> {
        let mut entries = known.to_vec();
        let fates = entries.iter_mut().map(|it| locate(it, free)).collect::<io::Result<Vec<_>>>()?;
        free.retain(|it| !(self.is_taken)(it.id));
        self.drop_unpacked(listing, free)?;
        let copies = self.find_copies(&entries, &fates, free)?;

        let anchor = known.iter().rposition(|it| it.mark.state != State::Gone);
        let mut survey = Survey {
            known,
            fates,
            anchor,
            lost_anchor: None,
            is_same_log: self.is_same_log(),
            keeps_missing: self.is_same_log() && self.follows && !listing.is_empty(),
            has_omitted: self.omitted_at.is_some(),
            after_omitted: None,
        };
        let mut in_order = None;
        for (index, (entry, copy)) in entries.into_iter().zip(copies).enumerate() {
            if Some(index) == self.omitted_at {
                in_order = Some(outcome.entries.len());
            }
            outcome.carry_over(&mut survey, index, entry, copy)?;
        }
        survey.after_omitted = in_order.map(|it| outcome.entries.len() - it);
        Ok(survey)
    }

    /// Notes whether files may have come and gone between the known ones and the new ones.
    fn check_gap(
        &self,
        survey: &Survey<'_>,
        new: &[Entry],
        listing: &[Found],
        outcome: &mut Outcome,
    ) -> io::Result<()> {
        let has_older = survey.fates.contains(&Fate::Rotated) || !outcome.forgotten.is_empty();
        if let Some(anchor) = &survey.lost_anchor {
            outcome.lacks_evidence = self.last_seen.is_some();
            let gap = self.gap_after(anchor, new, has_older, outcome)?;
            outcome.losses.extend(gap);
            return Ok(());
        }
        let had_older = survey.known.iter().any(|it| !matches!(it.mark.state, State::Live | State::Gone));
        // An empty file is evidence too. It is known by nothing but its inode, so any empty archive stands for it.
        let had_empty = self.copies.iter().any(|(_, size)| *size == 0);
        let has_empty = had_empty
            && (listing.iter().any(|it| self.copies.contains(&(it.id, 0)))
                || new.iter().any(|it| it.is_compressed() && it.mark.is_finished()));
        let is_alone = !has_older && !has_empty;
        let is_live = survey.is_live();
        let is_replaced =
            is_live && if had_older { !has_older } else { had_empty && is_alone && !survey.is_unrotated() };
        let was_empty = survey.known.iter().all(|it| it.mark.state != State::Live || it.mark.len == 0);
        let first = first_rotated(new, outcome);
        outcome.lacks_evidence = is_alone && was_empty && (is_live || survey.anchor.is_none()) && first.is_some();
        outcome.losses.extend(first.filter(|_| is_replaced && !self.was_watched()).map(may_be_preceded));
        Ok(())
    }

    /// Sorts out the files that are no known ones, and returns those that must be read.
    fn admit(&mut self, mut free: Vec<Found>, is_unrotated: bool, outcome: &mut Outcome) -> io::Result<Vec<Entry>> {
        if !self.follows {
            free.retain(|it| it.is_live() && outcome.entries.is_empty());
        }
        let (mut new, mut history) = (Vec::new(), Vec::new());
        // The live file comes first, because copies are compared with it.
        for file in free.into_iter().rev() {
            let forgotten_before = self.forgotten.map_or(Nanos::MIN, |it| it.before);
            if file.is_live() {
                let summary = self.contents.summary(&file)?.unwrap_or_default();
                let entry = Entry::new(&file, summary.len, Cursor::at_start(summary));
                new.push(Entry { file: Some(entry.open()?), ..entry });
            } else if file.modified < forgotten_before {
                outcome.forgotten.push(file);
            } else if file.size == 0 || self.is_duplicate(&file, outcome.entries.iter().chain(&new))? {
                outcome.ignored.push(file);
            } else if (self.is_history)(&file) || self.copies.contains(&(file.id, file.size)) {
                history.push(self.pass(&file)?);
            } else if file.kind == Kind::Rotated && file.id.created().is_some_and(|it| it < forgotten_before) {
                outcome.losses.push(format!("{} has changed, and is too old to be continued", file.path.display()));
                history.push(self.pass(&file)?);
            } else if self.may_be_forgotten(&file, is_unrotated, &outcome.entries) {
                outcome.losses.push(format!("{} looks like a copy of a file too old to check", file.path.display()));
                history.push(self.pass(&file)?);
            } else if let Some(summary) = self.contents.summary(&file)? {
                new.push(Entry::new(&file, summary.len, Cursor::at_start(summary)));
            } else {
                let mut entry = Entry::new(&file, 0, Cursor::default());
                entry.enter(State::Unreadable);
                new.push(entry);
                outcome.is_unsettled |= file.kind == Kind::Gzip && clock::is_within(GRACE, file.modified);
            }
        }
        outcome.entries.splice(..0, history.into_iter().rev());
        new.reverse();
        Ok(new)
    }

    /// Whether it is an archive or a copy that has a new time, but can't have come after the known files.
    fn may_be_forgotten(&self, file: &Found, is_unrotated: bool, known: &[Entry]) -> bool {
        if self.forgotten.is_none_or(|it| it.count == 0) {
            return false;
        }
        let rotated = known.iter().filter(|it| it.mark.state != State::Live);
        let mut rotated = rotated.filter_map(|it| it.path.as_deref()).map(name_of);
        let Some(oldest) = rotated.next() else { return is_unrotated };
        let newest = rotated.next_back().unwrap_or_else(|| oldest.clone());
        is_unrotated || names::precedes(&name_of(&file.path), &oldest, &newest)
    }

    /// An entry for a file whose present lines are not read.
    fn pass(&mut self, file: &Found) -> io::Result<Entry> {
        let summary = match file.kind {
            Kind::Gzip | Kind::Opaque => Summary { head: head_of_archive(file), ..Summary::default() },
            Kind::Live | Kind::Rotated => match self.contents.summary(file) {
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                    Summary { len: file.size, ..Summary::default() }
                }
                summary => summary?.unwrap_or_default(),
            },
        };
        Ok(Entry::new(file, summary.len, Cursor::at_end(summary)))
    }

    /// Whether it has only what a known file has: it is a copy before the truncation, or an archive before the deletion.
    fn is_duplicate<'a>(&mut self, file: &Found, known: impl Iterator<Item = &'a Entry>) -> io::Result<bool> {
        let is_history = (self.is_history)(file);
        for original in known.filter(|it| !it.is_compressed()) {
            let Some(path) = &original.path else { continue };
            let name = name_of(&file.path);
            let original_name = name_of(path);
            // The next file of a series can start like the last one, but is named like it and written after it.
            let is_aside = original.mark.id.created().zip(file.id.created()).is_some_and(|(first, second)| {
                first < second && (first..original.mark.modified).contains(&file.modified)
                    || first <= second && names::is_dated(&name) != names::is_dated(&original_name)
            });
            let is_source = original.mark.state == State::Live || name.starts_with(&*original_name) || is_aside;
            let is_younger = file.id.created().zip(original.mark.id.created()).is_none_or(|(it, other)| it >= other);
            // An archive that was last written before the file existed has the same lines by chance.
            let Mark { id, modified, .. } = original.mark;
            let is_earlier = id.created().is_some_and(|it| file.modified < it && it <= modified)
                && !clock::is_preserved(modified, file.modified);
            if !is_younger || (is_history || is_earlier) && file.is_compressed() || !is_source && !file.is_compressed()
            {
                continue;
            }
            let summary = match self.contents.summary(file) {
                Err(error) if is_history && error.kind() == io::ErrorKind::PermissionDenied => None,
                summary => summary?,
            };
            let Some(summary) = summary.filter(|it| it.len > 0) else { return Ok(false) };
            if (is_source || summary.len == original.mark.len) && summary.is_start_of(&mut &*original.open()?)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// What may be missing between an anchor that is gone and the new files.
    fn gap_after(&self, anchor: &Entry, new: &[Entry], has_older: bool, all: &Outcome) -> io::Result<Option<String>> {
        let is_among_new = anchor.mark.len == 0 && has_older && new.iter().any(|it| it.mark.state != State::Live);
        if is_among_new {
            return Ok(None);
        }
        // Nothing is added to an archive, so a log can end with one.
        let is_complete = anchor.is_compressed() && anchor.mark.is_finished();
        if is_complete && (self.may_end || self.was_watched()) {
            return Ok(new.first().map(may_be_preceded));
        }
        let Some(file) = &anchor.file else { return Ok(Some(replaced(anchor))) };
        if !self.follows {
            return Ok(None);
        }
        if let Some(first) = first_rotated(new, all) {
            return Ok(Some(may_be_preceded(first)));
        }
        if self.has_one_birth {
            return Ok(None);
        }
        let vacated = clock::changed(&file.metadata()?).max(self.last_seen.unwrap_or_default());
        let is_late = |next: &&Entry| next.mark.id.created().unwrap_or_else(clock::now) - vacated > LIFETIME_MIN;
        Ok(new.last().filter(is_late).map(may_be_preceded))
    }

    fn is_same_log(&self) -> bool {
        self.on_replaced == Some(Replacement::SameLog)
    }

    fn was_watched(&self) -> bool {
        self.last_seen.is_some_and(|it| clock::is_within(LIFETIME_MIN, it))
    }
}

impl Outcome {
    /// Adds the known file with this index as it is now, or its copy.
    fn carry_over(
        &mut self,
        survey: &mut Survey<'_>,
        index: usize,
        mut entry: Entry,
        copy: Option<Successor>,
    ) -> io::Result<()> {
        let before = &survey.known[index];
        let is_anchor = Some(index) == survey.anchor;
        if survey.fates[index] == Fate::Rotated && copy.is_some() {
            // A backup is still listed, so it must stay known.
            entry.file = Some(entry.open()?);
        }
        match (survey.fates[index], copy) {
            (fate @ (Fate::Live | Fate::Rotated), None) => {
                // An empty file has no samples that would show a truncation.
                let was_empty = before.mark.len == 0 && before.mark.modified != entry.mark.modified;
                if is_anchor && was_empty && fate == Fate::Live {
                    self.missing = Some(Entry { file: None, ..before.clone() });
                }
                self.entries.push(entry);
            }
            (_, Some(copy)) if survey.is_same_log && copy.is_live() => {
                // If the original turns up under a rotated name, the new file is no copy after all.
                if is_anchor {
                    self.missing = Some(entry.clone());
                    self.is_continued = entry.mark.len > 0;
                }
                survey.fates[index] = Fate::Live;
                copy.replace(entry, self)?;
            }
            (_, Some(copy)) => {
                if is_anchor && !copy.is_evidence() {
                    self.missing = Some(entry.clone());
                    survey.lost_anchor = Some(entry.clone()).filter(|it| it.file.is_some());
                }
                survey.fates[index] = if copy.is_evidence() { Fate::Rotated } else { Fate::Gone };
                copy.replace(entry, self)?;
            }
            (_, None) if survey.keeps_missing && !is_anchor && may_return(&entry) => {
                self.entries.push(Entry { path: None, ..entry });
            }
            (_, None) => {
                if is_anchor {
                    self.missing = Some(entry.clone());
                    survey.lost_anchor = Some(entry.clone());
                }
                self.leave(entry, is_anchor);
            }
        }
        Ok(())
    }

    /// The last of the entries, if it has text and is not merely kept open after a copy was made of it.
    fn newest_without_archive(&self) -> Option<&Entry> {
        let (newest, older) = self.entries.split_last()?;
        let is_archive = |Entry { mark, .. }: &Entry| {
            mark.state != State::Gone
                && mark.cursor.head == newest.mark.cursor.head
                && mark.id.created() >= newest.mark.id.created()
        };
        // A copy that is longer has left the cursor beyond the end.
        let has_longer_copy = newest.mark.cursor.offset > newest.mark.len;
        let has_archive = newest.mark.state == State::Gone && (has_longer_copy || older.iter().any(is_archive));
        (newest.mark.len > 0 && !has_archive).then_some(newest)
    }

    /// Deals with a file that is gone and has no copy. The loss of an anchor is reported with the gap after it.
    fn leave(&mut self, mut entry: Entry, is_anchor: bool) {
        if entry.file.is_some() || entry.mark.state == State::Gone && entry.mark.is_finished() {
            entry.enter(State::Gone);
            self.entries.push(Entry { path: None, ..entry });
        } else if !is_anchor && !entry.mark.is_finished() {
            let line = entry.mark.cursor.lines();
            self.losses.push(format!("a rotated file was deleted when it had been read up to line {line}"));
        }
    }
}

/// Finds a known file by its inode, and takes it out of the listing.
fn locate(entry: &mut Entry, free: &mut Vec<Found>) -> io::Result<Fate> {
    let mark = entry.mark;
    let is_it = |file: &Found| {
        let is_unchanged = !file.is_compressed() || mark.id.created().is_some() || file.modified == mark.modified;
        file.id.matches(mark.id) && file.is_compressed() == entry.is_compressed() && is_unchanged
    };
    let Some(index) = free.iter().position(is_it) else {
        if entry.file.is_some() && !entry.update()? {
            entry.file = None;
        }
        return Ok(Fate::Gone);
    };
    let file = &free[index];
    let mut moved = entry.clone();
    moved.moved_to(file);
    let has_changed =
        file.is_live() || !file.is_compressed() && (file.size, file.modified) != (mark.len, mark.modified);
    if has_changed && !moved.update()? {
        entry.file = None;
        return Ok(Fate::Truncated);
    }
    *entry = moved;
    Ok(if free.remove(index).is_live() { Fate::Live } else { Fate::Rotated })
}

/// Whether it is a rotated file that would be recognised, and loses no lines by being missing.
fn may_return(entry: &Entry) -> bool {
    matches!(entry.mark.state, State::Rotated | State::Archived)
        && (entry.mark.cursor.head.len() > 0 || entry.is_compressed())
        && (entry.mark.is_finished() || entry.file.is_some())
}

/// The oldest new file with lines that is not the one being written.
fn first_rotated<'a>(new: &'a [Entry], all: &Outcome) -> Option<&'a Entry> {
    let has_live = all.entries.iter().any(|it| it.mark.state == State::Live);
    let rotated = if has_live { new } else { new.split_last()?.1 };
    rotated.iter().find(|it| !it.mark.is_finished())
}

fn may_be_preceded(entry: &Entry) -> String {
    let path = entry.path.clone().unwrap_or_default();
    format!("files before {} may have been deleted unread", path.display())
}

fn replaced(entry: &Entry) -> String {
    let line = entry.mark.cursor.lines();
    format!(
        "the file was truncated or replaced after line {line}, and no rotated file that can be read continues it \
         (a copy under the log's own name needs `on_replaced`)"
    )
}
