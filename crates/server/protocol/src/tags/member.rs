//! What the tags say about a member.

use std::net::SocketAddr;

use quorate_gossip::Previewed;
pub use quorate_gossip::wire::serf::Status as Presence;
use quorate_state::Format;
use uuid::Uuid;

use super::lan::{allows_consul_agents, is_of_consul, is_of_quorate, is_server};
use super::names::{
    ALONE, BUILD, CLUSTER, DATACENTER, EXPECTED, FAILING, FORMAT, FORMAT_FINALIZED, ID, IN_WAN, NOT_CONSUL, PORT,
    READ_REPLICA, ROLE, ROLE_AMONG_CONSUL, SERVER, STANDING, Tags, USES_TLS,
};
use super::standing::Standing;
use super::{builds, raft_exclusion};

/// A member of the gossip pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub name: String,
    /// Its gossip address.
    pub address: SocketAddr,
    pub presence: Presence,
    /// What it advertises about itself.
    pub tags: Tags,
    /// The protocol versions that it speaks: minimum, maximum and current for memberlist, then for serf.
    pub versions: [u8; 6],
}

impl From<&quorate_gossip::pool::Member> for Member {
    fn from(member: &quorate_gossip::pool::Member) -> Self {
        let tags = plain(member.tags());
        Self {
            name: member.name().to_string(),
            address: member.address(),
            presence: member.status,
            tags,
            versions: member.versions(),
        }
    }
}

/// Undoes what our members do to their tags to keep Consul away.
fn plain(mut tags: Tags) -> Tags {
    for (name, suffix) in [(DATACENTER, NOT_CONSUL), (ROLE, IN_WAN)] {
        if let Some(value) = tags.get_mut(name) {
            value.truncate(value.trim_end_matches(suffix).len());
        }
    }
    if let Some(role) = tags.remove(ROLE_AMONG_CONSUL) {
        tags.insert(ROLE.to_owned(), role);
    }
    if allows_consul_agents(&tags) {
        raft_exclusion::undo(&mut tags);
    }
    tags
}

/// The tags stay as they are on the wire, and the versions are not known.
impl From<Previewed> for Member {
    fn from(Previewed { name, address, tags }: Previewed) -> Self {
        Self { name: name.to_string(), address, presence: Presence::Alive, tags, versions: [0; 6] }
    }
}

impl Member {
    /// A member of a pool that was not joined, with its tags as they would be read in that pool.
    pub fn previewed(member: &Previewed) -> Self {
        Self::from(Previewed { tags: plain(member.tags.clone()), ..member.clone() })
    }

    /// Whether it is a Quorate agent, rather than Consul's or a plain serf agent.
    pub fn is_agent(&self) -> bool {
        is_of_quorate(&self.tags)
    }

    /// Whether it is a client agent of Consul.
    pub fn is_consul_agent(&self) -> bool {
        is_of_consul(&self.tags) && !is_server(&self.tags)
    }

    /// What it announces, if it is one of our servers in a pool of Consul.
    pub fn standing(&self) -> Option<Standing> {
        Some(Standing::from_tag(self.tags.get(STANDING)?))
    }

    pub fn datacenter(&self) -> &str {
        self.tags.get(DATACENTER).map_or("", String::as_str)
    }

    /// The version of Consul whose API it serves.
    pub fn consul_version(&self) -> Option<&str> {
        Some(builds::version(self.tags.get(BUILD)?))
    }

    /// The member's Consul version as major, minor and patch.
    pub fn release(&self) -> Option<[u32; 3]> {
        builds::release(self.consul_version()?)
    }

    /// Its id, if it has a valid one.
    pub fn id(&self) -> Option<Uuid> {
        Uuid::try_parse(self.tags.get(ID)?).ok()
    }

    /// Its server details; `None` if it is not a server.
    pub fn server(&self) -> Option<Server> {
        let tag = |name| self.tags.get(name);
        if !self.is_agent() || tag(ROLE)? != SERVER {
            return None;
        }
        Some(Server {
            id: self.id()?,
            name: self.name.clone(),
            address: SocketAddr::new(self.address.ip(), tag(PORT)?.parse().ok()?),
            presence: self.presence,
            cluster: tag(CLUSTER).and_then(|id| Uuid::try_parse(id).ok()),
            expected: match tag(EXPECTED) {
                Some(number) => number.parse().ok()?,
                None => usize::from(tag(ALONE).is_some()),
            },
            format_newest: tag(FORMAT)?.parse().ok()?,
            format_finalized: tag(FORMAT_FINALIZED).and_then(|format| format.parse().ok()),
            is_failing: tag(FAILING).is_some(),
            is_read_replica: READ_REPLICA.into_iter().any(|name| tag(name).is_some()),
            allows_consul_agents: allows_consul_agents(&self.tags),
        })
    }

    /// Its details if it is a server of Consul.
    pub fn consul_server(&self) -> Option<ConsulServer> {
        if self.is_agent() || self.tags.get(ROLE)? != SERVER {
            return None;
        }
        Some(ConsulServer {
            id: self.id()?,
            name: self.name.clone(),
            address: SocketAddr::new(self.address.ip(), self.tags.get(PORT)?.parse().ok()?),
            version: self.release()?,
            uses_tls: self.tags.contains_key(USES_TLS),
        })
    }
}

/// A server, as gossip knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    pub id: Uuid,
    pub name: String,
    /// Where it listens for other nodes.
    pub address: SocketAddr,
    pub presence: Presence,
    /// The cluster that it belongs to. A new server belongs to none.
    pub cluster: Option<Uuid>,
    /// How many servers it expects before they form a new cluster; 0 if it only joins an existing one.
    pub expected: usize,
    /// The newest format that it can read.
    pub format_newest: Format,
    /// The active format, once that is the baseline or a later one.
    pub format_finalized: Option<Format>,
    /// Whether it says that it can't store or apply entries.
    pub is_failing: bool,
    /// Whether it asks not to vote.
    pub is_read_replica: bool,
    /// Whether Consul's client agents may use it.
    pub allows_consul_agents: bool,
}

impl Server {
    /// Its entry in the Raft configuration.
    pub fn raft_member(&self) -> quorate_consensus::Member {
        quorate_consensus::Member { name: self.name.clone(), address: self.address.to_string() }
    }
}

/// A Consul server, as gossip knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsulServer {
    pub id: Uuid,
    pub name: String,
    /// Where it listens for calls.
    pub address: SocketAddr,
    /// Its release: major, minor and patch.
    pub version: [u32; 3],
    /// Whether it announces that it accepts TLS.
    pub uses_tls: bool,
}
