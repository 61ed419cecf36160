//! The kinds of LAN pool: the tags in each, and who belongs there. All tags here are as on the wire.

use std::net::IpAddr;

use quorate_gossip::NotAdmitted;
use uuid::Uuid;

use super::builds::check_not_outdated;
use super::names::{
    BUILD, CLIENT, CLUSTER, CONSUL_AGENTS, DATACENTER, IN_WAN, NOT_CONSUL, PROGRAM, PROGRAM_AMONG_CONSUL,
    PROGRAM_IN_MIXED_WAN, ROLE, ROLE_AMONG_CONSUL, SERVER, STANDING, Tags, value,
};
use super::own::Own;
use super::raft_exclusion;

/// Whose servers are in a LAN pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PoolKind {
    Quorate,
    /// Consul's. Its client agents may be of either program, and servers of Quorate may join it to take over.
    Consul,
}

impl PoolKind {
    /// Where a member belongs, by its tags on the wire. `None` for those that fit both kinds: plain serf agents, and
    /// client agents that have not decided yet.
    pub fn of(tags: &Tags) -> Option<Self> {
        let tag = |name| value(tags, name);
        if tag(PROGRAM).is_empty() {
            ([SERVER, CLIENT].contains(&tag(ROLE)) && !tag(BUILD).is_empty()).then_some(Self::Consul)
        } else {
            (tag(ROLE) != CLIENT || refuses_consul_agents(tags) || allows_consul_agents(tags)).then_some(Self::Quorate)
        }
    }
}

/// Which members of [`PoolKind::Consul`] a pool of Quorate takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Welcome {
    /// None.
    Nobody,
    /// Quorate's own, whose tags may be from before the end of a migration.
    Ours,
    /// All. Consul's agents let in whom they like, and refusing those would only cut us off from the agents.
    All,
}

impl Welcome {
    fn check(self, tags: &Tags) -> Result<(), &'static str> {
        match (self, is_of_quorate(tags)) {
            (Self::All, _) | (Self::Ours, true) => Ok(()),
            (Self::Nobody, true) => Err("uses the servers of Consul; each needs a pool of its own"),
            (_, false) if is_server(tags) => Err("is an agent of Consul; each needs a pool of its own"),
            (_, false) => {
                Err("is an agent of Consul; each needs a pool of its own, unless all of Quorate's servers have \
                 allow_consul_agents = true")
            }
        }
    }
}

pub(super) fn is_of_quorate(tags: &Tags) -> bool {
    [PROGRAM, PROGRAM_AMONG_CONSUL, PROGRAM_IN_MIXED_WAN].into_iter().any(|name| tags.contains_key(name))
}

/// Whether a member runs Consul, in either role.
pub fn is_of_consul(tags: &Tags) -> bool {
    !is_of_quorate(tags) && PoolKind::of(tags).is_some()
}

/// Whether a member is a server, of either program.
pub fn is_server(tags: &Tags) -> bool {
    [ROLE, ROLE_AMONG_CONSUL].into_iter().any(|name| value(tags, name) == SERVER)
}

/// Whether a member of ours says that Consul's client agents may use its servers.
pub fn allows_consul_agents(tags: &Tags) -> bool {
    tags.contains_key(CONSUL_AGENTS)
}

/// Whether a member of ours and Consul's agents would refuse each other.
pub fn refuses_consul_agents(tags: &Tags) -> bool {
    value(tags, DATACENTER).ends_with(NOT_CONSUL)
}

impl Own {
    /// The tags of this node in a pool of this kind, or before it has decided.
    pub fn tags_in(&self, kind: Option<PoolKind>) -> Tags {
        if self.server.is_some() { self.server_tags() } else { self.base_tags(kind) }
    }

    /// The tags of this server in its LAN pool. Consul sees it as a server only with the `raft_exclusion` tags.
    pub fn server_tags(&self) -> Tags {
        let kind = if self.standing.is_some() { PoolKind::Consul } else { PoolKind::Quorate };
        let mut tags = self.base_tags(Some(kind));
        if let Some(standing) = self.standing {
            tags.insert(ROLE_AMONG_CONSUL.to_owned(), SERVER.to_owned());
            tags.insert(STANDING.to_owned(), standing.to_tag());
        }
        // Also after a move back: Consul's agents forget a server only if it still is one when it leaves or fails.
        if self.allows_consul_agents && (self.standing.is_none() || self.has_served) {
            raft_exclusion::apply(&mut tags, self.id);
        }
        tags
    }

    fn base_tags(&self, kind: Option<PoolKind>) -> Tags {
        let mut tags = self.tags();
        if kind == Some(PoolKind::Quorate) && !self.allows_consul_agents {
            return tags;
        }
        tags.insert(ROLE.to_owned(), CLIENT.to_owned());
        tags.insert(DATACENTER.to_owned(), self.datacenter.clone());
        if kind == Some(PoolKind::Consul) {
            tags.remove(PROGRAM);
            tags.insert(PROGRAM_AMONG_CONSUL.to_owned(), self.version.clone());
        }
        if kind.is_some() && self.allows_consul_agents {
            tags.insert(CONSUL_AGENTS.to_owned(), "1".to_owned());
        }
        tags
    }

    /// Whether a member with these tags may be in the pool of this node, which is of this kind and belongs to cluster
    /// `own`. The error is a sentence for both logs. `address` is the member's advertised address.
    pub fn admit(
        &self,
        (kind, welcome): (PoolKind, Welcome),
        name: &str,
        address: IpAddr,
        tags: &Tags,
        own: Option<Uuid>,
    ) -> Result<(), NotAdmitted> {
        let tag = |name| value(tags, name);
        if tag(ROLE).ends_with(IN_WAN) || tags.contains_key(PROGRAM_IN_MIXED_WAN) {
            return Err(
                format!("{name:?} at {address} is in a WAN pool, and this is a LAN pool; check the port").into()
            );
        }
        check_not_outdated(name, tags)?;
        match (kind, PoolKind::of(tags)) {
            (PoolKind::Quorate, Some(PoolKind::Consul)) => {
                welcome.check(tags).map_err(|problem| format!("{name:?} at {address} {problem}"))?;
            }
            (PoolKind::Consul, Some(PoolKind::Quorate)) => {
                return Err(format!(
                    "{name:?} at {address} is in a pool of Quorate, and this pool has Consul's servers"
                )
                .into());
            }
            // A plain serf agent takes part in gossip only.
            (_, None) if tag(PROGRAM).is_empty() => return Ok(()),
            _ => {}
        }
        let there = tag(DATACENTER).trim_end_matches(NOT_CONSUL);
        let here = &self.datacenter;
        if there != here {
            return Err(format!("{name:?} at {address} is in datacenter {there:?}, and this pool in {here:?}").into());
        }
        match (own, Uuid::try_parse(tag(CLUSTER)).ok()) {
            (Some(own), Some(other)) if own != other => Err(format!(
                "server {name:?} at {address} belongs to a different cluster ({other}, not {own}); to add it to this \
                 one, move its data directory aside first"
            )
            .into()),
            _ => Ok(()),
        }
    }
}
