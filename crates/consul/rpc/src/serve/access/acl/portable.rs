//! Rewrites ACL entries for a secondary datacenter of Consul, which compiles them itself.
//!
//! It knows no templated policies. Dropping one can grant more, because its `read` overrides a default of `allow`. So
//! each becomes a service identity, or a link to a made-up policy that is replicated with the real ones.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_acl::Template;
use quorate_state::{AclEntry, Grants, Link, Policy, ServiceIdentity, TemplatedPolicy};
use uuid::Uuid;

/// The id of a made-up policy.
pub(super) fn id_of(rules: &[Arc<str>]) -> Uuid {
    let mut digest = ring::digest::Context::new(&ring::digest::SHA256);
    for text in rules {
        digest.update(&(text.len() as u64).to_be_bytes());
        digest.update(text.as_bytes());
    }
    Uuid::from_bytes(digest.finish().as_ref().first_chunk().copied().unwrap_or_default())
}

/// An entry that means to Consul what this one means here.
pub(crate) fn entry(entry: &AclEntry) -> AclEntry {
    let mut entry = entry.clone();
    match &mut entry {
        AclEntry::Token(token) => replace_templates(&mut Arc::make_mut(token).grants),
        AclEntry::Role(role) => replace_templates(&mut Arc::make_mut(role).grants),
        AclEntry::Policy(policy) => Arc::make_mut(policy).rules = with_plain_denials(&policy.rules).into(),
        AclEntry::AuthMethod(_) | AclEntry::BindingRule(_) => {}
    }
    entry
}

/// The made-up policies that these entries link to once they are rewritten.
pub(crate) fn policies_for<'a>(entries: impl Iterator<Item = &'a AclEntry>) -> Vec<AclEntry> {
    let templates: BTreeSet<_> = entries.filter_map(AclEntry::grants).flat_map(|grants| &grants.templates).collect();
    templates.into_iter().filter_map(policy_for).map(|policy| AclEntry::Policy(policy.into())).collect()
}

fn replace_templates(grants: &mut Grants) {
    for templated in std::mem::take(&mut grants.templates) {
        if let Some(Policy { id, name, .. }) = policy_for(&templated) {
            grants.policies.push(Link { id, name });
        } else if templated.template == Template::SERVICE.name {
            grants.services.push(ServiceIdentity { service: templated.name, datacenters: templated.datacenters });
        }
    }
}

/// Its id is a digest of its content, so it never changes.
fn policy_for(TemplatedPolicy { template, name, datacenters }: &TemplatedPolicy) -> Option<Policy> {
    let rules = Template::named(template).filter(|it| *it != Template::SERVICE)?.rules(name);
    let content = [template, name, &rules].into_iter().chain(datacenters);
    let id = id_of(&Vec::from_iter(content.map(|text| Arc::<str>::from(text.as_str()))));
    Some(Policy {
        id,
        name: format!("templated-{id}"),
        description: format!("Stands in for the templated policy {template}"),
        rules: rules.into(),
        datacenters: datacenters.clone(),
        ..Policy::default()
    })
}

/// Consul lets any grant override a `deny` that has capitals.
fn with_plain_denials(rules: &str) -> String {
    let mut is_value = false;
    let parts = rules.split('"').map(|part| {
        let is_denial = is_value && part.eq_ignore_ascii_case("deny");
        is_value = part.trim_end().ends_with(['=', ':']);
        if is_denial { "deny" } else { part }
    });
    Vec::from_iter(parts).join("\"")
}
