//! The names and addresses under which this node calls the servers. [`moves`](crate::start::moves) keeps them current.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use quorate_base::panics::OrAbort as _;
use quorate_consensus::{Member, NodeId};

use crate::local::Local;
use crate::role::Role;
use crate::routing::members::{Presence, Server, distinct};

/// Where the servers are. A server lists only those that differ from its Raft configuration. A client agent has no such
/// configuration, and lists all that are in the pool.
#[derive(Default)]
pub(crate) struct Addresses(Mutex<BTreeMap<NodeId, Member>>);

impl Addresses {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, Member>> {
        self.0.lock().or_abort()
    }

    pub(crate) fn get(&self, id: NodeId) -> Option<Member> {
        self.lock().get(&id).cloned()
    }

    pub(crate) fn all(&self) -> Vec<(NodeId, Member)> {
        self.lock().clone().into_iter().collect()
    }

    /// Notes that a server has proved to be there.
    pub(crate) fn confirm(&self, id: NodeId, member: Member) {
        self.lock().insert(id, member);
    }

    /// The claims that differ from what is in use, each with what it would replace. Drops what is no longer needed.
    pub(crate) fn review(&self, local: &Local, role: &Role, claims: &[Server]) -> Vec<(Server, Member)> {
        let configured = role.server().map(|server| server.consensus.status().borrow().members.clone());
        let mut known = self.lock();
        match &configured {
            Some(configured) => known.retain(|id, member| configured.members.get(id).is_some_and(|old| old != member)),
            None => {
                known.retain(|id, _| claims.iter().any(|claim| claim.id == *id));
                // With nothing to compare it to, the first claim is used. If it is false, the true one replaces it.
                for claim in distinct(claims) {
                    known.entry(claim.id).or_insert_with(|| claim.raft_member());
                }
            }
        }
        let in_use = |id| known.get(&id).or_else(|| configured.as_ref()?.members.get(&id));
        let alive = claims.iter().filter(|claim| claim.presence == Presence::Alive);
        // Nobody can falsify what a node's own gossip says under its own name.
        let credible = alive.filter(|claim| claim.id != local.id || claim.name == local.name);
        let differs = |claim: &Server| in_use(claim.id).filter(|old| **old != claim.raft_member()).cloned();
        credible.filter_map(|claim| Some((claim.clone(), differs(claim)?))).collect()
    }
}
