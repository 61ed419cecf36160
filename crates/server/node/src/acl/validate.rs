//! Checks an ACL entry on its own, before it is proposed, and brings it into its normal form. The errors are Consul's.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_acl::{Template, names};
use quorate_base::duration::GoDuration;
use quorate_base::names::is_datacenter_name;
use quorate_protocol::{InvalidRequest, bytes_of};
use quorate_state::{
    AclEntry, AuthMethod, Grants, Policy, ServiceIdentity, State, Token, built_in_policy_name, parse_id,
};

/// The most bytes in an entry, apart from a policy's rules. That is room for some 2,000 links, or for a chain of
/// certificates in an auth method.
const ENTRY_BYTES_MAX: usize = 64 << 10;
/// The shortest and the longest life of a token that expires, as in Consul 1.13.
const LIFE_MIN: Duration = Duration::from_mins(1);
const LIFE_MAX: Duration = Duration::from_hours(24);
/// What the ids of built-in entries begin with.
const RESERVED: &str = "00000000-0000-0000-0000-0000000000";

type Checked = Result<(), InvalidRequest>;

/// Checks any entry. That takes about 30 ms for the longest policy.
pub(super) fn entry(entry: &mut AclEntry) -> Checked {
    let rules_bytes = if let AclEntry::Policy(policy) = &*entry { policy.rules.len() } else { 0 };
    let bytes = bytes_of(entry) - rules_bytes;
    if bytes > ENTRY_BYTES_MAX {
        return Err(format!("this entry has {bytes} bytes, and the limit is {ENTRY_BYTES_MAX}").into());
    }
    match entry {
        AclEntry::Token(token) => {
            let token = Arc::make_mut(token);
            if let Some(identity) = token.grants.services.iter().find(|it| token.is_local && !it.datacenters.is_empty())
            {
                let name = &identity.service;
                return Err(
                    format!("Service identity {name:?} cannot specify a list of datacenters on a local token").into()
                );
            }
            grants(&mut token.grants, "token")
        }
        AclEntry::Policy(it) => policy(it),
        AclEntry::Role(role) => {
            name("Role", &role.name, names::is_role)?;
            grants(&mut Arc::make_mut(role).grants, "role")
        }
        AclEntry::AuthMethod(it) => auth_method(it),
        AclEntry::BindingRule(rule) if rule.auth_method.is_empty() => {
            Err("Invalid Binding Rule: no AuthMethod is set".into())
        }
        AclEntry::BindingRule(_) => Ok(()),
    }
}

fn name(kind: &str, name: &str, is_valid: fn(&str) -> bool) -> Checked {
    match name {
        "" => Err(format!("Invalid {kind}: no Name is set").into()),
        _ if is_valid(name) => Ok(()),
        _ => Err(format!("Invalid {kind}: invalid Name. Only alphanumeric characters, '-' and '_' are allowed").into()),
    }
}

fn policy(policy: &Policy) -> Checked {
    if built_in_policy_name(policy.id) != Some(&policy.name) {
        name("Policy", &policy.name, names::is_policy)?;
    }
    datacenters("Policy", &policy.datacenters)?;
    quorate_acl::check(&policy.rules).map_err(|error| format!("Failed to parse ACL rules: At {error}").into())
}

/// Refuses a name that no datacenter can have. What is limited to it would count nowhere, even if it is a `deny`.
fn datacenters<'a>(kind: &str, names: impl IntoIterator<Item = &'a String>) -> Checked {
    match names.into_iter().find(|name| !is_datacenter_name(name)) {
        Some(name) => Err(format!(
            "Invalid {kind}: no datacenter can be named {name:?}. Only lowercase alphanumeric characters, '-' and '_' are allowed"
        ).into()),
        None => Ok(()),
    }
}

fn auth_method(method: &AuthMethod) -> Checked {
    name("Auth Method", &method.name, names::is_auth_method)?;
    super::token_name::check(method)?;
    let ttl = GoDuration(method.token_ttl_ns);
    match beyond(method.token_ttl_ns).filter(|_| method.token_ttl_ns != 0) {
        Some((word, limit)) => Err(format!("MaxTokenTTL {ttl} cannot be {word} than {limit}").into()),
        None if matches!(&*method.token_locality, "" | "local" | "global") => Ok(()),
        None => Err("Invalid Auth Method: TokenLocality should be one of 'local' or 'global'".into()),
    }
}

/// The limit that a token's life is beyond, if any.
fn beyond(life_ns: i64) -> Option<(&'static str, GoDuration)> {
    let [min, max] = [LIFE_MIN, LIFE_MAX].map(|limit| GoDuration::from_ms(limit.as_secs() * 1_000));
    (life_ns > max.0).then_some(("more", max)).or((life_ns < min.0).then_some(("less", min)))
}

/// Checks the id that a client chose for a new token.
pub(super) fn chosen_id(field: &str, id: &str) -> Checked {
    match parse_id(id) {
        _ if id.starts_with(RESERVED) => {
            Err(format!("Invalid Token: {field} - UUIDs with the prefix {RESERVED:?} are reserved").into())
        }
        Some(_) => Ok(()),
        None => Err(format!("Invalid Token: {field} - not a valid UUID").into()),
    }
}

/// Sets and checks when a new token expires. `ttl_ns` is 0 if the client gave none.
pub(super) fn expiry(token: &mut Token, ttl_ns: i64) -> Checked {
    match (ttl_ns, token.expires_ns) {
        (..0, _) => return Err(format!("Token Expiration TTL '{}' should be > 0", GoDuration(ttl_ns)).into()),
        (1.., Some(_)) => return Err("Token Expiration TTL and Expiration Time cannot both be set".into()),
        (1.., None) => token.expires_ns = Some(token.created_ns.saturating_add(ttl_ns)),
        (0, _) => {}
    }
    let Some(life_ns) = token.expires_ns.map(|expires_ns| expires_ns.saturating_sub(token.created_ns)) else {
        return Ok(());
    };
    match beyond(life_ns) {
        _ if life_ns < 0 => Err("ExpirationTime cannot be before CreateTime".into()),
        Some((word, limit)) => {
            Err(format!("ExpirationTime cannot be {word} than {limit} in the future (was {})", GoDuration(life_ns))
                .into())
        }
        None => Ok(()),
    }
}

fn grants(grants: &mut Grants, owner: &str) -> Checked {
    const ALLOWED: &str = "Only lowercase alphanumeric characters, '-' and '_' are allowed";
    for ServiceIdentity { service, .. } in &grants.services {
        if service.is_empty() {
            return Err(format!("Service identity is missing the service name field on this {owner}").into());
        } else if !names::is_service_identity(service) {
            return Err(format!("Service identity {service:?} has an invalid name. {ALLOWED}").into());
        }
    }
    for identity in &grants.nodes {
        if identity.node.is_empty() {
            return Err(format!("Node identity is missing the node name field on this {owner}").into());
        } else if identity.datacenter.is_empty() {
            return Err(format!("Node identity is missing the datacenter field on this {owner}").into());
        } else if !names::is_node_identity(&identity.node) {
            return Err(format!("Node identity has an invalid name. {ALLOWED}").into());
        }
    }
    grants.templates.iter().try_for_each(|templated| template(&templated.template, &templated.name).map(drop))?;
    datacenters("service identity", grants.services.iter().flat_map(|identity| &identity.datacenters))?;
    datacenters("node identity", grants.nodes.iter().map(|identity| &identity.datacenter))?;
    datacenters("templated policy", grants.templates.iter().flat_map(|templated| &templated.datacenters))?;
    grants.services = merged(std::mem::take(&mut grants.services));
    keep_first(&mut grants.nodes);
    keep_first(&mut grants.templates);
    Ok(())
}

/// Refuses a link whose id and name belong to different entries. A name that nothing has may be from before a renaming.
pub(super) fn links(grants: &Grants, state: &State) -> Checked {
    let policies = grants.policies.iter().map(|link| ("policy", link, state.policy_named(&link.name).map(|it| it.id)));
    let roles = grants.roles.iter().map(|link| ("role", link, state.role_named(&link.name).map(|it| it.id)));
    match policies.chain(roles).find(|(_, link, named)| !link.id.is_nil() && named.is_some_and(|id| id != link.id)) {
        Some((kind, link, _)) => Err(format!(
            "The ACL {kind} with name {:?} does not have ID \"{}\"; give only one of the two",
            link.name, link.id
        )
        .into()),
        None => Ok(()),
    }
}

/// The template with this name, if the value of its variable suits it.
pub fn template(template: &str, name: &str) -> Result<Template, InvalidRequest> {
    let found =
        Template::named(template).ok_or_else(|| format!("no such ACL templated policy with Name {template:?}"))?;
    match found.takes_name() {
        true if names::is_service_identity(name) => Ok(found),
        true => Err(format!(
            "templated policy {template} needs the variable name: lowercase alphanumeric characters, '-' and '_'"
        )
        .into()),
        false if name.is_empty() => Ok(found),
        false => Err(format!("templated policy {template} has no variables").into()),
    }
}

/// One identity for each service, with all the datacenters named for it. One that names none holds everywhere.
fn merged(identities: Vec<ServiceIdentity>) -> Vec<ServiceIdentity> {
    let mut services: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let mut unlimited = Vec::new();
    for ServiceIdentity { service, datacenters } in identities {
        if datacenters.is_empty() {
            unlimited.push((service, BTreeSet::new()));
        } else {
            services.entry(service).or_default().extend(datacenters);
        }
    }
    services.extend(unlimited);
    let identity = |(service, datacenters)| ServiceIdentity { service, datacenters: Vec::from_iter(datacenters) };
    services.into_iter().map(identity).collect()
}

fn keep_first<T: Clone + Ord>(list: &mut Vec<T>) {
    let mut seen = BTreeSet::new();
    list.retain(|item| seen.insert(item.clone()));
}
