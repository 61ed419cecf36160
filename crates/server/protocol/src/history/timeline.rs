//! All logs as one list of lines, newest first.
//!
//! What one command did to several keys is one line. So is a run of changes to one subject, such as a flapping check.
//! Entries that the caller may not see are skipped first, so no line or count depends on them.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use quorate_state::history::{Action, Author, Entry, Event, Gap, History, Horizon, Log, Subject, What};
use quorate_state::{CheckStatus, Index, Key, State, fold};

use super::authors::{self, Authors};
use super::describe::{Facts, describe, describe_keys, is_shown, may_show_any};
use super::line::{Kind, Line};
use super::{Failure, check_limit};
use crate::permissions::{Access, Permissions};

/// The highest limit.
const LINES_MAX: usize = 1_000;
/// A page ends when the entries of its lines count for this much. Only very long names reach it.
const PAGE_BYTES_MAX: u64 = 2 << 20;
/// A failure and its end are two lines, even with a warning in between. A run of this many is one.
const RUN_MIN: usize = 4;
/// A longer pause ends a run.
const RUN_PAUSE_MS_MAX: u64 = 10 * 60_000;

/// Asks what has happened. A line must pass all filters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TimelineQuery {
    /// Only these kinds; all if there are none.
    pub kinds: BTreeSet<Kind>,
    /// Only this service, its config entries, and the nodes that it runs on now.
    pub service: Option<String>,
    /// Only this node.
    pub node: Option<String>,
    /// Only keys and locks with this prefix.
    pub prefix: Option<Key>,
    /// Only from this time on, in milliseconds since the Unix epoch.
    pub since_ms: u64,
    /// Only up to this time.
    pub until_ms: Option<u64>,
    /// Only before this index.
    pub before: Option<Index>,
    /// Roughly how many lines at most. A short run counts as one, and a command is never split.
    pub limit: usize,
}

/// What has happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timeline {
    /// Newest first.
    pub lines: Vec<Line>,
    /// If there are older lines, what to ask for as `before`.
    pub next: Option<Index>,
    /// How far back the history reaches for all kinds that were asked for.
    pub horizon: Horizon,
    /// The last restore that the history has. It changed things without a line for each.
    pub restored: Option<Horizon>,
    /// The names of the lines' authors.
    pub authors: Authors,
}

/// The names that a query asks for. They are folded once, so that a long one doesn't multiply the cost of a scan.
struct Names<'a> {
    node: Option<Cow<'a, str>>,
    service: Option<Cow<'a, str>>,
    /// The nodes that the service runs on.
    hosts: BTreeSet<String>,
}

/// Entries that may become one line, newest first.
enum Group<'a> {
    /// Changes to one subject.
    Run(Vec<&'a Entry>),
    /// What one command did to several keys.
    Keys(Vec<&'a Entry>),
}

/// What the changes of one run have in common. A line has one author and one verb, so it must not hide that somebody else
/// took part, or that something was deleted. The status of a check is nobody's doing.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Run<'a> {
    subject: Subject<'a>,
    author: Option<Author>,
    deletes: bool,
    follows_restore: bool,
}

impl<'a> Run<'a> {
    fn of(Entry { what, author, index, .. }: &'a Entry, restored: Index) -> Self {
        let author = (!matches!(what.event(), Some(Event::Check(_)))).then_some(*author);
        Self {
            subject: what.subject(),
            author,
            deletes: what.action() == Some(Action::Deleted),
            follows_restore: *index > restored,
        }
    }
}

impl TimelineQuery {
    /// Answers it. `key_access` is what it takes to find a key without knowing its name.
    pub fn run(&self, state: &State, permissions: &Permissions, key_access: Access) -> Result<Timeline, Failure> {
        check_limit(self.limit, LINES_MAX)?;
        let history = super::of(state)?;
        let logs = Vec::from_iter(Log::ALL.into_iter().filter(|log| self.wants(|kind| kind.log() == *log)));
        let [node, service] = [&self.node, &self.service].map(|name| name.as_deref().map(fold));
        let names = Names { node, service, hosts: self.hosts(state, permissions) };
        let scanned = logs.iter().copied().filter(|log| may_show_any(*log, permissions, key_access));
        let entries = merged(history, scanned)
            .skip_while(|entry| self.before.is_some_and(|before| entry.index >= before))
            .skip_while(|entry| self.until_ms.is_some_and(|until_ms| entry.time_ms > until_ms))
            .take_while(|entry| entry.time_ms >= self.since_ms)
            .filter(|entry| self.matches(&Facts::of(&entry.what), &names))
            .filter(|entry| is_shown(&entry.what, permissions, key_access));
        let (groups, next) = grouped(entries, self.limit, state.restored());
        let mut lines = Vec::from_iter(groups.iter().flat_map(Group::lines));
        lines.iter_mut().for_each(|line| resolve_gap(line, history));
        lines.sort_by_key(|line| std::cmp::Reverse(line.index));
        let horizon = logs.iter().map(|log| history.horizon(*log)).max_by_key(|horizon| horizon.index);
        let authors = authors::named(lines.iter().map(|line| line.author), state, history, permissions);
        Ok(Timeline {
            lines,
            next,
            horizon: horizon.unwrap_or_default(),
            restored: last_restore(state, history),
            authors,
        })
    }

    fn wants(&self, is_it: impl Fn(Kind) -> bool) -> bool {
        self.kinds.is_empty() || self.kinds.iter().copied().any(is_it)
    }

    /// The folded names of the nodes that the service runs on.
    fn hosts(&self, state: &State, permissions: &Permissions) -> BTreeSet<String> {
        let instances = self.service.iter().flat_map(|service| state.instances(service));
        let shown = instances.filter(|(_, instance)| permissions.sees_service(&instance.name));
        shown.map(|(node, _)| fold(&node.name).into_owned()).collect()
    }

    fn matches(&self, facts: &Facts<'_>, names: &Names<'_>) -> bool {
        let is_of_host = matches!(facts.kind, Kind::Member | Kind::Health) && facts.service.is_empty();
        let has_prefix = |prefix: &Key| {
            let prefix = prefix.as_bytes();
            facts
                .key
                .map(Key::as_bytes)
                .is_some_and(|key| key.starts_with(prefix) || facts.is_prefix && prefix.starts_with(key))
        };
        self.wants(|kind| kind == facts.kind)
            && self.prefix.as_ref().is_none_or(has_prefix)
            && names.node.as_ref().is_none_or(|node| *node == fold(facts.node))
            && names.service.as_ref().is_none_or(|service| {
                if is_of_host { names.hosts.contains(&*fold(facts.node)) } else { *service == fold(facts.service) }
            })
    }
}

/// A change that was too large for its log can be undone as long as it is the last large one.
fn resolve_gap(line: &mut Line, history: &History) {
    if line.kind != Kind::Key || line.keys > 0 {
        return;
    }
    for Entry { what, .. } in history.entries_at(Log::Keys, line.index).take(1) {
        match (what, what.event()) {
            (What::Key(change), _) => line.keys = change.keys_in_command as usize,
            (_, Some(Event::KeysUnknown(_, Gap::TooLarge(_)))) => {
                line.text += "; too large to keep, so this can't be undone"
            }
            _ => {}
        }
    }
}

fn last_restore(state: &State, history: &History) -> Option<Horizon> {
    let since = history.newest_first(Log::Cluster).take_while(|entry| entry.index >= state.restored());
    let entry = since.last().filter(|entry| entry.index == state.restored())?;
    Some(Horizon { index: entry.index, time_ms: entry.time_ms })
}

/// The entries of several logs, newest first. One that is in several logs comes once.
fn merged(history: &History, logs: impl Iterator<Item = Log>) -> impl Iterator<Item = &Entry> {
    let own = |log: Log| history.newest_first(log).filter(move |entry| Facts::of(&entry.what).kind.log() == log);
    let mut logs = Vec::from_iter(logs.map(|log| own(log).peekable()));
    std::iter::from_fn(move || {
        let heads = logs.iter_mut().filter_map(|log| Some((log.peek()?.index, log)));
        heads.max_by_key(|(index, _)| *index)?.1.next()
    })
}

/// Takes whole commands until there are enough groups. Also returns the last index taken, if entries are left.
fn grouped<'a>(
    entries: impl Iterator<Item = &'a Entry>,
    limit: usize,
    restored: Index,
) -> (Vec<Group<'a>>, Option<Index>) {
    let is_key = |entry: &Entry| entry.what.event().is_none();
    let mut groups = Vec::new();
    let mut runs = BTreeMap::<Run<'_>, usize>::new();
    let mut last_index = None;
    let mut bytes = 0;
    let mut entries = entries.peekable();
    while let Some(entry) = entries.next() {
        let siblings =
            std::iter::from_fn(|| entries.next_if(|it| it.index == entry.index && is_key(entry) && is_key(it)));
        let command = Vec::from_iter(std::iter::once(entry).chain(siblings));
        let run = runs.get(&Run::of(entry, restored)).filter(|_| command.len() == 1).and_then(|at| groups.get_mut(*at));
        if let Some(Group::Run(run)) = run
            && run.last().is_some_and(|later| later.time_ms.saturating_sub(entry.time_ms) <= RUN_PAUSE_MS_MAX)
        {
            run.push(entry);
        } else if (groups.len() >= limit || bytes >= PAGE_BYTES_MAX) && last_index != Some(entry.index) {
            return (groups, last_index);
        } else {
            // A line shows a check's output, but no old value.
            let shown = entry.what.without_value().filter(|_| !matches!(entry.what.event(), Some(Event::Check(_))));
            bytes += shown.as_ref().unwrap_or(&entry.what).bytes();
            if command.len() == 1 && Facts::of(&entry.what).forms_runs {
                runs.insert(Run::of(entry, restored), groups.len());
            }
            groups.push(if command.len() > 1 { Group::Keys(command) } else { Group::Run(command) });
        }
        last_index = Some(entry.index);
    }
    (groups, None)
}

impl Group<'_> {
    fn lines(&self) -> Vec<Line> {
        match self {
            Self::Keys(entries) => describe_keys(entries).into_iter().collect(),
            Self::Run(run) => match run[..] {
                [last, .., first] if run.len() >= RUN_MIN => {
                    let first = describe(first);
                    let has_failed = |line: &Line| line.to.is_some_and(|status| status != CheckStatus::Passing);
                    let of_checks = run.iter().take_while(|_| first.from.or(first.to).is_some());
                    let failure = of_checks.map(|entry| describe(entry)).find(has_failed);
                    vec![Line {
                        count: run.len(),
                        first_ms: first.time_ms,
                        from: first.from,
                        follows_gap: first.follows_gap,
                        output: failure.map(|line| line.output).unwrap_or_default(),
                        ..describe(last)
                    }]
                }
                _ => run.iter().map(|entry| describe(entry)).collect(),
            },
        }
    }
}
