//! Where the files of one log are.
//!
//! Some names are [known](super::names) to be rotations. Any other scheme is learned from the one example that is
//! certain: when the file that was being read turns up under a new name, names that differ from that only in their
//! numbers belong to the log too.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::DirEntryExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::births::Births;
use super::clock::Nanos;
use super::contents::has_samples;
use super::entry::Entry;
use super::listing::{self, Found, Watch, children, directory_of, name_of};
use super::names::{self, is_rotation, replace_numbers, unpacked};
use super::pattern::Pattern;
use super::position::{Learned, Mark};
use super::replacement::Replacement;

/// How many schemes are remembered. A log has one, unless its settings change.
const LEARNED_MAX: usize = 4;
/// How deep a missing file is searched for: `archive/2025-01/`.
const DEPTH_MAX: usize = 2;
/// Keeps that search short in a large tree.
const DIRECTORIES_MAX: usize = 1_000;
/// As in Linux.
const LINKS_MAX: usize = 40;

/// What all logs of a source share: what the user has said about their files, and the watches on their directories.
#[derive(Debug, Default)]
pub(super) struct Scope {
    pub(super) pattern: Option<Pattern>,
    pub(super) rotated_to: Vec<Pattern>,
    /// Whether matches that differ in a date or a count are different logs.
    pub(super) is_separate: bool,
    pub(super) on_replaced: Option<Replacement>,
    pub(super) births: Births,
}

impl Scope {
    pub(super) fn matches(&self, path: &Path) -> bool {
        self.pattern.as_ref().is_some_and(|it| it.covers(path))
    }

    /// Whether its name makes `path` a rotation of the log with the name `log`.
    fn is_rotation(&self, log: &str, path: &Path) -> bool {
        let name = name_of(path);
        let is_other_log =
            |glob: &Pattern| glob.matches(path) || names::bases(&name).any(|it| glob.matches(&path.with_file_name(it)));
        is_rotation(log, &name)
            && (!self.is_separate || name.starts_with(log) || !self.pattern.as_ref().is_some_and(is_other_log))
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Places {
    /// The log's name, which is absolute. A series of dated files has no file with that name.
    pub(super) path: PathBuf,
    /// Where that leads.
    pub(super) target: PathBuf,
    pub(super) learned: Vec<Learned>,
    /// The globs of `rotated_to` that are listed. A new one counts only after [`widen`](Self::widen).
    pub(super) given: Vec<String>,
    pub(super) scope: Arc<Scope>,
}

impl Places {
    /// The log's files from old to new, each once.
    pub(super) fn list(&self, watch: &mut Watch) -> io::Result<Vec<Found>> {
        let mut paths = self.beside(&self.path, watch)?;
        if self.target != self.path {
            paths.extend(self.beside(&self.target, watch)?);
        }
        for pattern in self.scope.rotated_to.iter().filter(|it| self.given.iter().any(|glob| glob == it.as_str())) {
            paths.extend(pattern.expand_with_archives(watch)?);
        }
        for Learned(glob, example) in &self.learned {
            let shape = |path: &Path| replace_numbers(unpacked(&name_of(path)), "0");
            let similar = Pattern::parse(glob, example)?.expand_with_archives(watch)?;
            paths.extend(similar.into_iter().filter(|it| shape(it) == shape(example)));
            // The log has moved there, and may have taken its rotations along.
            if example.file_name() == self.path.file_name() {
                paths.extend(self.beside(example, watch)?);
            }
        }
        let mut files = Vec::from_iter(if self.is_named() { Found::live(&self.path)? } else { None });
        let mut ids = BTreeSet::from_iter(files.iter().map(|it| it.id));
        for path in paths {
            // While a file is being compressed, it is there twice.
            files.extend(Found::rotated(&path)?.filter(|it| !it.has_original() && ids.insert(it.id)));
        }
        listing::sort(&mut files);
        Ok(files)
    }

    /// Whether the user has asked for the log's own name, and not only for some dated files.
    fn is_named(&self) -> bool {
        self.scope.pattern.as_ref().is_none_or(|it| it.matches(&self.path))
    }

    /// The rotations of a file in its directory.
    fn beside(&self, log: &Path, watch: &mut Watch) -> io::Result<Vec<PathBuf>> {
        watch.add(directory_of(log));
        // A link to a dated file stands for the whole series.
        let name = name_of(log);
        let series = if name == name_of(&self.path) { name.to_string() } else { names::origin(&name) };
        let is_matched = |path: &Path| self.scope.matches(path);
        let is_member = |path: &PathBuf| {
            let found = name_of(path);
            let is_numbered = || {
                let origin = names::origin(&found);
                names::without_count(&origin).is_some_and(|it| it == name) && is_matched(&path.with_file_name(origin))
            };
            let is_rotated =
                self.scope.is_rotation(&name, path) || series != name && self.scope.is_rotation(&series, path);
            let was_matched = || self.scope.pattern.as_ref().is_some_and(|it| it.before_rotation(path).is_some());
            is_rotated && (self.is_named() || is_matched(path) || was_matched())
                || self.scope.pattern.is_some() && !self.scope.is_separate && is_numbered()
        };
        Ok(children(directory_of(log))?.iter().map(|it| it.path()).filter(is_member).collect())
    }

    /// Whether a file that the log has left may be a mere backup, such as `app.log.bak`. A rotated one has a number or
    /// a date in its name, is in a different directory, or is named by `rotated_to`.
    pub(super) fn may_be_backup(&self, path: &Path) -> bool {
        let digits = |path: &Path| name_of(path).replace(|it: char| !it.is_ascii_digit(), "");
        let is_like = |log: &PathBuf| directory_of(path) == directory_of(log) && digits(path) == digits(log);
        (is_like(&self.path) || is_like(&self.target)) && !self.scope.rotated_to.iter().any(|it| it.covers(path))
    }

    /// Notes the present globs of `rotated_to`. Returns whether they have changed.
    pub(super) fn widen(&mut self) -> bool {
        let given = self.scope.rotated_to.iter().map(|it| it.as_str().to_owned()).collect();
        std::mem::replace(&mut self.given, given) != self.given
    }

    /// Notes where the log's name leads now. Returns the earlier target, if that was a different one.
    pub(super) fn follow_link(&mut self) -> Option<PathBuf> {
        let target = resolve(&self.path);
        if target == self.target {
            return None;
        }
        let earlier = std::mem::replace(&mut self.target, target);
        self.learn(&earlier);
        Some(earlier)
    }

    /// Looks for a file that no listing shows, or for its copy, and learns its new name. Returns whether there is one.
    pub(super) fn search(
        &mut self,
        missing: &Entry,
        earlier_target: Option<&Path>,
        mut is_copy: impl FnMut(&Found) -> io::Result<bool>,
    ) -> io::Result<bool> {
        let has_directory = directory_of(&self.path).exists();
        if !has_directory && self.search_glob(missing)? {
            return Ok(true);
        }
        if missing.file.as_deref().and_then(last_name).is_some_and(|it| self.learn(&it)) {
            return Ok(true);
        }
        let name = name_of(&self.target).into_owned();
        let roots = BTreeSet::from_iter([&*self.target].into_iter().chain(earlier_target).map(directory_of));
        let mut directories = Vec::from_iter(roots.into_iter().map(|it| (it.to_owned(), 0)));
        for index in 0..DIRECTORIES_MAX {
            let Some((directory, depth)) = directories.get(index).cloned() else { break };
            // Similar files there are those of a different process.
            let has_own_log = depth > 0 && directory.join(&name).exists();
            for child in children(&directory)? {
                let path = child.path();
                if child.file_type().is_ok_and(|it| it.is_dir()) {
                    directories.extend((depth < DEPTH_MAX).then_some((path, depth + 1)));
                } else if child.ino() == missing.mark.id.0 || !has_own_log && name_of(&path).contains(stem(&name)) {
                    let Ok(Some(found)) = Found::rotated(&path) else { continue };
                    let is_it = found.id.matches(missing.mark.id) || is_copy(&found).unwrap_or(false);
                    if is_it && self.learn(&path) {
                        return Ok(true);
                    }
                }
            }
        }
        if has_directory && self.search_glob(missing)? {
            return Ok(true);
        }
        let rotations = self.scope.pattern.as_ref().map(Pattern::rotations).transpose()?.unwrap_or_default();
        let orphans =
            rotations.iter().filter(|it| is_rotation(&name, &name_of(it)) && !it.with_file_name(&name).exists());
        let copy = orphans.filter_map(|it| Found::rotated(it).ok()?).find(|it| is_copy(it).unwrap_or(false));
        Ok(copy.is_some_and(|it| self.learn(&resolve(&it.path))))
    }

    /// Looks for a file wherever the glob reaches, because its directory may have been renamed.
    fn search_glob(&mut self, missing: &Entry) -> io::Result<bool> {
        let Some(pattern) = &self.scope.pattern else { return Ok(false) };
        let Mark { id, cursor, .. } = missing.mark;
        // Without a time of creation, only the contents show that the inode has not been reused.
        let is_it = |file: &Found| {
            file.id.matches(id)
                && (id.created().is_some() || cursor.head.len() > 0)
                && has_samples(file, [cursor.head, cursor.tail]).unwrap_or(false)
        };
        let paths = pattern.expand(&mut Watch::start())?.into_iter().chain(pattern.rotations()?);
        let Some(file) = paths.filter_map(|it| Found::rotated(&it).ok()?).find(is_it) else { return Ok(false) };
        let mut path = resolve(&file.path);
        if self.scope.is_rotation(&name_of(&self.path), &path) {
            path.set_file_name(&*name_of(&self.path));
        }
        Ok(self.learn(&path))
    }

    /// Whether [`search`](Self::search) would consider this path for a copy.
    pub(super) fn may_have_copy_at(&self, path: &Path) -> bool {
        path.starts_with(directory_of(&self.path)) && name_of(path).contains(stem(&name_of(&self.path)))
    }

    /// Expects its rotations in the directories to which a log beside it is rotated.
    pub(super) fn learn_from(&mut self, sibling: &Self) {
        if directory_of(&sibling.target) != directory_of(&self.target) {
            return;
        }
        let other = name_of(&sibling.target);
        let own = name_of(&self.target).into_owned();
        for Learned(_, example) in &sibling.learned {
            let name = name_of(example);
            let renamed = name.replacen(stem(&other), stem(&own), 1);
            if is_rotation(&other, &name) && is_rotation(&own, &renamed) {
                self.learn(&example.with_file_name(renamed));
            }
        }
    }

    /// The files that a link may have led to on its way from `earlier` to its target: those with the log's name, in
    /// directories that are named like the two and had no such file before `since`.
    pub(super) fn passed_over(&self, earlier: &Path, since: Nanos) -> io::Result<Vec<Found>> {
        let shared = earlier.iter().zip(&self.target).take_while(|(a, b)| a == b).count();
        let mut parts = directory_of(&self.target).iter();
        let root = PathBuf::from_iter(parts.by_ref().take(shared));
        let Some(branch) = parts.next() else { return Ok(Vec::new()) };
        let branches = [earlier.iter().nth(shared).unwrap_or_default(), branch].map(|it| it.to_string_lossy());
        let log = name_of(&self.target);
        let mut found = Vec::new();
        for sibling in children(&root)?.iter().map(|it| it.path()) {
            if !is_named_like(&name_of(&sibling), &branches[0], &branches[1]) {
                continue;
            }
            let mut files = Vec::new();
            for path in children(&sibling.join(parts.as_path())).unwrap_or_default().iter().map(|it| it.path()) {
                let is_named = name_of(&path) == log || is_rotation(&log, &name_of(&path));
                if is_named && !self.scope.matches(&path.with_file_name(&*log)) {
                    files.extend(Found::rotated(&path)?.filter(|it| !it.has_original()));
                }
            }
            if files.iter().all(|it| it.modified >= since && it.id.created().is_none_or(|it| it >= since)) {
                found.extend(files);
            }
        }
        Ok(found)
    }

    /// Files that are named like a learned example with other words, as in `app-Jan-31.log` and `app-Feb-01.log`.
    pub(super) fn lookalikes(&self) -> io::Result<Vec<Found>> {
        let log = name_of(&self.target);
        let mut found = Vec::new();
        let letters = |name: &str| name.chars().filter(|it| it.is_alphabetic()).count();
        let punctuation = |name: &str| name.replace(char::is_alphanumeric, "");
        for Learned(_, example) in &self.learned {
            let name = name_of(example);
            if letters(unpacked(&name)) <= letters(&log) {
                continue;
            }
            for path in children(directory_of(example))?.iter().map(|it| it.path()) {
                let other = name_of(&path);
                if other.contains(stem(&log)) && punctuation(unpacked(&other)) == punctuation(unpacked(&name)) {
                    found.extend(Found::rotated(&path)?.filter(|it| !it.has_original()));
                }
            }
        }
        Ok(found)
    }

    /// Returns false if the name is nothing new.
    fn learn(&mut self, example: &Path) -> bool {
        let is_beside = directory_of(example) == directory_of(&self.target);
        if example == self.target || is_beside && self.scope.is_rotation(&name_of(&self.target), example) {
            return false;
        }
        let Some(glob) = generalize(example, &self.target) else { return false };
        if self.learned.iter().any(|it| it.0 == glob) {
            return false;
        }
        self.learned.insert(0, Learned(glob, example.to_owned()));
        self.learned.truncate(LEARNED_MAX);
        true
    }
}

/// Follows symbolic links, also to a file that does not exist.
pub(super) fn resolve(path: &Path) -> PathBuf {
    let mut path = path.to_owned();
    for _ in 0..LINKS_MAX {
        let Ok(target) = fs::read_link(&path) else { break };
        path = directory_of(&path).join(target);
    }
    match (fs::canonicalize(directory_of(&path)), path.file_name()) {
        (Ok(directory), Some(name)) => directory.join(name),
        _ => path,
    }
}

/// Whether a name has what two others share: all but their numbers, or else their first words.
fn is_named_like(name: &str, first: &str, second: &str) -> bool {
    let [name, first, second] = [name, first, second].map(|it| replace_numbers(it, "0"));
    if first == second {
        return name == first;
    }
    let [mut name, first, second] = [&name, &first, &second].map(|it| it.split(['-', '_', '.']));
    first.zip(second).take_while(|(a, b)| a == b).all(|(word, _)| name.next() == Some(word))
}

fn stem(name: &str) -> &str {
    name.rsplit_once('.').map_or(name, |(stem, _)| stem)
}

/// The name that an open file has, or had when it was deleted. Only Linux has it.
fn last_name(file: &File) -> Option<PathBuf> {
    let path = fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).ok()?;
    Some(path.to_str()?.trim_end_matches(" (deleted)").into())
}

/// A glob for `example` with any numbers, except those that it shares with the log: `app2.log` is not part of `app1.log`.
fn generalize(example: &Path, log: &Path) -> Option<String> {
    // Escaping adds no digits.
    let any_numbers = |text: &str| replace_numbers(&glob::Pattern::escape(text), "[0-9]*");
    let mut glob = String::new();
    for part in directory_of(example).iter().skip(1) {
        let text = part.to_str()?;
        let varies = names::is_stamp(text) && !log.iter().any(|it| it == part);
        glob.extend(["/", &if varies { any_numbers(text) } else { glob::Pattern::escape(text) }]);
    }
    let name = unpacked(example.file_name()?.to_str()?);
    let log = name_of(log);
    let name = Vec::from_iter(pieces(name));
    let log = Vec::from_iter(pieces(&log));
    let start = name.iter().zip(&log).take_while(|(a, b)| a == b).count();
    let end = name.len() - name[start..].iter().rev().zip(log.iter().rev()).take_while(|(a, b)| a == b).count();
    let [before, after] = [&name[..start], &name[end..]].map(|it| glob::Pattern::escape(&it.concat()));
    Some(format!("{glob}/{before}{}{after}", any_numbers(&name[start..end].concat())))
}

/// Each number of a text, and each other character.
fn pieces(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let digits = text.bytes().take_while(u8::is_ascii_digit).count();
        let (piece, rest) = text.split_at(digits.max(text.chars().next()?.len_utf8()));
        text = rest;
        Some(piece)
    })
}
