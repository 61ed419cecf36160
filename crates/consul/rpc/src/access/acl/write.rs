//! Changes ACL entries, and logs in and out. The servers validate everything that they know of.

use quorate_protocol::{AclRequest, Caller, Login, LoginStep, Refusal, Reply};
use quorate_state::{AclEntry, AclId};

use super::entries::{Kind, fields};
use crate::access::results::{require_release, unavailable};
use crate::call::Call;
use crate::error::Error;
use crate::fields::Fields;

pub(crate) async fn change_acl(call: &Call, request: &AclRequest) -> Result<Reply, Error> {
    let none = Fields::new();
    let (kind, method, arguments) = match request {
        AclRequest::Bootstrap(secret) => {
            if !secret.exposed.is_empty() {
                require_release(call, [1, 15, 0], "BootstrapSecret")?;
            }
            (Kind::Token, "ACL.BootstrapTokens", none.with("BootstrapSecret", &secret.exposed))
        }
        AclRequest::CreateToken(token, ttl_ns) => {
            let token = checked(call, &AclEntry::Token(token.clone()))?.with("ExpirationTTL", ttl_ns);
            (Kind::Token, "ACL.TokenSet", none.with("ACLToken", token).with("Create", true))
        }
        AclRequest::CloneToken(accessor, description) => {
            let token = Fields::new().with("AccessorID", accessor).with("Description", description);
            (Kind::Token, "ACL.TokenClone", none.with("ACLToken", token))
        }
        AclRequest::Write(entry) => {
            let (kind, method, name) = match entry {
                AclEntry::Token(_) => (Kind::Token, "ACL.TokenSet", "ACLToken"),
                AclEntry::Policy(_) => (Kind::Policy, "ACL.PolicySet", "Policy"),
                AclEntry::Role(_) => (Kind::Role, "ACL.RoleSet", "Role"),
                AclEntry::AuthMethod(_) => (Kind::AuthMethod, "ACL.AuthMethodSet", "AuthMethod"),
                AclEntry::BindingRule(_) => (Kind::BindingRule, "ACL.BindingRuleSet", "BindingRule"),
            };
            (kind, method, none.with(name, checked(call, entry)?))
        }
        AclRequest::Delete(id) => return delete(call, id).await,
    };
    match call.write(method, arguments).await {
        Err(Error::Server(text)) if text.starts_with("ACL bootstrap no longer allowed") => {
            Err(Refusal::denied(text).into())
        }
        returned => Ok(Reply::Acl(Some(kind.read(&returned?.value()?)?))),
    }
}

/// The fields of an entry, unless the server would drop one.
fn checked(call: &Call, entry: &AclEntry) -> Result<Fields, Error> {
    if entry.grants().is_some_and(|grants| !grants.nodes.is_empty()) {
        require_release(call, [1, 8, 1], "NodeIdentities")?;
    }
    if entry.grants().is_some_and(|grants| !grants.templates.is_empty()) {
        require_release(call, [1, 17, 0], "TemplatedPolicies")?;
    }
    match entry {
        AclEntry::Token(token) if !token.name.is_empty() => Err(unavailable(call, "a token's Name")),
        AclEntry::AuthMethod(method) if !method.token_name_format.is_empty() => {
            Err(unavailable(call, "TokenNameFormat"))
        }
        AclEntry::BindingRule(rule) if rule.bind_variables.values().any(|value| !value.is_empty()) => {
            require_release(call, [1, 17, 0], "BindVars").map(|()| fields(entry))
        }
        _ => Ok(fields(entry)),
    }
}

async fn delete(call: &Call, id: &AclId) -> Result<Reply, Error> {
    let (method, name, id) = match id {
        AclId::Token(accessor) => ("ACL.TokenDelete", "TokenID", accessor.to_string()),
        AclId::Policy(id) => ("ACL.PolicyDelete", "PolicyID", id.to_string()),
        AclId::Role(id) => ("ACL.RoleDelete", "RoleID", id.to_string()),
        AclId::AuthMethod(name) => ("ACL.AuthMethodDelete", "AuthMethodName", name.clone()),
        AclId::BindingRule(id) => ("ACL.BindingRuleDelete", "BindingRuleID", id.to_string()),
    };
    call.write(method, Fields::new().with(name, id)).await.map(|_| Reply::Acl(None))
}

pub(crate) async fn log_in(call: &Call, login: &Login) -> Result<Reply, Error> {
    let LoginStep::Bearer(bearer) = &login.step else { return Err(Error::needs_quorate("logging in with a browser")) };
    let auth = Fields::new().with("AuthMethod", &login.method).with("BearerToken", &bearer.exposed);
    let arguments = Fields::new().with("Auth", auth.with("Meta", &login.meta));
    // Consul refuses a login that comes with a token, such as the agent's default one.
    let returned = call.by(Caller::anonymous()).write("ACL.Login", arguments).await?;
    Ok(Reply::Acl(Some(Kind::Token.read(&returned.value()?)?)))
}

pub(crate) async fn log_out(call: &Call) -> Result<Reply, Error> {
    call.write("ACL.Logout", Fields::new()).await.map(|_| Reply::Done)
}
