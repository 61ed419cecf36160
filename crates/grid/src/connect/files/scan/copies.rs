//! Finds the copies and archives of files that were truncated or deleted.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use super::{Fate, Outcome, Scan};
use crate::connect::files::clock::{self, Nanos, SECOND};
use crate::connect::files::contents::{Contents, Sample, Summary, has_samples};
use crate::connect::files::cursor::Cursor;
use crate::connect::files::entry::Entry;
use crate::connect::files::listing::{Found, Kind, directory_of, name_of};
use crate::connect::files::names;
use crate::connect::files::position::{Mark, State};
use crate::connect::files::replacement::Replacement;

/// How long before its original's last line a copy can have been made.
pub(in crate::connect::files) const COPY_MAX: Nanos = 60 * SECOND;

/// A file that takes the place of a known one.
pub(super) struct Successor {
    file: Found,
    /// `None` if it is recognised by its time, and has nothing to read.
    summary: Option<Summary>,
    is_certain: bool,
}

impl Successor {
    /// Whether it shows that no newer file has been deleted.
    pub(super) fn is_evidence(&self) -> bool {
        self.is_certain && !self.file.is_live()
    }

    pub(super) fn is_live(&self) -> bool {
        self.file.is_live()
    }

    /// Hands the cursor over. An original that is still open stays known, because its writer may not have noticed.
    pub(super) fn replace(self, mut original: Entry, outcome: &mut Outcome) -> io::Result<()> {
        let Mark { cursor, len: seen, .. } = original.mark;
        let file = &self.file;
        let Some(summary) = self.summary else {
            let is_open = original.file.is_some();
            let mut entry = Entry::new(file, 0, Cursor { head: cursor.head, ..Cursor::default() });
            if original.mark.state == State::Unreadable {
                entry.enter(State::Unreadable);
            }
            if is_open {
                outcome.leave(original, false);
            }
            outcome.entries.push(entry);
            return Ok(());
        };
        let continues = cursor.offset <= summary.len && !original.mark.is_unmeasured();
        let next = if continues { Cursor { head: summary.head, ..cursor } } else { Cursor::at_end(summary) };
        outcome.entries.push(Entry { since: original.since, ..Entry::new(file, summary.len, next) });
        if original.file.is_some() {
            if file.is_live() && summary.len > seen {
                // The copy has got its further lines from elsewhere.
                original.mark.cursor = original.end()?;
            } else if continues {
                original.mark.cursor = Cursor { head: cursor.head, ..Cursor::at_end(summary) };
            }
            outcome.leave(original, false);
        } else if seen > summary.len.max(cursor.offset) {
            outcome.losses.push(format!("{} lacks lines that were written while it was made", file.path.display()));
        }
        Ok(())
    }
}

impl Scan<'_> {
    /// Leaves out the files that are unpacked, or being unpacked, from an archive beside them.
    pub(super) fn drop_unpacked(&mut self, listing: &[Found], free: &mut Vec<Found>) -> io::Result<()> {
        let archives = listing.iter().filter(|it| it.kind == Kind::Gzip);
        let archives = BTreeMap::from_iter(archives.map(|it| (it.path.with_extension(""), it)));
        for index in (0..free.len()).rev() {
            let file = &free[index];
            if let Some(archive) = archives.get(&file.path)
                && !file.is_live()
                && self.contents.is_unpacked_from(file, archive)?
            {
                free.remove(index);
            }
        }
        Ok(())
    }

    /// For each entry its successor, which is taken out of the listing.
    pub(super) fn find_copies(
        &mut self,
        entries: &[Entry],
        fates: &[Fate],
        free: &mut Vec<Found>,
    ) -> io::Result<Vec<Option<Successor>>> {
        let is_archived = |entry: &Entry| {
            let mut others = entries.iter().filter(|it| it.mark.state != State::Gone);
            entry.mark.state == State::Gone && others.any(|it| it.mark.cursor.head == entry.mark.cursor.head)
        };
        let is_orphan = |it: &usize| matches!(fates[*it], Fate::Gone | Fate::Truncated) && !is_archived(&entries[*it]);
        let mut orphans = Vec::from_iter((0..entries.len()).filter(is_orphan));
        // `rsync --backup` keeps the old copy beside the new one.
        let is_backup = entries.last().and_then(|it| it.path.as_deref()).is_some_and(self.may_be_backup);
        if self.is_same_log() && is_backup && fates.last() == Some(&Fate::Rotated) {
            orphans.push(entries.len() - 1);
        }
        // A file that has only a header fits any other, so it chooses last.
        orphans.sort_by_key(|it| Reverse((entries[*it].mark.cursor.offset, *it)));

        let mut successors = Vec::from_iter(entries.iter().map(|_| None));
        for &orphan in &orphans {
            let mark = &entries[orphan].mark;
            let is_newest = orphan + 1 == entries.len();
            for index in 0..free.len() {
                if free[index].is_live() && !(is_newest && self.may_continue_in(mark, fates[orphan], &free[index])) {
                    continue;
                }
                if let Some(successor) = self.copy_of(mark, &free[index])?
                    && !self.is_outdated(mark, &free[index], entries)?
                {
                    successors[orphan] = Some(successor);
                    free.remove(index);
                    break;
                }
            }
        }
        orphans.retain(|it| successors[*it].is_none() && fates[*it] != Fate::Rotated);
        // If the live file is still in its place, no rotated file is new, whatever its time.
        let is_unrotated = self.omitted_at.is_none()
            && entries.iter().zip(fates).zip(&successors).any(|((entry, fate), copy)| {
                entry.mark.len > 0 && (*fate == Fate::Live || copy.as_ref().is_some_and(|it| it.file.is_live()))
            });
        for orphan in orphans {
            let entry = &entries[orphan];
            for index in (0..free.len()).rev() {
                let successor = if is_unrotated && entry.mark.is_unmeasured() {
                    same_start(&entry.mark, &free[index], self.contents)?
                } else {
                    self.likely_copy(entry, fates[orphan], &free[index])?
                };
                if let Some(successor) = successor {
                    successors[orphan] = Some(successor);
                    free.remove(index);
                    break;
                }
            }
        }
        Ok(successors)
    }

    /// A copy that has all that was seen of the original. With `SameLog`, its time does not matter.
    fn copy_of(&mut self, mark: &Mark, file: &Found) -> io::Result<Option<Successor>> {
        if self.is_same_log() && !mark.is_unmeasured() && (mark.cursor.head.len() > 0 || file.is_live()) {
            // A file that has gone here may have grown where it was copied from.
            let state = if mark.state == State::Gone { State::Rotated } else { mark.state };
            same_text(&Mark { state, ..*mark }, file, self.contents)
        } else {
            whole_copy(mark, file, self.contents)
        }
    }

    /// With `SameLog`, whether the mark is that of an outdated copy, so that the file belongs to a different entry.
    fn is_outdated(&mut self, mark: &Mark, file: &Found, entries: &[Entry]) -> io::Result<bool> {
        for other in entries.iter().map(|it| &it.mark).filter(|it| it.len > 0) {
            let rank = |mark: &Mark| (mark.state != State::Gone, mark.cursor.offset);
            if self.is_same_log() && rank(other) > rank(mark) && self.copy_of(other, file)?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// With `SameLog`, takes out of `free` the rotated files whose text is in a known or a later one. A sync that is
    /// half done has such a file under its old and its new name.
    pub(super) fn drop_twins(&mut self, free: &mut Vec<Found>, outcome: &mut Outcome) -> io::Result<()> {
        let mut kept = Vec::new();
        for index in (0..free.len()).rev() {
            let file = &free[index];
            let is_forgotten = self.forgotten.is_some_and(|it| file.modified < it.before);
            if file.is_live() || file.size == 0 || is_forgotten || (self.is_history)(file) {
                continue;
            }
            let summary = self.contents.summary(file)?;
            match self.original_of(file, &outcome.entries)? {
                Some(len) if summary.is_some_and(|it| len > 0 && it.len > len) => {
                    outcome.losses.push(format!("{} continues a file that is still there", file.path.display()));
                }
                None if !summary.map_or(Ok(false), |it| is_contained(it, &kept, &outcome.entries))? => {
                    kept.extend(summary)
                }
                _ => outcome.ignored.push(free.remove(index)),
            }
        }
        Ok(())
    }

    /// The length of the longest listed one of these entries whose whole text the file starts with.
    fn original_of(&mut self, file: &Found, entries: &[Entry]) -> io::Result<Option<u64>> {
        let mut longest = None;
        for entry in entries.iter().filter(|it| it.path.is_some()) {
            let is_sampled = entry.mark.is_finished() || entry.is_compressed();
            let cursor = if is_sampled { entry.mark.cursor } else { entry.end()? };
            if self.copy_of(&Mark { cursor, ..entry.mark }, file)?.is_some() {
                longest = longest.max(Some(entry.mark.len));
            }
        }
        Ok(longest)
    }

    /// Whether a new file with the log's name may be a copy of the last one. The same text does not show that.
    fn may_continue_in(&self, mark: &Mark, fate: Fate, live: &Found) -> bool {
        let has_kept_time = clock::is_preserved(mark.modified, live.modified)
            && live.size == mark.len
            && live.id.created().is_none_or(|created| created > mark.modified);
        // A position of version 1 has no times of creation, and knows its file by the contents.
        let is_from_version_1 = mark.id.created().is_none() && live.id.created().is_some();
        match self.on_replaced {
            Some(Replacement::SameLog) => matches!(mark.state, State::Live | State::Gone) || fate == Fate::Rotated,
            Some(Replacement::NewLog) => mark.state == State::Live && has_kept_time,
            None => mark.state == State::Live && (has_kept_time || is_from_version_1),
        }
    }

    /// A copy that lacks the last lines, or an archive that can't be read.
    fn likely_copy(&mut self, original: &Entry, fate: Fate, file: &Found) -> io::Result<Option<Successor>> {
        let mark = &original.mark;
        let is_old = (self.is_history)(file) || self.forgotten.is_some_and(|it| file.modified < it.before);
        if file.is_live() || file.size == 0 {
            return Ok(None);
        }
        if file.kind == Kind::Opaque {
            let is_certain = clock::is_preserved(mark.modified, file.modified) && !original.is_compressed();
            let is_open = original.file.is_some() && original.path.is_some();
            let fits = is_certain && mark.is_finished() || is_open && (is_certain || file.modified >= mark.modified);
            return Ok(fits.then(|| Successor { file: file.clone(), summary: None, is_certain }));
        }
        // A short copy is made while its original is still written.
        if fate != Fate::Truncated && original.file.is_none() || is_old && file.modified < mark.modified - COPY_MAX {
            return Ok(None);
        }
        let Some(summary) = self.contents.summary(file)?.filter(|it| (1..mark.len).contains(&it.len)) else {
            return Ok(None);
        };
        let fits = match &original.file {
            Some(open) => summary.is_start_of(&mut &**open)?,
            None if summary.len >= mark.cursor.head.len() => is_short_copy(mark, file, summary)?,
            None => !is_old && file.modified <= mark.modified,
        };
        Ok(fits.then(|| Successor { file: file.clone(), summary: Some(summary), is_certain: true }))
    }
}

/// Whether a text equals one of these others, or is the start of a plain file that is listed.
fn is_contained(text: Summary, others: &[Summary], entries: &[Entry]) -> io::Result<bool> {
    for entry in entries.iter().filter(|it| it.path.is_some() && !it.is_compressed()) {
        if (1..=entry.mark.len).contains(&text.len) && text.is_start_of(&mut &*entry.open()?)? {
            return Ok(true);
        }
    }
    Ok(others.contains(&text))
}

/// A copy that has all that was seen of the original, and is not dated before it.
fn whole_copy(mark: &Mark, file: &Found, contents: &mut Contents) -> io::Result<Option<Successor>> {
    let head = mark.cursor.head;
    let has_same_time = clock::is_preserved(mark.modified, file.modified);
    if mark.is_unmeasured() {
        if has_same_time && head.len() > 0 {
            return same_start(mark, file, contents);
        }
        let fits = has_same_time && file.is_compressed();
        return Ok(fits.then(|| Successor { file: file.clone(), summary: None, is_certain: true }));
    }
    let is_possible = file.modified >= mark.modified - mark.modified % SECOND;
    if head.len() > 0 && is_possible { same_text(mark, file, contents) } else { Ok(None) }
}

/// A file that has all that was seen of the original.
fn same_text(mark: &Mark, file: &Found, contents: &mut Contents) -> io::Result<Option<Successor>> {
    if !has_samples(file, [mark.cursor.head, mark.cursor.tail])? {
        return Ok(None);
    }
    let is_final = matches!(mark.state, State::Archived | State::Gone) && !file.is_live();
    let summary = contents.summary(file)?.filter(|it| it.len == mark.len || it.len > mark.len && !is_final);
    Ok(summary.map(|it| Successor { file: file.clone(), summary: Some(it), is_certain: true }))
}

/// A copy, packed or not, of an archive of which only the start is known.
fn same_start(mark: &Mark, file: &Found, contents: &mut Contents) -> io::Result<Option<Successor>> {
    let Cursor { head, tail, .. } = mark.cursor;
    if file.is_live() || head.len() == 0 || !has_samples(file, [head, tail])? {
        return Ok(None);
    }
    let summary = if file.is_compressed() { None } else { contents.summary(file)? };
    // A short sample is the whole text.
    let fits = summary.is_none_or(|it| it.head == head);
    Ok(fits.then(|| Successor { file: file.clone(), summary, is_certain: true }))
}

fn is_short_copy(mark: &Mark, file: &Found, summary: Summary) -> io::Result<bool> {
    let tail = if summary.len >= mark.cursor.offset { mark.cursor.tail } else { Sample::default() };
    Ok(summary.len < mark.len && has_samples(file, [mark.cursor.head, tail])?)
}

/// Whether a file that is not known to belong to the log is a copy of its anchor. It could be a neighbour's log.
pub(in crate::connect::files) fn is_copy_elsewhere(
    mark: &Mark,
    log: &Path,
    file: &Found,
    contents: &mut Contents,
) -> io::Result<bool> {
    let is_new = file.id.created().is_none_or(|it| it >= mark.modified);
    if mark.len == 0 {
        // Nothing is known of the contents, so only the names of logrotate's `olddir` and `extension` count.
        let name = name_of(&file.path);
        let log_name = name_of(log);
        let is_first =
            name.contains(".1.") && names::without_count(names::unpacked(&name)).is_some_and(|it| it == log_name);
        let is_moved = directory_of(&file.path) != directory_of(log) && names::is_rotation(&log_name, &name);
        return Ok(is_new && file.modified > mark.modified && (is_first || is_moved));
    }
    if (is_new || mark.cursor.lines() > 1) && whole_copy(mark, file, contents)?.is_some() {
        return Ok(true);
    }
    let is_recent = (mark.modified - COPY_MAX..=mark.modified).contains(&file.modified);
    match if is_recent { contents.summary(file)? } else { None } {
        Some(summary) if summary.len >= mark.cursor.head.len() => is_short_copy(mark, file, summary),
        _ => Ok(false),
    }
}
