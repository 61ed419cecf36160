//! Hands the data back to Consul's servers.
//!
//! Consul can't make a restore depend on an epoch, so an upload that got no answer might land after a later one, and
//! undo acknowledged writes. Each upload is therefore noted first, and a cluster with an unconfirmed one gets no other.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_node::extension::{Migrator as _, SendError, allows_consul_agents};
use quorate_protocol::migration::{Depth, Finding, RaftView};
use quorate_protocol::{BoxFuture, Refusal};
use quorate_state::{MigrationStep, Phase};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use super::{Migrator, failed_at};
use crate::lan::back_marker::Marker;
use crate::lan::handed_back::HandedBack;
use crate::members::live_consul_servers;

/// How often Consul's servers are asked whether they have the restored state.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long they may take to get it. Consul ends a session 20 s after the restore at the earliest, with the default
/// `session_ttl_min`, and until the release no renewal reaches it.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a switch waits for the removal of the marker. Consul may have no quorum.
const MARKER_TIMEOUT: Duration = Duration::from_secs(1);

impl Migrator {
    pub(super) fn spawn_hand_back(&self, epoch: u64, leader: SocketAddr) -> BoxFuture<'static, Result<u64, Refusal>> {
        let this = self.clone();
        let (sender, outcome) = oneshot::channel();
        self.node.host().spawn(async move {
            let outcome = this.upload_and_release(epoch, leader).await;
            match &outcome {
                Ok(epoch) => tracing::info!(epoch, "handed the data back to Consul's servers"),
                Err(error) => tracing::warn!(%error, "handing the data back to Consul's servers failed"),
            }
            let _ = sender.send(outcome);
        });
        Box::pin(async move { outcome.await.map_err(|_| Refusal::stopping())? })
    }

    async fn upload_and_release(&self, epoch: u64, leader: SocketAddr) -> Result<u64, Refusal> {
        self.catch_up().await?;
        let record = self.record();
        if (record.status.epoch, record.status.phase) == (epoch, Phase::Consul)
            && (record.status.index_min > 0 || self.separate.is_empty())
        {
            self.bring_in_late(leader, record.status.index_min).await?;
            return self.leave_marker(leader).await.map(|()| epoch);
        }
        if (record.status.epoch, record.status.phase) != (epoch, Phase::ToConsul) {
            return Err(called_off());
        }
        let id = self.check_recipient(leader, record.unconfirmed).await?;
        self.within(epoch, self.lock_delays_ended()).await?;
        // If this and the last step commit, the state was frozen all the time.
        let epoch = self.take(epoch, MigrationStep::Upload(Some(id))).await?;
        let unchecked = self.unchecked_nodes();
        if let Err(error) = self.within(epoch, self.upload(leader, unchecked.clone())).await? {
            let is_certain = matches!(error, SendError::NotSent(_) | SendError::Refused(Refusal::Denied(_)));
            let epoch = if is_certain { self.take(epoch, MigrationStep::Upload(None)).await? } else { epoch };
            self.take(epoch, MigrationStep::Enter { phase: Phase::Quorate, hold_ms: 0, note: record.note.clone() })
                .await?;
            return Err(failed_at(leader, &error));
        }
        let epoch = self.take(epoch, MigrationStep::HandBack).await?;
        self.bring_in(leader, unchecked).await?;
        self.leave_marker(leader).await.map(|()| epoch)
    }

    /// Notes the move in Consul's data, for the agents that are down.
    async fn leave_marker(&self, leader: SocketAddr) -> Result<(), Refusal> {
        let Some(handed_back) = HandedBack::of(self.record().status) else { return Ok(()) };
        let marker = Marker { consul: &*self.consul, server: &self.consul_server(leader) };
        marker.write(&self.caller, handed_back).await.map_err(|error| {
            Refusal::Failed(format!("Consul has the data, but noting that for agents that are down failed: {error}"))
        })
    }

    /// A switch begins, so the old servers must no longer claim the data.
    pub(super) async fn remove_marker(&self) {
        let remove = async {
            for server in live_consul_servers(&self.gossip) {
                if (Marker { consul: &*self.consul, server: &server }).remove(&self.caller).await.is_ok() {
                    return;
                }
            }
        };
        // An agent heeds a marker only while it sees none of Quorate's servers, and only if it is newer than what it knows.
        let _ = timeout(MARKER_TIMEOUT, remove).await;
    }

    /// The id of Consul's leader, if it may be sent the state.
    async fn check_recipient(&self, leader: SocketAddr, unconfirmed: Option<Uuid>) -> Result<Uuid, Refusal> {
        if allows_consul_agents(&self.gossip) && !self.is_separate(leader) {
            return Err(Refusal::Conflict("Consul's servers were not found in a pool of their own".to_owned()));
        }
        let peers = match self.examine(leader, Depth::Local).await {
            Finding::Running(view) if view.leads => view.peers,
            Finding::Running(_) | Finding::Stopped | Finding::Unknown(_) => Vec::new(),
        };
        if let Some(peer) = unconfirmed.and_then(|id| peers.iter().find(|peer| peer.id.parse() == Ok(id))) {
            return Err(Refusal::Conflict(format!(
                "{} never confirmed an earlier snapshot; start Consul's servers with empty data directories and new node ids",
                peer.name
            )));
        }
        let id = peers.iter().find(|peer| peer.address == leader).and_then(|peer| peer.id.parse().ok());
        id.ok_or_else(|| Refusal::Conflict(format!("Consul's leader does not answer at {leader}")))
    }

    /// Consul would ignore the delays in the archive. No new one begins in a frozen state.
    async fn lock_delays_ended(&self) {
        let state = self.internals().store().snapshot();
        sleep(Duration::from_millis(state.lock_delays_end_ms().saturating_sub(state.clock_ms()))).await;
    }

    /// Returns when all of Consul's servers have the state. One that lacks it would answer stale reads with nothing.
    async fn upload(&self, leader: SocketAddr, unchecked: BTreeSet<String>) -> Result<(), SendError> {
        let servers = self.server_entries(leader).await.map_err(|it| SendError::NotSent(it.to_string()))?;
        let archive = self.internals().save_without(unchecked).map_err(|it| SendError::NotSent(it.to_string()))?;
        self.consul.restore(&self.consul_server(leader), "", &self.caller, archive).await?;
        self.write_server_entries(leader, servers).await;
        let replicated = timeout(REPLICATION_TIMEOUT, self.replicated(leader)).await;
        replicated.map_err(|_| SendError::Lost(format!("its followers lack the state after {REPLICATION_TIMEOUT:?}")))
    }

    async fn replicated(&self, leader: SocketAddr) {
        let RaftView { last_index, peers, .. } = self.view_at(leader, 0).await;
        for peer in peers.iter().filter(|peer| peer.address != leader) {
            self.view_at(peer.address, last_index).await;
        }
    }

    /// Waits until a server's log has reached an index.
    async fn view_at(&self, server: SocketAddr, index: u64) -> RaftView {
        loop {
            match self.examine(server, Depth::Local).await {
                Finding::Running(view) if view.last_index >= index => return view,
                Finding::Running(_) | Finding::Stopped | Finding::Unknown(_) => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Gives up when the epoch is over, which the leader sees to.
    async fn within<T>(&self, epoch: u64, work: impl Future<Output = T>) -> Result<T, Refusal> {
        let mut changes = self.internals().store().migration_changes();
        tokio::select! {
            biased;
            done = work => Ok(done),
            _ = changes.wait_for(|record| record.status.epoch > epoch) => Err(called_off()),
        }
    }
}

fn called_off() -> Refusal {
    Refusal::Conflict("the move to Consul was called off, or a different command has taken it over".to_owned())
}
