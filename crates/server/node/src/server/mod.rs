//! A server: a node that takes part in consensus and keeps the state.
//!
//! - `application`: the state as consensus drives it;
//! - `commit`: writes; `consistency`, `read_index` and `shown`: when the state is fresh enough for a read;
//! - `leadership`: who leads; `route`: how requests get there;
//! - `health`: whether it makes progress; `formats`: when a newer one is activated;
//! - `gate`: which requests wait during overload;
//! - `save`: the state as an archive.
//!
//! **Invariants**
//! - The watchdog never waits for openraft or a disk. Whether a server leads is `Server::leads`, not openraft's
//!   metrics, which stand still while a vote is being synced.
//! - A leader serves nothing before the baseline format is active. Except in a new cluster, a later one becomes active
//!   only if an operator finalizes the upgrade or a client's write needs it.
//! - A command's time comes from the leader's clock of its term, never directly from a wall clock. So nothing that
//!   waits in the state, such as a lock delay, notices when a wall clock is stepped. That clock never goes back, so
//!   certificates are dated by the wall clock, and so are tokens once it is far ahead.

mod application;
mod commit;
mod consistency;
mod formats;
mod gate;
mod health;
#[cfg(feature = "simulator")]
mod inside;
mod leadership;
mod read_index;
mod route;
mod save;
mod shown;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_base::disk::OpenMode;
use quorate_base::panics::contain;
use quorate_consensus::{Consensus, NodeId, Role, Rpc, RpcError, RpcReply, StartError, Transport};
use quorate_gossip::Gossip;
use tokio::sync::mpsc;
use tokio::time::Instant;

pub(crate) use self::application::Replicated;
pub(crate) use self::commit::{Authorised, Committed, Leading, accepted, refused};
pub(crate) use self::consistency::freshness_within;
pub(crate) use self::formats::{NotActivated, Readable};
use self::gate::Gate;
pub use self::health::Unready;
#[cfg(feature = "simulator")]
pub use self::inside::Inside;
pub use self::leadership::{Leadership, LeadershipWatch};
use self::read_index::ReadIndices;
use self::route::ToLeader;
use self::save::Origin;
use self::shown::Shown;
use crate::local::Local;
use crate::routing::{Links, Router};
use crate::store::Store;

/// How many pieces of an archive are buffered for a slow reader.
const ARCHIVE_PIECES_WAITING: usize = 4;

/// See the module's description.
pub(crate) struct Server {
    local: Arc<Local>,
    store: Arc<Store>,
    gossip: Option<Gossip>,
    pub(crate) router: Arc<Router>,
    pub(crate) consensus: Consensus<Replicated>,
    pub(crate) shown: Arc<Shown>,
    pub(crate) gate: Gate,
    read_indices: ReadIndices,
    /// Where the log and the Raft snapshots are.
    directory: PathBuf,
    /// The longest that the leader can be silent before a server may start an election.
    pub(crate) election_timeout: Duration,
    /// Held while a server is added or a format is activated. Otherwise a server might join that can't read what is
    /// activated at that moment.
    pub(crate) joining: tokio::sync::Mutex<()>,
}

/// The history's part of a disk with this much [room](Server::disk_room). It is a power of two, which seldom changes.
pub(crate) fn history_bytes_max(room: u64) -> u64 {
    /// Two Raft snapshots have the history while one replaces the other, beside the data and the log.
    const DIVISOR: u64 = 8;
    /// The least that the settings allow, too.
    const BYTES_MIN: u64 = 1 << 20;
    1 << (room / DIVISOR).max(BYTES_MIN).ilog2()
}

impl Server {
    /// Reads the data directory, and starts to take part in consensus.
    pub(crate) async fn start(
        settings: quorate_consensus::Config,
        local: Arc<Local>,
        store: Arc<Store>,
        transport: Arc<dyn Transport>,
        links: Links,
        gossip: Option<Gossip>,
    ) -> Result<Arc<Self>, StartError> {
        let election_timeout = Duration::from_millis(settings.election_ms_max);
        let directory = settings.directory.clone();
        let gate = Gate::start(&local.host, &settings.metrics);
        let application = Replicated::new(local.host.clone(), store.clone());
        let consensus = Consensus::start(settings, local.host.clone(), transport, application).await?;
        let shown = Arc::new(Shown::default());
        let route = ToLeader { consensus: consensus.clone(), shown: shown.clone(), started: Instant::now() };
        let router = Arc::new(Router::new(local.clone(), Arc::new(route), links));
        let (read_indices, joining) = Default::default();
        Ok(Arc::new(Self {
            local,
            store,
            gossip,
            router,
            consensus,
            shown,
            gate,
            read_indices,
            directory,
            election_timeout,
            joining,
        }))
    }

    /// Waits until the server has stopped for good, and returns the reason. One that stopped at a command it can't read
    /// doesn't count: after a restart it would stop there again, so it stays up and gives the reason when asked.
    pub(crate) async fn stopped(&self) -> String {
        let mut status = self.consensus.status();
        match status
            .wait_for(|status| !status.unreadable && (status.fatal.is_some() || status.role == Role::Stopped))
            .await
        {
            Ok(status) => status.fatal.clone().unwrap_or_else(|| "it was shut down".to_owned()),
            Err(_) => "its consensus task ended".to_owned(),
        }
    }

    /// Answers another server's message of consensus.
    pub(crate) async fn handle_rpc(&self, from: NodeId, rpc: Rpc) -> Result<RpcReply, RpcError> {
        #[cfg(feature = "simulator")]
        return crate::hooks::hooks().receive(self.receiver(from), rpc).await;
        #[cfg(not(feature = "simulator"))]
        self.consensus.handle(from, rpc).await
    }

    /// How many bytes the log and the Raft snapshots take, plus those that are free beside them; `None` if the disk
    /// doesn't say.
    pub(crate) async fn disk_room(&self) -> Option<u64> {
        let disk = self.local.host.disk.clone();
        let directory = self.directory.clone();
        let measure = move || {
            let length = |name: &String| disk.open(&directory.join(name), OpenMode::Read)?.length();
            // A file may have been removed since it was listed.
            let used: u64 = disk.list(&directory).ok()?.iter().filter_map(|name| length(name).ok()).sum();
            Some(disk.usage(&directory).ok()?.free_bytes.saturating_add(used))
        };
        self.local.host.offload(measure).await?
    }

    /// Whether it has no log, and so no data from its cluster yet.
    pub(crate) fn has_no_log(&self) -> bool {
        self.consensus.progress().last_log.is_none()
    }

    /// The state as an archive, in pieces. It is a point-in-time copy; writes continue meanwhile.
    /// The membership checks of the `unchecked` nodes are left out.
    pub(crate) fn save_archive(&self, unchecked: BTreeSet<String>) -> mpsc::Receiver<Bytes> {
        let origin = Origin {
            datacenter: self.local.datacenter.clone(),
            cluster: self.local.cluster_id(),
            term: self.consensus.status().borrow().term,
        };
        let (pieces, receiver) = mpsc::channel(ARCHIVE_PIECES_WAITING);
        let saving = save::save(self.local.host.clone(), self.store.snapshot(), origin, unchecked, pieces);
        self.local.host.spawn(async move {
            // If it ends early, the archive lacks its checksums, and its reader notices that.
            let _ = contain(Box::pin(saving)).await;
        });
        receiver
    }
}
