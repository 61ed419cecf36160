//! Changes ACL entries, and logs in and out. The leader validates the entries.

use quorate_archive::structs::{Wire, field, given};
use quorate_base::msgpack::Value;
use quorate_protocol::{Access, AclRequest, Login, LoginOutcome, LoginStep, Refusal, Resource, calls};
use quorate_state::{AclEntry, AclId, Secret, parse_id};

use super::entries::{entry_fields, id, sent};
use crate::access::AclKind as Kind;
use crate::serve::context::{Context, Outcome, Output};
use crate::serve::method::only_fields;

pub(super) async fn bootstrap(context: &Context, _: &Value<'_>) -> Outcome {
    match change(context, Ok(AclRequest::Bootstrap(Secret::default()))).await {
        // The agent puts these words in front itself.
        Err(Refusal::Denied(denial)) => {
            Err(Refusal::Rejected(denial.to_string().trim_start_matches("Permission denied: ").to_owned()))
        }
        outcome => outcome,
    }
}

pub(super) async fn token(context: &Context, arguments: &Value<'_>) -> Outcome {
    change(context, token_request(arguments)).await
}

fn token_request(arguments: &Value<'_>) -> Result<AclRequest, Refusal> {
    let fields = field(arguments, "ACLToken");
    let is_set = |name: &&str| !field(fields, name).bytes().is_empty();
    let is_new = field(arguments, "Create").is_true() || !is_set(&"AccessorID");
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

pub(super) async fn clone_token(context: &Context, arguments: &Value<'_>) -> Outcome {
    let token = field(arguments, "ACLToken");
    let request = |accessor| AclRequest::CloneToken(accessor, field(token, "Description").text());
    change(context, id(token, "AccessorID", "token").map(request)).await
}

pub(super) async fn policy(context: &Context, arguments: &Value<'_>) -> Outcome {
    let policy = field(arguments, "Policy");
    if field(policy, "Syntax").unsigned() != 0 {
        return Err(Refusal::Rejected("Quorate does not read the legacy syntax of rules".to_owned()));
    }
    write(context, sent(Kind::Policy, policy, "Policy ID invalid UUID")).await
}

pub(super) async fn role(context: &Context, arguments: &Value<'_>) -> Outcome {
    write(context, sent(Kind::Role, field(arguments, "Role"), "Role ID invalid UUID")).await
}

pub(super) async fn auth_method(context: &Context, arguments: &Value<'_>) -> Outcome {
    write(context, sent(Kind::AuthMethod, field(arguments, "AuthMethod"), "an auth method has no ID")).await
}

pub(super) async fn binding_rule(context: &Context, arguments: &Value<'_>) -> Outcome {
    write(context, sent(Kind::BindingRule, field(arguments, "BindingRule"), "Binding Rule ID invalid UUID")).await
}

pub(super) async fn delete_token(context: &Context, arguments: &Value<'_>) -> Outcome {
    let invalid = || Refusal::Rejected("Accessor ID is missing or an invalid UUID".to_owned());
    delete(context, parse_id(&field(arguments, "TokenID").text()).map(AclId::Token).ok_or_else(invalid)).await
}

pub(super) async fn delete_policy(context: &Context, arguments: &Value<'_>) -> Outcome {
    delete(context, id(arguments, "PolicyID", "policy").map(AclId::Policy)).await
}

pub(super) async fn delete_role(context: &Context, arguments: &Value<'_>) -> Outcome {
    delete(context, id(arguments, "RoleID", "role").map(AclId::Role)).await
}

pub(super) async fn delete_auth_method(context: &Context, arguments: &Value<'_>) -> Outcome {
    delete(context, Ok(AclId::AuthMethod(field(arguments, "AuthMethodName").text()))).await.map(|_| Output::of(true))
}

pub(super) async fn delete_binding_rule(context: &Context, arguments: &Value<'_>) -> Outcome {
    delete(context, id(arguments, "BindingRuleID", "binding rule").map(AclId::BindingRule))
        .await
        .map(|_| Output::of(true))
}

pub(super) async fn log_in(context: &Context, arguments: &Value<'_>) -> Outcome {
    let missing = || Refusal::Rejected("Invalid Login request: Missing auth parameters".to_owned());
    let auth = given(arguments, "Auth").ok_or_else(missing)?;
    only_fields(auth, &["AuthMethod", "BearerToken", "Meta"])?;
    let meta = Wire::read(field(auth, "Meta"));
    let step = LoginStep::Bearer(Secret { exposed: field(auth, "BearerToken").text() });
    let login = Login { method: field(auth, "AuthMethod").text(), meta, step };
    match context.send(calls::log_in(login.into())).await? {
        LoginOutcome::Token(token) => Ok(Output::of(entry_fields(&token))),
        LoginOutcome::AuthUrl(_) => Err(Refusal::wrong_reply()),
    }
}

pub(super) async fn log_out(context: &Context, _: &Value<'_>) -> Outcome {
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
