//! Reads ACL entries, and the state of their replication.

use std::time::Duration;

use quorate_archive::structs::{field, read_time};
use quorate_protocol::{AclQuery, Answer, Ask, Consistency, FederationReply, ReplicationStatus, Reply, TokenFilter};
use quorate_state::{AclEntry, AclId, Feed};
use uuid::Uuid;

use super::entries::{Kind, policy_ids, refuse_legacy_token, role_ids};
use crate::call::Call;
use crate::error::Error;
use crate::fields::Fields;
use crate::message::QueryMeta;

pub(crate) async fn ask_acl(call: &Call, query: &AclQuery, ask: &Ask) -> Result<Reply, Error> {
    let (kind, method, arguments) = translate(call, query);
    let returned = call.query(method, arguments, ask.consistency, ask.wait).await?;
    let read = call.decode(returned, move |result| {
        refuse_legacy_token(result)?;
        Ok((QueryMeta::of(result), kind.all_in(result)?))
    });
    let (meta, mut entries) = read.await?;
    match query {
        // Consul filters by service only from 1.17 on.
        AclQuery::Tokens(filter) => entries.retain(|it| matches!(it, AclEntry::Token(token) if filter.matches(token))),
        // The list lacks the rules, and the hash that clients compare must cover them.
        AclQuery::Policies => {
            let ids =
                entries.iter().filter_map(|it| if let AclEntry::Policy(policy) = it { Some(policy.id) } else { None });
            let ids = Vec::from_iter(ids);
            entries = policies(call, &ids, ask.consistency).await?;
        }
        // Consul expands tokens only from 1.12 on.
        AclQuery::Expanded(_) => {
            if let Some(ids) = role_ids(&entries) {
                entries.extend(fetch(call, Kind::Role, "ACL.RoleBatchRead", ids, ask.consistency).await?);
            }
            let ids = policy_ids(&entries);
            entries.extend(policies(call, &ids, ask.consistency).await?);
        }
        _ => {}
    }
    Ok(Reply::Answered(meta.answered(Answer::Acl(entries))))
}

fn translate(call: &Call, query: &AclQuery) -> (Kind, &'static str, Fields) {
    let none = Fields::new();
    match query {
        AclQuery::Entry(AclId::Token(accessor)) | AclQuery::Expanded(accessor) => {
            (Kind::Token, "ACL.TokenRead", none.with("TokenID", accessor).with("TokenIDType", "accessor"))
        }
        AclQuery::OwnToken => (Kind::Token, "ACL.TokenRead", own_token(call)),
        AclQuery::Tokens(filter) => (Kind::Token, "ACL.TokenList", token_filter(filter)),
        AclQuery::Entry(AclId::Policy(id)) => (Kind::Policy, "ACL.PolicyRead", none.with("PolicyID", id)),
        AclQuery::PolicyNamed(name) => (Kind::Policy, "ACL.PolicyRead", none.with("PolicyName", name)),
        AclQuery::Policies => (Kind::Policy, "ACL.PolicyList", none),
        AclQuery::Entry(AclId::Role(id)) => (Kind::Role, "ACL.RoleRead", none.with("RoleID", id)),
        AclQuery::RoleNamed(name) => (Kind::Role, "ACL.RoleRead", none.with("RoleName", name)),
        AclQuery::Roles(policy) => (Kind::Role, "ACL.RoleList", none.with("Policy", policy)),
        AclQuery::Entry(AclId::AuthMethod(name)) => {
            (Kind::AuthMethod, "ACL.AuthMethodRead", none.with("AuthMethodName", name))
        }
        AclQuery::AuthMethods => (Kind::AuthMethod, "ACL.AuthMethodList", none),
        AclQuery::Entry(AclId::BindingRule(id)) => {
            (Kind::BindingRule, "ACL.BindingRuleRead", none.with("BindingRuleID", id))
        }
        AclQuery::BindingRules(method) => (Kind::BindingRule, "ACL.BindingRuleList", none.with("AuthMethod", method)),
    }
}

/// The arguments that ask for the caller's token.
pub(super) fn own_token(call: &Call) -> Fields {
    Fields::new().with("TokenID", call.caller().token().unwrap_or_default()).with("TokenIDType", "secret")
}

fn token_filter(filter: &TokenFilter) -> Fields {
    let all = Fields::new().with("IncludeLocal", true).with("IncludeGlobal", true);
    match &filter.depending_on {
        Some(AclId::Policy(id)) => all.with("Policy", id),
        Some(AclId::Role(id)) => all.with("Role", id),
        Some(AclId::AuthMethod(name)) => all.with("AuthMethod", name),
        Some(AclId::Token(_) | AclId::BindingRule(_)) | None => all,
    }
}

async fn policies(call: &Call, ids: &[Uuid], consistency: Consistency) -> Result<Vec<AclEntry>, Error> {
    fetch(call, Kind::Policy, "ACL.PolicyBatchRead", Fields::new().with("PolicyIDs", ids), consistency).await
}

/// The entries that a call returns.
pub(super) async fn fetch(
    call: &Call,
    kind: Kind,
    method: &'static str,
    arguments: Fields,
    consistency: Consistency,
) -> Result<Vec<AclEntry>, Error> {
    let returned = call.query(method, arguments, consistency, None).await?;
    call.decode(returned, move |result| kind.all_in(result)).await
}

pub(crate) async fn replication(call: &Call) -> Result<Reply, Error> {
    let returned = call.read("ACL.ReplicationStatus", Fields::new()).await?;
    let status = returned.value()?;
    let time_ms = |name| u64::try_from(read_time(field(&status, name).bytes()).ok()?? / 1_000_000).ok();
    let indexes = ["ReplicatedIndex", "ReplicatedRoleIndex", "ReplicatedTokenIndex"];
    let copy = field(&status, "Enabled").is_true().then(|| ReplicationStatus {
        feed: Feed::Acls,
        source: field(&status, "SourceDatacenter").text(),
        has_tokens: field(&status, "ReplicationType").bytes() == b"tokens",
        index: indexes.iter().map(|name| field(&status, name).unsigned()).fold(0, u64::max),
        lag: Duration::ZERO,
        last_success_ms: time_ms("LastSuccess"),
        last_error: time_ms("LastError").map(|ms| (ms, field(&status, "LastErrorMessage").text())),
        is_failing: time_ms("LastError") > time_ms("LastSuccess"),
        conflicts: Vec::new(),
    });
    Ok(FederationReply::Replication(copy.into_iter().collect()).into())
}
