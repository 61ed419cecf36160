//! What a node says about itself, and about its paths to the others. These values travel between nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use uuid::Uuid;

/// What a node says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeReport {
    /// Its wall clock, in milliseconds since the Unix epoch.
    pub clock_ms: u64,
    /// Who can reach it, and what they may do.
    pub exposure: Exposure,
    /// Its certificates and CAs that are near their end, or past it.
    pub certificates: Vec<Certificate>,
    /// The kinds of its own tokens that a restart would change.
    pub unsaved_tokens: Vec<String>,
    /// Why the catalog lacks its node, services or checks, if it does.
    pub sync_problem: Option<SyncProblem>,
    /// `None` on a client agent.
    pub server: Option<ServerReport>,
    /// The files that no longer have the certificates or CAs that it uses.
    pub certificate_files: Vec<CertificateFiles>,
    /// What is wrong with the Envoys and gRPC programs that it configures.
    pub xds_problems: BTreeSet<XdsProblem>,
}

/// Why the files of certificates or CAs are not known to have what an agent uses.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CertificateFiles {
    /// Those for this use have changed, and a reload would apply that.
    AwaitReload(String),
    /// Those for this use have changed, and only a restart applies that.
    AwaitRestart(String),
    /// Those for a use can't be loaded.
    Unusable { usage: String, reason: String },
    /// Reading them took too long.
    NotRead,
}

/// Why a client of xDS lacks a part of its configuration. It names no service, because that needs a permission.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum XdsProblem {
    EnvoyRejects,
    /// The agent can't make that part, or the token doesn't allow it.
    EnvoyLacks,
    /// It has left a change unanswered for long.
    EnvoyHangs,
    ProgramRejects,
    /// The agent can't make that part, or the token doesn't allow it.
    ProgramLacks,
}

/// What only a server has to say.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerReport {
    /// Whether it does its part.
    pub condition: Condition,
    /// Whether its data is lost when it stops.
    pub is_in_memory: bool,
    /// Files that it needs for its next start, and that are gone from its data directory.
    pub deleted_files: Vec<String>,
    /// The space on the disk of its data directory; `None` if the disk did not say.
    pub space: Option<DiskSpace>,
    /// The median time of its recent syncs; `None` if there were too few.
    pub sync_time: Option<Duration>,
    /// How long ago it was last told that a snapshot had been saved; `None` if it never was.
    pub backup_age: Option<Duration>,
    /// The servers that it has met, and that conflict with its cluster.
    pub strangers: Vec<Stranger>,
    /// On the leader: why a copy of another datacenter's data is behind, if one is.
    pub replication_problem: Option<String>,
    /// On the leader: a sentence for each database cluster that would not fail over.
    pub unready_databases: Vec<String>,
}

/// A node that gossip has met, but that can't be a member.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stranger {
    pub name: String,
    /// Its server port, or a client agent's gossip port, as `host:port`.
    pub address: String,
    /// Why it can't be a member.
    pub conflict: Conflict,
}

/// Why a node can't be a member.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Conflict {
    /// It belongs to a different cluster with the same datacenter name.
    DifferentCluster,
    /// It has the id of the server whose port is at this address.
    SameId(String),
    /// It is a client agent whose joins are refused.
    Refused,
}

/// Why an agent's entries in the catalog are not current. It names no service, because that needs a permission.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SyncProblem {
    /// It can't read them, for this reason.
    Unreadable(String),
    /// A token lacks the permission to write them.
    Denied,
    /// The catalog refuses what they contain.
    Refused,
    /// A check that was registered before the agent started is no longer accepted.
    NotRestored,
    /// Its disk makes no progress, so registrations wait.
    DiskStalled,
}

/// Whether a server does its part.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Condition {
    /// It makes progress, and is current.
    #[default]
    Ready,
    /// It is current, and waits for its vote. It has been in the cluster for this long since it started.
    NoVote(Duration),
    /// Its state is outdated.
    Behind,
    /// It hears from no leader, or leads no majority.
    OutOfTouch,
    /// Its log has no room.
    DiskFull,
    /// It makes no progress, for this reason.
    Stalled(String),
    /// It takes no part in consensus any more.
    Stopped,
    /// It runs on a copy of its data directory, and doesn't vote yet.
    WentBack,
    /// It has committed entries that the cluster lacks.
    Diverged,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// What the agent can still use.
    pub free_bytes: u64,
    pub total_bytes: u64,
    /// How many more files fit; `None` if the file system has no such limit.
    pub free_inodes: Option<u64>,
}

/// Who can reach a node from other machines, and what they may do. The default is a node on loopback.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exposure {
    /// An address beyond loopback at which it serves the HTTP API without asking for a client certificate.
    pub api_address: Option<String>,
    /// Whether the API accepts writes from other machines.
    pub accepts_remote_writes: bool,
    /// What a request without a token may do there.
    pub tokenless: Tokenless,
    /// Whether any token is accepted while no server answers.
    pub allows_when_down: bool,
    /// Whether script checks can be registered through the API.
    pub has_remote_scripts: bool,
    /// Whether it runs the commands of `quorate exec`.
    pub has_remote_exec: bool,
    /// How far it is with gossip encryption.
    pub gossip: Rollout,
    /// How far it is with TLS between nodes.
    pub tls: Rollout,
}

/// How far a node is with turning on encryption. Nodes that are at most one step apart can talk to each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rollout {
    /// It has no key or certificate.
    NotStarted,
    Prepared,
    /// It also encrypts what it sends, and verifies who gets that.
    Outgoing,
    /// It also refuses everything else, or needs none of this because it is on loopback.
    #[default]
    Enforced,
}

/// What a request without a token may do.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Tokenless {
    /// Nothing, or nobody can send one.
    #[default]
    Denied,
    /// Everything, because ACLs are off.
    AclsOff,
    /// Whatever no rule denies.
    AllowedByDefault,
    /// What either of two tokens may do somewhere. Each permission is named like `key:write`.
    Granted {
        /// Those of the anonymous token. A default token doesn't hide it, since its secret is public.
        anonymous: Vec<String>,
        /// Those of the agent's default token, if it has one.
        default: Vec<String>,
    },
    /// The token could not be looked up.
    Unknown,
}

/// A certificate or CA that is near its end, or past it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// What it is used for, as its gauge says.
    pub usage: String,
    pub subject: String,
    /// When it expires, in seconds since the Unix epoch.
    pub not_after: i64,
    /// How close that is.
    pub urgency: Urgency,
    /// What the operator should do.
    pub remedy: String,
}

/// How close a certificate is to its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// It is due for renewal.
    Soon,
    /// It is about to expire.
    Imminent,
    Expired,
}

/// Whether a node can reach the ports of a different one. An error says why not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Path {
    /// The node that was probed.
    pub to: Uuid,
    /// A new connection to its server port; `None` unless it is a server of Quorate.
    pub server_port: Option<Result<(), PortError>>,
    /// A ping to its gossip port over TCP.
    pub gossip_tcp: Result<(), PortError>,
    /// Pings to its gossip port over UDP.
    pub gossip_udp: UdpProbe,
}

/// Why a TCP port can't be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PortError {
    /// Nothing answers there.
    Unreachable(String),
    /// Something answers, so the port is open, but one side refuses the other.
    Refused(String),
}

/// What came of pings over UDP. An answer needs both directions, so its absence doesn't say which one is blocked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UdpProbe {
    Answered,
    /// None was answered, but the other node's own pings arrived.
    OnlyHeard,
    /// Nothing arrived.
    Silent,
}
