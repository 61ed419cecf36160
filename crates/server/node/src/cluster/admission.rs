//! Who may be in this node's pool, and which kind of pool that is.
//!
//! A server's configuration decides for it. A client agent starts undecided, and keeps its first decision until it
//! stops, so it never connects the two kinds. docs/internals/gossip.md has the reasons for each rule.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate_consensus::BoxFuture;
use quorate_gossip::pool::Candidate;
use quorate_gossip::swim::Refused;
use quorate_gossip::{JoinProblem, Owner, Preview, Previewed};
use quorate_protocol::tags::{PoolKind, Welcome, is_in_consuls_wan};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::identity::ClusterId;
use crate::members::{Own, Tags};

/// How long a pool of Consul waits for the names of the other join addresses to be resolved.
const WAIT_FOR_NAMES: Duration = Duration::from_millis(50);
/// How long it then waits for their answers. Consul gives an agent that restarts at least four seconds to come back.
const WAIT_FOR_PREVIEWS: Duration = Duration::from_millis(500);

/// See the module's description.
pub(super) struct Admission {
    own: Own,
    cluster: Arc<ClusterId>,
    is_allowed: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>,
    kind: OnceLock<PoolKind>,
    /// Whether a pool of Consul may take this agent in, because the agent doesn't look for a pool itself.
    is_passive: AtomicBool,
    /// Each preview in flight holds a receiver.
    previews: watch::Sender<()>,
}

impl Admission {
    /// `kind` is `None` for an agent that can use either kind of pool.
    pub(super) fn new(
        own: Own,
        cluster: Arc<ClusterId>,
        is_allowed: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>,
        kind: Option<PoolKind>,
    ) -> Self {
        let kind = kind.map_or_else(OnceLock::new, OnceLock::from);
        Self { own, cluster, is_allowed, kind, is_passive: AtomicBool::new(false), previews: watch::Sender::new(()) }
    }

    /// `None` while this agent is undecided.
    pub(super) fn kind(&self) -> Option<PoolKind> {
        self.kind.get().copied()
    }

    /// The tags for the current decision.
    pub(super) fn tags(&self) -> Tags {
        self.own.tags_in(self.kind())
    }

    /// Notes that this node has no addresses left to try.
    pub(super) fn become_passive(&self) {
        self.is_passive.store(true, Ordering::Relaxed);
    }

    /// Decides for a kind, unless it is too late for that. Returns the kind that holds.
    fn decide(&self, kind: PoolKind) -> PoolKind {
        *self.kind.get_or_init(|| {
            if kind == PoolKind::Consul {
                tracing::info!("this is a pool of Consul; using Consul's servers");
            }
            kind
        })
    }

    /// Whether a candidate would be admitted if this node were in a pool of this kind.
    fn check(&self, kind: PoolKind, Candidate { name, address, tags }: Candidate<'_>) -> Result<(), String> {
        let address = address.ip();
        if !(self.is_allowed)(address) {
            return Err(format!(
                "{address} is in none of the networks that members may be in (serf_lan_allowed_cidrs)"
            ));
        }
        self.own.admit((kind, Welcome::Nobody), name, address, tags, self.cluster.get())
    }

    /// The kind of a pool that this agent can join, if any of its members has decided.
    fn kind_of(&self, members: &[Previewed]) -> Result<Option<PoolKind>, Refused> {
        let decided = members.iter().find_map(|member| Some((member, PoolKind::of(&member.tags)?)));
        let Some((member, kind)) = decided else { return Ok(None) };
        let refused = |reason| Refused { node: member.name.clone(), address: member.address, reason };
        if members.iter().all(|member| is_in_consuls_wan(&member.name, &member.tags)) {
            return Err(refused("it is in a WAN pool, and this is a LAN pool; check the port".to_owned()));
        }
        match (self.check(kind, member.candidate()), kind) {
            (Ok(()), _) => Ok(Some(kind)),
            // The join will fail, and both sides will log why.
            (Err(_), PoolKind::Quorate) => Ok(None),
            (Err(reason), PoolKind::Consul) => Err(refused(reason)),
        }
    }

    /// Decides by a pool that is about to be joined. If the addresses lead to both kinds, Quorate's comes first.
    async fn decide_by(&self, preview: Preview<'_>) -> Result<(), JoinProblem> {
        let in_flight = self.previews.subscribe();
        let Some(kind) = self.kind_of(&preview.await?)? else { return Ok(()) };
        if kind == PoolKind::Consul {
            drop(in_flight);
            sleep(WAIT_FOR_NAMES).await;
            // Addresses that don't answer in time have no say.
            let _ = timeout(WAIT_FOR_PREVIEWS, self.previews.closed()).await;
        }
        if self.decide(kind) != kind {
            tracing::warn!("found both a pool of Quorate and a pool of Consul; check the addresses to join");
        }
        Ok(())
    }
}

impl Owner for Admission {
    fn admit(&self, candidate: Candidate<'_>) -> Result<(), String> {
        let kind = match (self.kind(), PoolKind::of(candidate.tags)) {
            (Some(kind), _) => kind,
            // Both kinds have the same rules for such a member.
            (None, None) => PoolKind::Quorate,
            // Consul keeps calling the addresses of former members for days.
            (None, Some(PoolKind::Consul)) if !self.is_passive.load(Ordering::Relaxed) => {
                return Err(
                    "it is in a pool of Consul, which the agent's own join addresses have not led to".to_owned()
                );
            }
            (None, Some(theirs)) => {
                self.check(theirs, candidate)?;
                self.decide(theirs)
            }
        };
        self.check(kind, candidate)
    }

    fn prepare_join<'a>(&'a self, preview: Preview<'a>) -> BoxFuture<'a, Result<Option<Tags>, JoinProblem>> {
        Box::pin(async move {
            match self.kind() {
                None => self.decide_by(preview).await?,
                // Only a preview shows that it is the WAN pool.
                Some(PoolKind::Consul) => _ = self.kind_of(&preview.await?)?,
                Some(PoolKind::Quorate) => {}
            }
            // A server's tags have changed since it started.
            Ok((self.own.server.is_none() && self.kind().is_some()).then(|| self.tags()))
        })
    }

    fn name_lost(&self) {
        tracing::error!(
            "another node has this node's name, and the cluster accepted that node; give each node a unique name"
        );
    }
}
