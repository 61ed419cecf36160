//! ACL commands over a few ids and names, and the law that they leave no orphan.

use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::TestCaseError;
use quorate_state::{AclEntry, AclId, AclOperation, AuthMethod, BindingRule, Grants, Link, Policy, Role, State, Token};
use uuid::Uuid;

pub(crate) const IDS: [Uuid; 3] = [Uuid::from_u128(0xa1), Uuid::from_u128(0xa2), Uuid::from_u128(0xa3)];
const NAMES: [&str; 3] = ["one", "One", "two"];

fn id() -> impl Strategy<Value = Uuid> {
    select(&IDS[..])
}

fn name() -> impl Strategy<Value = String> {
    select(&NAMES[..]).prop_map(String::from)
}

fn links() -> impl Strategy<Value = Vec<Link>> {
    let link = prop_oneof![id().prop_map(Link::to), name().prop_map(|name| Link { id: Uuid::nil(), name })];
    prop_oneof![Just(Vec::new()), prop::collection::vec(link, 1..3)]
}

fn token() -> impl Strategy<Value = Token> {
    let expires_ns = prop::option::weighted(0.2, 0..40_000_000_000i64);
    (id(), name(), links(), links(), prop::option::of(name()), expires_ns).prop_map(
        |(accessor, secret, policies, roles, method, expires_ns)| Token {
            accessor,
            secret: (&*secret).into(),
            grants: Grants { policies, roles, ..Grants::default() },
            auth_method: method.unwrap_or_default(),
            expires_ns,
            ..Token::default()
        },
    )
}

fn entry() -> impl Strategy<Value = AclEntry> {
    let role =
        |(id, name, policies)| Role { id, name, grants: Grants { policies, ..Grants::default() }, ..Role::default() };
    let rule = |(id, auth_method)| BindingRule { id, auth_method, ..BindingRule::default() };
    prop_oneof![
        3 => token().prop_map(|token| AclEntry::Token(token.into())),
        2 => (id(), name()).prop_map(|(id, name)| AclEntry::Policy(Policy { id, name, ..Policy::default() }.into())),
        2 => (id(), name(), links()).prop_map(move |parts| AclEntry::Role(role(parts).into())),
        1 => name().prop_map(|name| AclEntry::AuthMethod(AuthMethod { name, ..AuthMethod::default() }.into())),
        1 => (id(), name()).prop_map(move |parts| AclEntry::BindingRule(rule(parts).into())),
    ]
}

pub(crate) fn operation() -> impl Strategy<Value = AclOperation> {
    let any_id = prop_oneof![
        id().prop_map(AclId::Token),
        id().prop_map(AclId::Policy),
        id().prop_map(AclId::Role),
        name().prop_map(AclId::AuthMethod),
        id().prop_map(AclId::BindingRule),
    ];
    prop_oneof![
        12 => entry().prop_map(AclOperation::Create),
        4 => entry().prop_map(AclOperation::Update),
        4 => any_id.prop_map(AclOperation::Delete),
        1 => (token(), prop::option::of(0..20u64)).prop_map(|(token, reset)| AclOperation::Bootstrap(token.into(), reset)),
        1 => Just(AclOperation::Expire),
    ]
}

/// Whatever an entry refers to exists, and each name and secret leads to its own entry.
pub(crate) fn no_orphans(state: &State, what: &str) -> Result<(), TestCaseError> {
    for grants in state.tokens().map(|token| &token.grants).chain(state.roles().map(|role| &role.grants)) {
        prop_assert!(grants.policies.iter().all(|link| state.policy(link.id).is_some()), "a dead link after {what}");
        prop_assert!(grants.roles.iter().all(|link| state.role(link.id).is_some()), "a dead link after {what}");
    }
    let of_tokens = state.tokens().map(|token| &token.auth_method).filter(|name| !name.is_empty());
    for name in of_tokens.chain(state.binding_rules().map(|rule| &rule.auth_method)) {
        prop_assert!(state.auth_method(name).is_some(), "{name} is missing after {what}");
    }
    prop_assert!(state.tokens().all(|it| state.token_by_secret(&it.secret.digest()) == Some(it)), "after {what}");
    prop_assert!(state.policies().all(|it| state.policy_named(&it.name) == Some(it)), "after {what}");
    prop_assert!(state.roles().all(|it| state.role_named(&it.name) == Some(it)), "after {what}");
    let by_method = state.auth_methods().flat_map(|method| state.binding_rules_of(&method.name));
    let all: BTreeSet<_> = state.binding_rules().map(|rule| rule.id).collect();
    prop_assert_eq!(by_method.map(|rule| rule.id).collect::<BTreeSet<_>>(), all, "after {}", what);
    prop_assert_eq!(state.next_expiry_ms(), state.tokens().filter_map(|token| token.expires_ms()).min());
    Ok(())
}
