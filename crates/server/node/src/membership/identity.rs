//! The cluster that this server belongs to: none at first, then one for good.
//!
//! A cluster's id is derived from its first server's. It keeps clusters apart: two servers of different clusters refuse
//! each other's calls and gossip, so no error in a list of addresses can merge two clusters.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate_base::Host;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;
use uuid::Uuid;

/// Why a server has not joined a cluster.
#[derive(Debug, thiserror::Error)]
pub(crate) enum JoinError {
    #[error("this server belongs to cluster {own}, not to {offered}")]
    DifferentCluster { own: Uuid, offered: Uuid },
    #[error("this server can't note which cluster it belongs to: {0}")]
    Save(std::io::Error),
}

/// Persists the cluster id across restarts. It must be durable on return, together with whatever else marks the data as
/// part of a cluster: from then on this server may vote.
pub type KeepCluster = dyn Fn(Uuid) -> std::io::Result<()> + Send + Sync;

/// The cluster that this server belongs to.
pub(crate) struct ClusterId {
    host: Host,
    keep: Arc<KeepCluster>,
    current: watch::Sender<Option<Uuid>>,
    /// When this server joined it, or started in it.
    since: OnceLock<Instant>,
    /// Held while the id is being written.
    joining: Mutex<()>,
}

impl ClusterId {
    pub(crate) fn new(host: Host, known: Option<Uuid>, keep: Arc<KeepCluster>) -> Self {
        let since = known.map(|_| Instant::now().into()).unwrap_or_default();
        Self { host, keep, current: watch::Sender::new(known), since, joining: Mutex::default() }
    }

    /// The cluster, now and when it changes.
    pub(crate) fn watch(&self) -> watch::Receiver<Option<Uuid>> {
        self.current.subscribe()
    }

    pub(crate) fn get(&self) -> Option<Uuid> {
        *self.current.borrow()
    }

    /// How long this server has been in its cluster since it started.
    pub(crate) fn member_for(&self) -> Duration {
        self.since.get().map(Instant::elapsed).unwrap_or_default()
    }

    /// Makes this server part of a cluster, unless it belongs to a different one. The id is durable when this returns.
    pub(crate) async fn join(&self, cluster: Uuid) -> Result<(), JoinError> {
        if self.get() == Some(cluster) {
            return Ok(());
        }
        let _joining = self.joining.lock().await;
        match self.get() {
            Some(own) if own == cluster => return Ok(()),
            Some(own) => return Err(JoinError::DifferentCluster { own, offered: cluster }),
            None => {}
        }
        let keep = self.keep.clone();
        let kept = self.host.offload(move || keep(cluster)).await;
        let kept = kept.unwrap_or_else(|| Err(std::io::Error::other("the server is stopping")));
        kept.map_err(JoinError::Save)?;
        tracing::info!(%cluster, "joined the cluster");
        self.since.get_or_init(Instant::now);
        self.current.send_replace(Some(cluster));
        Ok(())
    }
}
