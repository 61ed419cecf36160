//! What this node advertises about itself.

use quorate_state::Format;
use uuid::Uuid;

use super::names::{
    ALONE, BUILD, CLIENT, CLUSTER, DATACENTER, EXPECTED, FORMAT, ID, NOT_CONSUL, PORT, PROGRAM, RAFT_VERSION,
    RAFT_VERSION_USUAL, READ_REPLICA, ROLE, SERVER, Tags,
};
use super::standing::Standing;

/// What this node advertises about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Own {
    pub id: Uuid,
    pub datacenter: String,
    /// The version of this program.
    pub version: String,
    /// The commit that it was built from; empty if that is unknown.
    pub revision: String,
    /// The version of Consul whose API it implements.
    pub consul_version: String,
    /// The newest format that it can read.
    pub format_newest: Format,
    /// Its server details; `None` for a client agent.
    pub server: Option<OwnServer>,
    /// What it announces, if it is a server that takes over from Consul's.
    pub standing: Option<Standing>,
    /// Whether such a server has ever had the data.
    pub has_served: bool,
    /// Whether Consul's client agents may use this node's servers.
    pub allows_consul_agents: bool,
    /// Tags that the node itself doesn't need.
    pub others: Tags,
}

/// What this server advertises about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OwnServer {
    /// Where it listens for other nodes.
    pub port: u16,
    /// Its `bootstrap_expect`.
    pub expected: usize,
    /// The cluster that it belongs to.
    pub cluster: Option<Uuid>,
    /// Whether it asks not to vote.
    pub is_read_replica: bool,
}

impl Own {
    /// The tags of this node in a pool of Quorate that has no agents of Consul. All others derive from them.
    pub fn tags(&self) -> Tags {
        let role = if self.server.is_some() { SERVER } else { CLIENT };
        let mut tags: Tags = [
            (ROLE, role),
            (DATACENTER, &format!("{}{NOT_CONSUL}", self.datacenter)),
            (PROGRAM, &self.version),
            (BUILD, &format!("{}:{}", self.consul_version, self.revision)),
            ("segment", ""),
            ("vsn", "2"),
            ("vsn_max", "3"),
            ("vsn_min", "2"),
        ]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .into();
        tags.insert(ID.to_owned(), self.id.to_string());
        tags.insert(FORMAT.to_owned(), self.format_newest.to_string());
        if let Some(server) = &self.server {
            tags.insert(PORT.to_owned(), server.port.to_string());
            tags.insert(RAFT_VERSION.to_owned(), RAFT_VERSION_USUAL.to_owned());
            match server.expected {
                0 => None,
                1 => tags.insert(ALONE.to_owned(), "1".to_owned()),
                more => tags.insert(EXPECTED.to_owned(), more.to_string()),
            };
            if server.is_read_replica {
                tags.extend(READ_REPLICA.map(|name| (name.to_owned(), "1".to_owned())));
            }
            tags.extend(server.cluster.map(|id| (CLUSTER.to_owned(), id.to_string())));
        }
        tags.extend(self.others.clone());
        tags
    }
}
