//! The JSON of the history.

use std::collections::{BTreeMap, BTreeSet};

use quorate_api::acl::Time;
use quorate_api::{Bytes64, KvPair};
use quorate_base::duration::GoDuration;
use quorate_protocol::history::{
    Authors, HistoryReply, HistoryStatus, Line, LoadSample, LogStatus, Step, Timeline, UndoReport, Version,
    VersionKind, Versions,
};
use quorate_state::history::{Action, Author, Gap, Horizon, Log, Past};
use quorate_state::{CheckStatus, Key};
use serde::{Deserialize, Serialize};

use crate::encode::text_of;

/// Any answer.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum AnyView {
    Timeline(TimelineView),
    Versions(VersionsView),
    Past(PastView),
    Status(StatusView),
    Load(Vec<LoadView>),
    Undo(UndoView),
}

/// A point in the history. As a horizon, it says that the history has the changes after it.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "HistoryHorizon"))]
pub(in crate::routes) struct HorizonView {
    /// The index.
    index: u64,
    /// Its time.
    time: Time,
}

/// What has happened.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Timeline"))]
pub(in crate::routes) struct TimelineView {
    /// Newest first.
    events: Vec<LineView>,
    /// The value of `before` for the next older page; `null` if there is none.
    next: Option<u64>,
    /// How far back the history reaches for all kinds that were asked for.
    horizon: HorizonView,
    /// The last restore of a snapshot, which changed things without an event for each; `null` if the history has none.
    restored: Option<HorizonView>,
}

/// One thing that happened, or a run of four or more changes to one subject with at most ten minutes between them.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "TimelineEvent"))]
pub(in crate::routes) struct LineView {
    /// Its index. For a run, this and most other fields are those of the last change.
    index: u64,
    /// Its time, by the leader's clock.
    time: Time,
    /// Who asked for it: a token's accessor, `cluster` for the servers themselves, or empty while ACLs are off.
    author: String,
    /// That token's name, or else its description. Empty unless it is the caller's own, or the caller has `acl:read`.
    author_name: String,
    /// One of the words that the parameter `kind` takes.
    kind: &'static str,
    /// What happened, for people.
    text: String,
    /// Its node, or empty.
    node: String,
    /// Its service, or its config entry's name, or empty.
    service: String,
    /// The id of its check or instance, `KIND/NAME` of its config entry, its database cluster, or empty.
    name: String,
    /// Its key, or the common prefix of its keys; otherwise `null`.
    key: Option<String>,
    /// How many keys it changed, of those that the token may read.
    keys: usize,
    /// A check's status before the change or the run; empty if it was new.
    from: &'static str,
    /// A check's status afterwards; empty if it is gone.
    to: &'static str,
    /// The first 1,024 bytes of a check's output. For a run, those of its last failure.
    output: String,
    /// How many changes it stands for: 1, unless it is a run.
    count: usize,
    /// When the first of them was made.
    first_time: Time,
    /// Whether earlier changes to its subject were dropped, because there were too many.
    thinned: bool,
}

/// The versions of a key or a config entry.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Versions"))]
pub(in crate::routes) struct VersionsView {
    /// Newest first.
    versions: Vec<VersionView>,
    /// Whether there are older ones. Ask for them with `at`, one below the last index.
    more: bool,
    /// Whether older ones were dropped, because there were too many.
    thinned: bool,
    /// Whether the key is under an excluded prefix.
    excluded: bool,
    /// Whether the token may see values.
    values_shown: bool,
    /// How far back the history reaches.
    horizon: HorizonView,
}

/// One version.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Version"))]
pub(in crate::routes) struct VersionView {
    /// Where it began.
    index: u64,
    /// When; `null` if that is not known.
    time: Option<Time>,
    /// Who asked for it: a token's accessor, `cluster` for the servers themselves, or empty while ACLs are off.
    author: String,
    /// That token's name, or else its description. Empty unless it is the caller's own, or the caller has `acl:read`.
    author_name: String,
    /// `created`, `changed`, `deleted`, `locked` or `unlocked`. `written` if the history lacks the change, and
    /// `restored` for the restore of a snapshot. `too-large`, `purged` and `included` mark the end of a gap in the
    /// history.
    action: &'static str,
    /// The value, or the entry's JSON; `null` if there was none, if it wasn't kept, or if the token may not see it.
    value: Option<Bytes64<'static>>,
    /// The key's flags; 0 without a value.
    flags: u64,
}

/// Keys as they were.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "PastKeys"))]
pub(in crate::routes) struct PastView {
    /// The keys that certainly existed, sorted.
    entries: Vec<KvPair<'static>>,
    /// Keys that may have existed too, with values that the history lacks.
    unknown_keys: Vec<String>,
    /// Prefixes under which any other key may have existed too.
    unknown_prefixes: Vec<String>,
}

/// What an undo has done, or would do.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Undo"))]
pub(in crate::routes) struct UndoView {
    /// Whether the possible steps were taken.
    done: bool,
    /// The index of the change. For a revert, that of the moment.
    index: u64,
    /// When the change was made.
    time: Time,
    /// Who asked for it: a token's accessor, `cluster` for the servers themselves, or empty while ACLs are off.
    author: String,
    /// That token's name, or else its description. Empty unless it is the caller's own, or the caller has `acl:read`.
    author_name: String,
    /// The kind of its config entry, or `token`, `policy`, `role`, `binding-rule` or `auth-method`; empty if it changed keys.
    kind: String,
    /// How many steps nothing is in the way of. A key that is already as it was has no step.
    possible: usize,
    /// How many steps have a conflict.
    conflicts: usize,
    /// How many more keys it changed that the history lacks: they are excluded, purged or very busy.
    missing: usize,
    /// Whether it also changed nodes, services or checks. Those stay as they are.
    changed_catalog: bool,
    /// Up to 1,000 steps, beginning with those that have a conflict.
    steps: Vec<StepView>,
}

/// What an undo does to one key or entry.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "UndoStep"))]
pub(in crate::routes) struct StepView {
    /// The key, or the entry's name.
    name: String,
    /// `recreate`, `revert` or `delete`.
    action: &'static str,
    /// Whether a session held the key before the change. It doesn't get the lock back.
    was_locked: bool,
    /// What is in the way: `changed` since, `locked` now, `no-old-value`, `read-only` in this datacenter, `only-lock`
    /// if that is all it lost, `ephemeral` if it was to go with its session, `only-copy` if it may have a moved value that
    /// doesn't go back, `gap` for a prefix that the history lacks, or `in-use` for a new policy or role that has links.
    /// Empty if nothing is.
    conflict: &'static str,
}

/// The settings of the history, and what it has.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "HistoryStatus"))]
pub(in crate::routes) struct StatusView {
    /// Whether old values and the outputs of checks are kept.
    keep_values: bool,
    /// The size of all logs together.
    max_bytes: u64,
    /// How long a change is kept.
    max_age: String,
    /// The prefixes of keys about which nothing is kept.
    excluded: Vec<String>,
    /// Its parts.
    logs: Vec<LogView>,
}

/// A part of the history.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "HistoryLog"))]
pub(in crate::routes) struct LogView {
    /// `keys`, `config`, `catalog`, `acl` or `cluster`.
    name: &'static str,
    /// Its size.
    bytes: u64,
    /// Its share of the total, which is less on a small disk.
    max_bytes: u64,
    /// How far back it reaches.
    horizon: HorizonView,
}

/// A change of the history's settings. What is left out stays as it is.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "HistorySettings"))]
pub(in crate::routes) struct SettingsBody {
    /// Whether to keep old values and the outputs of checks. `false` forgets those that were kept.
    pub(super) keep_values: Option<bool>,
    /// The size of all logs together, from 1 MiB to 1 GiB.
    pub(super) max_bytes: Option<u64>,
    /// How long to keep a change, such as `168h`; at least `1m`.
    pub(super) max_age: Option<String>,
    /// Prefixes to exclude and purge. A leading slash is ignored. At most 64 can be excluded.
    pub(super) exclude: Vec<String>,
    /// Excluded prefixes to record again.
    pub(super) include: Vec<String>,
}

/// What the leader measured in ten seconds.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "LoadSample"))]
pub(in crate::routes) struct LoadView {
    /// When they ended.
    time: Time,
    /// How many writes it committed.
    writes_per_second: f64,
    /// Their mean time from proposal to answer; `null` if there were none.
    commit_milliseconds: Option<f64>,
    /// For each server, how many entries of the leader's log it lacked.
    lag: BTreeMap<String, u64>,
}

impl AnyView {
    pub(super) fn of(reply: HistoryReply) -> Self {
        match reply {
            HistoryReply::Timeline(found) => Self::Timeline(timeline(found)),
            HistoryReply::Versions(found) => Self::Versions(versions(found)),
            HistoryReply::AsOf(found) => Self::Past(past(&found)),
            HistoryReply::Status(found) => Self::Status(status(&found)),
            HistoryReply::Load(samples) => Self::Load(samples.into_iter().map(load).collect()),
            HistoryReply::Undo(report) => Self::Undo(undo(report)),
        }
    }
}

fn name(key: &Key) -> String {
    text_of(key.as_bytes()).into_owned()
}

fn names(keys: &BTreeSet<Key>) -> Vec<String> {
    keys.iter().map(name).collect()
}

fn author(author: Author) -> String {
    match author {
        Author::Unknown => String::new(),
        Author::Cluster => "cluster".to_owned(),
        Author::Token(accessor) => accessor.to_string(),
    }
}

fn author_name(author: Author, names: &Authors) -> String {
    let Author::Token(accessor) = author else { return String::new() };
    names.get(&accessor).cloned().unwrap_or_default()
}

fn horizon(Horizon { index, time_ms }: Horizon) -> HorizonView {
    HorizonView { index, time: Time::from_ms(time_ms) }
}

fn timeline(found: Timeline) -> TimelineView {
    TimelineView {
        events: found.lines.into_iter().map(|it| line(it, &found.authors)).collect(),
        next: found.next,
        horizon: horizon(found.horizon),
        restored: found.restored.map(horizon),
    }
}

fn line(line: Line, authors: &Authors) -> LineView {
    LineView {
        index: line.index,
        time: Time::from_ms(line.time_ms),
        author: author(line.author),
        author_name: author_name(line.author, authors),
        kind: line.kind.word(),
        text: line.text,
        node: line.node,
        service: line.service,
        name: line.name,
        key: line.key.as_ref().map(name),
        keys: line.keys,
        from: line.from.map_or("", CheckStatus::as_str),
        to: line.to.map_or("", CheckStatus::as_str),
        output: line.output,
        count: line.count,
        first_time: Time::from_ms(line.first_ms),
        thinned: line.follows_gap,
    }
}

fn versions(found: Versions) -> VersionsView {
    VersionsView {
        versions: found.versions.into_iter().map(|it| version(it, &found.authors)).collect(),
        more: found.has_more,
        thinned: found.is_thinned,
        excluded: found.is_excluded,
        values_shown: found.shows_values,
        horizon: horizon(found.horizon),
    }
}

fn version(version: Version, authors: &Authors) -> VersionView {
    VersionView {
        index: version.index,
        time: version.time_ms.map(Time::from_ms),
        author: author(version.author),
        author_name: author_name(version.author, authors),
        action: match version.kind {
            VersionKind::Change(action) => action.word(),
            VersionKind::Written => "written",
            VersionKind::Restored => "restored",
            VersionKind::Gap(Gap::TooLarge(_)) => "too-large",
            VersionKind::Gap(Gap::Purged) => "purged",
            VersionKind::Gap(Gap::Excluded) => "included",
        },
        flags: version.content.as_ref().map_or(0, |content| content.flags),
        value: version.content.map(|content| Bytes64(content.bytes.into_vec().into())),
    }
}

fn past(past: &Past) -> PastView {
    let entries = past.entries.iter().map(|(key, entry)| KvPair {
        lock_index: entry.lock_index,
        key: name(key).into(),
        flags: entry.flags,
        value: (!entry.value.is_empty()).then(|| Bytes64(entry.value.to_vec().into())),
        session: entry.session.map(|id| id.to_string()).unwrap_or_default().into(),
        create_index: entry.stamp.created,
        modify_index: entry.stamp.modified,
    });
    PastView {
        entries: entries.collect(),
        unknown_keys: names(&past.unknown_keys),
        unknown_prefixes: names(&past.unknown_prefixes),
    }
}

fn undo(report: UndoReport) -> UndoView {
    let step = |step: &Step| StepView {
        name: name(&step.name),
        action: match step.action {
            Action::Deleted => "recreate",
            Action::Changed | Action::Locked | Action::Unlocked => "revert",
            Action::Created => "delete",
        },
        was_locked: step.was_locked,
        conflict: step.conflict.map_or("", Into::into),
    };
    UndoView {
        done: report.is_done,
        index: report.index,
        time: Time::from_ms(report.time_ms),
        author: author(report.author),
        author_name: author_name(report.author, &report.authors),
        kind: report.kind,
        possible: report.possible,
        conflicts: report.conflicts,
        missing: report.missing,
        changed_catalog: report.changed_catalog,
        steps: report.steps.iter().map(step).collect(),
    }
}

fn status(HistoryStatus { settings, logs }: &HistoryStatus) -> StatusView {
    let log = |status: &LogStatus| LogView {
        name: match status.log {
            Log::Keys => "keys",
            Log::Config => "config",
            Log::Catalog => "catalog",
            Log::Acl => "acl",
            Log::Cluster => "cluster",
        },
        bytes: status.bytes,
        max_bytes: status.bytes_max,
        horizon: horizon(status.horizon),
    };
    StatusView {
        keep_values: settings.keeps_values,
        max_bytes: settings.bytes_max,
        max_age: GoDuration::from_ms(settings.age_max_ms).to_string(),
        excluded: names(&settings.excluded),
        logs: logs.iter().map(log).collect(),
    }
}

fn load(sample: LoadSample) -> LoadView {
    LoadView {
        time: Time::from_ms(sample.time_ms),
        writes_per_second: sample.writes_per_second,
        commit_milliseconds: sample.commit_ms,
        lag: sample.lags.into_iter().collect(),
    }
}
