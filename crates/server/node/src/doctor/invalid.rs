//! Finds the stored ACL entries that would be refused if they were written now. They come from an earlier release, an
//! archive or a primary datacenter.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::try_join_all;
use quorate_auth::{Method, NoWeb, Web, check_rule};
use quorate_base::Host;
use quorate_doctor::{EntryKind, Finding, InvalidEntry, Naming};
use quorate_protocol::{Access, AclQuery, Answer, Caller, Consistency, Permissions, Query, Resource, calls};
use quorate_state::{AclEntry, built_in_policy_name, fold};
use tokio::time::{Instant, timeout};

use super::direct::ANSWER_TIMEOUT;
use super::{DIAGNOSIS_TTL, Doctor};

impl Doctor {
    /// The findings about ACL entries, as far as this caller may see them. A client agent reads the entries with the
    /// caller's token.
    pub(super) async fn acl_findings(
        self: &Arc<Self>,
        caller: &Caller,
        permissions: Option<&Permissions>,
    ) -> Vec<Finding> {
        // Consul's servers read their entries in their own way.
        if self.role.router().uses_upstream() || self.role.is_server() && self.acl.config().is_none() {
            return Vec::new();
        }
        let may_read = permissions.is_some_and(|it| it.allows(Resource::Acl, Access::Read, ""));
        if !may_read && !self.role.is_server() {
            return Vec::new();
        }
        let doctor = self.clone();
        let caller = caller.clone();
        let look =
            async move { (doctor.find_invalid(&caller).await.unwrap_or_default(), Instant::now() + DIAGNOSIS_TTL) };
        let invalid = self.invalid_entries.get(&self.local.host, Box::pin(look)).await.unwrap_or_default();
        quorate_doctor::invalid_entries(&invalid, if may_read { Naming::Named } else { Naming::Counted })
    }

    /// `None` if the servers have no ACLs, or don't answer. Other findings report that.
    async fn find_invalid(&self, caller: &Caller) -> Option<Vec<InvalidEntry>> {
        let entries = match self.role.is_server() {
            true => self.own_entries(),
            false => timeout(ANSWER_TIMEOUT, self.entries_from_servers(caller)).await.ok()??,
        };
        let host = self.local.host.clone();
        let check = move || {
            let policies = entries.iter().filter_map(invalid_policy);
            policies.chain(invalid_logins(entries.iter(), &host)).collect()
        };
        self.local.host.offload(check).await
    }

    fn own_entries(&self) -> Vec<AclEntry> {
        let state = self.store.published();
        let policies = state.policies().cloned().map(AclEntry::Policy);
        let methods = state.auth_methods().cloned().map(AclEntry::AuthMethod);
        policies.chain(methods).chain(state.binding_rules().cloned().map(AclEntry::BindingRule)).collect()
    }

    async fn entries_from_servers(&self, caller: &Caller) -> Option<Vec<AclEntry>> {
        let read =
            |query| self.role.router().call(calls::read(Query::Acl(query), Consistency::STALE).by(caller.clone()));
        let queries = [AclQuery::Policies, AclQuery::AuthMethods, AclQuery::BindingRules(String::new())];
        let mut entries = Vec::new();
        for answered in try_join_all(queries.map(read)).await.ok()? {
            if let Answer::Acl(more) = &answered.answer.answer {
                entries.extend(more.iter().cloned());
            }
        }
        Some(entries)
    }
}

fn invalid_policy(entry: &AclEntry) -> Option<InvalidEntry> {
    match entry {
        // Nobody can change the rules of a built-in policy, whichever release of Consul wrote them.
        AclEntry::Policy(policy) if built_in_policy_name(policy.id).is_none() => {
            let problem = match quorate_acl::parse(&policy.rules) {
                Ok(parsed) => format!("at {}", parsed.flaw?),
                Err(error) => format!("its tokens are refused everything; at {error}"),
            };
            Some(InvalidEntry { kind: EntryKind::Policy, name: policy.name.clone(), problem })
        }
        _ => None,
    }
}

/// The auth methods and binding rules among these entries that can't work. Nothing is fetched.
pub(crate) fn invalid_logins<'a>(
    entries: impl Iterator<Item = &'a AclEntry> + Clone,
    host: &Host,
) -> Vec<InvalidEntry> {
    let web: Arc<dyn Web> = Arc::new(NoWeb);
    let mut invalid = Vec::new();
    let mut blank_identities = BTreeMap::new();
    for entry in entries.clone() {
        let AclEntry::AuthMethod(stored) = entry else { continue };
        match Method::new(&stored.kind, &stored.config.exposed, host, &web) {
            Ok(method) => drop(blank_identities.insert(fold(&stored.name), method.blank_identity())),
            Err(error) => {
                let name = stored.name.clone();
                invalid.push(InvalidEntry { kind: EntryKind::AuthMethod, name, problem: error.to_string() });
            }
        }
    }
    for entry in entries {
        if let AclEntry::BindingRule(rule) = entry
            && let Some(Err(problem)) = blank_identities.get(&fold(&rule.auth_method)).map(|it| check_rule(rule, it))
        {
            invalid.push(InvalidEntry {
                kind: EntryKind::BindingRule,
                name: rule.id.to_string(),
                problem: problem.to_string(),
            });
        }
    }
    invalid
}
