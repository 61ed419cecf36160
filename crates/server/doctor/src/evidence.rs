//! All that one look at a datacenter has shown.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;

use uuid::Uuid;

use crate::report::{NodeReport, Path, ServerReport, UdpProbe};
use crate::survey::Symptom;

/// All that one look at a datacenter has shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evidence {
    /// The name of the agent that looked.
    pub agent: String,
    /// The servers, and that agent if it is a client agent.
    pub nodes: Vec<Node>,
    /// What the servers say about their leader.
    pub leadership: Leadership,
    /// How many live client agents run each build.
    pub client_builds: BTreeMap<Build, usize>,
    /// The storage format that waits until the upgrade is finalized.
    pub pending_format: Option<u8>,
    /// What the leader has learnt from all agents; nothing if there is no leader.
    pub fleet: Fleet,
}

/// What is known about all agents.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fleet {
    /// The client agents that have sent a report.
    pub(crate) agents: Vec<Node>,
    /// Each symptom, with the names of the servers that have it, and the client agents.
    pub(crate) symptoms: Vec<(Symptom, Vec<String>, Vec<Node>)>,
    /// Why there is no survey.
    pub(crate) failure: Option<String>,
}

/// What the servers say about their leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leadership {
    /// No server answered.
    Unknown,
    /// Those that answered have not formed a cluster yet.
    NotFormed,
    /// None of those that answered knows a leader.
    NoLeader,
    /// There is a leader.
    Led,
}

/// A server or a client agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    pub id: Uuid,
    pub name: String,
    /// How many client agents it stands for if it has no name; otherwise 0.
    pub unnamed: usize,
    /// Its part in the cluster.
    pub role: Role,
    /// Its gossip address; `None` if it is not in the pool.
    pub address: Option<SocketAddr>,
    /// Its server port, if it has one.
    pub server_port: Option<u16>,
    /// What it runs, if gossip knows.
    pub build: Option<Build>,
    /// Its `bootstrap_expect`; 0 if it has none.
    pub expected_servers: usize,
    /// Whether it is a server that asks not to vote.
    pub is_read_replica: bool,
    /// Its redundancy zone, if the leader named one.
    pub zone: Option<String>,
    /// Whether the leader finds it healthy, if the leader said.
    pub is_healthy: Option<bool>,
    /// What it said, or why it said nothing.
    pub examined: Result<Examined, Gap>,
}

/// A node's part in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A server that votes.
    Voter,
    /// Any other server in the Raft configuration.
    NonVoter,
    /// A server that is not in it.
    Unlisted,
    /// A client agent.
    Client,
}

/// A program that a node runs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Build {
    /// The release, such as `0.1.3` or `Consul 1.13.9`.
    pub release: String,
    /// The commit; empty if that is unknown.
    pub revision: String,
}

impl fmt::Display for Build {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.revision {
            "" => f.write_str(&self.release),
            revision => write!(f, "{}+{revision}", self.release),
        }
    }
}

/// What a node said.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Examined {
    /// About itself.
    pub report: NodeReport,
    /// How its clock differs from that of the agent that looked.
    pub clock: ClockOffset,
    /// About its paths to the others.
    pub paths: Vec<Path>,
}

/// Why a server was not examined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Gap {
    /// It did not answer, for this reason.
    NoAnswer(String),
    /// It is in the Raft configuration, but not in the gossip pool, so it was not contacted.
    NotInPool,
    /// It runs Consul.
    Consul,
    /// It answered, but then the examination failed for this reason.
    Failed(String),
    /// There are more servers than one examination covers.
    TooManyServers,
}

/// How far a clock is ahead, in milliseconds. It was read at some point of a round trip, so only bounds are known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockOffset {
    /// It is ahead by at least this much.
    pub min_ms: i64,
    /// It is ahead by at most this much.
    pub max_ms: i64,
}

impl ClockOffset {
    /// The offset of a clock that showed `clock_ms` during a round trip that began at `sent_ms`.
    pub fn measured(clock_ms: u64, sent_ms: u64, round_trip_ms: u64) -> Self {
        let max_ms = signed(clock_ms) - signed(sent_ms);
        Self { min_ms: max_ms.saturating_sub(signed(round_trip_ms)), max_ms }
    }

    /// The best guess.
    pub(crate) fn middle_ms(self) -> i64 {
        self.min_ms.midpoint(self.max_ms)
    }

    /// By how much two clocks differ for certain. It is not positive if they may agree.
    pub(crate) fn proven_difference_ms(self, other: Self) -> i64 {
        self.min_ms.saturating_sub(other.max_ms).max(other.min_ms.saturating_sub(self.max_ms))
    }
}

pub(crate) fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

impl Node {
    /// A node that neither gossip nor the Raft configuration has said anything about.
    pub fn new(id: Uuid, name: &str, examined: Result<Examined, Gap>) -> Self {
        Self {
            id,
            name: name.to_owned(),
            unnamed: 0,
            role: Role::Unlisted,
            address: None,
            server_port: None,
            build: None,
            expected_servers: 0,
            is_read_replica: false,
            zone: None,
            is_healthy: None,
            examined,
        }
    }

    /// How many agents it stands for.
    pub(crate) fn agent_count(&self) -> usize {
        self.unnamed.max(1)
    }

    pub(crate) fn report(&self) -> Option<&NodeReport> {
        Some(&self.examined.as_ref().ok()?.report)
    }

    pub(crate) fn path_to(&self, other: &Self) -> Option<&Path> {
        self.examined.as_ref().ok()?.paths.iter().find(|path| path.to == other.id)
    }
}

impl Evidence {
    /// The names of the nodes that were visited and examined.
    pub fn examined(&self) -> Vec<String> {
        self.nodes.iter().filter(|node| node.examined.is_ok()).map(|node| node.name.clone()).collect()
    }

    pub(crate) fn servers(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| node.role != Role::Client)
    }

    pub(crate) fn voters(&self) -> Vec<&Node> {
        self.nodes.iter().filter(|node| node.role == Role::Voter).collect()
    }

    /// How many voters are a majority.
    pub(crate) fn majority(&self) -> usize {
        self.voters().len() / 2 + 1
    }

    /// Whether a majority is up. If not, the agent that looked may be the one that is cut off.
    pub(crate) fn sees_majority(&self) -> bool {
        self.voters().into_iter().filter(|voter| self.is_up(voter)).count() >= self.majority()
    }

    /// Whether there is a leader, with a majority behind it. A server that was just cut off still names its leader.
    pub fn is_led(&self) -> bool {
        self.leadership == Leadership::Led && self.sees_majority()
    }

    pub(crate) fn reports(&self) -> impl Iterator<Item = (&Node, &NodeReport)> {
        self.nodes.iter().chain(&self.fleet.agents).filter_map(|node| Some((node, node.report()?)))
    }

    pub(crate) fn server_reports(&self) -> impl Iterator<Item = (&Node, &ServerReport)> {
        self.reports().filter_map(|(node, report)| Some((node, report.server.as_ref()?)))
    }

    /// Whether anything shows that a node's process runs.
    pub(crate) fn is_up(&self, node: &Node) -> bool {
        let shows_life = |path: &Path| {
            path.server_port == Some(Ok(())) || path.gossip_tcp.is_ok() || path.gossip_udp != UdpProbe::Silent
        };
        matches!(node.examined, Ok(_) | Err(Gap::Failed(_)))
            || node.is_healthy == Some(true)
            || self.nodes.iter().filter_map(|other| other.path_to(node)).any(shows_life)
    }
}
