//! How the first server makes a cluster: a new one, a further datacenter, or one that secures the cluster that it is in.
//!
//! It makes the keys before its node starts, and saves them. They enter the log when the node runs.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use quorate_ca::{Certificate, InitSecret, Invitation};
use quorate_gossip::keyring::Key;
use quorate_protocol::{
    CaRequest, Caller, ClusterAccess, ClusterBootstrap, DatacenterApplication, Grant, Refusal, Reply, calls,
};
use quorate_state::{
    BuiltInCa, ClusterKeys, FederationAccess, JoinRole, JoinToken, JoinedNode, Root, Rotation, Secret,
};
use tokio::time::sleep;
use tracing::{info, warn};

use super::joining::{POLL_INTERVAL, lead_if_open};
use super::{BACKOFF, Enrolment, EnrolmentError, Entry, Failure, Init, Joiner, Membership, Renewal};
use crate::certificates::agent_ca::rotation;
use crate::certificates::identities::Identities;
use crate::certificates::requester::Requester;

impl Enrolment {
    /// Makes the cluster's keys, and has the primary admit them if there is one.
    pub(super) async fn prepare_bootstrap(&self, joiner: &Joiner, init: &Init) -> Result<Renewal, Failure> {
        let not_made = |error| format!("the cluster's CA can't be made: {error}");
        let secret = init.secret.clone().map_or_else(InitSecret::generate, Ok).map_err(not_made)?;
        let ca = rotation::first(&self.host, joiner.issuing(), secret.ca_key.clone()).map_err(not_made)?;
        let ClusterKeys { chain, gossip, .. } = ca.cluster.unwrap_or_default();
        let federation = match &init.primary {
            Some((invitation, servers)) => Some(self.join_primary(invitation, servers, &secret, &chain).await?),
            None => None,
        };
        let access = ClusterAccess {
            chain,
            gossip_keys: self.gossip_keys_in_use().into_iter().chain(gossip).collect(),
            ca_key: Some(ca.key),
            is_open: self.in_use.is_some(),
            federation,
            ..ClusterAccess::default()
        };
        let grant = Grant { roots: ca.roots, ..joiner.membership().regrant(String::new()) };
        let mut membership = joiner.membership().with(&grant, &access);
        membership.init_secret = Some(secret.text().exposed.clone());
        self.remember(joiner, membership).await?;
        self.resume(joiner).await
    }

    /// What the members of a cluster that is in use encrypt with. An empty text stands for plaintext.
    fn gossip_keys_in_use(&self) -> Vec<Secret> {
        match self.in_use.as_ref().map(|cluster| cluster.gossip_keys.keys()) {
            None => Vec::new(),
            Some([]) => vec![Secret::default()],
            Some(keys) => keys.iter().map(Key::to_base64).map(|exposed| Secret { exposed }).collect(),
        }
    }

    /// Asks the primary's servers until they admit this datacenter, or deny that for good.
    async fn join_primary(
        &self,
        invitation: &Invitation,
        servers: &[String],
        secret: &InitSecret,
        chain: &[String],
    ) -> Result<Arc<FederationAccess>, Failure> {
        let request = CaRequest::AdmitDatacenter(Box::new(DatacenterApplication {
            name: self.datacenter.clone(),
            root: chain.concat(),
            join_token: invitation.secret.clone(),
            management_token: secret.management_token(),
        }));
        let mut backoff = BACKOFF;
        loop {
            for address in self.each_server(servers).await {
                let asking = async {
                    self.trust_primary(&address, invitation).await?;
                    self.join_at(&self.tls, &address, &request, &AtomicBool::default()).await
                };
                match asking.await {
                    Ok(Ok(Reply::FederationAccess(access))) => return Ok(access.into()),
                    Ok(Ok(_)) => return Err(Refusal::wrong_reply().to_string().into()),
                    Ok(Err(denial)) => return Err(denial),
                    Err(problem) => warn!(%problem, "the primary has not admitted this datacenter yet"),
                }
            }
            self.pause(&mut backoff).await;
        }
    }

    /// On the first server, puts the cluster into the log. Returns its first secrets, unless that was done before.
    ///
    /// The secrets stay on disk until [`Self::finish_bootstrap`] is called, so a crash doesn't lose them.
    pub async fn bootstrap(&self, identities: &Identities) -> Result<Option<InitSecret>, EnrolmentError> {
        let Some(joiner) = self.joiner() else { return Ok(None) };
        let membership = joiner.membership();
        let Some(secret) = &membership.init_secret else { return Ok(None) };
        let secret = secret.parse::<InitSecret>().map_err(|error| error.to_string())?;
        // A server that was interrupted goes on even without -init. It then admits nobody until there is a new token.
        let without_tokens = Init { secret: None, servers: 1, token_lifetime: Duration::ZERO, primary: None };
        let init = if let Some(Entry::Init(init)) = joiner.entry() { init } else { &without_tokens };
        let node = &identities.node;
        self.use_keys(node).await;
        if let Err(denial) = self.commit_bootstrap(node, self.bootstrap_request(joiner, init, &secret)).await {
            // Without the keys, the server starts as it did before.
            let forgotten = Membership::new(membership.credential.as_str().into());
            self.remember(joiner, forgotten).await.map_err(|failure| failure.to_string())?;
            return Err(format!("the cluster can't be made: {denial}").into());
        }
        node.acl.enforce();
        self.remember_server_tokens(node).await;
        // A further datacenter copies that from the primary.
        while node.store.published().token_by_secret(&secret.management_token().digest()).is_none()
            && membership.federation.is_some()
        {
            sleep(POLL_INTERVAL).await;
        }
        info!("made a new cluster");
        Ok(Some(secret))
    }

    /// Fails only with a denial.
    async fn commit_bootstrap(&self, node: &Requester, bootstrap: ClusterBootstrap) -> Result<(), Refusal> {
        let mut backoff = BACKOFF;
        loop {
            if self.in_use.is_some() {
                lead_if_open(node).await;
            }
            match node.call(calls::bootstrap_cluster(bootstrap.clone().into()).by(Caller::itself())).await {
                Err(refusal) if !matches!(refusal, Refusal::Denied(_)) => {
                    warn!(%refusal, "the cluster is not made yet")
                }
                decided => return decided,
            }
            self.pause(&mut backoff).await;
        }
    }

    /// Forgets the init secret, after what follows from it has been handed out.
    pub async fn finish_bootstrap(&self) -> Result<(), EnrolmentError> {
        let Some(joiner) = self.joiner() else { return Ok(()) };
        let mut membership = joiner.membership();
        membership.init_secret = None;
        self.remember(joiner, membership).await.map_err(|failure| failure.to_string().into())
    }

    /// How many servers the first join token for servers admits.
    pub fn other_servers(&self, init: &Init) -> u32 {
        let in_use = self.in_use.as_ref().map_or(0, |cluster| cluster.servers.len());
        init.servers.saturating_sub(1).max(in_use as u32)
    }

    fn bootstrap_request(&self, joiner: &Joiner, init: &Init, secret: &InitSecret) -> ClusterBootstrap {
        let membership = joiner.membership();
        let now_ms = self.host.wall.now_ms();
        let root = |certificate: &String| {
            let end_ms = Certificate::read(certificate).map_or(0, |root| root.valid_ms.end);
            Root { certificate: certificate.clone(), trusted_until_ms: end_ms }
        };
        let keys = ClusterKeys {
            chain: membership.chain,
            gossip: membership.gossip_keys.iter().map(|key| key.as_str().into()).collect(),
            rotation: if membership.is_open { Rotation::Open } else { Rotation::Complete },
            removals: 0,
        };
        let roots = membership.roots.iter().map(root).collect();
        let token = |is_for_servers: bool| JoinToken {
            id: secret.invitation(is_for_servers).id(),
            role: JoinRole::of_node(is_for_servers),
            expires_ms: now_ms + init.token_lifetime.as_millis() as u64,
            uses_left: is_for_servers.then(|| self.other_servers(init)),
        };
        let name = self.names.node.clone();
        ClusterBootstrap {
            ca: BuiltInCa { roots, key: secret.ca_key.clone(), revision: 0, cluster: Some(keys) },
            node: JoinedNode { id: joiner.id(), name, is_server: true, joined_ms: now_ms, token: None },
            tokens: [true, false].map(token).into(),
            management_token: secret.management_token(),
            federation: membership.federation,
            admits_anonymous: self.admits_anonymous(),
        }
    }

    /// Whether this server has yet to secure a cluster that was in use without ACLs.
    pub fn admits_anonymous(&self) -> bool {
        self.joiner().is_some_and(|joiner| joiner.membership().is_bootstrapping())
            && self.in_use.as_ref().is_some_and(|cluster| !cluster.has_acls)
    }
}
