//! Requests to an agent's gossip pool. Each agent answers for itself.

use quorate_gossip::KeyReport;

use super::table::requests;
use super::{Need, Reply};
use crate::permissions::{Access, Resource};
use crate::pool::{KeyRequest, PoolReply, PoolStatistics};
use crate::tags::Member;

requests! {
    /// A request to the gossip pool.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub enum PoolRequest {
        /// The members, including those that recently left or failed, and whether some were left out by ACLs.
        Members => {
            call: members -> (Vec<Member>, bool)
                = Reply::Pool(PoolReply::Members(members, is_filtered)) => (members, is_filtered),
            rules: Rules::new(Write, Unlimited, Cluster, Agent, Need::CheckedLater),
        }
        Member(name: String) => {
            call: member -> Option<Member> = Reply::Pool(PoolReply::Members(mut members, _)) => members.pop(),
            rules: Rules::new(Write, Unlimited, Cluster, Agent, Need::CheckedLater),
        }
        /// The agent's gossip statistics.
        Statistics => {
            call: pool_statistics -> PoolStatistics = Reply::Pool(PoolReply::Statistics(statistics)) => *statistics,
            rules: Rules::new(Write, Unlimited, Cluster, Agent, Need::ThisAgent(Access::Read)),
        }
        /// Joins the pool that these addresses belong to, each `host` or `host:port`. The reply says how many answered.
        Join(addresses: Vec<String>) => {
            call: join -> usize = Reply::Pool(PoolReply::Joined(count)) => count,
            rules: Rules::new(Write, Unlimited, Cluster, Agent, Need::ThisAgent(Access::Write)),
        }
        /// Sends a request to a server's WAN pool: see [`Call::in_wan_pool`](crate::Call::in_wan_pool). Without such a pool it is refused with
        /// [`Refusal::NoPath`](crate::Refusal::NoPath).
        Wan(request: Box<Self>) => {
            rules: Rules { checked_by: Agent, ..request.rules() },
        }
        /// Marks a failed member as having left.
        ForceLeave {
            node: String,
            /// Whether to forget it altogether.
            prune: bool,
        } => {
            call: force_leave -> () = Reply::Pool(PoolReply::Done) => (),
            rules: Rules::new(Write, Unlimited, Cluster, AgentOrServer, Need::OPERATOR_WRITE),
        }
        /// Changes or lists the keys that encrypt gossip, on all members.
        Keys {
            /// What to do.
            request: KeyRequest,
            /// How many other members relay each response, in addition to the direct reply.
            relay_factor: u8,
        } => {
            call: keys -> KeyReport = Reply::Pool(PoolReply::Keys(report)) => report,
            rules: Rules::new(Write, Unlimited, Cluster, RemoteServer, request.need()),
        }
    }
}

impl KeyRequest {
    pub(crate) fn need(&self) -> Need<'static> {
        Need::Permission(Resource::Keyring, if *self == Self::List { Access::Read } else { Access::Write }, "")
    }
}
