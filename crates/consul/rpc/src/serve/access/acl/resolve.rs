//! Tells Consul what a token may do.
//!
//! An agent decides about its own routes: it reads the token, fetches what that links to, and compiles the rules. But it
//! knows no templated policies, and skips some rules that deny here. So its copy of a token links to one made-up policy,
//! which has the rules as we have merged them.
//!
//! That policy's id is the digest of the rules. A server of either kind refuses an id that the token doesn't have, and the
//! agent then reads the token again. So its cache follows changes, and also a migration in either direction.
//!
//! The servers of other datacenters look links up in their own copies, so they get the real ones.

use std::collections::BTreeSet;

use quorate_archive::structs::field;
use quorate_base::msgpack::Value;
use quorate_node::Asker;
use quorate_protocol::{
    AclQuery, Consistency, Holder, InvalidRequest, LONG_BYTES, Permissions, Refusal, Resource, calls,
};
use quorate_state::{AclEntry, Grants, Link, Policy, Token, parse_id};

use super::entries::entry_fields;
use super::portable::{self, id_of};
use crate::fields::Fields;
use crate::serve::context::{Context, Outcome, Output};
use crate::serve::secondary;

/// The name of the made-up policy.
const MERGED: &str = "merged-rules";
/// The most cases in one call, as Consul's agents allow.
const AUTHORIZATIONS_MAX: usize = 64;
const NS_PER_MS: i64 = 1_000_000;

/// Whether an agent reads a token to decide by it. `acl/token/self?stale` makes exactly the same call.
pub(super) fn is_resolving(context: &Context) -> bool {
    let is_stale = matches!(context.consistency(), Consistency::Stale(_));
    is_agent(context)
        && is_stale
        && !context.is_remote()
        && context.wait().is_none()
        && context.caller().token().is_some()
}

/// Whether the caller can only be an agent. To a secondary, a token with the made-up policy would have no rules.
pub(super) fn is_agent(context: &Context) -> bool {
    matches!(context.asker(), Asker::Client(_)) && !secondary::is_calling(context)
}

/// Whether a secondary of Consul 1.8 asks about a token that is local to this datacenter. It must not learn of one: it
/// takes its own refusal of such a token for an outage, during which it may allow everything.
pub(super) fn must_hide_token(context: &Context) -> bool {
    !is_agent(context)
        && context.release() < [1, 9, 0]
        && matches!(own_entries(context).first(), Some(AclEntry::Token(token)) if token.is_local)
}

/// The caller's token, with the made-up policy in place of all that it has.
pub(super) async fn token(context: &Context) -> Result<Fields, Refusal> {
    let holder = holder(context).await?;
    // A secondary datacenter may know only the rules of a global token.
    let stored = own_entries(context).into_iter().next();
    let mut token = if let Some(AclEntry::Token(token)) = stored { Token::clone(&token) } else { Token::default() };
    token.accessor = holder.accessor;
    token.secret = context.caller().token().unwrap_or_default().into();
    token.expires_ns = holder.expires_ms.map(|ms| (ms as i64).saturating_mul(NS_PER_MS));
    token.grants = Grants::default();
    if !holder.rules.is_empty() {
        token.grants.policies.push(Link { id: id_of(&holder.rules), name: MERGED.to_owned() });
    }
    let meta =
        Fields::new().with("Index", token.stamp.modified.max(1)).with("KnownLeader", context.node().is_in_touch());
    Ok(meta.with("Token", entry_fields(&AclEntry::Token(token.into()))))
}

pub(super) async fn policies(context: &Context, wanted: Vec<String>) -> Outcome {
    let outcome = match is_agent(context) {
        true => merged_policy(context, &wanted).await,
        false => linked(context, &wanted, "Policies").await,
    };
    outcome.map_err(|refusal| denial_for_agents(context, refusal))
}

/// After any error but a denial, an agent may remember for good that there is no such entry, and so lose its `deny`.
fn denial_for_agents(context: &Context, refusal: Refusal) -> Refusal {
    let is_kept = matches!(refusal, Refusal::Denied(_)) || !matches!(context.asker(), Asker::Client(_));
    if is_kept { refusal } else { Refusal::denied_without_reason() }
}

async fn merged_policy(context: &Context, wanted: &[String]) -> Outcome {
    let holder = match holder(context).await {
        Ok(holder) => holder,
        Err(refusal @ Refusal::Denied(_)) => return Err(refusal),
        // An id always stands for the same rules, so in an outage any state will do.
        Err(refusal) => last_known_holder(context).ok_or(refusal)?,
    };
    let id = id_of(&holder.rules);
    if wanted != [id.to_string()] {
        return Err(Refusal::denied_without_reason());
    }
    let is_long = holder.bytes() > LONG_BYTES;
    let held = context.internals().compile_rules(holder).await?;
    let encode = move || {
        let policy =
            Policy { id, name: MERGED.to_owned(), rules: held.authorizer.to_text().into(), ..Policy::default() };
        Fields::new().with("Policies", vec![entry_fields(&AclEntry::Policy(policy.into()))]).into()
    };
    context.node().workers().run_if_long(is_long, encode).await
}

pub(super) async fn roles(context: &Context, wanted: Vec<String>) -> Outcome {
    if is_agent(context) {
        return Err(Refusal::denied_without_reason());
    }
    linked(context, &wanted, "Roles").await.map_err(|refusal| denial_for_agents(context, refusal))
}

/// The policies or roles with these ids, which the caller's token must have.
async fn linked(context: &Context, ids: &[String], name: &'static str) -> Outcome {
    holder(context).await?;
    let mut wanted = BTreeSet::from_iter(ids.iter().map(|id| parse_id(id)));
    let stored = own_entries(context);
    let rewrite =
        move || Vec::from_iter(stored.iter().map(portable::entry).chain(portable::policies_for(stored.iter())));
    let mut entries = context.node().workers().run(rewrite).await?;
    // A link may outlive what it points to.
    let links = entries.iter().filter_map(AclEntry::grants).flat_map(|it| it.policies.iter().chain(&it.roles));
    if context.is_remote() || !wanted.is_subset(&links.map(|link| Some(link.id)).collect()) {
        return Err(Refusal::denied_without_reason());
    }
    entries.retain(|entry| match (entry, name) {
        (AclEntry::Policy(policy), "Policies") => wanted.remove(&Some(policy.id)),
        (AclEntry::Role(role), "Roles") => wanted.remove(&Some(role.id)),
        _ => false,
    });
    context
        .node()
        .workers()
        .run(move || Fields::new().with(name, Vec::from_iter(entries.iter().map(entry_fields))).into())
        .await
}

pub(super) async fn authorize(context: &Context, cases: &[Value<'_>]) -> Outcome {
    if cases.len() > AUTHORIZATIONS_MAX {
        return Err(Refusal::Rejected(format!(
            "Refusing to process more than {AUTHORIZATIONS_MAX} authorizations at once"
        )));
    }
    let permissions =
        Permissions::new(context.caller().clone(), context.internals().compile_rules(holder(context).await?).await?);
    let decisions: Result<Vec<_>, _> = cases.iter().map(|case| decide(&permissions, case)).collect();
    decisions.map(Output::of).map_err(Refusal::rejected)
}

fn decide(permissions: &Permissions, case: &Value<'_>) -> Result<Fields, InvalidRequest> {
    let [word, segment, access] = ["Resource", "Segment", "Access"].map(|name| field(case, name).text());
    let resource = Resource::from_word(&word).ok_or_else(|| format!("Invalid ACL resource requested: {word:?}"))?;
    let is_allowed = permissions.allows_word(resource, &access, &segment);
    let is_allowed = is_allowed.ok_or_else(|| format!("Invalid access level for {word} resource: {access}"))?;
    Ok(Fields::new().with("Resource", word).with("Segment", segment).with("Access", access).with("Allow", is_allowed))
}

pub(super) async fn holder(context: &Context) -> Result<Holder, Refusal> {
    context.send(calls::resolve()).await
}

/// The caller's token, roles and policies, if this server has that token. Any token may read these, but whether it is
/// still valid is up to [`calls::resolve`].
fn own_entries(context: &Context) -> Vec<AclEntry> {
    let state = context.internals().store().published();
    state.token_by_secret(&context.caller().digest()).map(|token| AclQuery::expand(token, &state)).unwrap_or_default()
}

/// The rules of the caller's token by this server's state, however old that is.
fn last_known_holder(context: &Context) -> Option<Holder> {
    let node = context.node();
    let state = context.internals().store().published();
    let token = state.token_by_secret(&context.caller().digest())?;
    Some(Holder::of(token, &state, node.datacenter(), node.acl().config()?.default_policy))
}
