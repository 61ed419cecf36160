//! Reads tokens, policies, roles, auth methods and binding rules. All of these can wait for a change.

use quorate_protocol::{AclQuery, Query, TokenFilter};
use quorate_state::AclId;
use uuid::Uuid;

use crate::acl::AclForm::{self, Expanded, List, One, OneOrRefusal};
use crate::ask::Ask;
use crate::call::Call;
use crate::render::Form;
use crate::reply::Refused;
use crate::routes::Action;

pub(crate) const TOKEN: Action = Action::Ask(|call| {
    let accessor = id(&call.named("Missing token ID")?, "token")?;
    match call.parameters.has("expanded") {
        true => ask(call, AclQuery::Expanded(accessor), Expanded),
        false => ask(call, AclQuery::Entry(AclId::Token(accessor)), OneOrRefusal),
    }
});
pub(crate) const OWN_TOKEN: Action = Action::Ask(|call| ask(call, AclQuery::OwnToken, OneOrRefusal));
pub(crate) const TOKENS: Action = Action::Ask(|call| ask(call, AclQuery::Tokens(token_filter(call)?), List));

pub(crate) const POLICY: Action = Action::Ask(|call| {
    let policy = AclId::Policy(id(&call.named("Missing policy ID")?, "policy")?);
    ask(call, AclQuery::Entry(policy), OneOrRefusal)
});
pub(crate) const POLICY_NAMED: Action =
    Action::Ask(|call| ask(call, AclQuery::PolicyNamed(call.named("Missing policy Name")?), OneOrRefusal));
pub(crate) const POLICIES: Action = Action::Ask(|call| ask(call, AclQuery::Policies, List));

pub(crate) const ROLE: Action =
    Action::Ask(|call| ask(call, AclQuery::Entry(AclId::Role(id(&call.named("Missing role ID")?, "role")?)), One));
pub(crate) const ROLE_NAMED: Action =
    Action::Ask(|call| ask(call, AclQuery::RoleNamed(call.named("Missing role Name")?), One));
pub(crate) const ROLES: Action = Action::Ask(|call| {
    let policy = parameter(call, "policy").map(|policy| id(&policy, "role")).transpose()?;
    ask(call, AclQuery::Roles(policy), List)
});

pub(crate) const AUTH_METHOD: Action =
    Action::Ask(|call| ask(call, AclQuery::Entry(AclId::AuthMethod(call.named("Missing auth method name")?)), One));
pub(crate) const AUTH_METHODS: Action = Action::Ask(|call| ask(call, AclQuery::AuthMethods, List));

pub(crate) const BINDING_RULE: Action = Action::Ask(|call| {
    let rule = AclId::BindingRule(id(&call.named("Missing binding rule ID")?, "binding rule")?);
    ask(call, AclQuery::Entry(rule), One)
});
pub(crate) const BINDING_RULES: Action =
    Action::Ask(|call| ask(call, AclQuery::BindingRules(call.parameters.first("authmethod").into_owned()), List));

fn ask(call: &Call, query: AclQuery, form: AclForm) -> Result<Ask, Refused> {
    let options = call.options()?;
    Ok(Ask { query: Query::Acl(query), options, form: Form::Acl(form) })
}

/// The id by which an entry of this kind is looked up.
pub(super) fn id(text: &str, kind: &str) -> Result<Uuid, Refused> {
    AclQuery::parse_id(text, kind).map_err(Refused::internal)
}

fn parameter(call: &Call, name: &str) -> Option<String> {
    Some(call.parameters.first(name).into_owned()).filter(|value| !value.is_empty())
}

fn token_filter(call: &Call) -> Result<TokenFilter, Refused> {
    let depending_on = match ["policy", "role", "authmethod"].map(|name| parameter(call, name)) {
        [None, None, None] => None,
        [Some(policy), None, None] => Some(AclId::Policy(id(&policy, "token")?)),
        [None, Some(role), None] => Some(AclId::Role(id(&role, "token")?)),
        [None, None, Some(method)] => Some(AclId::AuthMethod(method)),
        _ => return Err(Refused::internal("can only filter by one of policy, role, or auth method at a time")),
    };
    Ok(TokenFilter { depending_on, service: call.parameters.first("servicename").into_owned() })
}
