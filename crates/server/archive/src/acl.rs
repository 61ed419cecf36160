//! Converts between the entries of the ACL system and those of `state.bin`.
//!
//! - **No token is restored with other rights than it had.** One that can't be carried as it is, is left out and reported.
//! - Consul caches parsed rules by the `Hash` of their policy, so policies with different rules must not share one. It only
//!   compares hashes, so ours need not be computed as its own are, except for the management policy. It computes those of
//!   tokens itself.
//! - Links are written without names; Consul fills them in when it answers.
//! - Templated policies have the field names of the newer API. Consul 1.13 ignores them.
//! - That ACLs were bootstrapped is an entry of Consul's table of indices.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_base::msgpack::Value;
use quorate_state::{
    ANONYMOUS_SECRET, AclEntry, AuthMethod, BindingRule, Grants, Index, Link, MANAGEMENT_POLICY, NodeIdentity, Policy,
    Record, Role, Secret, ServiceIdentity, Stamp, TemplatedPolicy, Token, parse_id,
};
use ring::digest::{SHA256, digest};
use serde_json::{Map, Value as Json, json};

use crate::json::{field, put, put_struct, to_json};
use crate::kind::Kind;
use crate::time;
use crate::wire::{Struct, Wire, if_set, never, nil_if_empty, tables};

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

tables! {
    Token {
        "AccessorID" => accessor;
        "SecretID" => secret;
        "Name" => name, write if_set;
        "Description" => description;
        "Local" => is_local;
        "AuthMethod" => auth_method;
        "CreateTime" => created_ns, read |it| read_time(it).unwrap_or(0), write never;
        "ExpirationTime" => expires_ns, read read_time, write never;
        ..grants;
        ..stamp;
    }

    Role {
        "ID" => id;
        "Name" => name;
        "Description" => description;
        ..grants;
        ..stamp;
    }

    Grants {
        "Policies" => policies;
        "Roles" => roles;
        "ServiceIdentities" => services;
        "NodeIdentities" => nodes;
        "TemplatedPolicies" => templates;
    }

    Link {
        "ID" => id;
    }

    ServiceIdentity {
        "ServiceName" => service;
        "Datacenters" => datacenters;
    }

    NodeIdentity {
        "NodeName" => node;
        "Datacenter" => datacenter;
    }

    TemplatedPolicy {
        "TemplateName" => template;
        "TemplateVariables" => name, read |it| text(it, "Name"), write write_template_variables;
        "Datacenters" => datacenters;
    }

    Policy {
        "ID" => id;
        "Name" => name;
        "Description" => description;
        "Rules" => rules;
        "Datacenters" => datacenters, write nil_if_empty;
        ..stamp;
    }

    AuthMethod {
        "Name" => name;
        "Type" => kind;
        "DisplayName" => display_name;
        "Description" => description;
        "MaxTokenTTL" => token_ttl_ns;
        "TokenLocality" => token_locality;
        "TokenNameFormat" => token_name_format, write if_set;
        "Config" => config, read |it| Secret { exposed: to_json(it).to_string() }, write write_config;
        ..stamp;
    }

    BindingRule {
        "ID" => id;
        "Description" => description;
        "AuthMethod" => auth_method;
        "Selector" => selector;
        "BindType" => bind_type;
        "BindName" => bind_name;
        "BindVars" => bind_variables, read |it| [("name".to_owned(), text(it, "Name"))].into(), write write_bind_variables;
        ..stamp;
    }
}

fn read_time(value: &Value<'_>) -> Option<i64> {
    time::read(value.bytes()).ok().flatten()
}

fn write_template_variables(name: &str) -> Json {
    if name.is_empty() { Json::Null } else { json!({"Name": name}) }
}

fn write_config(config: &Secret) -> Json {
    quorate_json::value(&config.exposed).unwrap_or_default()
}

fn write_bind_variables(variables: &BTreeMap<String, String>) -> Json {
    let variable = variables.iter().find(|(key, _)| key.eq_ignore_ascii_case("name"));
    variable.map_or(Json::Null, |(_, name)| json!({"Name": name}))
}

/// Appends an entry.
pub(crate) fn write(out: &mut Vec<u8>, entry: &AclEntry) {
    let (kind, fields) = kind_and_fields(entry);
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
    let mut fields = kind_and_fields(entry).1;
    if let Some(fields) = fields.as_object_mut() {
        fields.retain(|name, _| !matches!(&**name, "CreateIndex" | "ModifyIndex"));
    }
    fields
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
        AclEntry::Token(token) => (Kind::TOKEN, token.write()),
        AclEntry::Policy(policy) => (Kind::POLICY, policy.write()),
        AclEntry::Role(role) => (Kind::ROLE, role.write()),
        AclEntry::AuthMethod(method) => (Kind::AUTH_METHOD, method.write()),
        AclEntry::BindingRule(rule) => (Kind::BINDING_RULE, rule.write()),
    }
}

/// The record for an entry, if it is about ACLs; or why it is not restored.
pub(crate) fn read(kind: Kind, entry: &Value<'_>) -> Result<Option<Record>, Unfit> {
    Ok(Some(match kind {
        Kind::TOKEN => Record::Acl(AclEntry::Token(Arc::new(restorable_token(entry)?))),
        Kind::POLICY => Record::Acl(AclEntry::Policy(Arc::new(read_policy(entry).ok_or(UNREADABLE)?))),
        Kind::ROLE => Record::Acl(AclEntry::Role(Arc::new(read_role(entry).ok_or(UNREADABLE)?))),
        Kind::AUTH_METHOD => Record::Acl(AclEntry::AuthMethod(Arc::new(AuthMethod::read(entry)))),
        Kind::BINDING_RULE => Record::Acl(AclEntry::BindingRule(Arc::new(read_rule(entry).ok_or(UNREADABLE)?))),
        Kind::INDEX if text(entry, "Key") == BOOTSTRAP_INDEX => Record::AclBootstrap(field(entry, "Value").unsigned()),
        Kind::OLD_BOOTSTRAP => Record::AclBootstrap(Stamp::read(entry).modified),
        _ => return Ok(None),
    }))
}

fn restorable_token(entry: &Value<'_>) -> Result<Token, Unfit> {
    let grants = has_valid_links(entry).then(|| Grants::read(entry)).ok_or(UNREADABLE)?;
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
    (has_id(entry, "AccessorID") && has_valid_links(entry) && has_valid_times(entry)).then(|| Token::read(entry))
}

/// Reads a policy; `None` if its id is invalid.
pub fn read_policy(entry: &Value<'_>) -> Option<Policy> {
    has_id(entry, "ID").then(|| Policy::read(entry))
}

/// Reads a role; `None` if an id is invalid.
pub fn read_role(entry: &Value<'_>) -> Option<Role> {
    let mut role = (has_id(entry, "ID") && has_valid_links(entry)).then(|| Role::read(entry))?;
    role.grants.roles.clear();
    Some(role)
}

/// Reads a binding rule; `None` if its id is invalid.
pub fn read_rule(entry: &Value<'_>) -> Option<BindingRule> {
    has_id(entry, "ID").then(|| BindingRule::read(entry))
}

fn has_valid_times(token: &Value<'_>) -> bool {
    ["CreateTime", "ExpirationTime"].iter().all(|name| time::read(field(token, name).bytes()).is_ok())
}

fn has_valid_links(entry: &Value<'_>) -> bool {
    ["Policies", "Roles"].iter().flat_map(|name| field(entry, name).items()).all(|link| has_id(link, "ID"))
}

fn has_id(of: &Value<'_>, name: &str) -> bool {
    parse_id(&text(of, name)).is_some()
}

fn text(of: &Value<'_>, name: &str) -> String {
    field(of, name).text()
}
