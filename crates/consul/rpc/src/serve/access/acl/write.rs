//! Changes ACL entries, and logs in and out. The leader validates the entries.

use std::collections::BTreeMap;

use quorate_archive::structs::field;
use quorate_base::msgpack::Value;
use quorate_protocol::{Access, AclRequest, Login, LoginOutcome, LoginStep, Refusal, Resource, calls};
use quorate_state::{AclEntry, AclId, Secret, parse_id};

use super::entries::{entry_fields, id, sent};
use crate::access::AclKind as Kind;
use crate::serve::arguments::arguments;
use crate::serve::context::{Context, Outcome, Output};

arguments! {
    pub(super) closed struct Credentials {
        method: String = "AuthMethod",
        bearer: Secret = "BearerToken",
        meta: BTreeMap<String, String> = "Meta",
    }
}

pub(super) async fn bootstrap(context: &Context) -> Outcome {
    match change(context, Ok(AclRequest::Bootstrap(Secret::default()))).await {
        // The agent puts these words in front itself.
        Err(Refusal::Denied(denial)) => {
            Err(Refusal::Rejected(denial.to_string().trim_start_matches("Permission denied: ").to_owned()))
        }
        outcome => outcome,
    }
}

pub(super) async fn token(context: &Context, fields: &Value<'_>, is_create: bool) -> Outcome {
    change(context, token_request(fields, is_create)).await
}

fn token_request(fields: &Value<'_>, is_create: bool) -> Result<AclRequest, Refusal> {
    let is_set = |name: &&str| !field(fields, name).bytes().is_empty();
    let is_new = is_create || !is_set(&"AccessorID");
    let invalid =
        if is_new { "Invalid Token: AccessorID - not a valid UUID" } else { "AccessorID is not a valid UUID" };
    let entry = sent(Kind::Token, fields, invalid)?;
    if let Some(legacy) = ["Rules", "Type"].into_iter().find(is_set) {
        return Err(Refusal::Rejected(format!("{legacy} cannot be specified for this token")));
    }
    match (entry, field(fields, "ExpirationTTL").signed()) {
        (AclEntry::Token(token), ttl_ns) if is_new => Ok(AclRequest::CreateToken(token, ttl_ns)),
        (entry, 0) => Ok(AclRequest::Write(entry)),
        _ => Err(Refusal::Rejected(format!("Cannot change expiration time of {}", field(fields, "AccessorID").text()))),
    }
}

pub(super) async fn clone_token(context: &Context, token: &Value<'_>) -> Outcome {
    let request = |accessor| AclRequest::CloneToken(accessor, field(token, "Description").text());
    change(context, id(&field(token, "AccessorID").text(), "token").map(request)).await
}

pub(super) async fn policy(context: &Context, policy: &Value<'_>) -> Outcome {
    if field(policy, "Syntax").unsigned() != 0 {
        return Err(Refusal::Rejected("Quorate does not read the legacy syntax of rules".to_owned()));
    }
    write(context, sent(Kind::Policy, policy, "Policy ID invalid UUID")).await
}

pub(super) async fn role(context: &Context, role: &Value<'_>) -> Outcome {
    write(context, sent(Kind::Role, role, "Role ID invalid UUID")).await
}

pub(super) async fn auth_method(context: &Context, method: &Value<'_>) -> Outcome {
    write(context, sent(Kind::AuthMethod, method, "an auth method has no ID")).await
}

pub(super) async fn binding_rule(context: &Context, rule: &Value<'_>) -> Outcome {
    write(context, sent(Kind::BindingRule, rule, "Binding Rule ID invalid UUID")).await
}

pub(super) async fn delete_token(context: &Context, accessor: String) -> Outcome {
    let invalid = || Refusal::Rejected("Accessor ID is missing or an invalid UUID".to_owned());
    delete(context, parse_id(&accessor).map(AclId::Token).ok_or_else(invalid)).await
}

pub(super) async fn delete_policy(context: &Context, policy: String) -> Outcome {
    delete(context, id(&policy, "policy").map(AclId::Policy)).await
}

pub(super) async fn delete_role(context: &Context, role: String) -> Outcome {
    delete(context, id(&role, "role").map(AclId::Role)).await
}

pub(super) async fn delete_auth_method(context: &Context, name: String) -> Outcome {
    delete(context, Ok(AclId::AuthMethod(name))).await.map(|_| Output::of(true))
}

pub(super) async fn delete_binding_rule(context: &Context, rule: String) -> Outcome {
    delete(context, id(&rule, "binding rule").map(AclId::BindingRule)).await.map(|_| Output::of(true))
}

pub(super) async fn log_in(context: &Context, credentials: Option<Credentials>) -> Outcome {
    let missing = || Refusal::Rejected("Invalid Login request: Missing auth parameters".to_owned());
    let Credentials { method, bearer, meta } = credentials.ok_or_else(missing)?;
    let login = Login { method, meta, step: LoginStep::Bearer(bearer) };
    match context.send(calls::log_in(login.into())).await? {
        LoginOutcome::Token(token) => Ok(Output::of(entry_fields(&token))),
        LoginOutcome::AuthUrl(_) => Err(Refusal::wrong_reply()),
    }
}

pub(super) async fn log_out(context: &Context) -> Outcome {
    context.send(calls::log_out()).await.map(|()| Output::of(true))
}

async fn write(context: &Context, entry: Result<AclEntry, Refusal>) -> Outcome {
    change(context, entry.map(AclRequest::Write)).await
}

/// Callers ignore the result, but it must have the right type: a string, except for auth methods and binding rules.
async fn delete(context: &Context, id: Result<AclId, Refusal>) -> Outcome {
    change(context, id.map(AclRequest::Delete)).await.map(|_| Output::of(""))
}

/// If the request is invalid, only a caller who could have made it learns why.
async fn change(context: &Context, request: Result<AclRequest, Refusal>) -> Outcome {
    if request.is_err() {
        context.node().acl().permissions(context.caller()).await?.require(Resource::Acl, Access::Write, "")?;
    }
    let entry = context.send(calls::change_acl(request?)).await?;
    Ok(Output::of(entry.as_ref().map(entry_fields)))
}
