//! What a restore changes, and going back to before one: `/v1/snapshot/rollback`. These are Quorate's own.

use std::collections::BTreeMap;

use quorate_api::acl::Time;
use quorate_node::Restored;
use quorate_protocol::calls;
use quorate_protocol::restore::{Difference, Names, RestoreOptions, RestorePlan, RestoreRequest, Source};
use quorate_state::{Operation, Replaced, RestoreStep};
use serde::Serialize;

use crate::call::Call;
use crate::reply::{Outcome, Refused};

/// What a restore or a rollback has changed, or would.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "RestorePlan"))]
pub(super) struct PlanView<'a> {
    /// Whether the state was replaced.
    done: bool,
    /// This cluster's id.
    cluster: String,
    /// Where the snapshot is from; `null` for a rollback.
    snapshot: Option<SnapshotView<'a>>,
    /// Whether the restore needs `force`: this cluster has data, and the snapshot is not known to be its own.
    needs_force: bool,
    /// The state that a rollback goes back to; `null` for a restore.
    source: Option<KeptView>,
    /// All states that were kept before this request, oldest first.
    kept_states: Vec<KeptView>,
    /// The one that is dropped to make room for the present state, if any.
    dropped_state: Option<KeptView>,
    /// For each kind of entry that differs. The health of checks is left out.
    changes: Vec<DifferenceView<'a>>,
    /// Tokens that stay although the snapshot lacks them, because agents or operators may depend on them.
    kept_tokens: NamesView<'a>,
    /// Tokens that are left out, because they were deleted since.
    deleted_tokens: NamesView<'a>,
    /// How many entries of each kind are left out, because Quorate doesn't support them.
    unsupported: BTreeMap<&'static str, u64>,
    /// Entries that are restored but can't be used, each with the reason.
    unusable: NamesView<'a>,
}

/// What a snapshot says about itself.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "SnapshotOrigin"))]
struct SnapshotView<'a> {
    /// The id of the cluster that saved it; empty if it doesn't say.
    cluster: &'a str,
    /// That cluster's datacenter; empty if it doesn't say.
    datacenter: &'a str,
    /// The index of its state.
    index: u64,
    /// When it was saved; `null` if it doesn't say.
    time: Option<Time>,
}

/// A state that a restore or a rollback has replaced.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "KeptState"))]
struct KeptView {
    /// The index of that restore or rollback.
    index: u64,
    /// Its time.
    time: Time,
}

/// What happens to the entries of one kind.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "RestoreChange"))]
struct DifferenceView<'a> {
    /// The kind, for people, such as `keys`.
    kind: &'a str,
    /// Those that are new.
    added: NamesView<'a>,
    /// Those that get different contents.
    changed: NamesView<'a>,
    /// Those that go.
    removed: NamesView<'a>,
}

/// Some entries.
#[derive(Default, Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "NamedEntries"))]
struct NamesView<'a> {
    /// How many there are.
    count: u64,
    /// The names of the first few.
    first: &'a [String],
}

impl<'a> PlanView<'a> {
    fn of(plan: &'a RestorePlan) -> Self {
        let kept = |&Replaced { index, time_ms }: &Replaced| KeptView { index, time: Time::from_ms(time_ms) };
        let names = |names: &'a Names| NamesView { count: names.count as u64, first: &names.first };
        let change = |it: &'a Difference| DifferenceView {
            kind: &it.kind,
            added: names(&it.added),
            changed: names(&it.changed),
            removed: names(&it.removed),
        };
        Self {
            done: plan.is_done,
            cluster: plan.cluster.map(|id| id.to_string()).unwrap_or_default(),
            snapshot: None,
            needs_force: plan.needs_force,
            source: plan.source.as_ref().map(kept),
            kept_states: plan.kept.iter().map(kept).collect(),
            dropped_state: plan.dropped.as_ref().map(kept),
            changes: plan.differences.iter().map(change).collect(),
            kept_tokens: names(&plan.kept_tokens),
            deleted_tokens: names(&plan.deleted_tokens),
            unsupported: BTreeMap::new(),
            unusable: NamesView::default(),
        }
    }

    pub(super) fn of_restore(plan: &'a RestorePlan, restored: &'a Restored) -> Self {
        let meta = &restored.meta;
        let time = meta.saved_ms().map(Time::from_ms);
        Self {
            snapshot: Some(SnapshotView {
                cluster: &meta.cluster,
                datacenter: &meta.datacenter,
                index: meta.index,
                time,
            }),
            unsupported: restored.left_out.clone(),
            unusable: NamesView { count: restored.unusable_count, first: &restored.first_unusable },
            ..Self::of(plan)
        }
    }
}

/// The options that restores and rollbacks have in common.
pub(super) fn options(call: &Call) -> RestoreOptions {
    RestoreOptions { revives_tokens: call.parameters.has("revive-tokens"), ..RestoreOptions::default() }
}

pub(super) async fn roll_back(call: Call) -> Result<Outcome, Refused> {
    let options = RestoreOptions { is_dry_run: call.parameters.has("dry-run"), ..options(&call) };
    let plan =
        call.ask(calls::restore(RestoreRequest { source: Source::Kept(call.number("before")?), options })).await?;
    Ok(Outcome::Ready(call.json(&PlanView::of(&plan))))
}

pub(super) async fn discard(call: Call) -> Result<Outcome, Refused> {
    super::commit(&call, Operation::Restore(RestoreStep::DiscardKept)).await
}
