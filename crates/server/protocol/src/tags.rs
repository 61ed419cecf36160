//! The roles of the gossip pool's members, according to their tags.
//!
//! The tags have Consul's names, so that people and tools can read them as usual. They also say which
//! [kind of pool](PoolKind) a member belongs in.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use quorate_gossip::pool::{CLUSTER_TAG as CLUSTER, DATACENTER_TAG as DATACENTER, ID_TAG as ID};
use quorate_gossip::wire::serf::Status;
use quorate_state::{Format, Migration};
use uuid::Uuid;

/// Names and values.
pub type Tags = BTreeMap<String, String>;

/// The tag that only Quorate has: its version.
pub(crate) const PROGRAM: &str = "quorate";
/// Replaces [`PROGRAM`] in a pool of Consul. So all releases take the agent for one of Consul's, and keep it out of
/// Quorate's pools.
const PROGRAM_AMONG_CONSUL: &str = "quorate_agent";
/// The true role of one of our servers in a pool of Consul, where [`ROLE`] says that it is a client agent.
pub const ROLE_AMONG_CONSUL: &str = "quorate_role";
/// That server's [`Standing`].
const STANDING: &str = "migration";
const BUILD: &str = "build";
/// Consul's tag for a server that forms a cluster alone.
const ALONE: &str = "bootstrap";
const EXPECTED: &str = "expect";
const FORMAT: &str = "format";
const PORT: &str = "port";
/// Consul's tags for a read replica: the current one, and its old name.
const READ_REPLICA: [&str; 2] = ["read_replica", "nonvoter"];
/// The tag with a member's role.
pub const ROLE: &str = "role";

/// Follows the datacenter's name on the wire. Consul refuses members of other datacenters and logs the name, so this
/// keeps us out of its pools and tells its operator why. Nobody else gets to see it.
const NOT_CONSUL: &str = " (of Quorate, not Consul)";

/// Follows the role on the wire of the WAN pool. That keeps the two kinds of pool apart, and us out of Consul's WAN
/// pool.
const IN_WAN: &str = " (WAN, of Quorate)";

/// The tag in the LAN pool with a server's port in the WAN pool.
pub const WAN_PORT: &str = "wan_join_port";

/// The tag in the WAN pool with the id of a server's federation.
pub const FEDERATION: &str = "federation";

/// The datacenter of a member of the WAN pool, or why it doesn't belong there.
pub fn wan_datacenter<'a>(name: &str, tags: &'a Tags) -> Result<&'a str, String> {
    let tag = |name| tags.get(name).map(String::as_str).unwrap_or_default();
    let datacenter = tag(DATACENTER).trim_end_matches(NOT_CONSUL);
    if tag(PROGRAM).is_empty() {
        Err(format!("Member '{name}' is not a server of Quorate"))
    } else if tag(ROLE).strip_suffix(IN_WAN) != Some(SERVER) {
        Err(format!("Member '{name}' is not a server in a WAN pool; join a server's ports.serf_wan"))
    } else if !is_datacenter_name(datacenter) {
        Err(format!("{datacenter:?} is not the name of a datacenter"))
    } else {
        Ok(datacenter)
    }
}

/// Whether a datacenter can have this name.
pub fn is_datacenter_name(name: &str) -> bool {
    !name.is_empty()
        && name.bytes().all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || matches!(it, b'-' | b'_'))
}

/// The role of servers.
pub const SERVER: &str = "consul";
/// The role of client agents.
const CLIENT: &str = "node";

/// Whose servers are in a LAN pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PoolKind {
    /// Quorate's.
    Quorate,
    /// Consul's. Its client agents may be of either program, and servers of Quorate may join it to take over.
    Consul,
}

impl PoolKind {
    /// Where a member belongs, by its tags on the wire. `None` for those that fit both kinds: plain serf agents, and
    /// client agents that have not decided yet.
    pub fn of(tags: &Tags) -> Option<Self> {
        let tag = |name| tags.get(name).map(String::as_str).unwrap_or_default();
        if tag(PROGRAM).is_empty() {
            ([SERVER, CLIENT].contains(&tag(ROLE)) && !tag(BUILD).is_empty()).then_some(Self::Consul)
        } else {
            (tag(ROLE) != CLIENT || tag(DATACENTER).ends_with(NOT_CONSUL)).then_some(Self::Quorate)
        }
    }
}

/// Whether a member looks like one of Consul's WAN pool. No tag says so, but there a server's name ends with its
/// datacenter, and it announces no WAN port.
pub fn is_in_consuls_wan(name: &str, tags: &Tags) -> bool {
    let tag = |name| tags.get(name).map(String::as_str).unwrap_or_default();
    tag(ROLE) == SERVER && tag(WAN_PORT).is_empty() && name.ends_with(&format!(".{}", tag(DATACENTER)))
}

/// What one of our servers in a pool of Consul announces about its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    /// Nothing of Consul's was ever restored.
    Empty,
    /// Consul's servers have the data.
    Waiting,
    /// Quorate's servers had the data in this epoch.
    Serving(u64),
}

impl Standing {
    /// What a server with this record announces.
    pub fn of(record: &Migration) -> Self {
        match record.restored_in {
            None => Self::Empty,
            Some(_) if record.course.phase.is_at_quorate() => Self::Serving(record.course.epoch),
            Some(_) => Self::Waiting,
        }
    }
}

/// The liveness of a pool member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// It is alive.
    Alive,
    /// It has announced that it is leaving.
    Leaving,
    /// It has left.
    Left,
    /// It does not answer.
    Failed,
}

/// A member of the gossip pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its name.
    pub name: String,
    /// Its gossip address.
    pub address: SocketAddr,
    /// Its liveness.
    pub presence: Presence,
    /// What it advertises about itself.
    pub tags: Tags,
    /// The protocol versions that it speaks: minimum, maximum and current for memberlist, then for serf.
    pub versions: [u8; 6],
}

impl From<&quorate_gossip::pool::Member> for Member {
    fn from(member: &quorate_gossip::pool::Member) -> Self {
        let mut tags = member.tags();
        for (name, suffix) in [(DATACENTER, NOT_CONSUL), (ROLE, IN_WAN)] {
            if let Some(value) = tags.get_mut(name) {
                value.truncate(value.trim_end_matches(suffix).len());
            }
        }
        if let Some(role) = tags.remove(ROLE_AMONG_CONSUL) {
            tags.insert(ROLE.to_owned(), role);
        }
        Self {
            name: member.name().to_string(),
            address: member.address(),
            presence: member.status.into(),
            tags,
            versions: member.versions(),
        }
    }
}

impl From<Status> for Presence {
    fn from(status: Status) -> Self {
        match status {
            Status::Alive => Self::Alive,
            Status::Leaving => Self::Leaving,
            Status::Left => Self::Left,
            Status::Failed => Self::Failed,
        }
    }
}

impl Member {
    /// Whether it is a Quorate agent, rather than Consul's or a plain serf agent.
    pub fn is_agent(&self) -> bool {
        self.tags.contains_key(PROGRAM) || self.tags.contains_key(PROGRAM_AMONG_CONSUL)
    }

    /// What it announces, if it is one of our servers in a pool of Consul.
    pub fn standing(&self) -> Option<Standing> {
        Some(match self.tags.get(STANDING)?.as_str() {
            "empty" => Standing::Empty,
            other => other.parse().map_or(Standing::Waiting, Standing::Serving),
        })
    }

    /// Its datacenter.
    pub fn datacenter(&self) -> &str {
        self.tags.get(DATACENTER).map_or("", String::as_str)
    }

    /// The version of Consul whose API it serves.
    pub fn consul_version(&self) -> Option<&str> {
        self.tags.get(BUILD)?.split(':').next()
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
            is_read_replica: READ_REPLICA.into_iter().any(|name| tag(name).is_some()),
        })
    }

    /// Its details if it is a server of Consul.
    pub fn foreign_server(&self) -> Option<ForeignServer> {
        if self.is_agent() || self.tags.get(ROLE)? != SERVER {
            return None;
        }
        // A version may go on with "+ent" or "dev".
        let mut numbers =
            self.consul_version()?.split(|it: char| !it.is_ascii_digit()).filter_map(|it| it.parse().ok());
        Some(ForeignServer {
            id: self.id()?,
            name: self.name.clone(),
            address: SocketAddr::new(self.address.ip(), self.tags.get(PORT)?.parse().ok()?),
            version: [numbers.next()?, numbers.next()?, numbers.next()?],
            uses_tls: self.tags.contains_key("use_tls"),
        })
    }
}

/// A server, as gossip knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    /// Its id.
    pub id: Uuid,
    /// Its name.
    pub name: String,
    /// Where it listens for other nodes.
    pub address: SocketAddr,
    /// Its liveness.
    pub presence: Presence,
    /// The cluster that it belongs to. A new server belongs to none.
    pub cluster: Option<Uuid>,
    /// How many servers it expects before they form a new cluster; 0 if it only joins an existing one.
    pub expected: usize,
    /// The newest format that it can read.
    pub format_newest: Format,
    /// Whether it asks not to vote.
    pub is_read_replica: bool,
}

impl Server {
    /// Its entry in the Raft configuration.
    pub fn raft_member(&self) -> quorate_consensus::Member {
        quorate_consensus::Member { name: self.name.clone(), address: self.address.to_string() }
    }
}

/// A foreign server, as gossip knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForeignServer {
    /// Its id.
    pub id: Uuid,
    /// Its name.
    pub name: String,
    /// Where it listens for calls.
    pub address: SocketAddr,
    /// Its release: major, minor and patch.
    pub version: [u32; 3],
    /// Whether it announces that it accepts TLS.
    pub uses_tls: bool,
}

/// What this node advertises about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Own {
    /// Its id.
    pub id: Uuid,
    /// Its datacenter.
    pub datacenter: String,
    /// The version of this program.
    pub version: String,
    /// The version of Consul whose API it implements.
    pub consul_version: String,
    /// The newest format that it can read.
    pub format_newest: Format,
    /// Its server details; `None` for a client agent.
    pub server: Option<OwnServer>,
    /// What it announces, if it is a server that takes over from Consul's.
    pub standing: Option<Standing>,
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
    /// The tags of this node in a pool of Quorate.
    pub fn tags(&self) -> Tags {
        let role = if self.server.is_some() { SERVER } else { CLIENT };
        let mut tags: Tags = [
            (ROLE, role),
            (DATACENTER, &format!("{}{NOT_CONSUL}", self.datacenter)),
            (PROGRAM, &self.version),
            (BUILD, &format!("{}:", self.consul_version)),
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
            tags.insert("raft_vsn".to_owned(), "3".to_owned());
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

    /// The tags of this node in a pool of this kind, or before it has decided. Consul must never see a server of ours as
    /// one, because its leader would add it to its Raft.
    pub fn tags_in(&self, kind: Option<PoolKind>) -> Tags {
        match kind {
            _ if self.server.is_some() => self.server_tags(),
            Some(PoolKind::Quorate) => self.tags(),
            Some(PoolKind::Consul) | None => self.tags_that_consul_accepts(kind),
        }
    }

    /// The tags of this server in its LAN pool.
    pub fn server_tags(&self) -> Tags {
        let standing = match self.standing {
            None => return self.tags(),
            Some(Standing::Empty) => "empty".to_owned(),
            Some(Standing::Waiting) => "waiting".to_owned(),
            Some(Standing::Serving(epoch)) => epoch.to_string(),
        };
        let mut tags = self.tags_that_consul_accepts(Some(PoolKind::Consul));
        tags.insert(ROLE_AMONG_CONSUL.to_owned(), SERVER.to_owned());
        tags.insert(STANDING.to_owned(), standing);
        tags
    }

    fn tags_that_consul_accepts(&self, kind: Option<PoolKind>) -> Tags {
        let mut tags = self.tags();
        tags.insert(ROLE.to_owned(), CLIENT.to_owned());
        tags.insert(DATACENTER.to_owned(), self.datacenter.clone());
        if kind == Some(PoolKind::Consul) {
            tags.remove(PROGRAM);
            tags.insert(PROGRAM_AMONG_CONSUL.to_owned(), self.version.clone());
        }
        tags
    }

    /// The tags of this server in the WAN pool.
    pub fn wan_tags(&self, federation: Option<Uuid>) -> Tags {
        let mut tags = self.tags();
        tags.remove(WAN_PORT);
        tags.insert(ROLE.to_owned(), format!("{SERVER}{IN_WAN}"));
        tags.extend(federation.map(|id| (FEDERATION.to_owned(), id.to_string())));
        tags
    }

    /// Whether a member with these tags may be in the pool of this node, which is of this kind and belongs to cluster
    /// `own`. The error is a sentence for both logs. `address` is the member's advertised address.
    pub fn admit(
        &self,
        kind: PoolKind,
        name: &str,
        address: IpAddr,
        tags: &Tags,
        own: Option<Uuid>,
    ) -> Result<(), String> {
        let tag = |name| tags.get(name).map(String::as_str).unwrap_or_default();
        match (kind, PoolKind::of(tags)) {
            (PoolKind::Quorate, Some(PoolKind::Consul)) => {
                let what = if tag(PROGRAM_AMONG_CONSUL).is_empty() { "is an agent" } else { "uses the servers" };
                return Err(format!("{name:?} at {address} {what} of Consul; each needs a pool of its own"));
            }
            (PoolKind::Consul, Some(PoolKind::Quorate)) => {
                return Err(format!(
                    "{name:?} at {address} is in a pool of Quorate, and this pool has Consul's servers"
                ));
            }
            // A plain serf agent takes part in gossip only.
            (_, None) if tag(PROGRAM).is_empty() => return Ok(()),
            _ => {}
        }
        if tag(ROLE).ends_with(IN_WAN) {
            return Err(format!("{name:?} at {address} is in a WAN pool, and this is a LAN pool; check the port"));
        }
        let (there, here) = (tag(DATACENTER).trim_end_matches(NOT_CONSUL), &self.datacenter);
        if there != here {
            return Err(format!("{name:?} at {address} is in datacenter {there:?}, and this pool in {here:?}"));
        }
        match (own, Uuid::try_parse(tag(CLUSTER)).ok()) {
            (Some(own), Some(other)) if own != other => Err(format!(
                "server {name:?} at {address} belongs to a different cluster ({other}, not {own}); to add it to this \
                 one, move its data directory aside first"
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn own(server: Option<OwnServer>) -> Own {
        Own {
            id: Uuid::from_u128(7),
            datacenter: "dc1".into(),
            version: "0.2.0".into(),
            consul_version: "1.13.9".into(),
            format_newest: 3,
            server,
            standing: None,
            others: Tags::new(),
        }
    }

    fn member(own: &Own) -> Member {
        let address = "10.0.0.1:8301".parse().unwrap();
        Member { name: "n1".into(), address, presence: Presence::Alive, tags: own.tags(), versions: [1, 5, 2, 2, 5, 4] }
    }

    #[test]
    fn a_server_is_recognised_by_its_tags() {
        let facts = OwnServer { port: 8300, expected: 3, cluster: Some(Uuid::from_u128(9)), is_read_replica: false };
        let server = member(&own(Some(facts))).server().expect("a server");
        assert_eq!((server.id, server.cluster), (Uuid::from_u128(7), Some(Uuid::from_u128(9))));
        assert_eq!((server.address, server.expected), ("10.0.0.1:8300".parse().unwrap(), 3));
        assert_eq!(member(&own(None)).server(), None);
        for expected in [0, 1, 5] {
            let server = member(&own(Some(OwnServer { expected, ..facts }))).server();
            assert_eq!(server.map(|server| server.expected), Some(expected));
        }
    }

    #[test]
    fn only_client_agents_can_look_like_consuls() {
        let server = own(Some(OwnServer { port: 8300, expected: 3, cluster: None, is_read_replica: false }));
        for kind in [None, Some(PoolKind::Quorate), Some(PoolKind::Consul)] {
            let tags = own(None).tags_in(kind);
            assert_eq!(PoolKind::of(&tags), kind);
            assert_eq!(tags[DATACENTER] == "dc1", kind != Some(PoolKind::Quorate), "Consul goes by this");
            assert_eq!(tags.contains_key(PROGRAM), kind != Some(PoolKind::Consul), "earlier releases go by this");
            assert_eq!(server.tags_in(kind), server.tags());
        }
        assert_eq!(member(&server).foreign_server(), None);
    }

    #[test]
    fn consul_takes_a_server_that_migrates_for_a_client_agent() {
        let usual = own(Some(OwnServer { port: 8300, expected: 3, cluster: None, is_read_replica: false }));
        for standing in [Standing::Empty, Standing::Waiting, Standing::Serving(7)].map(Some) {
            let tags = Own { standing, ..usual.clone() }.server_tags();
            assert_eq!((&*tags[ROLE], PoolKind::of(&tags)), (CLIENT, Some(PoolKind::Consul)));
            assert_eq!(Member { tags, ..member(&usual) }.standing(), standing);
        }
    }

    #[test]
    fn strangers_are_refused_with_the_reason() {
        let cluster = |id| {
            own(Some(OwnServer { port: 8300, expected: 3, cluster: Some(Uuid::from_u128(id)), is_read_replica: false }))
        };
        let admit = |tags: &Tags| {
            cluster(1).admit(PoolKind::Quorate, "n2", [10, 0, 0, 2].into(), tags, Some(Uuid::from_u128(1)))
        };
        let refusal = |tags: &Tags| admit(tags).unwrap_err();
        assert_eq!((admit(&own(None).tags()), admit(&cluster(1).tags())), (Ok(()), Ok(())));
        assert!(refusal(&cluster(2).tags()).contains("belongs to a different cluster"));
        let elsewhere = Own { datacenter: "dc2".into(), ..own(None) };
        assert!(refusal(&elsewhere.tags()).contains("in datacenter \"dc2\""));
        assert_eq!(admit(&Tags::from([("role".into(), "web".into())])), Ok(()), "serf agents may join");
        let consul = Tags::from([("role".into(), "consul".into()), ("build".into(), "1.13.9:a".into())]);
        assert_eq!(refusal(&consul), "\"n2\" at 10.0.0.2 is an agent of Consul; each needs a pool of its own");
    }
}
