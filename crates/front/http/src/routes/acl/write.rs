//! Creates, changes and deletes tokens, policies, roles, auth methods and binding rules.
//!
//! The handlers that change an entry also create one. The path of a new entry ends before the id.

use quorate_api::acl as api;
use quorate_protocol::{Access, AclQuery, AclRequest, Answer, InvalidRequest, Query, Refusal, Resource, calls};
use quorate_state::{AclEntry, AclId, parse_id};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::read::id;
use crate::acl;
use crate::call::{Call, DECODE_FAILED};
use crate::labelled::{Named, Naming};
use crate::reply::{Outcome, Refused};
use crate::routes::replacement::{Guarded, Replacement};
use crate::routes::{Action, HandlerFuture};

/// What a token or a role may do. Clients replace policies with roles by sending only those.
const GRANTS: Guarded =
    Guarded::Settings(&[&["Policies", "Roles", "ServiceIdentities", "NodeIdentities", "TemplatedPolicies"]]);

pub(crate) const DELETE_TOKEN: Action = Action::Do(|call| {
    const INVALID: &str = "Accessor ID is missing or an invalid UUID";
    delete(call, "Missing token ID", |text| parse_id(text).map(AclId::Token).ok_or_else(|| Refused::internal(INVALID)))
});
pub(crate) const DELETE_POLICY: Action =
    Action::Do(|call| delete(call, "Missing policy ID", |text| id(text, "policy").map(AclId::Policy)));
pub(crate) const DELETE_ROLE: Action =
    Action::Do(|call| delete(call, "Missing role ID", |text| id(text, "role").map(AclId::Role)));
pub(crate) const DELETE_AUTH_METHOD: Action =
    Action::Do(|call| delete(call, "Missing auth method name", |name| Ok(AclId::AuthMethod(name.to_owned()))));
pub(crate) const DELETE_BINDING_RULE: Action =
    Action::Do(|call| delete(call, "Missing binding rule ID", |text| id(text, "binding rule").map(AclId::BindingRule)));

/// Has the leader carry out a request. If the request is invalid, only a caller who could have made it learns why.
async fn change(call: &Call, request: Result<AclRequest, Refused>) -> Result<Option<AclEntry>, Refused> {
    if request.is_err() {
        call.permissions().await?.require(Resource::Acl, Access::Write, "")?;
    }
    call.server.requests.increment();
    call.ask(calls::change_acl(request?)).await
}

async fn write(call: &Call, request: Result<AclRequest, InvalidRequest>) -> Result<Outcome, Refused> {
    let entry = change(call, request.map_err(Refused::internal)).await?;
    Ok(Outcome::Ready(call.json(&entry.as_ref().map(acl::whole))))
}

fn delete(call: Call, missing: &'static str, id: fn(&str) -> Result<AclId, Refused>) -> HandlerFuture {
    Box::pin(async move {
        let named = call.named(missing)?;
        change(&call, id(&named).map(AclRequest::Delete)).await?;
        Ok(Outcome::Ready(call.json(&true)))
    })
}

pub(crate) async fn bootstrap(mut call: Call) -> Result<Outcome, Refused> {
    let sent: api::BootstrapRequest = call.take_decoded_or_default(DECODE_FAILED).await?;
    match change(&call, Ok(AclRequest::Bootstrap((&*sent.bootstrap_secret).into()))).await? {
        Some(AclEntry::Token(token)) => {
            let answer = api::Bootstrapped { id: token.secret.exposed.clone(), token: acl::token(&token).token };
            Ok(Outcome::Ready(call.json(&answer)))
        }
        _ => Err(Refusal::wrong_reply().into()),
    }
}

/// Whether the path is that for new entries, which has no slash for an id to follow.
fn creates(call: &Call) -> bool {
    call.rest().is_empty() && !call.head.uri.path().ends_with('/')
}

/// Reads the body. If the path names a stored entry, the body must not erase that entry's `guarded` fields.
async fn take<T: DeserializeOwned + Serialize + Send + 'static>(
    call: &mut Call,
    failed: &'static str,
    guarded: Guarded,
    id: fn(&str) -> Option<AclId>,
) -> Result<T, Refused> {
    let query = id(&call.rest_text()).map(|id| Query::Acl(AclQuery::Entry(id)));
    let shown = |answer: &Answer| answer.acl().ok()?.first().map(acl::whole);
    Replacement::take(call, failed).await?.over(call, guarded, query, shown).await
}

/// Takes the id from the path. The body may repeat it.
fn take_id(call: &Call, in_body: &mut String, what: &str) -> Result<(), Refused> {
    let in_path = call.rest_text().into_owned();
    if !in_body.is_empty() && *in_body != in_path {
        return Err(Refused::bad_request(format!("{what} in URL and payload do not match")));
    }
    *in_body = in_path;
    Ok(())
}

pub(crate) async fn token(mut call: Call) -> Result<Outcome, Refused> {
    let accessor = |text: &str| parse_id(text).map(AclId::Token);
    let Named::<api::Token> { name, token: mut sent } =
        take(&mut call, "Token decoding failed", GRANTS, accessor).await?;
    if let Some(original) = call.rest_text().strip_suffix("/clone") {
        if !name.is_empty() {
            return Err(Refused::bad_request("A clone has the Name of its original; update the clone to change it"));
        }
        // Ruby's diplomat repeats the id of the path.
        let accessor_id = if sent.accessor_id == original { original.to_owned() } else { String::new() };
        if sent != (api::Token { accessor_id, description: sent.description.clone(), ..api::Token::default() }) {
            return Err(Refused::bad_request("A clone takes only a Description; update the clone to change more"));
        }
        let accessor = AclQuery::parse_id(original, "token");
        return write(&call, accessor.map(|accessor| AclRequest::CloneToken(accessor, sent.description))).await;
    }
    if !creates(&call) {
        take_id(&call, &mut sent.accessor_id, "Token Accessor ID")?;
    }
    let ttl_ns = sent.expiration_ttl.0;
    let request = if creates(&call) || sent.accessor_id.is_empty() {
        let token = acl::stored_token(sent, name, "Invalid Token: AccessorID - not a valid UUID");
        token.map(|token| AclRequest::CreateToken(token.into(), ttl_ns))
    } else {
        acl::stored_token(sent, name, "AccessorID is not a valid UUID").and_then(|token| match ttl_ns {
            0 => Ok(AclRequest::Write(AclEntry::Token(token.into()))),
            _ => Err(format!("Cannot change expiration time of {}", token.accessor).into()),
        })
    };
    write(&call, request).await
}

pub(crate) async fn policy(mut call: Call) -> Result<Outcome, Refused> {
    const GUARDED: Guarded = Guarded::Restrictions(&[&["Rules"], &["Datacenters"]]);
    let id = |text: &str| parse_id(text).map(AclId::Policy);
    let mut sent: api::Policy = take(&mut call, "Policy decoding failed", GUARDED, id).await?;
    if creates(&call) && !sent.id.is_empty() {
        return Err(Refused::bad_request("Cannot specify the ID when creating a new policy"));
    }
    take_id(&call, &mut sent.id, "Policy ID")?;
    write(&call, acl::stored_policy(sent).map(AclRequest::Write)).await
}

pub(crate) async fn role(mut call: Call) -> Result<Outcome, Refused> {
    let id = |text: &str| parse_id(text).map(AclId::Role);
    let mut sent: api::Role = take(&mut call, "Role decoding failed", GRANTS, id).await?;
    take_id(&call, &mut sent.id, "Role ID")?;
    write(&call, acl::stored_role(sent).map(AclRequest::Write)).await
}

pub(crate) async fn auth_method(mut call: Call) -> Result<Outcome, Refused> {
    const GUARDED: Guarded = Guarded::Restrictions(&[&["MaxTokenTTL"], &["TokenLocality"]]);
    let name = |text: &str| (!text.is_empty()).then(|| AclId::AuthMethod(text.to_owned()));
    let Naming { method: mut sent, format } = take(&mut call, "AuthMethod decoding failed", GUARDED, name).await?;
    if !call.rest().is_empty() {
        take_id(&call, &mut sent.name, "AuthMethod Name")?;
    }
    write(&call, acl::stored_auth_method(sent, format).map(AclRequest::Write)).await
}

pub(crate) async fn binding_rule(mut call: Call) -> Result<Outcome, Refused> {
    const GUARDED: Guarded = Guarded::Restrictions(&[&["Selector"]]);
    let id = |text: &str| parse_id(text).map(AclId::BindingRule);
    let mut sent: api::BindingRule = take(&mut call, "BindingRule decoding failed", GUARDED, id).await?;
    take_id(&call, &mut sent.id, "BindingRule ID")?;
    write(&call, acl::stored_binding_rule(sent).map(AclRequest::Write)).await
}
