//! Converts between the entries of the ACL system and those of `state.bin`.
//!
//! - **No token is restored with other rights than it had.** One that can't be carried as it is, is left out and reported.
//! - Consul caches parsed rules by the `Hash` of their policy, so policies with different rules must not share one. It only
//!   compares hashes, so ours need not be computed as its own are, except for the management policy. It computes those of
//!   tokens itself.
//! - Links are written without names; Consul fills them in when it answers.
//! - Templated policies have the field names of the newer API. Consul 1.13 ignores them.
//! - That ACLs were bootstrapped is an entry of Consul's table of indices.

use std::sync::Arc;

use quorate_base::msgpack::Value;
use quorate_state::{
    ANONYMOUS_SECRET, AclEntry, AuthMethod, BindingRule, Grants, Index, Link, MANAGEMENT_POLICY, NodeIdentity, Policy,
    Record, Role, Secret, ServiceIdentity, TemplatedPolicy, Token, parse_id,
};
use ring::digest::{SHA256, digest};
use serde_json::{Value as Json, json};
use uuid::Uuid;

use crate::json::{field, given, put, put_struct, stamp, to_json};
use crate::kind::Kind;
use crate::time;

/// The name of the index at which ACLs were last bootstrapped.
const BOOTSTRAP_INDEX: &str = "acl-token-bootstrap";

/// Why an entry is not restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unfit {
    /// It is left out, and reported under this description.
    LeftOut(&'static str),
    /// It is the anonymous token, with legacy rules. A cluster always has one, so leaving it out would change what
    /// everybody may do.
    LegacyAnonymous,
}

/// Tokens from before Consul 1.4 that were never upgraded.
const LEGACY_TOKENS: Unfit = Unfit::LeftOut("legacy ACL tokens");
/// Entries without a valid id or time.
const UNREADABLE: Unfit = Unfit::LeftOut("ACL entries that can't be read");

/// Appends an entry.
pub(crate) fn write(out: &mut Vec<u8>, entry: &AclEntry) {
    let (kind, mut fields) = kind_and_fields(entry);
    // The fields that are bytes, which JSON can't hold.
    let binary = match entry {
        AclEntry::Token(token) => {
            let times = [("CreateTime", Some(token.created_ns)), ("ExpirationTime", token.expires_ns)];
            times.into_iter().filter_map(|(name, ns)| Some((name, time::bytes(ns?)))).collect()
        }
        AclEntry::Policy(policy) if policy.id == MANAGEMENT_POLICY => vec![("Hash", management_hash(policy))],
        AclEntry::Policy(_) | AclEntry::Role(_) => vec![("Hash", acl_hash(entry))],
        AclEntry::AuthMethod(_) | AclEntry::BindingRule(_) => Vec::new(),
    };
    fields["CreateIndex"] = entry.stamp().created.into();
    fields["ModifyIndex"] = entry.stamp().modified.into();
    out.push(kind.number());
    put_struct(out, &fields, &binary);
}

/// Appends the index at which ACLs were last bootstrapped.
pub(crate) fn write_bootstrap(out: &mut Vec<u8>, index: Index) {
    out.push(Kind::INDEX.number());
    put(out, &json!({"Key": BOOTSTRAP_INDEX, "Value": index}));
}

/// The fields of an entry, except for its times, its hash and its indexes.
pub fn acl_fields(entry: &AclEntry) -> Json {
    kind_and_fields(entry).1
}

/// What Consul compares to see whether an entry has changed. It says nothing about a token's secret.
pub fn acl_hash(entry: &AclEntry) -> Vec<u8> {
    let mut fields = acl_fields(entry);
    if let AclEntry::Token(token) = entry {
        // A token that reuses an accessor is a different one.
        fields["SecretID"] = token.created_ns.into();
    }
    digest(&SHA256, fields.to_string().as_bytes()).as_ref().to_vec()
}

/// Consul's own hash of the management policy. With any other, a restored secondary would copy the policy again. It
/// refuses that if the primary's release has different rules, and then copies no policy at all.
fn management_hash(policy: &Policy) -> Vec<u8> {
    let text = [&*policy.name, &*policy.description, &*policy.rules].concat();
    blake2b_simd::Params::new().hash_length(32).hash(text.as_bytes()).as_bytes().to_vec()
}

fn kind_and_fields(entry: &AclEntry) -> (Kind, Json) {
    match entry {
        AclEntry::Token(token) => (Kind::TOKEN, token_fields(token)),
        AclEntry::Policy(policy) => (Kind::POLICY, policy_fields(policy)),
        AclEntry::Role(role) => (Kind::ROLE, role_fields(role)),
        AclEntry::AuthMethod(method) => (Kind::AUTH_METHOD, method_fields(method)),
        AclEntry::BindingRule(rule) => (Kind::BINDING_RULE, rule_fields(rule)),
    }
}

fn token_fields(token: &Token) -> Json {
    let mut fields = grant_fields(&token.grants);
    fields["AccessorID"] = token.accessor.to_string().into();
    fields["SecretID"] = token.secret.exposed.as_str().into();
    fields["Description"] = token.description.as_str().into();
    fields["Local"] = token.is_local.into();
    fields["AuthMethod"] = token.auth_method.as_str().into();
    if !token.name.is_empty() {
        fields["Name"] = token.name.as_str().into();
    }
    fields
}

fn role_fields(role: &Role) -> Json {
    let mut fields = grant_fields(&role.grants);
    fields["ID"] = role.id.to_string().into();
    fields["Name"] = role.name.as_str().into();
    fields["Description"] = role.description.as_str().into();
    fields
}

fn grant_fields(grants: &Grants) -> Json {
    let link = |link: &Link| json!({"ID": link.id.to_string()});
    let service = |of: &ServiceIdentity| json!({"ServiceName": of.service, "Datacenters": of.datacenters});
    let node = |of: &NodeIdentity| json!({"NodeName": of.node, "Datacenter": of.datacenter});
    let template = |of: &TemplatedPolicy| {
        let variables = (!of.name.is_empty()).then(|| json!({"Name": of.name}));
        json!({"TemplateName": of.template, "TemplateVariables": variables, "Datacenters": of.datacenters})
    };
    json!({
        "Policies": grants.policies.iter().map(link).collect::<Json>(),
        "Roles": grants.roles.iter().map(link).collect::<Json>(),
        "ServiceIdentities": grants.services.iter().map(service).collect::<Json>(),
        "NodeIdentities": grants.nodes.iter().map(node).collect::<Json>(),
        "TemplatedPolicies": grants.templates.iter().map(template).collect::<Json>(),
    })
}

fn policy_fields(policy: &Policy) -> Json {
    json!({
        "ID": policy.id.to_string(),
        "Name": policy.name,
        "Description": policy.description,
        "Rules": &*policy.rules,
        // Consul lists an empty one as `[]`, not as `null`.
        "Datacenters": Some(&policy.datacenters).filter(|datacenters| !datacenters.is_empty()),
    })
}

fn method_fields(method: &AuthMethod) -> Json {
    let mut fields = json!({
        "Name": method.name,
        "Type": method.kind,
        "DisplayName": method.display_name,
        "Description": method.description,
        "MaxTokenTTL": method.token_ttl_ns,
        "TokenLocality": method.token_locality,
        "Config": quorate_json::value(&method.config.exposed).unwrap_or_default(),
    });
    if !method.token_name_format.is_empty() {
        fields["TokenNameFormat"] = method.token_name_format.as_str().into();
    }
    fields
}

fn rule_fields(rule: &BindingRule) -> Json {
    let variable = rule.bind_variables.iter().find(|(key, _)| key.eq_ignore_ascii_case("name"));
    json!({
        "ID": rule.id.to_string(),
        "Description": rule.description,
        "AuthMethod": rule.auth_method,
        "Selector": rule.selector,
        "BindType": rule.bind_type,
        "BindName": rule.bind_name,
        "BindVars": variable.map(|(_, name)| json!({"Name": name})),
    })
}

/// The record for an entry, if it is about ACLs; or why it is not restored.
pub(crate) fn read(kind: Kind, entry: &Value<'_>) -> Result<Option<Record>, Unfit> {
    Ok(Some(match kind {
        Kind::TOKEN => Record::Acl(AclEntry::Token(Arc::new(restorable_token(entry)?))),
        Kind::POLICY => Record::Acl(AclEntry::Policy(Arc::new(read_policy(entry).ok_or(UNREADABLE)?))),
        Kind::ROLE => Record::Acl(AclEntry::Role(Arc::new(read_role(entry).ok_or(UNREADABLE)?))),
        Kind::AUTH_METHOD => Record::Acl(AclEntry::AuthMethod(Arc::new(read_method(entry)))),
        Kind::BINDING_RULE => Record::Acl(AclEntry::BindingRule(Arc::new(read_rule(entry).ok_or(UNREADABLE)?))),
        Kind::INDEX if text(entry, "Key") == BOOTSTRAP_INDEX => Record::AclBootstrap(field(entry, "Value").unsigned()),
        Kind::OLD_BOOTSTRAP => Record::AclBootstrap(stamp(entry).modified),
        _ => return Ok(None),
    }))
}

fn restorable_token(entry: &Value<'_>) -> Result<Token, Unfit> {
    let grants = read_grants(entry).ok_or(UNREADABLE)?;
    // Such a token has rights that come from its type or its own rules, not from links.
    let is_manager_by_type =
        text(entry, "Type") == "management" && !grants.policies.contains(&Link::to(MANAGEMENT_POLICY));
    let has_own_permissions = is_manager_by_type || !text(entry, "Rules").is_empty();
    if has_own_permissions && text(entry, "SecretID") == ANONYMOUS_SECRET {
        return Err(Unfit::LegacyAnonymous);
    }
    if has_own_permissions || text(entry, "AccessorID").is_empty() {
        return Err(LEGACY_TOKENS);
    }
    read_token(entry).filter(|token| !token.secret.exposed.is_empty()).ok_or(UNREADABLE)
}

/// Reads a token, without the rules of a legacy one; `None` if an id or a time is invalid.
pub fn read_token(entry: &Value<'_>) -> Option<Token> {
    let time = |name| time::read(field(entry, name).bytes()).ok();
    Some(Token {
        accessor: id(entry, "AccessorID")?,
        name: text(entry, "Name"),
        secret: Secret { exposed: text(entry, "SecretID") },
        description: text(entry, "Description"),
        grants: read_grants(entry)?,
        is_local: field(entry, "Local").is_true(),
        auth_method: text(entry, "AuthMethod"),
        created_ns: time("CreateTime")?.unwrap_or(0),
        expires_ns: time("ExpirationTime")?,
        stamp: stamp(entry),
    })
}

fn read_grants(entry: &Value<'_>) -> Option<Grants> {
    let items = |name| field(entry, name).items().iter();
    let links = |name| items(name).map(|link| id(link, "ID").map(Link::to)).collect::<Option<_>>();
    let datacenters = |of: &Value<'_>| field(of, "Datacenters").texts();
    let service = |of| ServiceIdentity { service: text(of, "ServiceName"), datacenters: datacenters(of) };
    let node = |of| NodeIdentity { node: text(of, "NodeName"), datacenter: text(of, "Datacenter") };
    let template = |of| TemplatedPolicy {
        template: text(of, "TemplateName"),
        name: text(field(of, "TemplateVariables"), "Name"),
        datacenters: datacenters(of),
    };
    Some(Grants {
        policies: links("Policies")?,
        roles: links("Roles")?,
        services: items("ServiceIdentities").map(service).collect(),
        nodes: items("NodeIdentities").map(node).collect(),
        templates: items("TemplatedPolicies").map(template).collect(),
    })
}

/// Reads a policy; `None` if an id is invalid.
pub fn read_policy(entry: &Value<'_>) -> Option<Policy> {
    Some(Policy {
        id: id(entry, "ID")?,
        name: text(entry, "Name"),
        description: text(entry, "Description"),
        rules: text(entry, "Rules").into(),
        datacenters: field(entry, "Datacenters").texts(),
        stamp: stamp(entry),
    })
}

/// Reads a role; `None` if an id is invalid.
pub fn read_role(entry: &Value<'_>) -> Option<Role> {
    Some(Role {
        id: id(entry, "ID")?,
        name: text(entry, "Name"),
        description: text(entry, "Description"),
        grants: Grants { roles: Vec::new(), ..read_grants(entry)? },
        stamp: stamp(entry),
    })
}

/// Reads an auth method.
pub fn read_method(entry: &Value<'_>) -> AuthMethod {
    AuthMethod {
        name: text(entry, "Name"),
        kind: text(entry, "Type"),
        display_name: text(entry, "DisplayName"),
        description: text(entry, "Description"),
        token_ttl_ns: field(entry, "MaxTokenTTL").signed(),
        token_locality: text(entry, "TokenLocality"),
        token_name_format: text(entry, "TokenNameFormat"),
        config: Secret {
            exposed: given(entry, "Config").map(|config| to_json(config).to_string()).unwrap_or_default(),
        },
        stamp: stamp(entry),
    }
}

/// Reads a binding rule; `None` if an id is invalid.
pub fn read_rule(entry: &Value<'_>) -> Option<BindingRule> {
    let variable = given(entry, "BindVars").map(|variables| ("name".to_owned(), text(variables, "Name")));
    Some(BindingRule {
        id: id(entry, "ID")?,
        description: text(entry, "Description"),
        auth_method: text(entry, "AuthMethod"),
        selector: text(entry, "Selector"),
        bind_type: text(entry, "BindType"),
        bind_name: text(entry, "BindName"),
        bind_variables: variable.into_iter().collect(),
        stamp: stamp(entry),
    })
}

fn text(of: &Value<'_>, name: &str) -> String {
    field(of, name).text()
}

fn id(of: &Value<'_>, name: &str) -> Option<Uuid> {
    parse_id(&text(of, name))
}
