//! How a node makes a cluster, joins one with a token, and keeps up with its keys.
//!
//! A node that has joined proves who it is with a credential that never expires, and recognises the servers by any root
//! that it has known. So it comes back by itself after any time off. Servers have the CA's key and sign for themselves
//! if they must, so they come back even if all of them were off.

use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use quorate_base::Host;
use quorate_base::panics::OrAbort as _;
use quorate_ca::{InitSecret, Invitation, agents, cluster};
use quorate_peer::OwnCertificate;
use quorate_protocol::{Applicant, Application, Caller, ClusterAccess, Founding, Grant, calls};
use quorate_state::{BuiltInCa, ClusterKeys, JoinToken, JoinedNode, Root, Secret};
use quorate_tls::Roots;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};
use uuid::Uuid;

use super::membership::Membership;
use super::{Credential, Enrolment, Failure, PAUSE_MIN, Renewal, files};
use crate::certificates::agent_ca::Issuing;
use crate::certificates::agent_ca::rotation::{self, REVISION_TAG};
use crate::certificates::identities::Identities;
use crate::certificates::requester::Requester;
use crate::local::Keyholder;
use crate::membership::pool::join_once;
use crate::routing::members::{Presence, claimants};

/// How often a node looks for a new revision of the keys, and a server for removed nodes.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A node that has seen no other server for this long may have missed a gossip key.
const ALONE_TIMEOUT: Duration = Duration::from_secs(2);

/// How a node gets into its cluster the first time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// It has a join token.
    Join(Invitation),
    /// It is the first server, unless it finds the cluster at its addresses already.
    Init(Init),
}

/// What the first server makes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Init {
    /// What the first secrets follow from; `None` for random ones.
    pub secret: Option<InitSecret>,
    /// How many servers there are to be. The first join token for servers admits the others.
    pub servers: u32,
    /// How long the first join tokens last.
    pub token_lifetime: Duration,
}

/// A node's way into a cluster that is joined with tokens.
pub struct Joiner {
    is_server: bool,
    /// Where it will listen, if it is a server.
    pub(super) server_port: SocketAddr,
    entry: Option<Entry>,
    /// The names and lifetimes, for what a server signs itself.
    issuing: Issuing,
    /// As it is in the file.
    membership: Mutex<Membership>,
}

impl Joiner {
    /// Without an `entry`, the node must have joined before.
    pub fn new(is_server: bool, server_port: SocketAddr, entry: Option<Entry>, issuing: Issuing) -> Self {
        Self { is_server, server_port, entry, issuing, membership: Mutex::default() }
    }

    /// What the node has from its cluster. Call this after [`Enrolment::begin`].
    pub fn membership(&self) -> Membership {
        self.membership.lock().or_abort().clone()
    }

    /// How the servers issue certificates.
    pub fn issuing(&self) -> &Issuing {
        &self.issuing
    }

    /// How the node gets in, if it has yet to.
    pub fn entry(&self) -> Option<&Entry> {
        self.entry.as_ref()
    }

    /// The token that a node shows while it has not joined.
    fn invitation(&self) -> Option<Invitation> {
        match self.entry.as_ref().filter(|_| !self.membership().has_joined())? {
            Entry::Join(invitation) => Some(invitation.clone()),
            Entry::Init(init) => Some(init.secret.as_ref()?.invitation(true)),
        }
    }

    pub(super) fn application(&self) -> Application {
        let join_token = self.invitation().map(|invitation| invitation.secret);
        let Membership { credential, revision, .. } = self.membership();
        Application { credential: credential.as_str().into(), is_server: self.is_server, join_token, revision }
    }

    fn sign_for_server(&self, host: &Host, mut applicant: Applicant, id: Uuid) -> Result<String, String> {
        let membership = self.membership();
        let (Some(root), Some(key)) = (membership.roots.first(), membership.ca_key.as_deref()) else {
            return Err("this node doesn't have the CA's key".into());
        };
        applicant.names.dns_names.push(self.issuing.server_name(&membership.datacenter));
        let valid = self.issuing.validity(host.wall.now_ms(), self.issuing.lifetime);
        let signed = cluster::sign((root, &key.into()), &applicant, id, host.random.uuid(), valid);
        signed.map_err(|error| format!("the certificate can't be made: {error}"))
    }
}

impl Keyholder for Joiner {
    fn pass_keys_on(&self, host: &Host, applicant: &Applicant, application: &Application) -> Option<Grant> {
        let membership = self.membership();
        let access = membership.access();
        let id = application.credential.digest().id();
        if application.revision >= access.revision || !access.server_ids.contains(&id) {
            return None;
        }
        let certificate = self.sign_for_server(host, applicant.clone(), id).ok()?;
        Some(Grant { token: None, access: Some(access), ..membership.regrant(certificate) })
    }
}

impl Enrolment {
    /// The node's way in, if its cluster is joined with tokens.
    pub fn joiner(&self) -> Option<&Joiner> {
        if let Credential::Joining(joiner) = &self.credential { Some(joiner) } else { None }
    }

    /// Joins or makes the cluster, or goes on with what was kept. Then the node has a certificate and the gossip keys.
    pub(super) async fn begin_joining(&self, joiner: &Joiner) -> Result<Renewal, Failure> {
        let kept = Membership::load(&*self.host.disk, &self.files).map_err(|error| error.to_string())?;
        let mut membership = kept.unwrap_or_else(|| Membership::new(self.new_credential()));
        if membership.has_joined() {
            *joiner.membership.lock().or_abort() = membership;
            return self.resume(joiner).await;
        }
        membership.node.clone_from(&self.names.node);
        membership.datacenter.clone_from(&self.datacenter);
        self.remember(joiner, membership).await?;
        let anybody = Caller::anonymous();
        match &joiner.entry {
            Some(Entry::Init(init)) if self.is_first(init).await => self.prepare_founding(joiner, init).await,
            Some(Entry::Init(Init { secret: None, .. })) => {
                Err("a cluster runs at the addresses to join already; join it with a join token instead of -init"
                    .into())
            }
            Some(_) if joiner.is_server => tokio::select! {
                obtained = self.obtain_first(&anybody) => obtained,
                never = self.say_it_is_new(joiner) => match never {},
            },
            Some(_) => self.obtain_first(&anybody).await,
            None => Err("this node has not joined a cluster; give it a join token".into()),
        }
    }

    fn new_credential(&self) -> Secret {
        let mut bytes = [0; 32];
        self.host.random.fill(&mut bytes);
        Secret { exposed: quorate_base::hex(&bytes) }
    }

    async fn remember(&self, joiner: &Joiner, membership: Membership) -> Result<(), Failure> {
        let disk = self.host.disk.clone();
        let files = self.files.clone();
        let saved = self.host.offload(move || membership.save(&*disk, &files).map(|()| membership)).await;
        let saved = saved.ok_or("this agent is stopping")?;
        *joiner.membership.lock().or_abort() = saved.map_err(|error| format!("{}: {error}", self.files.0.display()))?;
        Ok(())
    }

    /// Saves the cluster's keys that have come with a certificate.
    pub(super) async fn remember_grant(&self, grant: &Grant) -> Result<(), Failure> {
        let Some((joiner, access)) = self.joiner().zip(grant.access.as_ref()) else { return Ok(()) };
        self.remember(joiner, joiner.membership().with(grant, access)).await
    }

    /// A client agent starts with an expired certificate, since it has checks to run while the servers are away.
    async fn resume(&self, joiner: &Joiner) -> Result<Renewal, Failure> {
        let Membership { node, datacenter, .. } = joiner.membership();
        if !node.eq_ignore_ascii_case(&self.names.node) || datacenter != self.datacenter {
            return Err(format!(
                "this data directory is that of {node}; start it with -node={node} -datacenter={datacenter}"
            )
            .into());
        }
        if joiner.membership().ca_key.is_some() != joiner.is_server {
            let (role, remedy) = if joiner.is_server { ("client agent", "without") } else { ("server", "with") };
            return Err(format!("this node has joined as a {role}; start it {remedy} -server").into());
        }
        if joiner.is_server {
            // Until a leader answers, the others must be able to tell that this is a server.
            self.obtain(async |applicant| self.sign_itself(joiner, applicant)).await?;
            return Ok(Renewal(0));
        }
        let kept = files::read(&*self.host.disk, &self.files.certificate()).map_err(|error| error.to_string())?;
        if kept.is_some_and(|own| self.present(&own).is_ok()) {
            return Ok(Renewal(0));
        }
        self.trust(joiner, None, roots(&joiner.membership().roots))?;
        self.obtain_first(&Caller::anonymous()).await
    }

    /// Makes the cluster's keys. They enter the log when this server has one.
    async fn prepare_founding(&self, joiner: &Joiner, init: &Init) -> Result<Renewal, Failure> {
        let not_made = |error| format!("the cluster's CA can't be made: {error}");
        let secret = init.secret.clone().map_or_else(InitSecret::generate, Ok).map_err(not_made)?;
        let ca = rotation::first(&self.host, &joiner.issuing, secret.ca_key.clone()).map_err(not_made)?;
        let ClusterKeys { chain, gossip: gossip_keys, .. } = ca.cluster.unwrap_or_default();
        let access = ClusterAccess { chain, gossip_keys, ca_key: Some(ca.key), ..ClusterAccess::default() };
        let grant = Grant { roots: ca.roots, ..joiner.membership().regrant(String::new()) };
        let mut membership = joiner.membership().with(&grant, &access);
        membership.founding = Some(secret.text().exposed.clone());
        self.remember(joiner, membership).await?;
        self.resume(joiner).await
    }

    /// On the first server, puts the cluster into the log. Returns its first secrets, unless that was done before.
    ///
    /// The secrets stay on disk until [`Self::founded`] is called, so a crash doesn't lose them.
    pub async fn found(&self, identities: &Identities) -> Result<Option<InitSecret>, String> {
        let Some(joiner) = self.joiner() else { return Ok(None) };
        let membership = joiner.membership();
        let Some(secret) = &membership.founding else { return Ok(None) };
        let secret = secret.parse::<InitSecret>().map_err(|error| error.to_string())?;
        let Some(Entry::Init(init)) = &joiner.entry else {
            return Err("this server was interrupted while it made its cluster; start it with -init again".to_owned());
        };
        let founding = Box::new(self.founding(joiner, init, &secret));
        let mut pause = PAUSE_MIN;
        while let Err(refusal) = identities.node.call(calls::found_cluster(founding.clone()).by(Caller::itself())).await
        {
            warn!(%refusal, "the cluster is not made yet");
            self.pause(&mut pause).await;
        }
        info!("made a new cluster");
        Ok(Some(secret))
    }

    /// Forgets the init secret, after what follows from it has been handed out.
    pub async fn founded(&self) -> Result<(), String> {
        let Some(joiner) = self.joiner() else { return Ok(()) };
        let mut membership = joiner.membership();
        membership.founding = None;
        self.remember(joiner, membership).await.map_err(|failure| failure.to_string())
    }

    fn founding(&self, joiner: &Joiner, init: &Init, secret: &InitSecret) -> Founding {
        let membership = joiner.membership();
        let now_ms = self.host.wall.now_ms();
        let root = |certificate: &String| {
            let end_ms = quorate_ca::Certificate::read(certificate).map_or(0, |root| root.valid_ms.end);
            Root { certificate: certificate.clone(), trusted_until_ms: end_ms }
        };
        let gossip = membership.gossip_keys.iter().map(|key| key.as_str().into()).collect();
        let ca = BuiltInCa {
            roots: membership.roots.iter().map(root).collect(),
            key: secret.ca_key.clone(),
            revision: 0,
            cluster: Some(ClusterKeys { chain: membership.chain, gossip, ..ClusterKeys::default() }),
        };
        let token = |is_for_servers: bool| JoinToken {
            id: secret.invitation(is_for_servers).id(),
            is_for_servers,
            expires_ms: now_ms + init.token_lifetime.as_millis() as u64,
            uses_left: is_for_servers.then(|| init.servers.saturating_sub(1)),
        };
        let id = joiner.application().credential.digest().id();
        Founding {
            ca,
            node: JoinedNode { id, name: self.names.node.clone(), is_server: true, joined_ms: now_ms, token: None },
            tokens: [true, false].map(token).into(),
            management_token: secret.management_token(),
        }
    }

    /// A certificate for a server from its own copy of the CA's key.
    pub(super) fn sign_itself(&self, joiner: &Joiner, applicant: Applicant) -> Result<Grant, Failure> {
        let id = joiner.application().credential.digest().id();
        Ok(joiner.membership().regrant(joiner.sign_for_server(&self.host, applicant, id)?))
    }

    /// Before a node shows its join token at an address, trusts the CA there if the token pins it.
    pub(super) async fn trust_pinned(&self, address: &str) -> Result<(), String> {
        let Some((joiner, invitation)) = self.joiner().and_then(|it| Some((it, it.invitation()?))) else {
            return Ok(());
        };
        let chain = quorate_peer::certificates_at(&self.host, &self.tls, address).await.map_err(|it| it.to_string())?;
        let pinned = Roots::from_iter(chain.into_iter().filter(|certificate| invitation.pins(certificate)));
        if pinned.is_empty() {
            return Err(format!("{address} is not a server of the cluster that the join token is for"));
        }
        self.trust(joiner, None, pinned)
    }

    /// Presents a certificate, and trusts the roots that were saved.
    pub(super) fn manage(&self, joiner: &Joiner, own: OwnCertificate) -> Result<(), String> {
        self.trust(joiner, Some(own), roots(&joiner.membership().roots))
    }

    fn trust(&self, joiner: &Joiner, own: Option<OwnCertificate>, roots: Roots) -> Result<(), String> {
        self.tls.manage(own, roots, joiner.issuing.server_name(&self.datacenter)).map_err(|error| error.to_string())
    }

    /// Has the node's pools use the keys that were saved. If it has lost the others, it joins them again.
    pub(super) async fn use_keys(&self, node: &Requester) {
        let Some((joiner, gossip)) = self.joiner().zip(node.gossip.as_ref()) else { return };
        let membership = joiner.membership();
        if let Some(use_keys) = node.local.use_keys.get() {
            use_keys(membership.revision, &membership.keyring());
        }
        if is_alone(node, &membership) {
            join_once(&self.host, gossip, &membership.members).await;
        }
    }

    /// Waits until the cluster has newer keys than this node, or may have.
    pub(super) async fn outdated(&self, node: &Requester) {
        let Some((joiner, gossip)) = self.joiner().zip(node.gossip.as_ref()) else {
            return std::future::pending().await;
        };
        let membership = joiner.membership();
        let mut changes = gossip.changes();
        changes.mark_changed();
        let mut alone_since = None;
        loop {
            let mut newest = node.store.published().ca().map_or(0, |ca| ca.revision);
            // Looking at a large pool takes time, so it is done only after a change.
            if changes.has_changed().unwrap_or(false) {
                changes.mark_unchanged();
                let live = claimants(gossip).filter(|server| server.presence == Presence::Alive);
                newest = live.filter_map(|server| server.tags.get(REVISION_TAG)?.parse().ok()).fold(newest, u64::max);
                alone_since = is_alone(node, &membership).then(|| alone_since.unwrap_or_else(Instant::now));
            }
            if newest > membership.revision || alone_since.is_some_and(|since| since.elapsed() > ALONE_TIMEOUT) {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// On a server, shuts out the nodes that were removed. It never ends.
    pub(super) async fn follow_removals(&self, node: &Requester) {
        if !self.joiner().is_some_and(|joiner| joiner.is_server) {
            return std::future::pending().await;
        }
        let mut seen = 0;
        loop {
            if let Some(roster) = node.store.published().roster().filter(|roster| roster.removals != seen).cloned() {
                seen = roster.removals;
                self.tls
                    .revoke(Box::new(move |it| cluster::node_of(it).is_some_and(|id| roster.revoked.contains(&id))));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Whether there are other servers, and gossip shows none of them alive.
fn is_alone(node: &Requester, membership: &Membership) -> bool {
    let Some(gossip) = &node.gossip else { return false };
    let own = gossip.address().to_string();
    membership.members.iter().any(|member| *member != own)
        && !claimants(gossip).any(|server| server.presence == Presence::Alive && *server.name != **gossip.name())
}

fn roots(pems: &[String]) -> Roots {
    pems.iter().filter_map(|root| agents::decode(root)).collect()
}
