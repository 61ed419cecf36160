//! The built-in CA at work: the leader signs, and replaces the root.
//!
//! The first request for a certificate creates the CA, and one in the last tenth of a root's life replaces the
//! root. Agents renew every few days, so that needs no duty. A root that was replaced loses its key at once, and stays
//! trusted until all that it signed has expired.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use quorate_ca::agents;
use quorate_consensus::Follower;
use quorate_protocol::{Applicant, CaRequest, Consistency, Grant, Refusal, Reply};
use quorate_state::{
    AclEntry, AclOperation, BuiltInCa, Grants, NodeIdentity, Operation, Response, Root, Secret, Token,
};
use tokio::time::{Instant, sleep, timeout};
use tracing::info;

use super::{Ca, Issuing, Newcomer};
use crate::routing::LeaderWait;
use crate::routing::members::{Presence, servers};
use crate::server::{Leading, Server};

/// For how many election timeouts a new root waits for the followers.
const NEW_ROOT_TIMEOUTS: u32 = 3;
/// How often to look at the followers meanwhile.
const FOLLOWERS_POLL: Duration = Duration::from_millis(20);

/// A root is replaced when less than this fraction of its life is left.
pub(super) const LAST_PART: u32 = 10;

/// The leader, with its settings for issuing certificates.
#[derive(Clone, Copy)]
pub(super) struct Signer<'a> {
    pub(super) leader: Leading<'a>,
    pub(super) issuing: &'a Issuing,
}

impl Ca {
    /// Answers a request whose caller has the permission that it needs.
    pub(crate) async fn ask(
        &self,
        request: &CaRequest,
        from: Option<IpAddr>,
        wait: LeaderWait,
    ) -> Result<Reply, Refusal> {
        let is_for_joining = self.issuing.as_ref().is_some_and(|issuing| issuing.is_for_joining);
        Ok(match request {
            CaRequest::Enrol(applicant, application) => {
                Reply::Grant(self.enrol(applicant, application, from, wait).await?.into())
            }
            CaRequest::Bootstrap(bootstrap) => self.bootstrap(bootstrap, wait).await.map(|()| Reply::Done)?,
            CaRequest::CreateJoinToken(role, lifetime, uses) => {
                Reply::JoinToken(self.create_join_token(role, *lifetime, *uses, wait).await?.into())
            }
            CaRequest::AdmitDatacenter(application) => {
                Reply::FederationAccess(self.admit_datacenter(application, wait).await?.into())
            }
            CaRequest::ReportDatacenter(report) => {
                Reply::FederationAccess(self.take_report(report, wait).await?.into())
            }
            CaRequest::RevokeJoinToken(id) => self.revoke_join_token(*id, wait).await.map(|()| Reply::Done)?,
            CaRequest::RemoveNode(name) => self.remove_node(name, wait).await.map(|()| Reply::Done)?,
            CaRequest::Overview => Reply::Cluster(self.overview(wait).await?.into()),
            CaRequest::Rotate if is_for_joining => {
                self.replace_all_keys(wait).await?;
                Reply::Roots(self.all_roots())
            }
            // Such a certificate would belong to no node of the roster, so it could not be revoked.
            CaRequest::Sign(_) | CaRequest::Introduce(..) if is_for_joining => {
                return Err(Refusal::denied("nodes join this cluster with a join token"));
            }
            CaRequest::Roots => {
                self.role.ready(Consistency::Default, wait).await?;
                Reply::Roots(self.all_roots())
            }
            CaRequest::Rotate if self.inherited().is_some() => {
                let text =
                    "since the move from Consul, the CA of services signs for agents; rotate it with `connect ca`";
                return Err(Refusal::Conflict(text.to_owned()));
            }
            CaRequest::Rotate => {
                self.rotate(self.signer(wait).await?, self.store.published().ca().cloned()).await?;
                Reply::Roots(self.all_roots())
            }
            CaRequest::Sign(applicant) => Reply::Grant(self.sign(self.signer(wait).await?, applicant).await?.into()),
            CaRequest::Introduce(applicant, intro_token) => {
                Reply::Grant(self.introduce(self.signer(wait).await?, applicant, intro_token).await?.into())
            }
        })
    }

    /// The roots that this server trusts for client agents now.
    pub(crate) fn trusted_roots(&self) -> Vec<Root> {
        let state = self.store.published();
        let now_ms = self.local.host.wall.now_ms();
        state.ca().iter().flat_map(|ca| ca.trusted(now_ms)).cloned().collect()
    }

    pub(super) async fn signer(&self, wait: LeaderWait) -> Result<Signer<'_>, Refusal> {
        let leader = self.role.lead(wait).await?;
        let text = "the leader issues no certificates; set auto_encrypt.allow_tls or auto_config.authorization";
        let issuing = self.issuing.as_ref().ok_or_else(|| Refusal::Conflict(text.to_owned()))?;
        Ok(Signer { leader, issuing })
    }

    async fn sign(&self, signer: Signer<'_>, applicant: &Applicant) -> Result<Grant, Refusal> {
        let issuing = signer.issuing;
        applicant
            .names
            .check(&issuing.domain, &addresses_of_servers(signer.leader.server))
            .map_err(|error| Refusal::Invalid(error.to_string()))?;
        if let Some(grant) = self.sign_with_service_ca(applicant).await? {
            info!(node = applicant.names.node, "issued a certificate from the CA of services");
            return Ok(grant);
        }
        let ca = self.signing_ca(signer).await?;
        self.until_followers_trust(signer, &ca).await;
        let serial = self.local.host.random.uuid();
        let valid = self.validity(issuing, issuing.lifetime);
        let node = &applicant.names.node;
        let applicant = applicant.clone();
        let sign = move || {
            let root = ca.roots.first().map_or("", |root| &root.certificate);
            agents::sign((root, &ca.key), &applicant, serial, valid)
        };
        let certificate = self.workers.run(sign).await?.map_err(not_made)?;
        info!(node, serial = %serial.simple(), "issued a certificate");
        Ok(Grant { certificate, roots: self.trusted_roots(), configuration: None, token: None, access: None })
    }

    async fn introduce(
        &self,
        signer: Signer<'_>,
        applicant: &Applicant,
        intro_token: &Secret,
    ) -> Result<Grant, Refusal> {
        let Some(introducer) = &signer.issuing.introducer else {
            return Err(Refusal::Conflict(
                "the leader accepts no intro tokens; set auto_config.authorization".to_owned(),
            ));
        };
        let node = &applicant.names.node;
        // The name becomes part of selectors and rules, where it must not be able to end a string.
        if !node.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)) {
            return Err(Refusal::denied(
                "with an intro token, a node's name may have only letters, digits, -, _ and .",
            ));
        }
        introducer.admit(node, intro_token).await?;
        let grant = self.sign(signer, applicant).await?;
        let gossip = self.gossip.as_ref().ok_or_else(Refusal::no_pool)?;
        let present = servers(gossip).iter().filter(|it| it.presence != Presence::Left).cloned().collect::<Vec<_>>();
        let newcomer = Newcomer {
            gossip_key: gossip.primary_key().map(|key| Secret { exposed: key.to_base64() }),
            members: present.iter().filter_map(|it| Some(gossip.member(&it.name)?.address().to_string())).collect(),
            token: self.agent_token_for(signer.leader, node).await?,
        };
        Ok(Grant { configuration: Some(introducer.configuration(&newcomer)), token: newcomer.token, ..grant })
    }

    /// A token with the identity of a node; `None` without ACLs. A node that comes again gets the one that it had, so
    /// an intro token can't be used to fill the state.
    async fn agent_token_for(&self, leader: Leading<'_>, node: &str) -> Result<Option<Secret>, Refusal> {
        if self.acl.config().is_none() {
            return Ok(None);
        }
        self.acl.acls_set_up().await;
        let nodes = vec![NodeIdentity { node: node.to_owned(), datacenter: self.local.datacenter().to_owned() }];
        let description = format!("Auto Config Token for Node {node:?}");
        let grants = Grants { nodes, ..Grants::default() };
        let fresh = Arc::new(Token { description, grants, is_local: true, ..self.acl.new_token() });
        let state = self.store.snapshot();
        let like = fresh.clone();
        let find = move || {
            let is_alike = |it: &Token| it.description == like.description && it.grants == like.grants;
            state.tokens().find(|token| is_alike(token) && token.expires_ns.is_none()).cloned()
        };
        if let Some(known) = self.workers.run(find).await? {
            return Ok(Some(known.secret.clone()));
        }
        crate::acl::commit(leader, AclOperation::Create(AclEntry::Token(fresh.clone()))).await?;
        Ok(Some(fresh.secret.clone()))
    }

    /// The CA, with a root that is valid now and outlives what it signs. One that was made under a fast clock is replaced.
    async fn signing_ca(&self, signer: Signer<'_>) -> Result<Arc<BuiltInCa>, Refusal> {
        let issuing = signer.issuing;
        let needed_until_ms = self.validity(issuing, issuing.root_lifetime / LAST_PART).end;
        let now_ms = self.local.host.wall.now_ms();
        let is_usable =
            |root: &Root| root.trusted_until_ms > needed_until_ms && agents::has_begun(&root.certificate, now_ms);
        let current = self.store.published().ca().cloned();
        match current {
            Some(ca) if ca.roots.first().is_some_and(is_usable) => Ok(ca),
            old => self.rotate(signer, old).await,
        }
    }

    /// Waits while the root is so new that followers would refuse what it signs. One that doesn't answer is given up on.
    async fn until_followers_trust(&self, Signer { leader, issuing }: Signer<'_>, ca: &BuiltInCa) {
        let Some(root) = ca.roots.first() else { return };
        let left = Duration::from_millis(root.trusted_until_ms.saturating_sub(self.local.host.wall.now_ms()));
        let age = issuing.root_lifetime.saturating_sub(left);
        let Some(wait_max) = (leader.server.election_timeout * NEW_ROOT_TIMEOUTS).checked_sub(age) else { return };
        let _ = timeout(wait_max, until_followers_commit(leader.server)).await;
    }

    /// Replaces the root of `old`, unless a different request is faster. Returns the CA that follows.
    async fn rotate(
        &self,
        Signer { leader, issuing }: Signer<'_>,
        old: Option<Arc<BuiltInCa>>,
    ) -> Result<Arc<BuiltInCa>, Refusal> {
        let old = old.unwrap_or_default();
        let serial = self.local.host.random.uuid();
        let valid = self.validity(issuing, issuing.root_lifetime);
        let trusted_until_ms = valid.end;
        let server_name = issuing.server_name(self.local.datacenter());
        let created = self.workers.run(move || agents::create_root(serial, valid, &server_name)).await?;
        let (certificate, key) = created.map_err(not_made)?;
        // If it is this clock that is slow, the old root is good, and must outlast the correction.
        let lead_ms = self.store.published().clock_ms().saturating_sub(self.local.host.wall.now_ms());
        let last_expiry_ms = self.validity(issuing, issuing.lifetime + issuing.leeway()).end.saturating_add(lead_ms);
        let retire = |root: &Root| Root { trusted_until_ms: root.trusted_until_ms.min(last_expiry_ms), ..root.clone() };
        let retired = old.trusted(self.local.host.wall.now_ms()).map(retire);
        let roots = std::iter::once(Root { certificate, trusted_until_ms }).chain(retired).collect();
        let operation = Operation::SetCa(BuiltInCa { roots, key, revision: old.revision + 1, cluster: None }.into());
        if let Response::Flag(true) = leader.commit(&operation).await? {
            info!(serial = %serial.simple(), "new CA root is active");
        }
        Ok(self.store.published().ca().cloned().unwrap_or_default())
    }

    fn validity(&self, issuing: &Issuing, lifetime: Duration) -> agents::Validity {
        issuing.validity(self.local.host.wall.now_ms(), lifetime)
    }
}

pub(super) fn not_made(error: quorate_ca::Error) -> Refusal {
    Refusal::Failed(format!("the certificate can't be made: {error}"))
}

/// Waits until all followers know that what is in the log now is committed, and have had a moment to apply it.
async fn until_followers_commit(server: &Server) {
    let until_all = async |is_so: &(dyn Fn(&Follower) -> bool + Sync)| {
        while !server.consensus.followers().values().all(is_so) {
            sleep(FOLLOWERS_POLL).await;
        }
    };
    let last_index = server.consensus.progress().last_log.map(|last| last.index);
    until_all(&|follower| follower.matched.map(|last| last.index) >= last_index).await;
    // Only a later request tells them of the commit.
    let stored = Some(Instant::now());
    until_all(&|follower| follower.last_contact > stored).await;
    sleep(FOLLOWERS_POLL).await;
}

pub(super) fn addresses_of_servers(server: &Server) -> Vec<IpAddr> {
    let servers = server.status().servers.into_iter();
    servers.filter_map(|server| Some(server.address.parse::<SocketAddr>().ok()?.ip())).collect()
}
