//! What format 16 has added. The values here never change.

use std::sync::Arc;

use quorate_state::history::{self, *};
use quorate_state::{
    AclId, CheckStatus, Command, ConfigEntry, DocumentChange, KeyEntry, Operation, Record, SessionId, Stamp,
};
use uuid::Uuid;

use crate::codec::{decode_command, encode_command};
use crate::history::*;
use crate::{Body, Consistency, Freshness, Reply};

const ID: Uuid = Uuid::from_u128(0x0123_4567_89ab_cdef);
const HORIZON: Horizon = Horizon { index: 300, time_ms: 1_700_000_000_000 };

fn settings() -> Settings {
    Settings { keeps_values: true, bytes_max: 2 << 20, age_max_ms: 90_000, excluded: ["a/".into()].into() }
}

fn change() -> SettingsChange {
    let [exclude, include] = ["a/", "b/"].map(|prefix| vec![prefix.into()]);
    SettingsChange { keeps_values: Some(true), bytes_max: Some(2 << 20), age_max_ms: Some(90_000), exclude, include }
}

fn undo() -> Undo {
    Undo { index: 300, prefix: "a/".into() }
}

fn old() -> Arc<KeyEntry> {
    let stamp = Stamp { created: 7, modified: 8 };
    KeyEntry { value: [0, 255].into(), flags: 3, session: SessionId::new(ID), lock_index: 2, stamp }.into()
}

fn events() -> Vec<(&'static str, Event)> {
    let [node, id, name, service, text] = ["node", "id", "name", "service", "text"].map(|word| move || word.to_owned());
    let lock = |cause| Event::LockLost { key: "a/b".into(), session: SessionId::new(ID).unwrap(), node: node(), cause };
    let entry = ConfigEntry { kind: "mesh".into(), name: name(), body: "{}".into(), ..ConfigEntry::default() };
    let (from, to) = (Some(CheckStatus::Passing), Some(CheckStatus::Warning));
    vec![
        ("history-too-large", Event::KeysUnknown("a/".into(), Gap::TooLarge(300))),
        ("history-purged", Event::KeysUnknown("a/".into(), Gap::Purged)),
        ("history-excluded", Event::KeysUnknown("a/".into(), Gap::Excluded)),
        (
            "history-config",
            Event::Config { kind: "mesh".into(), name: name(), action: Action::Changed, old: Some(entry.into()) },
        ),
        (
            "history-acl",
            Event::Acl { id: AclId::Policy(ID), name: name(), before: AclBefore::default(), action: Action::Created },
        ),
        ("history-node", Event::Node(node(), Action::Deleted)),
        ("history-instance", Event::Instance { node: node(), id: id(), service: service(), action: Action::Created }),
        (
            "history-check",
            Event::Check(CheckChange {
                node: node(),
                id: id(),
                name: name(),
                service: service(),
                from,
                to,
                output: text(),
            }),
        ),
        ("history-lock-destroyed", lock(LockLoss::Destroyed)),
        ("history-lock-expired", lock(LockLoss::Expired)),
        ("history-lock-check-failed", lock(LockLoss::CheckFailed(id()))),
        ("history-lock-check-removed", lock(LockLoss::CheckRemoved(id()))),
        ("history-lock-node-removed", lock(LockLoss::NodeRemoved)),
        ("history-lock-key-deleted", lock(LockLoss::KeyDeleted)),
        ("history-elected", Event::Elected { server: node(), term: 300 }),
        ("history-restored", Event::Restored),
        ("history-configured", Event::Configured),
        ("history-recovery", Event::Recovery { cluster: name(), text: text() }),
    ]
}

pub(super) fn operations() -> Vec<(&'static str, Operation)> {
    let own = [
        ("history-configure", history::Operation::Configure(change())),
        ("history-purge", history::Operation::Purge("a/".into())),
        ("history-undo", history::Operation::Undo(undo(), 2)),
        ("history-note", history::Operation::Note(Event::Restored)),
        ("history-expire", history::Operation::Expire),
        ("history-begin", history::Operation::KeepValuesIfNew),
    ];
    let documents = DocumentChange { events: vec![Event::Restored], ..DocumentChange::default() };
    let own = own.into_iter().map(|(name, operation)| (name, Operation::History(operation.into())));
    own.chain([("documents-with-events", Operation::Documents(documents.into()))]).collect()
}

pub(super) fn records() -> Vec<(&'static str, Record)> {
    let entry = |log, author, what| {
        history::Record::Entry(
            log,
            Entry { index: 300, time_ms: HORIZON.time_ms, clock_ms: 400, author, follows_gap: true, what },
        )
    };
    let key = |action| {
        What::Key(KeyChange { key: "a/b".into(), action, old: Some(old()), was_ephemeral: true, keys_in_command: 300 })
    };
    let own = [
        ("history-settings", history::Record::Settings(settings())),
        ("history-log", history::Record::Log(Log::Acl, HORIZON, 400)),
        ("history-key-locked", entry(Log::Keys, Author::Token(ID), key(Action::Locked))),
        ("history-key-unlocked", entry(Log::Config, Author::Unknown, key(Action::Unlocked))),
        ("history-key-deleted", entry(Log::Catalog, Author::Unknown, key(Action::Deleted))),
    ];
    let events = events()
        .into_iter()
        .map(|(name, event)| (name, entry(Log::Cluster, Author::Cluster, What::Event(event.into()))));
    own.into_iter().chain(events).map(|(name, record)| (name, Record::History(record.into()))).collect()
}

pub(crate) fn requests() -> Vec<(String, Body)> {
    let timeline = TimelineQuery {
        kinds: Kind::ALL.iter().copied().take(10).collect(),
        service: Some("web".into()),
        node: Some("node".into()),
        prefix: Some("a/".into()),
        since_ms: 1,
        until_ms: Some(2),
        before: Some(3),
        limit: 4,
    };
    let versions = |target, moment| HistoryRequest::Versions(VersionsQuery { target, until: Some(moment), limit: 4 });
    let requests = [
        ("timeline", HistoryRequest::Timeline(timeline)),
        ("key-versions", versions(Target::Key("a/b".into()), Moment::Index(300))),
        ("config-versions", versions(Target::Config { kind: "mesh".into(), name: "name".into() }, Moment::Time(300))),
        ("as-of", HistoryRequest::AsOf(AsOfQuery { key: "a/".into(), is_prefix: true, moment: Moment::Index(300) })),
        ("status", HistoryRequest::Status),
        ("load", HistoryRequest::Load),
        ("undo", HistoryRequest::Undo(UndoRequest { undo: undo(), allows_partial: true, is_dry_run: false })),
        ("configure", HistoryRequest::Configure(change())),
        ("purge", HistoryRequest::Purge("a/".into())),
    ];
    requests
        .map(|(name, request)| (format!("history-{name}"), Body::History(request.into(), Consistency::STALE)))
        .into()
}

fn timeline() -> Timeline {
    let [text, node, service, name, output] = ["text", "node", "service", "name", "output"].map(String::from);
    let line = Line {
        index: 300,
        time_ms: 400,
        author: Author::Token(ID),
        kind: Kind::Health,
        text,
        node,
        service,
        name,
        key: Some("a/".into()),
        keys: 2,
        from: Some(CheckStatus::Passing),
        to: Some(CheckStatus::Critical),
        output,
        count: 4,
        first_ms: 5,
        follows_gap: true,
    };
    Timeline { lines: vec![line], next: Some(6), horizon: HORIZON, restored: None, authors: Authors::new() }
}

pub(crate) fn replies() -> Vec<(&'static str, Reply)> {
    let kinds = [
        VersionKind::Change(Action::Changed),
        VersionKind::Written,
        VersionKind::Restored,
        VersionKind::Gap(Gap::Purged),
    ];
    let content = Some(Content { bytes: [0, 255].into(), flags: 3 });
    let versions = kinds.map(|kind| Version {
        index: 300,
        time_ms: Some(4),
        author: Author::Cluster,
        kind,
        content: content.clone(),
    });
    let versions = Versions {
        versions: versions.into(),
        has_more: true,
        is_thinned: false,
        is_excluded: true,
        shows_values: false,
        authors: Authors::new(),
        horizon: HORIZON,
    };
    let past = Past {
        entries: vec![("a".into(), old())],
        unknown_keys: ["b".into()].into(),
        unknown_prefixes: ["c".into()].into(),
    };
    let logs = vec![LogStatus { log: Log::Keys, horizon: HORIZON, bytes: 1, bytes_max: 2 }];
    let load =
        LoadSample { time_ms: 300, writes_per_second: 0.5, commit_ms: Some(1.5), lags: vec![("node".into(), 2)] };
    let conflicts = [
        Conflict::Changed,
        Conflict::Locked,
        Conflict::NoOldValue,
        Conflict::ReadOnly,
        Conflict::OnlyLock,
        Conflict::Ephemeral,
    ];
    let steps = conflicts
        .map(|it| Step { name: "a".into(), action: Action::Deleted, was_locked: true, conflict: Some(it) })
        .into();
    let report = UndoReport {
        time_ms: 300,
        author: Author::Cluster,
        kind: "mesh".into(),
        steps,
        possible: 1,
        conflicts: 6,
        missing: 2,
        changed_catalog: false,
        is_done: true,
        ..UndoReport::default()
    };
    let outcomes = [
        ("history-timeline", Ok(HistoryReply::Timeline(timeline()))),
        ("history-versions", Ok(HistoryReply::Versions(versions))),
        ("history-as-of", Ok(HistoryReply::AsOf(past))),
        ("history-status", Ok(HistoryReply::Status(HistoryStatus { settings: settings(), logs }))),
        ("history-load", Ok(HistoryReply::Load(vec![load]))),
        ("history-undo", Ok(HistoryReply::Undo(report))),
        ("history-not-active", Err(HistoryError::NotActive)),
        ("history-forgotten", Err(HistoryError::Forgotten(HORIZON))),
        ("history-restored", Err(HistoryError::Restored(300))),
        ("history-future", Err(HistoryError::Future(300))),
        ("history-not-found", Err(HistoryError::NotFound(300))),
        ("history-too-large", Err(HistoryError::TooLarge("a/".into(), 300))),
        ("history-invalid", Err(HistoryError::Invalid("reason".into()))),
    ];
    outcomes.map(|(name, outcome)| (name, Reply::History(outcome.into(), Freshness::LEADER))).into()
}

#[test]
fn a_command_has_its_author_and_wall_clock_from_format_16_on() {
    let anonymous = Command::new(1, Operation::Reap(2));
    let command = Command { author: Author::Token(ID), wall_offset_ms: -3, ..anonymous.clone() };
    let read_back = |format| decode_command(&encode_command(&command, format).unwrap());
    assert_eq!((read_back(15), read_back(16)), (Ok(anonymous), Ok(command.clone())));
}
