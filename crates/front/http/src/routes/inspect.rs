//! `/v1/search/`, `/v1/acl/explain` and `/v1/acl/login-methods`, which a server answers from its state.

use quorate_protocol::inspect::{AccessQuery, Inspect, Inspected, KeyMatch, KeySearch, Lock, MatchedRule, Subject};
use quorate_protocol::{Access, AclQuery, Query, Resource, calls};
use quorate_state::{AclEntry, AclId};
use serde_json::{Value, json};

use super::Action;
use crate::call::Call;
use crate::encode::text_of;
use crate::reply::{Outcome, Refused};

pub(super) const LOCKS: Action = Action::Do(|call| Box::pin(answer(call, Inspect::Locks)));
pub(super) const LOGIN_METHODS: Action = Action::Do(|call| Box::pin(answer(call, Inspect::LoginMethods)));

/// How many matches a search returns by default: a few screens.
const LIMIT_DEFAULT: usize = 100;

pub(super) async fn keys(call: Call) -> Result<Outcome, Refused> {
    let search = KeySearch {
        text: call.parameters.first("q").into_owned(),
        prefix: call.parameters.first_bytes("prefix").into(),
        limit: call.number("limit")?.unwrap_or(LIMIT_DEFAULT),
    };
    answer(call, Inspect::Keys(search)).await
}

pub(super) async fn access(call: Call) -> Result<Outcome, Refused> {
    // Permissions for intentions also follow from the rules for services, which an explanation can't show.
    let Some(resource) = Resource::ALL.into_iter().find(|it| it.word() == call.parameters.first("resource")) else {
        let words = Resource::ALL.map(Resource::word).join(", ");
        return Err(Refused::bad_request(format!("The resource must be one of {words}")));
    };
    let access = match (&*call.parameters.first("access"), resource) {
        ("read", _) => Access::Read,
        ("write", _) => Access::Write,
        ("list", Resource::Key) => Access::List,
        _ => return Err(Refused::bad_request("The access must be read or write, or list for a key")),
    };
    let query = AccessQuery {
        subject: subject(&call).await?,
        resource,
        access,
        name: call.parameters.first_bytes("name").into(),
    };
    answer(call, Inspect::Access(query.into())).await
}

/// The token that the request names, if any.
async fn subject(call: &Call) -> Result<Option<Subject>, Refused> {
    let accessor = match &*call.parameters.first("accessor") {
        "" => return Ok(None),
        text => text.parse().map_err(|_| Refused::bad_request("The accessor must be a UUID"))?,
    };
    let answered = call.read(Query::Acl(AclQuery::Entry(AclId::Token(accessor)))).await?;
    let entries = answered.content().acl()?;
    let [AclEntry::Token(token)] = entries else { return Err(Refused::not_found("No token has this accessor")) };
    Ok(Some(Subject { accessor, grants: token.grants.clone(), expires_ms: token.expires_ms() }))
}

async fn answer(call: Call, inspect: Inspect) -> Result<Outcome, Refused> {
    let (found, freshness) = call.ask(calls::inspect(inspect.into(), call.options()?.consistency)).await?;
    call.json_offloaded(freshness, move || render(&found)).await
}

fn render(found: &Inspected) -> Value {
    match found {
        Inspected::Keys(it) => {
            json!({ "Matches": Value::from_iter(it.matches.iter().map(key_match)), "Truncated": it.is_truncated })
        }
        Inspected::Locks(locks) => locks.iter().map(lock).collect(),
        Inspected::Access(it) => {
            let rules = Value::from_iter(it.rules.iter().map(rule));
            json!({ "Allowed": it.is_allowed, "Reason": it.reason, "Rules": rules })
        }
        Inspected::LoginMethods(all) => {
            all.iter().map(|(name, shown)| json!({ "Name": name, "DisplayName": shown })).collect()
        }
    }
}

fn key_match(found: &KeyMatch) -> Value {
    json!({ "Key": text_of(found.key.as_bytes()), "InName": found.is_in_name, "Excerpt": found.excerpt })
}

fn lock(lock: &Lock) -> Value {
    json!({
        "Key": text_of(lock.key.as_bytes()),
        "Session": lock.session.to_string(),
        "LockIndex": lock.lock_index,
        "Flags": lock.flags,
        "ModifyIndex": lock.modified,
    })
}

fn rule(rule: &MatchedRule) -> Value {
    let id = rule.policy_id.map(|id| id.to_string()).unwrap_or_default();
    json!({ "Rule": rule.rule, "Policy": rule.policy, "PolicyID": id, "Role": rule.role, "Decides": rule.decides })
}
