//! Tokens, policies, roles, auth methods and binding rules: from the state's types to those of the API, and back.

use std::collections::BTreeSet;

use base64::Engine as _;
use quorate_api::acl::{self as api, Time};
use quorate_base::duration::GoDuration;
use quorate_node::Handle;
use quorate_protocol::{DefaultPolicy, InvalidRequest, rules_of_identities};
use quorate_state::{
    AclEntry, AuthMethod, BindingRule, Grants, Link, NodeIdentity, Policy, Role, ServiceIdentity, TemplatedPolicy,
    Token, parse_id,
};
use ring::digest::{SHA256, digest};
use serde::Serialize;
use uuid::Uuid;

use crate::encode;
use crate::labelled::{Named, Naming};

/// The one variable of templated policies.
const VARIABLE: &str = "name";

/// How a route shows ACL entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum AclForm {
    /// A token or a policy. As in Consul 1.13, a missing one is a 403.
    OneOrRefusal,
    /// Any other entry. A missing one is a 404.
    One,
    /// A token with its roles and policies.
    Expanded,
    /// A list, without the long parts of its entries.
    List,
}

impl AclForm {
    /// The JSON of an answer; `None` if the entry does not exist.
    pub(crate) fn render(self, entries: &[AclEntry], node: &Handle, pretty: bool) -> Option<Vec<u8>> {
        Some(match (self, entries) {
            (Self::List, _) => encode::list(entries.iter().map(listed), pretty),
            (Self::Expanded, [AclEntry::Token(own), ..]) => {
                encode::json(&Named { name: own.name.clone(), token: expanded(own, entries, node) }, pretty)
            }
            _ => encode::json(&whole(entries.first()?), pretty),
        })
    }
}

/// Any entry as clients see it.
#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum Shown {
    Token(Named<api::Token>),
    TokenStub(Named<api::TokenStub>),
    Policy(api::Policy),
    PolicyStub(api::PolicyStub),
    Role(api::Role),
    AuthMethod(Naming),
    AuthMethodStub(api::AuthMethodStub),
    BindingRule(api::BindingRule),
}

/// An entry with all its parts.
pub(crate) fn whole(entry: &AclEntry) -> Shown {
    match entry {
        AclEntry::Token(it) => Shown::Token(token(it)),
        AclEntry::Policy(it) => Shown::Policy(policy(it)),
        AclEntry::Role(it) => Shown::Role(role(it)),
        AclEntry::AuthMethod(it) => {
            Shown::AuthMethod(Naming { method: auth_method(it), format: it.token_name_format.clone() })
        }
        AclEntry::BindingRule(it) => Shown::BindingRule(binding_rule(it)),
    }
}

/// An entry as it appears in a list.
fn listed(entry: &AclEntry) -> Shown {
    match whole(entry) {
        Shown::Token(Named { name, token: it }) => Shown::TokenStub(Named {
            name,
            token: api::TokenStub {
                accessor_id: it.accessor_id,
                secret_id: it.secret_id,
                description: it.description,
                policies: it.policies,
                roles: it.roles,
                service_identities: it.service_identities,
                node_identities: it.node_identities,
                templated_policies: it.templated_policies,
                local: it.local,
                auth_method: it.auth_method,
                expiration_time: it.expiration_time,
                create_time: it.create_time,
                hash: it.hash,
                create_index: it.create_index,
                modify_index: it.modify_index,
                legacy: false,
            },
        }),
        Shown::Policy(api::Policy {
            id,
            name,
            description,
            rules: _,
            datacenters,
            hash,
            create_index,
            modify_index,
        }) => {
            let datacenters = Some(datacenters).filter(|names| !names.is_empty());
            Shown::PolicyStub(api::PolicyStub { id, name, description, datacenters, hash, create_index, modify_index })
        }
        Shown::AuthMethod(Naming { method: it, .. }) => Shown::AuthMethodStub(api::AuthMethodStub {
            max_token_ttl: it.max_token_ttl,
            name: it.name,
            kind: it.kind,
            display_name: it.display_name,
            description: it.description,
            token_locality: it.token_locality,
            create_index: it.create_index,
            modify_index: it.modify_index,
        }),
        other => other,
    }
}

/// The `Hash` of an entry. Clients only compare it, so it need not be Consul's function. It covers no secret.
fn hash(content: &impl Serialize) -> String {
    base64::engine::general_purpose::STANDARD.encode(digest(&SHA256, &encode::json(content, false)))
}

/// A token as clients see it.
pub(crate) fn token(token: &Token) -> Named<api::Token> {
    let api::Role { policies, service_identities, node_identities, templated_policies, .. } = grants(&token.grants);
    let content = api::Token {
        description: token.description.clone(),
        policies,
        roles: links(&token.grants.roles),
        service_identities,
        node_identities,
        templated_policies,
        local: token.is_local,
        ..api::Token::default()
    };
    let shown = api::Token {
        hash: hash(&Named { name: token.name.clone(), token: &content }),
        accessor_id: token.accessor.to_string(),
        secret_id: token.secret.exposed.clone(),
        auth_method: token.auth_method.clone(),
        expiration_time: token.expires_ns.map(Time::from_ns),
        create_time: Time::from_ns(token.created_ns),
        create_index: token.stamp.created,
        modify_index: token.stamp.modified,
        ..content
    };
    Named { name: token.name.clone(), token: shown }
}

/// A policy as clients see it. One that stands for an identity or a template gets an id from its rules.
pub(crate) fn policy(policy: &Policy) -> api::Policy {
    let mut content = api::Policy {
        id: policy.id.to_string(),
        name: policy.name.clone(),
        description: policy.description.clone(),
        rules: policy.rules.to_string(),
        datacenters: policy.datacenters.clone(),
        ..api::Policy::default()
    };
    if policy.id.is_nil() {
        let digest = digest(&SHA256, policy.rules.as_bytes());
        content.id = quorate_base::hex(&digest.as_ref()[..16]);
        content.name = format!("synthetic-policy-{}", content.id);
    }
    api::Policy {
        hash: hash(&content),
        create_index: policy.stamp.created,
        modify_index: policy.stamp.modified,
        ..content
    }
}

fn role(role: &Role) -> api::Role {
    let name = role.name.clone();
    let description = role.description.clone();
    let content = api::Role { id: role.id.to_string(), name, description, ..grants(&role.grants) };
    api::Role { hash: hash(&content), create_index: role.stamp.created, modify_index: role.stamp.modified, ..content }
}

/// The grants that tokens and roles have in common.
fn grants(grants: &Grants) -> api::Role {
    let service = |it: &ServiceIdentity| api::ServiceIdentity {
        service_name: it.service.clone(),
        datacenters: it.datacenters.clone(),
    };
    let node = |it: &NodeIdentity| api::NodeIdentity { node_name: it.node.clone(), datacenter: it.datacenter.clone() };
    let template = |it: &TemplatedPolicy| api::TemplatedPolicy {
        template_name: it.template.clone(),
        template_variables: (!it.name.is_empty()).then(|| api::TemplateVariables { name: it.name.clone() }),
        datacenters: it.datacenters.clone(),
        ..api::TemplatedPolicy::default()
    };
    api::Role {
        policies: links(&grants.policies),
        service_identities: grants.services.iter().map(service).collect(),
        node_identities: grants.nodes.iter().map(node).collect(),
        templated_policies: grants.templates.iter().map(template).collect(),
        ..api::Role::default()
    }
}

fn links(links: &[Link]) -> Vec<api::Link> {
    links.iter().map(|link| api::Link { id: link.id.to_string(), name: link.name.clone() }).collect()
}

fn auth_method(method: &AuthMethod) -> api::AuthMethod {
    api::AuthMethod {
        max_token_ttl: GoDuration(method.token_ttl_ns),
        name: method.name.clone(),
        kind: method.kind.clone(),
        display_name: method.display_name.clone(),
        description: method.description.clone(),
        token_locality: method.token_locality.clone(),
        config: quorate_json::from_str(&method.config.exposed).ok(),
        create_index: method.stamp.created,
        modify_index: method.stamp.modified,
    }
}

fn binding_rule(rule: &BindingRule) -> api::BindingRule {
    api::BindingRule {
        id: rule.id.to_string(),
        description: rule.description.clone(),
        auth_method: rule.auth_method.clone(),
        selector: rule.selector.clone(),
        bind_type: rule.bind_type.clone(),
        bind_name: rule.bind_name.clone(),
        bind_vars: rule.bind_variables.get(VARIABLE).map(|name| api::TemplateVariables { name: name.clone() }),
        create_index: rule.stamp.created,
        modify_index: rule.stamp.modified,
    }
}

/// A token with everything that its permissions come from. `entries` are the token, its roles and all their policies.
fn expanded(own: &Token, entries: &[AclEntry], node: &Handle) -> api::ExpandedToken {
    let mut policies = Vec::new();
    let mut roles = Vec::new();
    let mut seen = BTreeSet::new();
    for entry in entries {
        match entry {
            AclEntry::Policy(it) => policies.push(policy(it)),
            AclEntry::Role(it) => roles.push(role(it)),
            _ => {}
        }
    }
    let of_identities = entries.iter().filter_map(AclEntry::grants).flat_map(rules_of_identities);
    policies.extend(of_identities.filter(|it| seen.insert(it.rules.clone())).map(|it| policy(&it)));
    api::ExpandedToken {
        token: token(own).token,
        expanded_policies: Some(policies).filter(|list| !list.is_empty()),
        expanded_roles: Some(roles).filter(|list| !list.is_empty()),
        agent_default_policy: default_policy(node).to_owned(),
        agent_down_policy: node.acl().config().map_or("", |config| config.down_policy.word()).to_owned(),
        resolved_by_agent: node.leader().registration().node.name.clone(),
        ..api::ExpandedToken::default()
    }
}

/// The word for what holds where no rule applies.
pub(crate) fn default_policy(node: &Handle) -> &'static str {
    match node.acl().config().map(|config| config.default_policy) {
        Some(DefaultPolicy::Deny) => "deny",
        Some(DefaultPolicy::Allow) | None => "allow",
    }
}

/// The id in a client's text. An empty text stands for a new entry, so the nil id itself is not valid.
fn id_or_nil(text: &str, invalid: &str) -> Result<Uuid, InvalidRequest> {
    match text {
        "" => Ok(Uuid::nil()),
        text => parse_id(text).filter(|id| !id.is_nil()).ok_or_else(|| invalid.into()),
    }
}

/// The token that a client sent. `invalid` is the error for its accessor.
pub(crate) fn stored_token(sent: api::Token, name: String, invalid: &str) -> Result<Token, InvalidRequest> {
    let accessor = id_or_nil(&sent.accessor_id, invalid)?;
    if !sent.rules.is_empty() {
        return Err("Rules cannot be specified for this token".into());
    }
    let shared = api::Role {
        policies: sent.policies,
        service_identities: sent.service_identities,
        node_identities: sent.node_identities,
        templated_policies: sent.templated_policies,
        ..api::Role::default()
    };
    // Go's zero time means that there is none. Other times beyond the range are refused as too far away.
    let expires = sent.expiration_time.filter(|time| *time != Time::default());
    Ok(Token {
        accessor,
        secret: (&*sent.secret_id).into(),
        name,
        description: sent.description,
        grants: Grants { roles: stored_links(sent.roles, "role")?, ..stored_grants(shared)? },
        is_local: sent.local,
        auth_method: sent.auth_method,
        expires_ns: expires.map(|time| time.ns().unwrap_or(i64::MAX)),
        ..Token::default()
    })
}

fn stored_grants(sent: api::Role) -> Result<Grants, InvalidRequest> {
    let service = |it: api::ServiceIdentity| ServiceIdentity { service: it.service_name, datacenters: it.datacenters };
    let node = |it: api::NodeIdentity| NodeIdentity { node: it.node_name, datacenter: it.datacenter };
    let template = |it: api::TemplatedPolicy| TemplatedPolicy {
        template: it.template_name,
        name: it.template_variables.unwrap_or_default().name,
        datacenters: it.datacenters,
    };
    Ok(Grants {
        policies: stored_links(sent.policies, "policy")?,
        roles: Vec::new(),
        services: sent.service_identities.into_iter().map(service).collect(),
        nodes: sent.node_identities.into_iter().map(node).collect(),
        templates: sent.templated_policies.into_iter().map(template).collect(),
    })
}

fn stored_links(sent: Vec<api::Link>, kind: &str) -> Result<Vec<Link>, InvalidRequest> {
    let link =
        |api::Link { id, name }| Ok(Link { id: id_or_nil(&id, &format!("No such ACL {kind} with ID {id:?}"))?, name });
    sent.into_iter().map(link).collect()
}

/// The policy that a client sent.
pub(crate) fn stored_policy(sent: api::Policy) -> Result<AclEntry, InvalidRequest> {
    let id = id_or_nil(&sent.id, "Policy ID invalid UUID")?;
    let api::Policy { name, description, rules, datacenters, .. } = sent;
    Ok(AclEntry::Policy(Policy { id, name, description, rules: rules.into(), datacenters, ..Policy::default() }.into()))
}

/// The role that a client sent.
pub(crate) fn stored_role(sent: api::Role) -> Result<AclEntry, InvalidRequest> {
    let id = id_or_nil(&sent.id, "Role ID invalid UUID")?;
    let name = sent.name.clone();
    let description = sent.description.clone();
    Ok(AclEntry::Role(Role { id, name, description, grants: stored_grants(sent)?, ..Role::default() }.into()))
}

/// The settings of an auth method. Newer Go clients send two as `null` when unset, which `jwt` and earlier releases refuse.
fn stored_config(mut config: serde_json::Map<String, serde_json::Value>) -> String {
    config.retain(|name, value| !(value.is_null() && matches!(&**name, "OIDCClientAssertion" | "OIDCClientUsePKCE")));
    serde_json::Value::Object(config).to_string()
}

/// The auth method that a client sent.
pub(crate) fn stored_auth_method(sent: api::AuthMethod, token_name_format: String) -> Result<AclEntry, InvalidRequest> {
    let config = sent.config.map(stored_config).unwrap_or_default();
    let method = AuthMethod {
        name: sent.name,
        kind: sent.kind,
        display_name: sent.display_name,
        description: sent.description,
        token_ttl_ns: sent.max_token_ttl.0,
        token_locality: sent.token_locality,
        token_name_format,
        config: (&*config).into(),
        ..AuthMethod::default()
    };
    Ok(AclEntry::AuthMethod(method.into()))
}

/// The binding rule that a client sent.
pub(crate) fn stored_binding_rule(sent: api::BindingRule) -> Result<AclEntry, InvalidRequest> {
    let rule = BindingRule {
        id: id_or_nil(&sent.id, "Binding Rule ID invalid UUID")?,
        description: sent.description,
        auth_method: sent.auth_method,
        selector: sent.selector,
        bind_type: sent.bind_type,
        bind_name: sent.bind_name,
        bind_variables: sent.bind_vars.map(|variables| (VARIABLE.to_owned(), variables.name)).into_iter().collect(),
        ..BindingRule::default()
    };
    Ok(AclEntry::BindingRule(rule.into()))
}
