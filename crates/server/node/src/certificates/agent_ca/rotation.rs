//! Replaces the gossip key and the root of a cluster that nodes join with tokens.
//!
//! | step | gossip keys | roots |
//! |---|---|---|
//! | announced | the old one encrypts, and the new one is added | the new one signs, and the old one has signed it |
//! | switched | the new one encrypts | the same |
//! | complete | only the new one | only the new one |
//!
//! Each step is a revision of the CA. Nodes fetch it from the leader, never through gossip, and then announce it in a tag.
//! The next step follows when all live nodes have. One that has missed a step catches up when it enrols again.
//!
//! A cluster that is secured while it is in use takes the same steps, from its old gossip key or from none. The first one
//! lasts until all members have joined. A rotation of all keys follows, since the first ones were in an open cluster's log.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::Host;
use quorate_ca::{agents, cluster};
use quorate_consensus::BoxFuture;
use quorate_gossip::Gossip;
use quorate_gossip::keyring::Key;
use quorate_protocol::Refusal;
use quorate_state::{AclId, AclOperation, BuiltInCa, ClusterKeys, Operation, Response, Root, Rotation, Secret, State};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::membership::Membership;
use super::signing::{LAST_PART, not_made};
use super::{Ca, Issuing};
use crate::leader::{Duty, Leader};
use crate::routing::LeaderWait;

/// The gossip tag with the revision of the CA that a node has saved and uses.
pub(crate) const REVISION_TAG: &str = "keys";

/// How often the leader looks at the roster and at the nodes' tags.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a step waits for a live node. One that is stuck, or lies, must not keep an old key in use.
const STEP_TIMEOUT: Duration = Duration::from_mins(2);
const ROOT_BACKDATING: Duration = Duration::from_hours(365 * 24);
/// How many roots a chain leads back through. Verifiers take ten intermediates.
const CHAIN_MAX: usize = 8;

/// The first CA of a cluster, for this key.
pub(crate) fn first(host: &Host, issuing: &Issuing, key: Secret) -> Result<BuiltInCa, quorate_ca::Error> {
    let root = new_root(host, issuing, &key)?;
    let keys =
        ClusterKeys { chain: vec![root.certificate.clone()], gossip: vec![new_gossip_key(host)], ..Default::default() };
    Ok(BuiltInCa { roots: vec![root], key, revision: 0, cluster: Some(keys) })
}

fn new_root(host: &Host, issuing: &Issuing, key: &Secret) -> Result<Root, quorate_ca::Error> {
    let mut valid = issuing.validity(host.wall.now_ms(), issuing.root_lifetime);
    // If this clock is fast, the root must still be valid when it has been corrected.
    valid.start = valid.start.saturating_sub(ROOT_BACKDATING.as_millis() as u64);
    Ok(Root { trusted_until_ms: valid.end, certificate: cluster::create_root(key, host.random.uuid(), valid)? })
}

fn new_gossip_key(host: &Host) -> Secret {
    let mut bytes = [0; 32];
    host.random.fill(&mut bytes);
    Secret { exposed: Key::Long(bytes).to_base64() }
}

/// The live nodes that don't announce the current revision.
pub(super) fn behind(Membership { ca, roster, .. }: &Membership<'_>, gossip: &Gossip) -> Vec<String> {
    let revision = ca.revision.to_string();
    let members = gossip.members_where(|it| !it.is_gone() && !it.has_tag(REVISION_TAG, &revision));
    members.iter().filter_map(|member| Some(roster.node(member.name())?.name.clone())).collect()
}

/// What a rotation replaces.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    GossipKey,
    AllKeys,
}

impl Membership<'_> {
    /// The first step of a rotation. One that is under way starts over.
    fn announce(&self, scope: Scope, host: &Host, issuing: &Issuing) -> Result<BuiltInCa, quorate_ca::Error> {
        let mut ca = self.ca.clone();
        let mut keys = self.keys.clone();
        // No node encrypts with a key that was only announced.
        if keys.rotation == Rotation::Announced {
            keys.gossip.pop();
        }
        keys.gossip.push(new_gossip_key(host));
        if scope == Scope::AllKeys {
            ca.key = agents::create_key()?.0;
            ca.roots.insert(0, new_root(host, issuing, &ca.key)?);
            keys.chain = self.chain_to(&ca.roots[0], host)?;
        }
        let keys = ClusterKeys { rotation: Rotation::Announced, removals: self.roster.removals, ..keys };
        Ok(BuiltInCa { revision: ca.revision + 1, cluster: Some(keys), ..ca })
    }

    /// The keys after a further server has made a cluster that is still open. Its root signs, since its tokens pin that.
    pub(super) fn succeeded_by(&self, new: &BuiltInCa, host: &Host) -> Result<BuiltInCa, quorate_ca::Error> {
        let roots = [&new.roots[..], &self.ca.roots].concat();
        let keys = ClusterKeys { chain: self.chain_to(&roots[0], host)?, ..self.keys.clone() };
        Ok(BuiltInCa { roots, key: new.key.clone(), revision: self.ca.revision + 1, cluster: Some(keys) })
    }

    /// The chain that leads from a new root back to the earlier ones.
    fn chain_to(&self, root: &Root, host: &Host) -> Result<Vec<String>, quorate_ca::Error> {
        let link = cluster::cross_sign((self.root(), &self.ca.key), &root.certificate, host.random.uuid())?;
        Ok([link].into_iter().chain(self.keys.chain.iter().cloned()).take(CHAIN_MAX).collect())
    }

    /// The step after the current one.
    fn advance(&self) -> BuiltInCa {
        let mut ca = self.ca.clone();
        let mut keys = self.keys.clone();
        keys.rotation = match keys.rotation {
            Rotation::Announced => Rotation::Switched,
            Rotation::Open => Rotation::Closing,
            Rotation::Closing => Rotation::Closed,
            Rotation::Switched | Rotation::Closed | Rotation::Complete => Rotation::Complete,
        };
        if matches!(keys.rotation, Rotation::Switched | Rotation::Closing) {
            keys.gossip.rotate_right(1);
            keys.gossip.truncate(2);
        } else {
            keys.gossip.truncate(1);
            ca.roots.truncate(1);
        }
        BuiltInCa { revision: ca.revision + 1, cluster: Some(keys), ..ca }
    }

    pub(super) fn is_being_secured(&self) -> bool {
        self.keys.rotation.is_open() || self.keys.rotation == Rotation::Closed
    }

    /// The keys that must be replaced without being asked for.
    fn due(&self, now_ms: u64, issuing: &Issuing) -> Option<Scope> {
        let needed_until_ms = issuing.validity(now_ms, issuing.root_lifetime / LAST_PART).end;
        let is_ending = self.ca.roots.first().is_none_or(|root| root.trusted_until_ms < needed_until_ms);
        match self.keys.removals {
            _ if self.is_being_secured() => None,
            covered if is_ending || covered < self.roster.last_server_removal => Some(Scope::AllKeys),
            covered if covered < self.roster.removals => Some(Scope::GossipKey),
            _ => None,
        }
    }
}

impl Ca {
    /// Starts a rotation of the root and the gossip key.
    pub(super) async fn replace_all_keys(&self, wait: LeaderWait) -> Result<(), Refusal> {
        let signer = self.registrar(wait).await?;
        // It fails only if the duty has taken a step meanwhile.
        loop {
            let state = self.store.snapshot();
            let membership = Membership::of(&state)?;
            if membership.is_being_secured() {
                return Err(Refusal::Conflict("the keys are replaced as soon as all members have joined".to_owned()));
            }
            let next = membership.announce(Scope::AllKeys, &self.local.host, signer.issuing);
            let operation = Operation::SetCa(next.map_err(not_made)?.into());
            if matches!(signer.leader.commit(&operation).await?, Response::Flag(true)) {
                info!("replacing the cluster's CA and gossip key");
                return Ok(());
            }
        }
    }
}

/// The leader's duty: takes away what removed nodes have, and moves a rotation on.
pub(crate) struct Rotator {
    pub(crate) ca: Arc<Ca>,
    pub(crate) issuing: Issuing,
}

impl Duty for Rotator {
    fn run(&self, leader: Leader) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut step = (0, Instant::now());
            let mut changes = None;
            let mut seen = (0, 0);
            loop {
                sleep(POLL_INTERVAL).await;
                let state = leader.store().snapshot();
                let revision = state.ca().map_or(0, |ca| ca.revision);
                if step.0 != revision {
                    step = (revision, Instant::now());
                }
                let Some(gossip) = leader.gossip() else { return };
                let changes = changes.get_or_insert_with(|| gossip.changes());
                // The wait for the nodes begins when the last member has joined.
                if Membership::of(&state).is_ok_and(|membership| !self.ca.outsiders(&membership).is_empty()) {
                    step.1 = Instant::now();
                    continue;
                }
                let now = (*changes.borrow(), revision);
                if std::mem::replace(&mut seen, now) != now {
                    forget_strangers(&state, gossip);
                }
                for operation in self.work(&state, gossip, step.1.elapsed()) {
                    match leader.propose(&operation).await {
                        Ok(Response::Refused(refusal)) => warn!(%refusal, "replacing the cluster's keys failed"),
                        Ok(_) => {}
                        Err(_) => break,
                    }
                }
            }
        })
    }
}

/// Takes the nodes that were removed out of the pool, and so out of the catalog, once they can no longer gossip.
fn forget_strangers(state: &State, gossip: &Gossip) {
    let Ok(Membership { roster, keys, .. }) = Membership::of(state) else { return };
    if keys.rotation.is_open() {
        return;
    }
    for member in gossip.members_where(|it| it.is_gone() && roster.node(it.name()).is_none()) {
        // It may have been forgotten meanwhile.
        let _ = gossip.force_leave(member.name(), true);
    }
}

impl Rotator {
    /// What to commit now. `waited` is how long this leader has seen the current step.
    fn work(&self, state: &Arc<State>, gossip: &Gossip, waited: Duration) -> Vec<Operation> {
        let Ok(membership) = Membership::of(state) else { return Vec::new() };
        // A restore brings tokens back, and a leader may die in the middle of a removal.
        let leftovers = membership.roster.revoked.iter().filter(|id| state.token(**id).is_some());
        let deletions = leftovers.map(|id| Operation::Acl(AclOperation::Delete(AclId::Token(*id))));
        let next = self.next_step(&membership, gossip, waited);
        deletions.chain(next.map(|ca| Operation::SetCa(ca.into()))).collect()
    }

    fn next_step(&self, membership: &Membership<'_>, gossip: &Gossip, waited: Duration) -> Option<BuiltInCa> {
        if let Some(scope) = membership.due(self.ca.local.host.wall.now_ms(), &self.issuing) {
            return self.start(membership, scope);
        }
        if membership.keys.rotation == Rotation::Complete {
            return None;
        }
        match &behind(membership, gossip)[..] {
            [] => {}
            _ if waited < STEP_TIMEOUT => return None,
            [first, others @ ..] => warn!(node = first, others = others.len(), "replacing keys without these nodes"),
        }
        if membership.keys.rotation == Rotation::Closed {
            info!("all members have joined, and the cluster is closed to others");
            return self.start(membership, Scope::AllKeys);
        }
        Some(membership.advance())
    }

    fn start(&self, membership: &Membership<'_>, scope: Scope) -> Option<BuiltInCa> {
        info!(with_root = scope == Scope::AllKeys, "replacing the cluster's gossip key");
        let next = membership.announce(scope, &self.ca.local.host, &self.issuing);
        next.inspect_err(|error| warn!(%error, "can't make new keys for the cluster")).ok()
    }
}
