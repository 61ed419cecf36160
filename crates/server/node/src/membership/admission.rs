//! Who may be in this node's pool. docs/internals/gossip.md has the reasons for each rule.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use quorate_consensus::BoxFuture;
use quorate_gossip::pool::{Asked, Candidate};
use quorate_gossip::{NotAdmitted, Owner, Preview, Previewed};
use quorate_protocol::tags::{PoolKind, Welcome};
use tokio::sync::watch;

use super::duplicate;
use super::identity::ClusterId;
use crate::routing::members::Own;
use crate::server::Server;

/// The gossip query that only the leader answers.
pub(crate) const WHO_LEADS: &str = "quorate:who-leads";

/// Answers a gossip query, or ignores it.
pub(crate) type Responder = Box<dyn Fn(&Asked) -> BoxFuture<'static, Option<Bytes>> + Send + Sync>;

/// The rules of a pool of Quorate.
pub struct Admission {
    /// What this node announces at its start.
    pub own: Own,
    pub(crate) cluster: Arc<ClusterId>,
    is_allowed: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>,
    /// The member that has this server's id, in the last pool that refused it for that.
    pub(crate) original: watch::Sender<Option<Previewed>>,
    /// Who answers [`WHO_LEADS`].
    pub(crate) server: OnceLock<Weak<Server>>,
    /// Who answers all other queries.
    pub(crate) responder: OnceLock<Responder>,
}

impl Admission {
    pub(crate) fn new(own: Own, cluster: ClusterId, is_allowed: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>) -> Self {
        let (original, server, responder) = Default::default();
        Self { own, cluster: Arc::new(cluster), is_allowed, original, server, responder }
    }

    /// Whether members may be at this address.
    pub fn check_address(&self, address: IpAddr) -> Result<(), NotAdmitted> {
        match (self.is_allowed)(address) {
            true => Ok(()),
            false => {
                Err(format!("{address} is in none of the networks that members may be in (serf_lan_allowed_cidrs)")
                    .into())
            }
        }
    }

    /// Whether a candidate's tags would fit if this node were in such a pool.
    pub fn check_tags(&self, pool: (PoolKind, Welcome), candidate: Candidate<'_>) -> Result<(), NotAdmitted> {
        self.own.admit(pool, candidate.name, candidate.address.ip(), candidate.tags, self.cluster.get())
    }
}

impl Owner for Admission {
    fn admit(&self, candidate: Candidate<'_>) -> Result<(), NotAdmitted> {
        self.check_address(candidate.address.ip())?;
        self.check_tags((PoolKind::Quorate, Welcome::Nobody), candidate)
    }

    fn join_refused<'a>(&'a self, own: SocketAddr, preview: Preview<'a>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            // A client agent finds servers only through gossip, so it has nobody to call.
            if self.own.server.is_some()
                && let Ok(members) = preview.await
                && let Some(original) = duplicate::original(self.own.id, own, members)
            {
                self.original.send_replace(Some(original));
            }
        })
    }

    fn answer(&self, asked: &Asked) -> BoxFuture<'static, Option<Bytes>> {
        if let Some(respond) = self.responder.get().filter(|_| asked.name != WHO_LEADS) {
            return respond(asked);
        }
        let server = self.server.get().filter(|_| asked.name == WHO_LEADS).cloned();
        Box::pin(async move { server?.upgrade()?.leads().then(Bytes::new) })
    }

    fn name_lost(&self) {
        tracing::error!(
            "another node has this node's name, and the cluster accepted that node; give each node a unique name"
        );
    }
}
