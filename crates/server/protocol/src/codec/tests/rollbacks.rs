//! What format 22 has added for restores and undo. The values here never change.

use quorate_state::history::{
    self, AclBefore, Action, Author, Conflict, Entry, Event, KeyChange, Log, Moment, Undo, What,
};
use quorate_state::{
    AclId, DeletedToken, FolderChange, Operation, Policy, Record, Replaced, Replacement, RestoreSource, RestoreStep,
    TokenRecord,
};
use uuid::Uuid;

use crate::history::{HistoryReply, HistoryRequest, RevertRequest, Step, Timeline, UndoReport, Versions};
use crate::restore::{Difference, Names, RestoreOptions, RestorePlan, RestoreRequest, Source};
use crate::{Body, Consistency, Freshness, Reply};

const ID: Uuid = Uuid::from_u128(0x0123_4567_89ab_cdef);
const REPLACED: Replaced = Replaced { index: 300, time_ms: 400 };

pub(super) fn operations() -> Vec<(&'static str, Operation)> {
    let replace = |source| {
        Operation::Restore(RestoreStep::Replace(Replacement {
            source,
            revives_tokens: true,
            access_policies: vec![ID],
        }))
    };
    let undo = || Undo { index: 300, prefix: "a/".into() };
    let of_history = |operation: history::Operation| Operation::History(operation.into());
    vec![
        ("restore-replace", replace(RestoreSource::Staged { id: ID, steps: 2, is_own: false })),
        ("restore-roll-back", replace(RestoreSource::Kept(300))),
        ("restore-discard", Operation::Restore(RestoreStep::DiscardKept)),
        ("folder", Operation::Folder(FolderChange { prefix: "a/".into(), target: Some("b/".into()), seen: 3 }.into())),
        ("history-take-back", of_history(history::Operation::TakeBack(undo(), 2))),
        ("history-revert", of_history(history::Operation::Revert(undo(), 2))),
        ("history-take-back-acl", of_history(history::Operation::TakeBackAcl(300))),
        ("history-forget-large", of_history(history::Operation::ForgetLarge)),
        ("history-fit-disk", of_history(history::Operation::FitDisk(Some(300)))),
    ]
}

pub(super) fn records() -> Vec<(&'static str, Record)> {
    let entry = |what| Entry { index: 3, time_ms: 4, clock_ms: 5, author: Author::Cluster, follows_gap: false, what };
    let change =
        KeyChange { key: "a".into(), action: Action::Created, old: None, was_ephemeral: false, keys_in_command: 2 };
    let policy = Policy { id: ID, name: "name".into(), rules: "rules".into(), ..Policy::default() };
    let before = AclBefore { entry: Some(policy.into()), linked_from: vec![AclId::Token(ID)] };
    let event = Event::Acl { id: AclId::Policy(ID), name: "name".into(), action: Action::Deleted, before };
    let of_history = |record: history::Record| Record::History(record.into());
    vec![
        ("kept", Record::Kept(REPLACED)),
        (
            "deleted-token",
            Record::Tokens(TokenRecord::Deleted(DeletedToken { was_static: true, index: 3, secret_id: ID })),
        ),
        ("deleted-secret", Record::Tokens(TokenRecord::Secret(300, "sesame".into()))),
        ("imported-token", Record::Tokens(TokenRecord::Imported(ID))),
        ("history-large", of_history(history::Record::Large(entry(What::Key(change))))),
        ("history-disk-limit", of_history(history::Record::DiskLimit(300))),
        ("history-old-acl", of_history(history::Record::Entry(Log::Acl, entry(What::Event(event.into()))))),
    ]
}

pub(crate) fn requests() -> Vec<(String, Body)> {
    let options = RestoreOptions { is_forced: true, revives_tokens: false, is_dry_run: true };
    let restore = |source| Body::Restore(RestoreRequest { source, options });
    let revert =
        RevertRequest { prefix: "a/".into(), moment: Moment::Time(300), allows_partial: true, is_dry_run: false };
    vec![
        ("restore".to_owned(), restore(Source::Staged { id: ID, steps: 2, cluster: Some(ID) })),
        ("roll-back".to_owned(), restore(Source::Kept(Some(300)))),
        ("history-revert".to_owned(), Body::History(HistoryRequest::Revert(revert).into(), Consistency::STALE)),
    ]
}

pub(crate) fn replies() -> Vec<(&'static str, Reply)> {
    let names = |count| Names { count, first: vec!["name".into()] };
    let plan = RestorePlan {
        is_done: true,
        needs_force: false,
        cluster: Some(ID),
        kept: vec![REPLACED],
        source: Some(REPLACED),
        dropped: None,
        differences: vec![Difference { kind: "keys".into(), added: names(1), changed: names(2), removed: names(3) }],
        kept_tokens: names(4),
        deleted_tokens: names(5),
    };
    let authors = || [(ID, "name".to_owned())].into();
    let step = |it| Step { name: "a".into(), action: Action::Deleted, was_locked: false, conflict: Some(it) };
    let steps = [Conflict::OnlyCopy, Conflict::Gap, Conflict::InUse].map(step).into();
    let timeline =
        Timeline { lines: Vec::new(), next: None, horizon: Default::default(), restored: None, authors: authors() };
    let of_history = |reply| Reply::History(Box::new(Ok(reply)), Freshness::LEADER);
    vec![
        ("restore-plan", Reply::Restore(plan.into())),
        ("timeline-with-authors", of_history(HistoryReply::Timeline(timeline))),
        (
            "versions-with-authors",
            of_history(HistoryReply::Versions(Versions { authors: authors(), ..Default::default() })),
        ),
        (
            "undo-with-authors",
            of_history(HistoryReply::Undo(UndoReport { index: 3, authors: authors(), steps, ..Default::default() })),
        ),
    ]
}
