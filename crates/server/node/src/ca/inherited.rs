//! Consul signs for client agents with the CA of services. Servers that take over from Consul get that CA with its
//! snapshot, and use it in the same way. So an agent's certificate is valid at both kinds of servers.

use std::sync::Arc;

use quorate_ca::{Signer, SigningRequest};
use quorate_protocol::{Applicant, Grant, Refusal};
use quorate_state::{Root, ServiceCa, ServiceRoot};

use super::{Ca, x509};

impl Ca {
    pub(super) fn inherited(&self) -> Option<Arc<ServiceCa>> {
        self.store.published().service_ca().filter(|_| self.store.is_migrating()).cloned()
    }

    /// The roots of that CA, with the active one first.
    pub(crate) fn inherited_roots(&self) -> Vec<Root> {
        self.inherited().map(|ca| roots(&ca)).unwrap_or_default()
    }

    /// Signs for names that were checked. `None` if there is no such CA, or it can't sign: its key may be in Vault.
    pub(super) async fn sign_as_consul(&self, applicant: &Applicant) -> Result<Option<Grant>, Refusal> {
        let (Some(ca), Some(key)) = (self.inherited(), x509::key_info(&applicant.public_key)) else { return Ok(None) };
        let (names, now_ms) = (&applicant.names, self.local.host.wall.now_ms());
        let mut request = SigningRequest::of_agent(&ca.cluster_id, self.local.datacenter(), &names.node);
        names.all_dns_names().iter().for_each(|name| request.add_dns_name(name));
        names.all_ip_addresses().into_iter().for_each(|address| request.add_address(address));
        let sign = move || {
            let certificate = Signer::of(&ca, now_ms).and_then(|signer| signer.sign_request(&request, &key)).ok()?;
            Some(Grant { certificate, roots: roots(&ca), configuration: None, token: None })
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
