//! How a node joins a cluster with a token, and keeps up with its keys.
//!
//! A node that has joined proves who it is with a credential that never expires, and recognises the servers by any root
//! that it has known. So it comes back by itself after any time off. Servers have the CA's key and sign for themselves
//! if they must, so they come back even if all of them were off.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use quorate_base::Host;
use quorate_base::panics::OrAbort as _;
use quorate_ca::{InitSecret, Invitation, agents, cluster};
use quorate_gossip::Gossip;
use quorate_gossip::keyring::Keyring;
use quorate_peer::{Managed, OwnCertificate};
use quorate_protocol::{Applicant, Application, Caller, Govern, Grant, calls};
use quorate_state::{JoinRole, Secret};
use quorate_tls::Roots;
use rustls::pki_types::CertificateDer;
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};
use uuid::Uuid;

use super::membership::{Membership, SERVERS_MAX};
use super::pinned::PinnedServer;
use super::{Credential, Enrolment, EnrolmentError, Failure, Renewal, files};
use crate::certificates::agent_ca::Issuing;
use crate::certificates::agent_ca::rotation::REVISION_TAG;
use crate::certificates::requester::Requester;
use crate::local::Keyholder;
use crate::membership::pool::join_once;
use crate::routing::members::{Member, Presence, claimants};

/// How often a node looks for a new revision of the keys, and a server for removed nodes.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A node that has seen no other server for this long may have missed a gossip key.
const ALONE_TIMEOUT: Duration = Duration::from_secs(2);

const BEGUN_ELSEWHERE: &str = "a different server has made the cluster already; use a join token instead of -init. If that \
                               server has printed none yet, it waits for a majority; start this one as before";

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
    /// For a further datacenter: its join token, and the server ports of the primary.
    pub primary: Option<(Invitation, Vec<String>)>,
}

/// A cluster that runs, and is about to be secured.
#[derive(Clone, Debug, Default)]
pub struct InUse {
    /// Its id, if this node is a server.
    pub id: Option<Uuid>,
    /// The server ports of its other servers, if this node is one.
    pub servers: Vec<String>,
    /// Its gossip keys, if it has any.
    pub gossip_keys: Keyring,
    /// Whether its programs have ACL tokens already.
    pub has_acls: bool,
}

/// A node's way into a cluster that is joined with tokens.
pub struct Joiner {
    pub(super) is_server: bool,
    /// Where it will listen, if it is a server.
    pub(super) server_port: SocketAddr,
    entry: Option<Entry>,
    /// The names and lifetimes, for what a server signs itself.
    issuing: Issuing,
    /// As it is in the file.
    pub(super) membership: Mutex<Membership>,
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

    /// The token that a node shows until a leader has admitted it.
    fn invitation(&self) -> Option<Invitation> {
        match self.entry.as_ref().filter(|_| !self.membership().is_admitted())? {
            Entry::Join(invitation) => Some(invitation.clone()),
            Entry::Init(init) => Some(init.secret.as_ref()?.invitation(true)),
        }
    }

    /// The node's id in the roster.
    pub(super) fn id(&self) -> Uuid {
        Secret::from(&*self.membership().credential).digest().id()
    }

    fn sign_for_server(&self, host: &Host, mut applicant: Applicant, id: Uuid) -> Result<String, EnrolmentError> {
        let membership = self.membership();
        let (Some(root), Some(key)) = (membership.roots.first(), membership.ca_key.as_deref()) else {
            return Err("this node doesn't have the CA's key".into());
        };
        applicant.names.dns_names.push(self.issuing.server_name(&membership.datacenter));
        let valid = self.issuing.validity(host.wall.now_ms(), self.issuing.lifetime);
        let signed = cluster::sign((root, &key.into()), &applicant, id, host.random.uuid(), valid);
        signed.map_err(|error| format!("the certificate can't be made: {error}").into())
    }
}

impl Keyholder for Joiner {
    fn pass_keys_on(&self, host: &Host, asked: (&Applicant, &Application), is_needed: bool) -> Option<Grant> {
        let (applicant, application) = asked;
        let membership = self.membership();
        let access = membership.access();
        let id = application.credential.digest().id();
        let is_good = |token| membership.admits_server(token, host.wall.now_ms());
        let is_invited = is_needed && application.join_token.as_ref().is_some_and(is_good);
        if application.revision >= access.revision || !(is_invited || access.server_ids.contains(&id)) {
            return None;
        }
        let certificate = self.sign_for_server(host, applicant.clone(), id).ok()?;
        Some(Grant { token: None, access: Some(access), ..membership.regrant(certificate) })
    }

    fn is_open(&self) -> bool {
        self.membership.lock().or_abort().is_open
    }
}

impl Enrolment {
    /// The node's way in, if its cluster is joined with tokens.
    pub fn joiner(&self) -> Option<&Joiner> {
        if let Credential::Joining(joiner) = &self.credential { Some(joiner) } else { None }
    }

    pub(super) fn application(&self, joiner: &Joiner) -> Application {
        let Membership { credential, revision, .. } = joiner.membership();
        let join_token = joiner.invitation().map(|invitation| invitation.secret);
        let cluster = self.in_use.as_ref().and_then(|cluster| cluster.id).filter(|_| join_token.is_some());
        Application {
            credential: credential.as_str().into(),
            is_server: joiner.is_server,
            join_token,
            revision,
            cluster,
        }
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
        membership.joined_with = joiner.invitation().map(|token| token.id().to_string());
        self.remember(joiner, membership).await?;
        let anybody = Caller::anonymous();
        match &joiner.entry {
            Some(Entry::Init(init)) if self.is_first(init).await => self.prepare_bootstrap(joiner, init).await,
            Some(Entry::Init(_)) if self.in_use.is_some() => Err(BEGUN_ELSEWHERE.into()),
            Some(Entry::Init(init)) if init.secret.is_none() => {
                Err("a different server has made the cluster already; use a join token instead of -init".into())
            }
            Some(_) if joiner.is_server && self.in_use.is_none() => tokio::select! {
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

    /// A node that has joined goes on with the new content even if saving it fails.
    pub(super) async fn remember(&self, joiner: &Joiner, membership: Membership) -> Result<(), Failure> {
        let disk = self.host.disk.clone();
        let files = self.files.clone();
        let saved = self.host.offload(move || (membership.save(&*disk, &files), membership)).await;
        let (saved, membership) = saved.ok_or("this agent is stopping")?;
        let mut current = joiner.membership.lock().or_abort();
        if saved.is_ok() || current.has_joined() {
            *current = membership;
        }
        Ok(saved.map_err(|error| format!("{}: {error}", self.files.0.display()))?)
    }

    /// Saves the cluster's keys that have come with a certificate.
    pub(super) async fn remember_grant(&self, grant: &Grant) -> Result<(), Failure> {
        let Some((joiner, access)) = self.joiner().zip(grant.access.as_ref()) else { return Ok(()) };
        self.remember(joiner, joiner.membership().with(grant, access)).await
    }

    /// A client agent starts with an expired certificate, since it has checks to run while the servers are away.
    pub(super) async fn resume(&self, joiner: &Joiner) -> Result<Renewal, Failure> {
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
        self.trust(roots(&joiner.membership().roots), joiner.issuing.server_name(&self.datacenter))?;
        self.obtain_first(&Caller::anonymous()).await
    }

    /// A certificate for a server from its own copy of the CA's key.
    pub(super) fn sign_itself(&self, joiner: &Joiner, applicant: Applicant) -> Result<Grant, Failure> {
        Ok(joiner.membership().regrant(joiner.sign_for_server(&self.host, applicant, joiner.id())?))
    }

    /// Before a node shows its join token at an address, trusts the CA there if the token pins it.
    pub(super) async fn trust_pinned(&self, address: &str) -> Result<(), EnrolmentError> {
        let joiner = self.joiner().filter(|joiner| !joiner.membership().has_joined());
        let Some((joiner, invitation)) = joiner.and_then(|it| Some((it, it.invitation()?))) else { return Ok(()) };
        let server = PinnedServer::at(&self.host, &self.tls, address, &invitation, &joiner.issuing.domain).await?;
        Ok(server.of_datacenter(&self.datacenter)?.trust(&self.tls)?)
    }

    /// Before a datacenter shows its join token, trusts the primary. Its name is in the certificates of its servers.
    pub(super) async fn trust_primary(&self, address: &str, invitation: &Invitation) -> Result<(), EnrolmentError> {
        let domain = self.joiner().map_or("", |joiner| &joiner.issuing.domain);
        let server = PinnedServer::at(&self.host, &self.tls, address, invitation, domain).await?;
        Ok(server.trust(&self.tls)?)
    }

    /// Trusts these roots, for a node that has no certificate to present.
    fn trust(&self, authorities: Roots, server_name: String) -> Result<(), EnrolmentError> {
        Ok(self.tls.manage(Managed { authorities, server_name, ..Managed::default() })?)
    }

    /// Presents a certificate, and trusts the roots that were saved.
    pub(super) fn manage(&self, joiner: &Joiner, own: OwnCertificate) -> Result<(), EnrolmentError> {
        let Membership { roots: saved, federation, is_open, .. } = joiner.membership();
        let others = federation.iter().flat_map(|it| &it.datacenters).filter(|(name, _)| **name != self.datacenter);
        let managed = Managed {
            own: Some(own),
            authorities: roots(&saved),
            server_name: joiner.issuing.server_name(&self.datacenter),
            remote_authorities: others.map(|(name, other)| (name.clone(), roots(&other.roots))).collect(),
            is_open,
        };
        Ok(self.tls.manage(managed)?)
    }

    /// Has the node's pools use the keys that were saved. If it has lost the others, it joins them again.
    pub(super) async fn use_keys(&self, node: &Requester) {
        let Some((joiner, gossip)) = self.joiner().zip(node.gossip.as_ref()) else { return };
        let membership = joiner.membership();
        if let Some(use_keys) = node.local.use_keys.get() {
            use_keys(membership.revision, &membership.keyring(), membership.federation.as_ref());
        }
        if let Some(access) = &membership.federation {
            node.acl.tokens.set_issued_for_replication(&access.replication_token);
        }
        if is_alone(node, &membership) {
            join_once(&self.host, gossip, &membership.members).await;
        }
    }

    /// Saves where the live servers are. After missing a rotation, a node can't ask gossip.
    pub(super) async fn remember_servers(&self, node: &Requester) {
        let Some((joiner, gossip)) = self.joiner().zip(node.gossip.as_ref()) else { return };
        let membership = joiner.membership().with_servers(live_servers(gossip));
        if let Err(problem) = self.remember(joiner, membership).await {
            warn!(%problem, "the addresses of the servers can't be saved");
        }
    }

    /// Saves the join tokens for servers, if they have changed.
    pub(super) async fn remember_server_tokens(&self, node: &Requester) {
        let Some(joiner) = self.joiner() else { return };
        let mut membership = joiner.membership();
        let Some(tokens) = changed_server_tokens(node, &membership) else { return };
        membership.server_tokens = tokens;
        if let Err(problem) = self.remember(joiner, membership).await {
            warn!(%problem, "the join tokens for servers can't be saved");
        }
    }

    /// Waits until the cluster has changed, or may have.
    pub(super) async fn outdated(&self, node: &Requester) -> News {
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
                let live = live_servers(gossip);
                if live.iter().any(|server| membership.lacks(server)) {
                    return News::Server;
                }
                newest = live.iter().filter_map(|it| it.tags.get(REVISION_TAG)?.parse().ok()).fold(newest, u64::max);
                alone_since = is_alone(node, &membership).then(|| alone_since.unwrap_or_else(Instant::now));
            }
            if changed_server_tokens(node, &membership).is_some() {
                return News::ServerTokens;
            }
            let access = node.store.published().roster().and_then(|roster| roster.federation.clone());
            let has_news = newest > membership.revision || access.is_some() && access != membership.federation;
            if has_news || alone_since.is_some_and(|since| since.elapsed() > ALONE_TIMEOUT) {
                return News::Keys;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// On a server, shuts out the nodes that were removed, and sees to a leader that admits others. It never ends.
    pub(super) async fn follow_roster(&self, node: &Requester) {
        let Some(joiner) = self.joiner().filter(|joiner| joiner.is_server) else {
            return std::future::pending().await;
        };
        let mut seen = 0;
        loop {
            if let Some(roster) = node.store.published().roster().filter(|roster| roster.removals != seen).cloned() {
                seen = roster.removals;
                self.tls
                    .revoke(Box::new(move |it| cluster::node_of(it).is_some_and(|id| roster.revoked.contains(&id))));
            }
            if joiner.is_open() {
                lead_if_open(node).await;
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Takes over from a leader that has not joined, and so can admit nobody.
pub(super) async fn lead_if_open(node: &Requester) {
    let Some(server) = node.role.server().filter(|server| server.shown.has_caught_up()) else { return };
    let Some(leader) = server.status().servers.into_iter().find(|it| it.leader && it.id != node.local.id) else {
        return;
    };
    if node.store.published().roster().is_none_or(|roster| roster.node(&leader.name).is_none()) {
        let transfer = calls::govern(Govern::TransferLeadership(Some(node.local.id))).by(Caller::itself());
        if let Err(refusal) = node.call(transfer).await {
            debug!(%refusal, "can't take over from a leader that has not joined");
        }
    }
}

/// What a node has yet to save.
pub(super) enum News {
    /// The address of a server.
    Server,
    /// A change of the join tokens for servers.
    ServerTokens,
    /// Newer keys.
    Keys,
}

/// What [`Membership::server_tokens`] should be, unless it is that already.
fn changed_server_tokens(node: &Requester, saved: &Membership) -> Option<BTreeMap<String, u64>> {
    // An earlier state may be older than the file.
    node.role.server().filter(|server| server.shown.has_caught_up())?;
    let state = node.store.published();
    let tokens = state.roster()?.tokens.iter().filter(|_| saved.is_open);
    let usable = tokens.filter(|token| token.role == JoinRole::Server && token.uses_left != Some(0));
    Some(usable.map(|token| (token.id.to_string(), token.expires_ms)).collect())
        .filter(|new| *new != saved.server_tokens)
}

fn live_servers(gossip: &Gossip) -> Vec<Member> {
    claimants(gossip).filter(|server| server.presence == Presence::Alive).take(SERVERS_MAX).collect()
}

/// Whether there are other servers, and gossip shows none of them alive.
fn is_alone(node: &Requester, membership: &Membership) -> bool {
    let Some(gossip) = &node.gossip else { return false };
    let own = gossip.address().to_string();
    membership.members.iter().any(|member| *member != own)
        && !claimants(gossip).any(|server| server.presence == Presence::Alive && *server.name != **gossip.name())
}

pub(super) fn roots<T: FromIterator<CertificateDer<'static>>>(pems: &[String]) -> T {
    pems.iter().filter_map(|root| agents::decode(root)).collect()
}
