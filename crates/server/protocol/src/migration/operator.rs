//! What `quorate migrate` and a server say to each other. These types travel as JSON.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use quorate_state::{Index, Phase};
use serde::{Deserialize, Serialize};

/// Why a server refuses every step after the finish.
pub const FINISHED: &str = "the migration is finished; migrate_from_consul is no longer needed";

/// The longest hold. It leaves time to copy the largest state.
pub const HOLD_MS_MAX: u64 = 600_000;
/// The longest note. It has room for hundreds of servers.
pub const NOTE_BYTES_MAX: usize = 64 << 10;

/// The most keys whose lock delays Consul is asked about.
pub const PROBED_KEYS_MAX: usize = 10_000;

/// How far a migration has come.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Overview {
    /// Counts the changes.
    pub epoch: u64,
    /// Whose servers have the data.
    #[serde(with = "PhaseName")]
    pub phase: Phase,
    /// What the command has stored for its next run.
    pub note: String,
    /// The id of a server of Consul that was sent the state, and has not confirmed it.
    pub unconfirmed: Option<String>,
    /// Whether a snapshot was ever restored here. Agents report only after that.
    pub is_rehearsed: bool,
    /// When the last lock delay on Quorate's servers ends, from now.
    pub lock_delay_ms: u64,
    /// The members of the pool that have not left.
    pub members: Vec<Participant>,
    /// What the server that answers knows about other datacenters.
    #[serde(default)]
    pub wan: WanView,
    /// The names of Quorate's servers that allow Consul's client agents.
    #[serde(default)]
    pub open_servers: Vec<String>,
    /// The names of those `members` that are still in a pool of their own, which was named in the request.
    #[serde(default, rename = "Apart")]
    pub separate: Vec<String>,
    /// The methods and fields that Quorate's servers have refused since they started, each with the number of calls.
    #[serde(default)]
    pub unsupported: BTreeMap<String, u64>,
    /// The names of Consul's client agents that have left. One does that whenever its host reboots.
    #[serde(default)]
    pub left_consul_agents: Vec<String>,
}

/// What a server knows about other datacenters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct WanView {
    /// The datacenters that answer it, and its own.
    pub reached: Vec<String>,
    /// Those that don't, each with the reason.
    pub unreached: Vec<(String, String)>,
    /// The datacenter whose ACLs it copies.
    pub acl_source: Option<String>,
    /// The servers, here or elsewhere, that can't be in a WAN pool with Consul's.
    pub unfit: Vec<String>,
    /// This datacenter's servers of Consul that are in its WAN pool.
    #[serde(rename = "Rivals")]
    pub local_consul_servers: Vec<String>,
    /// The version of each server of Consul in other datacenters, by its name.
    #[serde(default)]
    pub consul_versions: BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Phase", rename_all = "kebab-case")]
enum PhaseName {
    Consul,
    ToQuorate,
    Quorate,
    ToConsul,
}

/// A member of the pool.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Participant {
    pub name: String,
    /// Its node id.
    #[serde(rename = "ID")]
    pub id: String,
    pub kind: Kind,
    /// A server's RPC address, or a client agent's gossip address.
    pub address: SocketAddr,
    /// The version of Consul that it is, or whose API it serves.
    pub version: String,
    /// Whether gossip finds it alive.
    pub is_alive: bool,
    /// What a client agent of Quorate has said lately. That also proves that it reaches Quorate's servers.
    pub report: Option<Report>,
}

/// The program and the role of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    ConsulServer,
    /// A client agent of Consul.
    ConsulAgent,
    QuorateServer,
    /// A client agent of Quorate.
    QuorateAgent,
}

/// What a client agent says about itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Report {
    /// The epoch that it follows. It will use the same servers after a restart.
    pub epoch: u64,
    /// Whether it holds requests, and all its earlier writes have ended.
    pub is_drained: bool,
    /// How many live servers of Consul it knows.
    pub consul_servers: u64,
}

/// Begins the next epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct Advance {
    /// The current epoch. With any other, nothing changes.
    pub epoch: u64,
    /// The next phase, which may be the same.
    #[serde(with = "PhaseName")]
    pub phase: Phase,
    /// In a phase that holds requests: after how long the move is called off, unless a new epoch has begun.
    pub hold_ms: u64,
    /// Replaces the note.
    pub note: String,
}

/// How closely a server of Consul is examined. Each includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Depth {
    /// What it knows without a leader.
    Local,
    /// A consistent read succeeds, and its term is the same before and after.
    Confirmed,
    /// Also what its state holds.
    Contents,
}

/// What came of examining a server of Consul.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Finding {
    /// Its port refuses connections.
    Stopped,
    /// It gave no answer, or this error. That proves nothing.
    Unknown(String),
    /// It answered.
    Running(RaftView),
}

/// What a server of Consul says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RaftView {
    /// Whether it takes itself for the leader.
    pub leads: bool,
    /// The term of the last entry in its log.
    pub last_term: u64,
    /// The index of that entry.
    pub last_index: Index,
    /// Its Raft configuration.
    pub peers: Vec<RaftPeer>,
    /// The nodes in its catalog; only at [`Depth::Contents`], like the rest.
    pub nodes: Vec<String>,
    /// Whether it has keys or sessions.
    pub has_data: bool,
    /// The datacenters that it knows.
    pub datacenters: Vec<String>,
    /// The datacenter whose ACLs it copies.
    pub acl_source: Option<String>,
    /// Before a switch: why the server of Quorate that has asked could not copy those.
    #[serde(default)]
    pub replication_error: Option<String>,
}

/// An entry of Consul's Raft configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RaftPeer {
    /// Its node id.
    #[serde(rename = "ID")]
    pub id: String,
    pub name: String,
    /// Its RPC address.
    pub address: SocketAddr,
    /// Whether it votes.
    pub is_voter: bool,
}
