//! Handles requests to an agent's gossip pool.

use quorate_gossip::Gossip;
use quorate_gossip::keyring::Key;
use quorate_gossip::pool::UnknownMember;
use quorate_gossip::wire::serf::Question;
use quorate_protocol::tags::Member;
use quorate_protocol::{AclFilter, KeyRequest, Permissions, PoolReply, PoolRequest, PoolStatistics, Refusal};

use super::Pool;
use super::joining::{join_once, list as list_problems};
use crate::routing::members::live_servers;

/// Up to this many members are read in place. Decoding the tags of one takes some microseconds.
const MEMBERS_AT_ONCE: usize = 500;

impl Pool {
    /// How many members the pool has now, this one included.
    pub(crate) fn members_alive(&self) -> usize {
        let Some(gossip) = &self.gossip else { return 1 };
        let counts = gossip.statistics();
        counts.members - counts.failed - counts.left
    }

    /// Answers a request about one pool.
    pub(crate) async fn ask_in(
        &self,
        gossip: &Gossip,
        permissions: &Permissions,
        request: &PoolRequest,
    ) -> Result<PoolReply, Refusal> {
        match request {
            PoolRequest::Wan(_) => Err(Refusal::no_pool()),
            PoolRequest::Members => {
                let members = gossip.members();
                let is_long = members.len() > MEMBERS_AT_ONCE;
                let permissions = permissions.clone();
                self.workers
                    .run_if_long(is_long, move || acl_filtered(&permissions, members.iter().map(Member::from)))
                    .await
            }
            PoolRequest::Member(name) => Ok(acl_filtered(permissions, gossip.member(name).iter().map(Member::from))),
            PoolRequest::Statistics => Ok(PoolReply::Statistics(Box::new(statistics(gossip)))),
            PoolRequest::Join(addresses) => {
                let answered = join_once(&self.local.host, gossip, addresses).await.answered();
                answered.map(PoolReply::Joined).map_err(|problems| Refusal::Rejected(list_problems(&problems)))
            }
            PoolRequest::ForceLeave { node, prune } => match gossip.force_leave(node, *prune) {
                Ok(()) => Ok(PoolReply::Done),
                // Consul's wording.
                Err(UnknownMember) => Err(Refusal::Rejected(format!("agent: No node found with name '{node}'"))),
            },
            PoolRequest::Keys { request, relay_factor } => ask_about_keys(gossip, request, *relay_factor).await,
        }
    }
}

/// The members that the caller may read.
pub(crate) fn acl_filtered(permissions: &Permissions, members: impl Iterator<Item = Member>) -> PoolReply {
    let acl_filter = AclFilter::new(permissions);
    let members = members.filter(|member| acl_filter.node(&member.name)).collect();
    PoolReply::Members(members, acl_filter.is_filtered())
}

async fn ask_about_keys(gossip: &Gossip, request: &KeyRequest, relay_factor: u8) -> Result<PoolReply, Refusal> {
    let key = |text: &str| Key::from_base64(text).map_err(|error| Refusal::Rejected(error.to_string()));
    let (question, key) = match request {
        KeyRequest::List => (Question::ListKeys, None),
        KeyRequest::Install(text) => (Question::InstallKey, Some(key(text)?)),
        KeyRequest::Use(text) => (Question::UseKey, Some(key(text)?)),
        KeyRequest::Remove(text) => (Question::RemoveKey, Some(key(text)?)),
    };
    let report = gossip.ask_about_keys(question, key.as_ref(), relay_factor).await;
    report.map(PoolReply::Keys).map_err(|error| Refusal::Rejected(error.to_string()))
}

fn statistics(gossip: &Gossip) -> PoolStatistics {
    let statistics = gossip.statistics();
    let servers = live_servers(gossip).len();
    let present = statistics.members - statistics.failed - statistics.left;
    PoolStatistics {
        gossip: statistics,
        coordinate: gossip.coordinate(),
        servers,
        clients: present.saturating_sub(servers),
    }
}
