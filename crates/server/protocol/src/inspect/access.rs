//! Finds the rules behind a decision, and puts it into words. The decision itself is the authorizer's.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_acl::Match;
use quorate_state::{Grants, Policy, State};
use uuid::Uuid;

use crate::permissions::{Access, Resource, applies_in, rules_of_identities};

/// The most rules in an explanation. Those with the lowest precedence are left out.
const RULES_MAX: usize = 256;

/// Asks whether a token may do something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessQuery {
    /// The token; `None` for the caller's own.
    pub subject: Option<Subject>,
    /// What it wants to use.
    pub resource: Resource,
    /// How.
    pub access: Access,
    /// The name, if the resource has names.
    pub name: Box<[u8]>,
}

/// Somebody else's token. The request carries it, because a secondary datacenter may have no copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    pub accessor: Uuid,
    /// Its policies, roles and identities.
    pub grants: Grants,
    /// When it expires, in milliseconds since the Unix epoch.
    pub expires_ms: Option<u64>,
}

/// A decision with its reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    pub is_allowed: bool,
    /// For people.
    pub reason: String,
    /// The rules about the name, by precedence.
    pub rules: Vec<MatchedRule>,
}

/// A rule, and how the token has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MatchedRule {
    /// As in a policy.
    pub rule: String,
    /// The name of its policy, or a description of its identity.
    pub policy: String,
    /// `None` for an identity.
    pub policy_id: Option<Uuid>,
    /// Empty if the token has the policy itself.
    pub role: String,
    /// Whether no other rule has precedence.
    pub decides: bool,
}

struct Candidate<'a> {
    rule: Arc<Match>,
    policy: Arc<Policy>,
    role: &'a str,
}

impl AccessQuery {
    /// Explains what was decided about a token with these grants. This parses all its policies.
    pub fn explain(&self, is_allowed: bool, grants: &Grants, state: &State, datacenter: &str) -> Explanation {
        if self.resource == Resource::Intention && *self.name == *b"*" {
            let needed = if self.access == Access::Read { "at least one service" } else { "every service" };
            let reason = format!("Intentions for * need this access to the intentions of {needed}.");
            return Explanation { is_allowed, reason, rules: Vec::new() };
        }
        let (mut here, elsewhere): (Vec<_>, Vec<_>) =
            self.candidates(grants, state).into_iter().partition(|it| applies_in(&it.policy, datacenter));
        here.sort_by_key(|it| Reverse(it.rule.precedence()));
        let mut reason = self.reason(is_allowed, &here);
        if let Some(Candidate { policy, .. }) = elsewhere.first() {
            reason += &format!(" A matching rule of {} does not apply in datacenter {datacenter}.", label(policy));
        }
        let rules = here.iter().take(RULES_MAX).map(|Candidate { rule, policy, role }| MatchedRule {
            rule: rule.to_string(),
            policy: label(policy).to_owned(),
            policy_id: Some(policy.id).filter(|id| !id.is_nil()),
            role: (*role).to_owned(),
            decides: rule.precedence() == here[0].rule.precedence(),
        });
        Explanation { is_allowed, reason, rules: rules.collect() }
    }

    fn candidates<'a>(&self, grants: &'a Grants, state: &'a State) -> Vec<Candidate<'a>> {
        let roles = grants.roles.iter().filter_map(|link| state.role(link.id)).map(|role| (&*role.name, &role.grants));
        // Many roles may share a long policy.
        let mut by_text = BTreeMap::new();
        let mut candidates = Vec::new();
        for (role, grants) in std::iter::once(("", grants)).chain(roles) {
            let linked = grants.policies.iter().filter_map(|link| state.policy(link.id).cloned());
            for policy in linked.chain(rules_of_identities(grants).map(Arc::new)) {
                let rules = by_text.entry(policy.rules.clone()).or_insert_with(|| self.matching(&policy));
                candidates.extend(rules.iter().map(|it| Candidate { rule: it.clone(), policy: policy.clone(), role }));
            }
        }
        candidates
    }

    /// If a policy can't be read and applies here, the token was refused already.
    fn matching(&self, policy: &Policy) -> Vec<Arc<Match>> {
        let Ok(parsed) = quorate_acl::parse(&policy.rules) else { return Vec::new() };
        let limits = parsed.rules.limiting(self.resource, self.access, &self.name);
        parsed.rules.matching(self.resource, self.access, &self.name).into_iter().chain(limits).map(Arc::new).collect()
    }

    fn reason(&self, is_allowed: bool, by_precedence: &[Candidate<'_>]) -> String {
        let Some(Candidate { rule: first, .. }) = by_precedence.first() else {
            return match (is_allowed, self.resource) {
                (true, _) => "No rule matches, and the default policy is allow.",
                (false, Resource::Acl) => "No rule matches, and access to ACLs always needs one.",
                (false, _) => "No rule matches, and the default policy is deny.",
            }
            .to_owned();
        };
        let rule = match (self.resource.has_names(), first.is_exact()) {
            (false, _) => format!("The rule {first}"),
            (true, true) => "The rule for exactly this name".to_owned(),
            (true, false) => "The rule with the longest matching prefix".to_owned(),
        };
        let mut rivals = by_precedence.iter().filter(|it| it.rule.specificity() == first.specificity());
        let order = match rivals.any(|it| it.rule.precedence() != first.precedence()) {
            true => " Among equally specific rules, deny comes first, then write, list and read.",
            false => "",
        };
        let inherited = match (self.resource, first.resource()) {
            (Resource::Intention, Resource::Service) => " A rule without intentions allows at most reading them.",
            _ => "",
        };
        format!("{rule} {} it.{order}{inherited}", if is_allowed { "allows" } else { "does not allow" })
    }
}

fn label(policy: &Policy) -> &str {
    if policy.id.is_nil() { policy.description.trim_start_matches("synthetic policy for ") } else { &policy.name }
}
