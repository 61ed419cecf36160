//! The answer to `?dry-run`, on deletions of keys and on transactions.

use std::borrow::Cow;

use hyper::StatusCode;
use quorate_api as api;
use quorate_protocol::{PlannedChange, Refusal, Txn, calls};
use quorate_state::TxnError;
use serde::Serialize;

use crate::call::Call;
use crate::encode;
use crate::reply::{Outcome, Refused};

/// What a request would change. Nothing was changed.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "DryRun"))]
pub(super) struct DryRunView<'a> {
    /// Always true. An answer without it comes from an agent that has carried the request out.
    dry_run: bool,
    /// Whether the request would succeed.
    succeeds: bool,
    /// Why it would fail.
    errors: Vec<api::TxnError<'a>>,
    /// How many entries would change. Those that the token may not read are left out.
    change_count: usize,
    /// The first 1,000 of those changes, including what follows from others, such as the locks of a deleted node.
    changes: Vec<ChangeView<'a>>,
}

/// What would happen to one entry.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "PlannedChange"))]
struct ChangeView<'a> {
    /// `KV`, `Node`, `Service`, `Check` or `Session`.
    #[serde(rename = "Type")]
    kind: &'static str,
    /// `created`, `changed` or `deleted`.
    action: &'static str,
    /// The key, the name of the node, or the id of anything else.
    name: Cow<'a, str>,
    /// The node that it is on.
    #[serde(skip_serializing_if = "str::is_empty")]
    node: &'a str,
}

/// Says what a transaction would change. `failure` is the status with which the route reports one that fails.
pub(super) async fn answer(call: &Call, txn: Txn, failure: StatusCode) -> Result<Outcome, Refused> {
    let outcome = call.ask_in(&call.parameters.first("dc"), calls::dry_run(txn)).await.map_err(refuse)?;
    let view = DryRunView {
        dry_run: true,
        succeeds: outcome.errors.is_empty(),
        errors: outcome.errors.iter().map(error).collect(),
        change_count: outcome.count,
        changes: outcome.changes.iter().map(change).collect(),
    };
    let mut reply = call.json(&view);
    if !view.succeeds {
        *reply.status_mut() = failure;
    }
    Ok(Outcome::Ready(reply))
}

fn refuse(refusal: Refusal) -> Refused {
    const TOO_OLD: &str = "A server is too old for dry runs; nothing was changed";
    match refusal {
        Refusal::NeedsNewerFormat(_) => Refused { status: StatusCode::NOT_IMPLEMENTED, text: TOO_OLD.into() },
        other => other.into(),
    }
}

pub(super) fn error(error: &TxnError) -> api::TxnError<'_> {
    api::TxnError { op_index: error.operation, what: (&*error.reason).into() }
}

fn change(change: &PlannedChange) -> ChangeView<'_> {
    let name = encode::text_of(&change.name);
    ChangeView { kind: change.kind.into(), action: change.action.into(), name, node: &change.node }
}
