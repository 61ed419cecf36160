//! All that the steps do to the world.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bytes::Bytes;
use quorate_protocol::migration::{Advance, Depth, Finding, Overview, RaftPeer};
use quorate_state::{Index, Record};
use serde_json::Value;

use crate::losses::Loss;

/// The two sets of servers, and the operator. After an error, a change may or may not have been made.
#[allow(async_fn_in_trait, reason = "no generic caller needs `Send`")]
pub trait Cluster {
    /// How far the migration has come.
    async fn overview(&self) -> Result<Overview, Error>;
    /// Begins the next epoch.
    async fn advance(&self, advance: Advance) -> Result<(), Error>;
    /// Asks one of Consul's servers about itself.
    async fn examine(&self, server: SocketAddr, depth: Depth) -> Result<Finding, Error>;
    /// The `DebugConfig` of those servers of either kind that the operator has named, by their names.
    async fn settings(&self, overview: &Overview) -> BTreeMap<String, Value>;
    /// Has Quorate's server ask Consul's leader which of these keys have a lock delay, for the restore in this epoch.
    async fn find_lock_delays(&self, epoch: u64, leader: SocketAddr, keys: Vec<String>) -> Result<(), Error>;
    /// What one of Consul's servers has applied. That needs no leader.
    async fn save_consul(&self, server: SocketAddr) -> Result<Snapshot, Error>;
    /// An archive of Quorate's state.
    async fn save_quorate(&self) -> Result<Bytes, Error>;
    /// Replaces the state of Quorate's waiting servers, unless the epoch has ended.
    async fn restore(&self, epoch: u64, archive: Bytes) -> Result<(), Error>;
    /// Has Quorate's servers restore their state into Consul, and send the agents there.
    async fn hand_back(&self, epoch: u64, leader: SocketAddr) -> Result<(), Error>;
    /// Runs the operator's command that stops one of Consul's servers. Its success proves nothing.
    async fn stop(&self, server: &RaftPeer) -> Result<(), Error>;
    /// Why Quorate would restore a record but fail to use it.
    fn unusable(&self, record: &Record) -> Option<String>;

    /// Which of these auth methods and binding rules would fail in Quorate, and why the CA among them would.
    fn try_out(&self, records: &[Record]) -> (Vec<String>, Option<String>);
    /// Shows that a step begins.
    fn show(&self, step: Step);
}

/// The state of one of Consul's servers.
pub struct Snapshot {
    /// The last entry of its log that it had applied.
    pub index: Index,
    pub archive: Bytes,
}

/// What a run does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Looks for obstacles and losses.
    Check,
    /// Waits until no lock delay is in progress.
    AwaitLockDelays,
    /// Has the agents hold requests.
    Hold,
    /// Stops Consul's servers of these names.
    Stop(String),
    /// Watches whether the servers of these names stay stopped.
    Watch(String),
    /// Takes Consul's quorum away. From here on, writes fail until the switch is complete.
    Fence,
    /// Takes the last snapshot of the server with this name.
    Save(String),
    /// Waits until the server with this name no longer leads.
    AwaitStepDown(String),
    /// Restores Consul's state, which has this index.
    Restore(Index),
    /// Sends the agents to Quorate's servers.
    Release,
    /// Restores Quorate's state into Consul, and sends the agents there.
    HandBack,
    /// Waits until the agents have heard of the move.
    AwaitAgents,
}

/// Why a run did not finish.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// These things are in the way. The run changed nothing.
    #[error("not ready: {}", .0.join("; "))]
    Obstacles(Vec<String>),
    /// These things would be lost, which was not accepted. The run changed nothing.
    #[error("would be lost: {}", Vec::from_iter(.0.iter().map(|loss| &*loss.text)).join("; "))]
    Losses(Vec<Loss>),
    /// A step failed.
    #[error("{0}")]
    Failed(String),
    /// A step was refused, because the migration is finished.
    #[error("{0}")]
    Finished(String),
}
