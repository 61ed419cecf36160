//! Reads tokens, policies, roles, auth methods and binding rules.

use std::collections::BTreeSet;

use quorate_protocol::{
    AclQuery, Answer, Caller, Consistency, DefaultPolicy, Query, Refusal, TokenFilter, rules_of_identities,
};
use quorate_state::{AclEntry, AclId, Policy};

use super::entries::{entry_fields, id, stub_fields};
use super::{portable, resolve};
use crate::fields::Fields;
use crate::serve::arguments::arguments;
use crate::serve::context::{Context, Outcome};

arguments! {
    pub(crate) open struct TokenList {
        local: bool = "IncludeLocal",
        global: bool = "IncludeGlobal",
        policy: String = "Policy",
        role: String = "Role",
        method: String = "AuthMethod",
    }
}

pub(super) async fn token(context: &Context, token: String, id_type: &[u8], is_expanded: bool) -> Outcome {
    if id_type != b"accessor" {
        return own_token(&context.by(Caller::with_token(&token))).await;
    }
    let accessor = id(&token, "token")?;
    if !is_expanded {
        return one(context, AclQuery::Entry(AclId::Token(accessor)), "Token").await;
    }
    let config = context.node().acl().config().ok_or(Refusal::AclsDisabled)?;
    let settings = Fields::new()
        .with("AgentACLDefaultPolicy", if config.default_policy == DefaultPolicy::Allow { "allow" } else { "deny" })
        .with("AgentACLDownPolicy", config.down_policy.word())
        .with("ResolvedByAgent", context.node().name());
    ask(context, AclQuery::Expanded(accessor), Box::new(move |entries| expanded(entries).and(&settings))).await
}

async fn own_token(context: &Context) -> Outcome {
    let source = Fields::new().with("SourceDatacenter", context.datacenter());
    let outcome = if resolve::is_resolving(context) {
        resolve::token(context).await.map(|token| token.and(&source).into())
    } else {
        let is_copied = !resolve::is_agent(context) && context.consistency() == Consistency::STALE;
        let show = move |it: &AclEntry| if is_copied { entry_fields(&portable::entry(it)) } else { entry_fields(it) };
        ask(context, AclQuery::OwnToken, Box::new(move |found| source.with("Token", found.first().map(show)))).await
    };
    let no_token = || Ok(Fields::new().with("KnownLeader", true).into());
    match outcome {
        Ok(_) if context.consistency() == Consistency::STALE && resolve::must_hide_token(context) => no_token(),
        Err(refusal) if refusal == Refusal::unknown_token() => no_token(),
        outcome => outcome,
    }
}

fn expanded(entries: &[AclEntry]) -> Fields {
    let mut seen = BTreeSet::new();
    let of_identities = entries.iter().filter_map(AclEntry::grants).flat_map(rules_of_identities);
    let of_identities = of_identities.filter(|it| seen.insert(it.rules.clone())).map(synthetic);
    let policies = entries.iter().filter(|it| matches!(it, AclEntry::Policy(_))).cloned().chain(of_identities);
    let roles = entries.iter().filter(|it| matches!(it, AclEntry::Role(_)));
    let or_nil = |list: Vec<Fields>| Some(list).filter(|list| !list.is_empty());
    Fields::new()
        .with("Token", entries.first().map(entry_fields))
        .with("ExpandedPolicies", or_nil(policies.map(|it| entry_fields(&it)).collect()))
        .with("ExpandedRoles", or_nil(roles.map(entry_fields).collect()))
}

/// Gives the policy of an identity an id and a name, which follow from its rules.
fn synthetic(policy: Policy) -> AclEntry {
    let id = portable::id_of(std::slice::from_ref(&policy.rules));
    AclEntry::Policy(Policy { id, name: format!("synthetic-policy-{id}"), ..policy }.into())
}

pub(crate) async fn tokens(context: &Context, TokenList { local, global, policy, role, method }: TokenList) -> Outcome {
    let depending_on = match (&*policy, &*role, &*method) {
        ("", "", "") => None,
        (policy, "", "") => Some(AclId::Policy(id(policy, "token")?)),
        ("", role, "") => Some(AclId::Role(id(role, "token")?)),
        ("", "", _) => Some(AclId::AuthMethod(method)),
        _ => {
            return Err(Refusal::Rejected(
                "can only filter by one of policy, role, or auth method at a time".to_owned(),
            ));
        }
    };
    // Asking for neither is asking for both.
    let is_wanted = move |it: &&AclEntry| local == global || matches!(it, AclEntry::Token(it) if it.is_local == local);
    let show = move |all: &[AclEntry]| {
        Fields::new().with("Tokens", Vec::from_iter(all.iter().filter(is_wanted).map(stub_fields)))
    };
    ask(context, AclQuery::Tokens(TokenFilter { depending_on, service: String::new() }), Box::new(show)).await
}

pub(super) async fn policy(context: &Context, by_id: String, name: String) -> Outcome {
    let query = if by_id.is_empty() {
        AclQuery::PolicyNamed(name)
    } else {
        AclQuery::Entry(AclId::Policy(id(&by_id, "policy")?))
    };
    one(context, query, "Policy").await
}

pub(crate) async fn policies(context: &Context) -> Outcome {
    list(context, AclQuery::Policies, "Policies").await
}

pub(super) async fn role(context: &Context, by_id: String, name: String) -> Outcome {
    let query =
        if by_id.is_empty() { AclQuery::RoleNamed(name) } else { AclQuery::Entry(AclId::Role(id(&by_id, "role")?)) };
    one(context, query, "Role").await
}

pub(crate) async fn roles(context: &Context, policy: String) -> Outcome {
    let policy = (!policy.is_empty()).then(|| id(&policy, "role")).transpose()?;
    list(context, AclQuery::Roles(policy), "Roles").await
}

pub(super) async fn auth_method(context: &Context, name: String) -> Outcome {
    one(context, AclQuery::Entry(AclId::AuthMethod(name)), "AuthMethod").await
}

pub(super) async fn auth_methods(context: &Context) -> Outcome {
    list(context, AclQuery::AuthMethods, "AuthMethods").await
}

pub(super) async fn binding_rule(context: &Context, rule: String) -> Outcome {
    one(context, AclQuery::Entry(AclId::BindingRule(id(&rule, "binding rule")?)), "BindingRule").await
}

pub(super) async fn binding_rules(context: &Context, method: String) -> Outcome {
    list(context, AclQuery::BindingRules(method), "BindingRules").await
}

async fn one(context: &Context, query: AclQuery, name: &'static str) -> Outcome {
    ask(context, query, Box::new(|found| Fields::new().with(name, found.first().map(entry_fields)))).await
}

async fn list(context: &Context, query: AclQuery, name: &'static str) -> Outcome {
    ask(context, query, Box::new(|all| Fields::new().with(name, Vec::from_iter(all.iter().map(stub_fields))))).await
}

type Show = Box<dyn FnOnce(&[AclEntry]) -> Fields + Send>;

async fn ask(context: &Context, query: AclQuery, show: Show) -> Outcome {
    let fields = |answer: &Answer| answer.acl().map(show);
    context.encode(context.ask(Query::Acl(query)).await?, fields).await
}
