//! How a client agent that has joined gets back in with a join token: after its servers were rebuilt, after it has missed
//! too many rotations, or after it was removed. It keeps its data directory, and so its services.
//!
//! **Invariant:** a token that the node has used counts only while the node trusts the CA that it pins. A removed server
//! has the key of an old CA, and must not capture the nodes that still have their first token in a file.

use std::sync::atomic::AtomicBool;

use quorate_base::panics::OrAbort as _;
use quorate_ca::Invitation;
use quorate_peer::{Tls, TlsSettings};
use quorate_protocol::{Applicant, Application, CaRequest, Grant};
use quorate_state::Secret;
use rustls::pki_types::CertificateDer;
use tracing::info;

use super::joining::roots;
use super::pinned::PinnedServer;
use super::{Enrolment, EnrolmentError, Entry, Failure, Joiner, grant};

const NEEDS_TOKEN: &str = "if the servers were rebuilt or this node was removed, run the command that `quorate cluster token \
                           create` prints";

impl Enrolment {
    /// Call this after the node has failed to enrol with what it has. `problem` says why, and is part of any error.
    pub(super) async fn join_again(
        &self,
        applicant: &Applicant,
        addresses: &[String],
        problem: String,
    ) -> Result<Grant, Failure> {
        let Some(joiner) = self.joiner().filter(|joiner| !joiner.is_server) else { return Err(problem.into()) };
        let Some(token) = spare_token(joiner) else { return Err(format!("{problem}; {NEEDS_TOKEN}").into()) };
        let mut addresses = addresses.to_vec();
        for discovery in &self.discovery {
            addresses.extend(discovery.addresses().await.unwrap_or_default().iter().map(ToString::to_string));
        }
        let mut last = String::new();
        for address in self.each_server(&addresses).await {
            match self.join_again_at(joiner, token, applicant, &address).await {
                Ok(Ok(grant)) => return Ok(grant),
                Ok(Err(denial)) => return Err(format!("{problem}; with the join token: {denial}").into()),
                Err(problem) => last = problem.to_string(),
            }
        }
        Err(format!("{problem}; with the join token: {last}").into())
    }

    async fn join_again_at(
        &self,
        joiner: &Joiner,
        token: &Invitation,
        applicant: &Applicant,
        address: &str,
    ) -> Result<Result<Grant, Failure>, EnrolmentError> {
        // The node's other connections go on with the roots that it has.
        let tls = Tls::new(&self.host, TlsSettings::default())?;
        let server = PinnedServer::at(&self.host, &tls, address, token, &joiner.issuing().domain).await?;
        server.of_datacenter(&self.datacenter)?.trust(&tls)?;
        let ask = async |credential: &Secret| {
            let join_token = Some(token.secret.clone());
            let application = Application { credential: credential.clone(), join_token, ..self.application(joiner) };
            let request = CaRequest::Enrol(applicant.clone(), application);
            self.join_at(&tls, address, &request, &AtomicBool::default()).await
        };
        let mut credential = self.application(joiner).credential;
        let mut decision = ask(&credential).await?;
        if decision.is_err() && !joiner.membership().has_used(token) {
            credential = successor(&credential, token);
            decision = ask(&credential).await?;
        }
        if decision.is_ok() {
            // The file is written when the grant is.
            let mut membership = joiner.membership.lock().or_abort();
            membership.credential = credential.exposed;
            membership.joined_with = Some(token.id().to_string());
            info!("joined the cluster again with the join token");
        }
        Ok(decision.and_then(grant))
    }
}

fn spare_token(joiner: &Joiner) -> Option<&Invitation> {
    let Some(Entry::Join(token)) = joiner.entry() else { return None };
    let membership = joiner.membership();
    let trusted: Vec<CertificateDer<'static>> = roots(&membership.roots);
    (!membership.has_used(token) || trusted.iter().any(|root| token.pins(root))).then_some(token)
}

/// The credential that replaces a revoked one. It is derived, so that the node can ask again if the answer is lost.
fn successor(revoked: &Secret, token: &Invitation) -> Secret {
    let both = format!("{} {}", revoked.exposed, token.secret.exposed);
    Secret { exposed: quorate_base::hex(ring::digest::digest(&ring::digest::SHA256, both.as_bytes()).as_ref()) }
}
