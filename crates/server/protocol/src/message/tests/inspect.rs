//! What format 8 has added to requests and replies. Nothing here ever changes.

use quorate_state::SessionId;
use uuid::Uuid;

use crate::codec::tests::added::token;
use crate::inspect::*;
use crate::{Access, Body, Consistency, Freshness, Reply, Resource};

const ID: Uuid = Uuid::from_u128(0x0123_4567_89ab_cdef);

pub(super) fn requests() -> Vec<(String, Body)> {
    let access = |subject, resource, access| {
        Inspect::Access(AccessQuery { subject, resource, access, name: b"a/b"[..].into() }.into())
    };
    let subject = Subject { accessor: ID, grants: token().grants.clone(), expires_ms: Some(300) };
    let named = [
        ("search", Inspect::Keys(KeySearch { text: "Text".into(), prefix: "a/".into(), limit: 300 })),
        ("locks", Inspect::Locks),
        ("login-methods", Inspect::LoginMethods),
        ("other-token", access(Some(subject), Resource::Key, Access::Write)),
        ("list", access(None, Resource::Key, Access::List)),
    ];
    let all = named.into_iter().chain(Resource::ALL.map(|it| (it.word(), access(None, it, Access::Read))));
    all.map(|(name, it)| (format!("inspect-{name}"), Body::Inspect(it.into(), Consistency::STALE))).collect()
}

pub(super) fn replies() -> Vec<(&'static str, Reply)> {
    let matches = vec![KeyMatch { key: "a/b".into(), is_in_name: false, excerpt: "a text".into() }];
    let lock = Lock { key: "a/b".into(), session: SessionId::new(ID).unwrap(), lock_index: 2, flags: 3, modified: 300 };
    let [rule, policy, role, reason] = ["rule", "policy", "role", "reason"].map(String::from);
    let rules = vec![MatchedRule { rule, policy, policy_id: Some(ID), role, decides: true }];
    let all = [
        ("inspected-keys", Inspected::Keys(SearchResult { matches, is_truncated: true })),
        ("inspected-locks", Inspected::Locks(vec![lock])),
        ("inspected-access", Inspected::Access(Explanation { is_allowed: false, reason, rules })),
        ("inspected-login-methods", Inspected::LoginMethods(vec![("sso".into(), "Company".into())])),
    ];
    all.map(|(name, it)| (name, Reply::Inspected(it.into(), Freshness::LEADER))).into()
}
