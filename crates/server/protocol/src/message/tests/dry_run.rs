//! What format 18 has added: dry runs. The values here never change.

use quorate_state::history::Action;
use quorate_state::{KeyOperation, KeyVerb, TxnError, TxnOperation};

use crate::{Body, DryRun, EntryKind, PlannedChange, Reply, Txn};

pub(super) fn requests() -> Vec<(String, Body)> {
    let mut txn = Txn { writes: true, ..Txn::default() };
    txn.push(Ok(TxnOperation::Key(KeyOperation { key: "a/".into(), verb: KeyVerb::DeleteTree })));
    vec![("dry-run".to_owned(), Body::DryRun(txn))]
}

pub(super) fn replies() -> Vec<(&'static str, Reply)> {
    let kinds = [EntryKind::Key, EntryKind::Node, EntryKind::Service, EntryKind::Check, EntryKind::Session];
    let change = |kind| PlannedChange { kind, action: Action::Deleted, name: b"name"[..].into(), node: "node".into() };
    let errors = vec![TxnError { operation: 1, reason: "reason".into() }];
    vec![("dry-run", Reply::DryRun(DryRun { errors, changes: kinds.map(change).into(), count: 300 }.into()))]
}
