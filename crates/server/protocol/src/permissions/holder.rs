//! From a token to the rules that apply to it in this datacenter.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_acl::{DefaultPolicy, Template};
use quorate_state::{Grants, Policy, State, Token};
use uuid::Uuid;

/// All that deciding needs to know about a token. Servers send this to client agents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holder {
    /// The token's accessor.
    pub accessor: Uuid,
    /// When it expires, in milliseconds since the Unix epoch.
    pub expires_ms: Option<u64>,
    /// The rules of its policies and identities, and of those of its roles.
    pub rules: Vec<Arc<str>>,
    /// Whether the server allows what no rule is about.
    pub allows_by_default: bool,
}

impl Holder {
    /// The holder of a token in this datacenter.
    pub fn of(token: &Token, state: &State, datacenter: &str, default: DefaultPolicy) -> Self {
        Self {
            accessor: token.accessor,
            expires_ms: token.expires_ms(),
            rules: Self::rules_of(&token.grants, state, datacenter),
            allows_by_default: default == DefaultPolicy::Allow,
        }
    }

    /// The rules that a token with these grants has in this datacenter.
    pub fn rules_of(grants: &Grants, state: &State, datacenter: &str) -> Vec<Arc<str>> {
        let roles = grants.roles.iter().filter_map(|link| state.role(link.id));
        let grants: Vec<&Grants> = std::iter::once(grants).chain(roles.map(|role| &role.grants)).collect();
        // Ordered by id, so that tokens with the same policies share their compiled rules.
        let ids: BTreeSet<Uuid> = grants.iter().flat_map(|grants| &grants.policies).map(|link| link.id).collect();
        Self::rules_in(ids.into_iter().filter_map(|id| state.policy(id).cloned()).collect(), &grants, datacenter)
    }

    /// The rules that count in this datacenter, of these policies and of the identities in these grants.
    pub fn rules_in(policies: Vec<Arc<Policy>>, grants: &[&Grants], datacenter: &str) -> Vec<Arc<str>> {
        let identities = grants.iter().flat_map(|grants| rules_of_identities(grants)).map(Arc::new);
        policies
            .into_iter()
            .chain(identities)
            .filter(|policy| applies_in(policy, datacenter))
            .map(|policy| policy.rules.clone())
            .collect()
    }

    /// How many bytes of rules it has.
    pub fn bytes(&self) -> usize {
        self.rules.iter().map(|text| text.len()).sum()
    }
}

/// Whether a policy counts in this datacenter.
pub(crate) fn applies_in(policy: &Policy, datacenter: &str) -> bool {
    policy.datacenters.is_empty() || policy.datacenters.iter().any(|it| it == datacenter)
}

/// The policies that identities and templates stand for. They have no id and no name.
pub fn rules_of_identities(grants: &Grants) -> impl Iterator<Item = Policy> + use<'_> {
    let policy = |kind: &str, template: Template, name: &str, datacenters: &[String]| Policy {
        description: format!("synthetic policy for {kind} \"{name}\""),
        rules: template.rules(name).into(),
        datacenters: datacenters.to_vec(),
        ..Policy::default()
    };
    let services = grants.services.iter();
    let services = services.map(move |it| policy("service identity", Template::SERVICE, &it.service, &it.datacenters));
    let nodes = grants.nodes.iter();
    let nodes =
        nodes.map(move |it| policy("node identity", Template::NODE, &it.node, std::slice::from_ref(&it.datacenter)));
    // Templates only grant, so one that this release doesn't know can safely be skipped.
    let templates = grants
        .templates
        .iter()
        .filter_map(move |it| Some(policy(&it.template, Template::named(&it.template)?, &it.name, &it.datacenters)));
    services.chain(nodes).chain(templates)
}
