//! The built-in certificate authority at work: the leader signs, and replaces the root.
//!
//! The first request for a certificate creates the authority, and one in the last tenth of a root's life replaces the
//! root. Agents renew every few days, so that needs no duty. A root that was replaced loses its key at once, and stays
//! trusted until all that it signed has expired.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use quorate_state::{
    AclEntry, AclOperation, Authority, Grants, NodeIdentity, Operation, Response, Root, Secret, Token,
};
use tracing::info;

use crate::certificates::{Applicant, AuthorityRequest, Grant, Issuing, Newcomer, x509};
use crate::error::Refusal;
use crate::freshness::Consistency;
use crate::handle::Handle;
use crate::members::{Presence, servers};
use crate::request::Reply;

/// A root is replaced when less than this fraction of its life is left.
const LAST_PART: u32 = 10;

impl Handle {
    /// Answers a request whose caller has the right that it needs.
    pub(crate) async fn ask_authority(&self, request: &AuthorityRequest) -> Result<Reply, Refusal> {
        Ok(match request {
            AuthorityRequest::Roots => {
                self.ready(Consistency::Default).await?;
                Reply::Roots(self.trusted_roots())
            }
            AuthorityRequest::Rotate => {
                self.rotate(self.issuing_as_leader().await?, self.published().authority().cloned()).await?;
                Reply::Roots(self.trusted_roots())
            }
            AuthorityRequest::Sign(applicant) => {
                Reply::Grant(self.sign(self.issuing_as_leader().await?, applicant).await?.into())
            }
            AuthorityRequest::Introduce(applicant, intro_token) => {
                Reply::Grant(self.introduce(self.issuing_as_leader().await?, applicant, intro_token).await?.into())
            }
        })
    }

    /// The roots that this server trusts for client agents now.
    pub(crate) fn trusted_roots(&self) -> Vec<Root> {
        let (state, now_ms) = (self.published(), self.host().wall.now_ms());
        state.authority().iter().flat_map(|authority| authority.trusted(now_ms)).cloned().collect()
    }

    async fn issuing_as_leader(&self) -> Result<&Issuing, Refusal> {
        self.lead_now().await?;
        let text = "the leader issues no certificates; set auto_encrypt.allow_tls or auto_config.authorization";
        self.issuing().ok_or_else(|| Refusal::Other(text.to_owned()))
    }

    async fn sign(&self, issuing: &Issuing, applicant: &Applicant) -> Result<Grant, Refusal> {
        applicant.names.check(&issuing.domain, &self.addresses_of_servers()).map_err(Refusal::Other)?;
        let authority = self.signing_authority(issuing).await?;
        let (serial, valid) = (self.host().random.uuid(), self.validity(issuing, issuing.lifetime));
        let (node, applicant) = (&applicant.names.node, applicant.clone());
        let sign = move || {
            let root = authority.roots.first().map_or("", |root| &root.certificate);
            x509::sign((root, &authority.key), &applicant, serial, valid)
        };
        let certificate = self.in_turn(sign).await?.map_err(not_made)?;
        info!(node, serial = %serial.simple(), "issued a certificate");
        Ok(Grant { certificate, roots: self.trusted_roots(), configuration: None, token: None })
    }

    async fn introduce(
        &self,
        issuing: &Issuing,
        applicant: &Applicant,
        intro_token: &Secret,
    ) -> Result<Grant, Refusal> {
        let Some(introducer) = &issuing.introducer else {
            return Err(Refusal::Other("the leader accepts no intro tokens; set auto_config.authorization".to_owned()));
        };
        let node = &applicant.names.node;
        // The name becomes part of selectors and rules, where it must not be able to end a string.
        if !node.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)) {
            return Err(Refusal::denied(
                "with an intro token, a node's name may have only letters, digits, -, _ and .",
            ));
        }
        introducer.admit(node, intro_token).await.map_err(Refusal::denied)?;
        let grant = self.sign(issuing, applicant).await?;
        let gossip = self.gossip().ok_or_else(Refusal::no_pool)?;
        let present = servers(gossip).iter().filter(|it| it.presence != Presence::Left).cloned().collect::<Vec<_>>();
        let newcomer = Newcomer {
            gossip_key: gossip.primary_key().map(|key| Secret { exposed: key.to_base64() }),
            members: present.iter().filter_map(|it| Some(gossip.member(&it.name)?.address().to_string())).collect(),
            token: self.agent_token_for(node).await?,
        };
        Ok(Grant { configuration: Some(introducer.configuration(&newcomer)), token: newcomer.token, ..grant })
    }

    /// A token with the identity of a node; `None` without ACLs. A node that comes again gets the one that it had, so
    /// an intro token can't be used to fill the state.
    async fn agent_token_for(&self, node: &str) -> Result<Option<Secret>, Refusal> {
        if self.acl().is_none() {
            return Ok(None);
        }
        self.acls_set_up().await;
        let nodes = vec![NodeIdentity { node: node.to_owned(), datacenter: self.datacenter().to_owned() }];
        let (description, grants) =
            (format!("Auto Config Token for Node {node:?}"), Grants { nodes, ..Grants::default() });
        let fresh = Arc::new(Token { description, grants, is_local: true, ..self.new_token() });
        let (state, like) = (self.snapshot(), fresh.clone());
        let find = move || {
            let is_alike = |it: &Token| it.description == like.description && it.grants == like.grants;
            state.tokens().find(|token| is_alike(token) && token.expires_ns.is_none()).cloned()
        };
        if let Some(known) = self.in_turn(find).await? {
            return Ok(Some(known.secret.clone()));
        }
        self.write_acl(AclOperation::Create(AclEntry::Token(fresh.clone()))).await?;
        Ok(Some(fresh.secret.clone()))
    }

    /// The authority, with a root that outlives what it signs now.
    async fn signing_authority(&self, issuing: &Issuing) -> Result<Arc<Authority>, Refusal> {
        let needed_until_ms = self.validity(issuing, issuing.root_lifetime / LAST_PART).end;
        let lasts = |it: &Authority| it.roots.first().is_some_and(|root| root.trusted_until_ms > needed_until_ms);
        let current = self.published().authority().cloned();
        match current {
            Some(authority) if lasts(&authority) => Ok(authority),
            old => self.rotate(issuing, old).await,
        }
    }

    /// Replaces the root of `old`, unless a different request is faster. Returns the authority that follows.
    async fn rotate(&self, issuing: &Issuing, old: Option<Arc<Authority>>) -> Result<Arc<Authority>, Refusal> {
        let old = old.unwrap_or_default();
        let (serial, valid) = (self.host().random.uuid(), self.validity(issuing, issuing.root_lifetime));
        let (trusted_until_ms, server_name) = (valid.end, format!("server.{}.{}", self.datacenter(), issuing.domain));
        let created = self.in_turn(move || x509::create_root(serial, valid, &server_name)).await?;
        let (certificate, key) = created.map_err(not_made)?;
        let last_expiry_ms = self.validity(issuing, issuing.lifetime + issuing.leeway()).end;
        let retire = |root: &Root| Root { trusted_until_ms: root.trusted_until_ms.min(last_expiry_ms), ..root.clone() };
        let retired = old.trusted(self.host().wall.now_ms()).map(retire);
        let roots = std::iter::once(Root { certificate, trusted_until_ms }).chain(retired).collect();
        let operation = Operation::SetAuthority(Authority { roots, key, revision: old.revision + 1 }.into());
        match self.commit(&operation, None).await? {
            Response::Refused(refusal) => return Err(Refusal::Other(refusal.to_string())),
            Response::Flag(true) => {
                info!(serial = %serial.simple(), "a new root signs the certificates of client agents")
            }
            _ => {}
        }
        Ok(self.published().authority().cloned().unwrap_or_default())
    }

    /// From now on, even by a clock that is somewhat slow, for this long.
    fn validity(&self, issuing: &Issuing, lifetime: Duration) -> x509::Validity {
        let now_ms = self.host().wall.now_ms();
        now_ms.saturating_sub(issuing.leeway().as_millis() as u64)..now_ms + lifetime.as_millis() as u64
    }

    fn addresses_of_servers(&self) -> Vec<IpAddr> {
        let servers = self.status().servers.into_iter();
        servers.filter_map(|server| Some(server.address.parse::<SocketAddr>().ok()?.ip())).collect()
    }
}

fn not_made(error: rcgen::Error) -> Refusal {
    Refusal::Other(format!("the certificate can't be made: {error}"))
}
