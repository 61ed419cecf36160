//! Signs for client agents with the CA of services, as Consul does. A cluster that has migrated inherits that CA, and
//! goes on using it in this way. So an agent's certificate is valid at both kinds of servers.
//!
//! Agents of a different kind accept no other CA, so it signs for them in any cluster that allows them.

use std::sync::Arc;

use quorate_ca::{Signer, SigningRequest, agents};
use quorate_protocol::{Applicant, Grant, Refusal};
use quorate_state::{Root, ServiceCa, ServiceRoot};

use super::Ca;

impl Ca {
    pub(super) fn inherited(&self) -> Option<Arc<ServiceCa>> {
        self.store.published().service_ca().filter(|_| self.store.has_migration()).cloned()
    }

    fn for_other_agents(&self) -> Option<Arc<ServiceCa>> {
        let is_allowed = self.issuing.as_ref().is_some_and(|issuing| issuing.serves_other_agents);
        self.store.published().service_ca().filter(|_| is_allowed).cloned()
    }

    /// The roots of that CA if it signs for any agents, with the active one first.
    pub(crate) fn inherited_roots(&self) -> Vec<Root> {
        self.inherited().or_else(|| self.for_other_agents()).map(|ca| roots(&ca)).unwrap_or_default()
    }

    /// The roots of both CAs. The first one signs for our own agents.
    pub(crate) fn all_roots(&self) -> Vec<Root> {
        let own = self.trusted_roots();
        let inherited = self.inherited_roots();
        if self.inherited().is_some() { [inherited, own].concat() } else { [own, inherited].concat() }
    }

    /// Signs for names that were checked. `None` if the built-in CA should do so.
    pub(super) async fn sign_with_service_ca(&self, applicant: &Applicant) -> Result<Option<Grant>, Refusal> {
        match (agents::key_info(&applicant.public_key), self.inherited(), self.for_other_agents()) {
            // It may be unable to sign, because its key is in Vault.
            (Some(key), Some(ca), _) => Ok(self.sign_with(ca, applicant, key).await?.ok()),
            (None, _, Some(ca)) => {
                let signed = self.sign_with(ca, applicant, applicant.public_key.to_vec()).await?;
                signed.map(Some).map_err(|error| Refusal::Failed(error.to_string()))
            }
            _ => Ok(None),
        }
    }

    async fn sign_with(
        &self,
        ca: Arc<ServiceCa>,
        applicant: &Applicant,
        key: Vec<u8>,
    ) -> Result<Result<Grant, quorate_ca::Error>, Refusal> {
        let names = &applicant.names;
        let now_ms = self.local.host.wall.now_ms();
        let mut request = SigningRequest::of_agent(&ca.cluster_id, self.local.datacenter(), &names.node);
        names.all_dns_names().iter().for_each(|name| request.add_dns_name(name));
        names.all_ip_addresses().into_iter().for_each(|address| request.add_address(address));
        let sign = move || {
            let certificate = Signer::of(&ca, now_ms)?.sign_request(&request, &key)?;
            Ok(Grant { certificate, roots: roots(&ca), configuration: None, token: None, access: None })
        };
        self.workers.run(sign).await
    }
}

fn roots(ca: &ServiceCa) -> Vec<Root> {
    let mut roots: Vec<_> = ca.roots.iter().collect();
    roots.sort_by_key(|root| !root.is_active);
    let root = |it: &ServiceRoot| Root {
        certificate: format!("{}\n", it.certificate.trim()),
        trusted_until_ms: it.not_after_ms,
    };
    roots.into_iter().map(root).collect()
}
