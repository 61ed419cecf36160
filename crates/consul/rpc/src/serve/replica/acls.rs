//! Serves the replication of ACLs: a secondary lists a table, compares hashes, and reads the entries that differ.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_archive::structs::time_bytes;
use quorate_mesh::remote::Release;
use quorate_protocol::{AclQuery, Answer, Answered, HIDDEN, Indexed, Query, Refusal, TokenFilter, calls};
use quorate_state::{AclEntry, AclId, Feed, MANAGEMENT_POLICY, Policy};
use uuid::Uuid;

use crate::fields::{Binary, Fields};
use crate::serve::access::acl::{self as for_clients, TokenList, entry_fields, portable, stub_fields};
use crate::serve::context::{Context, Outcome, Output};
use crate::serve::secondary;

/// The lines of the management policy that were added after Consul 1.8, by their release.
const ADDED_RULES: [(Release, &str); 2] = [([1, 11, 0], "\nmesh = \"write\""), ([1, 13, 0], "\npeering = \"write\"")];

pub(super) async fn list_tokens(context: &Context, wanted: TokenList) -> Outcome {
    let wants_all = [&wanted.policy, &wanted.role, &wanted.method].iter().all(|it| it.is_empty());
    match wants_all && wanted.global && !wanted.local && secondary::is_replicating(context) {
        true => list(context, AclQuery::Tokens(TokenFilter::default()), "Tokens").await,
        false => for_clients::tokens(context, wanted).await,
    }
}

pub(super) async fn list_policies(context: &Context) -> Outcome {
    match secondary::is_replicating(context) {
        true => list(context, AclQuery::Policies, "Policies").await,
        false => for_clients::policies(context).await,
    }
}

pub(super) async fn list_roles(context: &Context, policy: String) -> Outcome {
    match policy.is_empty() && secondary::is_replicating(context) {
        true => list(context, AclQuery::Roles(None), "Roles").await,
        false => for_clients::roles(context, policy).await,
    }
}

async fn list(context: &Context, query: AclQuery, name: &'static str) -> Outcome {
    let answered = ask(context, query).await?;
    let release = secondary::release(context);
    let modified_min = secondary::modified_min(context);
    let stub = move |entry: &AclEntry| {
        stub_fields(&as_accepted_by(release, entry)).with("ModifyIndex", entry.stamp().modified.max(modified_min))
    };
    let fields = move |answer: &Answer| {
        Ok(Fields::new().with(name, Vec::from_iter(answer.acl()?.iter().filter(|it| it.is_global()).map(stub))))
    };
    context.encode(answered, fields).await
}

pub(super) async fn read_tokens(context: &Context, ids: Vec<Uuid>) -> Outcome {
    read(context, AclQuery::Tokens(TokenFilter::default()), "Tokens", ids, AclId::Token).await
}

pub(super) async fn read_policies(context: &Context, ids: Vec<Uuid>) -> Outcome {
    read(context, AclQuery::Policies, "Policies", ids, AclId::Policy).await
}

pub(super) async fn read_roles(context: &Context, ids: Vec<Uuid>) -> Outcome {
    read(context, AclQuery::Roles(None), "Roles", ids, AclId::Role).await
}

async fn read(
    context: &Context,
    all: AclQuery,
    name: &'static str,
    ids: Vec<Uuid>,
    kind: fn(Uuid) -> AclId,
) -> Outcome {
    let ids = BTreeSet::from_iter(ids.into_iter().map(kind));
    let answered = ask(context, all).await?;
    let release = secondary::release(context);
    let fields = move |answer: &Answer| {
        let found = answer.acl()?.iter().filter(|entry| ids.contains(&entry.id()));
        let is_redacted =
            found.clone().any(|it| matches!(it, AclEntry::Token(token) if token.secret.exposed == HIDDEN));
        let entries = Vec::from_iter(found.map(|entry| entry_fields(&as_accepted_by(release, entry))));
        Ok(Fields::new().with(name, entries).with("Redacted", is_redacted))
    };
    context.encode(answered, fields).await
}

async fn ask(context: &Context, query: AclQuery) -> Result<Answered, Refusal> {
    match query {
        AclQuery::Policies => Box::pin(all_policies(context)).await,
        query => secondary::ask(context, Query::Acl(query)).await,
    }
}

/// The real policies, and those that stand in for the templated policies of roles and global tokens.
async fn all_policies(context: &Context) -> Result<Answered, Refusal> {
    let [tokens, roles, policies] =
        [AclQuery::Tokens(TokenFilter::default()), AclQuery::Roles(None), AclQuery::Policies].map(Query::Acl);
    if context.wait().is_some() {
        tokio::select! {
            biased;
            changed = secondary::ask(context, policies.clone()) => changed,
            changed = secondary::ask(context, roles.clone()) => changed,
            changed = secondary::ask(context, tokens.clone()) => changed,
        }?;
    }
    let context = &context.without_wait();
    // The index of the tokens covers all three. They are read first, so that no change falls between two lists.
    let Answered { answer: tokens, freshness, .. } = secondary::ask(context, tokens).await?;
    let roles = secondary::ask(context, roles).await?.answer;
    let policies = secondary::ask(context, policies).await?.answer;
    let combine = move || -> Result<Answered, Refusal> {
        let holders = tokens.answer.acl()?.iter().chain(roles.answer.acl()?);
        let mut all = policies.answer.acl()?.to_vec();
        // The snapshot of a secondary has them as real ones.
        let real = BTreeSet::from_iter(all.iter().map(AclEntry::id));
        let made_up = portable::policies_for(holders.filter(|it| it.is_global()));
        all.extend(made_up.into_iter().filter(|it| !real.contains(&it.id())));
        Ok(Answered::new(Arc::new(Indexed::new(tokens.index, Answer::Acl(all))), freshness))
    };
    context.node().workers().run(combine).await?
}

/// A secondary stops copying policies if an update of the management policy lacks the exact text of its own release.
fn as_accepted_by(release: Release, entry: &AclEntry) -> AclEntry {
    match entry {
        AclEntry::Policy(policy) if policy.id == MANAGEMENT_POLICY => {
            let unknown = ADDED_RULES.iter().filter(|(since, _)| release < *since);
            let rules = unknown.fold(quorate_acl::management_rules(), |rules, (_, line)| rules.replace(line, ""));
            AclEntry::Policy(Policy { rules: rules.into(), ..Policy::clone(policy) }.into())
        }
        _ => portable::entry(entry),
    }
}

/// How this datacenter's own copy is doing.
pub(super) async fn status(context: &Context) -> Outcome {
    let copies = match context.send(calls::replication()).await {
        Err(Refusal::NoPath) if !context.is_remote() => Vec::new(),
        copies => copies?,
    };
    let Some(copy) = copies.into_iter().find(|copy| copy.feed == Feed::Acls) else { return Ok(Output::empty()) };
    // Without a fraction, as in Consul.
    let time = |ms: Option<u64>| ms.map(|ms| time_bytes((ms / 1_000).cast_signed().saturating_mul(1_000_000_000)));
    let (failed_ms, error) = copy.last_error.unzip();
    let status = Fields::new()
        .with("Enabled", true)
        .with("Running", true)
        .with("SourceDatacenter", copy.source)
        .with("ReplicationType", if copy.has_tokens { "tokens" } else { "policies" })
        .with("ReplicatedIndex", copy.index)
        .with("ReplicatedRoleIndex", copy.index)
        .with("ReplicatedTokenIndex", if copy.has_tokens { copy.index } else { 0 })
        .with("LastSuccess", time(copy.last_success_ms).as_deref().map(Binary))
        .with("LastError", time(failed_ms).as_deref().map(Binary))
        .with("LastErrorMessage", error);
    Ok(status.into())
}
