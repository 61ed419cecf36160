//! Plans a restore or a rollback: the command is applied to a copy of the state, and the two are compared.

mod compare;

use quorate_acl::{Access, Authorizer, DefaultPolicy, Resource};
use quorate_state::{
    Author, Changes, Command, Format, Index, Operation, Policy, Record, Replaced, Replacement, Response, RestoreSource,
    RestoreStep, State, Token,
};
use uuid::Uuid;

pub use self::compare::{Difference, Names};
use crate::codec::encode_record;
use crate::error::Refusal;

/// Asks to replace the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestoreRequest {
    pub source: Source,
    pub options: RestoreOptions,
}

/// What replaces the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// A snapshot that has arrived in this many steps.
    Staged {
        id: Uuid,
        steps: u64,
        /// The cluster that saved it, if it says so.
        cluster: Option<Uuid>,
    },
    /// The state that was replaced at this index, or else last.
    Kept(Option<Index>),
}

/// What the operator has chosen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RestoreOptions {
    /// Whether a different cluster's snapshot may replace data, or its own although the disk can't keep that.
    pub is_forced: bool,
    /// Whether tokens come back as they were, although they were deleted or updated.
    pub revives_tokens: bool,
    /// Whether to change nothing.
    pub is_dry_run: bool,
}

/// What a restore or a rollback has changed, or would.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RestorePlan {
    pub is_done: bool,
    /// Whether this cluster has data, and the snapshot is not known to be its own.
    pub needs_force: bool,
    /// This cluster's id.
    pub cluster: Option<Uuid>,
    /// The states that a rollback could go back to before this, oldest first.
    pub kept: Vec<Replaced>,
    /// For a rollback, the one that it goes back to.
    pub source: Option<Replaced>,
    /// The one that has to make room for the present state.
    pub dropped: Option<Replaced>,
    /// For each kind of entry that differs.
    pub differences: Vec<Difference>,
    /// The tokens that stay although the source lacks them.
    pub kept_tokens: Names,
    /// The source's tokens that are left out, because they were deleted.
    pub deleted_tokens: Names,
}

/// A command that replaces the state, and its effects.
pub struct Planned {
    pub operation: Operation,
    pub plan: RestorePlan,
    /// What the new state takes on disk, without its history.
    pub data_bytes: u64,
    /// What the states take that are kept beside it.
    pub kept_bytes: u64,
}

impl RestoreRequest {
    /// Works out the command for a cluster with this id, and what it would change. This may take long.
    pub fn plan(&self, state: &State, cluster: Option<Uuid>, author: Author) -> Result<Planned, Refusal> {
        let kept = Vec::from_iter(state.kept_states().iter().map(|kept| kept.replaced));
        let mut plan = RestorePlan { cluster, kept, ..RestorePlan::default() };
        let (source, saved) = match self.source {
            Source::Staged { id, steps, cluster: saved_by } => {
                plan.needs_force = saved_by != cluster && state.has_data();
                (RestoreSource::Staged { id, steps, is_own: cluster.is_some() && saved_by == cluster }, state.staged())
            }
            Source::Kept(index) => {
                let mut states = state.kept_states().iter();
                let kept = states.rfind(|kept| index.is_none_or(|index| kept.replaced.index == index));
                let kept = kept.ok_or_else(|| not_kept(&plan.kept))?;
                plan.source = Some(kept.replaced);
                (RestoreSource::Kept(kept.replaced.index), Some(&kept.state))
            }
        };
        let access_policies = state.policies().filter(|policy| gives_access(policy)).map(|policy| policy.id).collect();
        let replacement = Replacement { source, revives_tokens: self.options.revives_tokens, access_policies };
        let operation = Operation::Restore(RestoreStep::Replace(replacement));

        let mut after = state.clone();
        let command = Command { author, ..Command::new(state.clock_ms(), operation.clone()) };
        if let Response::Refused(refusal) = after.apply(state.index() + 1, command, &mut Changes::default()) {
            return Err(refusal.into());
        }
        let is_kept = |replaced: &Replaced| after.kept_states().iter().any(|kept| kept.replaced == *replaced);
        plan.dropped = plan.kept.iter().copied().find(|replaced| !is_kept(replaced) && plan.source != Some(*replaced));
        plan.differences = compare::differences(state, &after);
        if let Some(saved) = saved {
            plan.kept_tokens = tokens_only_in(&after, saved);
            plan.deleted_tokens = tokens_only_in(saved, &after);
        }
        let data_bytes = stored_bytes(&after, after.format());
        let kept_bytes = after.kept_states().iter().map(|kept| stored_bytes(&kept.state, after.format())).sum();
        Ok(Planned { operation, plan, data_bytes, kept_bytes })
    }

    /// Whether to carry out a plan.
    pub fn accepts(&self, plan: &RestorePlan) -> bool {
        !self.options.is_dry_run && (self.options.is_forced || !plan.needs_force)
    }
}

fn stored_bytes(state: &State, format: Format) -> u64 {
    let mut bytes = Vec::new();
    let length = |record| {
        bytes.clear();
        encode_record(&record, format, &mut bytes).map_or(0, |()| bytes.len() as u64)
    };
    state.own_records().filter(|record| !matches!(record, Record::History(_))).map(length).sum()
}

/// Every token of an agent lets it read a node at least, if only to answer DNS. Those of operators and of replication
/// have `acl` write.
fn gives_access(policy: &Policy) -> bool {
    quorate_acl::parse(&policy.rules).is_ok_and(|parsed| {
        let rules = Authorizer::new([&parsed.rules], DefaultPolicy::Deny);
        rules.allows_any(Resource::Node, Access::Read) || rules.allows(Resource::Acl, Access::Write, "")
    })
}

fn tokens_only_in(state: &State, other: &State) -> Names {
    let mut names = Names::default();
    let only = state.tokens().filter(|token| other.token(token.accessor).is_none());
    only.for_each(|token| names.add(|| name_of_token(token)));
    names
}

fn name_of_token(token: &Token) -> String {
    format!("{} {}", token.accessor, token.label()).trim_end().to_owned()
}

fn not_kept(kept: &[Replaced]) -> Refusal {
    let indices = Vec::from_iter(kept.iter().map(|replaced| replaced.index.to_string())).join(", ");
    Refusal::Invalid(match kept {
        [] => "there is nothing to roll back: the state from before a restore is kept for seven days".to_owned(),
        _ => format!("there is no such state to go back to; the servers have those from before index {indices}"),
    })
}
