//! Servers that gossip has met, but that belong to a different cluster, or have the id of a member; and client agents
//! that ask to join in vain.
//!
//! They never become members, so the pool doesn't show them. A server notes them when it exchanges members with a node
//! that lists them, or is refused by one. What that node says may be outdated, so each is called before it is reported.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::TryFutureExt as _;
use futures_util::future::{join, join_all};
use quorate_base::panics::OrAbort as _;
use quorate_consensus::{BoxFuture, NodeId};
use quorate_doctor::{Conflict, Stranger};
use quorate_gossip::pool::{Asked, Candidate};
use quorate_gossip::swim::Refused;
use quorate_gossip::wire::serf::Status;
use quorate_gossip::{Gossip, JoinProblem, NotAdmitted, Owner, Preview, Previewed};
use quorate_peer::{CallError, DialError, DialProblem};
use quorate_protocol::tags::is_server;
use tokio::time::{Instant, timeout};

use super::Doctor;
use super::describe::LOOKUP_TIMEOUT;
use super::direct::SERVERS_MAX;
use crate::membership::admission::Admission;
use crate::routing::members::{Member, Presence, Server, Tags, servers};

/// How long a meeting counts. Joins are retried far more often. A copy counts for as long as it answers.
const MEETING_TTL: Duration = Duration::from_mins(5);
/// How many applicants are remembered. One that is refused keeps asking, so it soon returns to the list.
const APPLICANTS_MAX: usize = 64;

/// The servers that other nodes have listed, members or not. It wraps the rules of the pool, and changes no decision.
pub(crate) struct Sightings {
    rules: Arc<dyn Owner>,
    pub(super) admission: Arc<Admission>,
    /// When each was last listed. Beyond twice [`SERVERS_MAX`], the oldest is forgotten.
    seen: Mutex<BTreeMap<(SocketAddr, NodeId), (Server, Instant)>>,
    /// The gossip addresses of the client agents that last asked to join, oldest first.
    applicants: Mutex<VecDeque<SocketAddr>>,
}

impl Sightings {
    pub(crate) fn new(rules: Arc<dyn Owner>, admission: Arc<Admission>) -> Self {
        Self { rules, admission, seen: Mutex::default(), applicants: Mutex::default() }
    }

    /// Notes a client agent that knows no member but itself.
    fn note_applicant(&self, members: &[Previewed]) {
        let [applicant] = members else { return };
        let member = Member::previewed(applicant);
        let is_client = member.is_agent() && !is_server(&applicant.tags);
        let is_allowed = self.admission.check_address(applicant.address.ip()).is_ok();
        if is_client && is_allowed && member.datacenter() == self.admission.own.datacenter {
            let mut applicants = self.applicants.lock().or_abort();
            applicants.retain(|address| *address != applicant.address);
            if applicants.len() == APPLICANTS_MAX {
                applicants.pop_front();
            }
            applicants.push_back(applicant.address);
        }
    }

    fn note(&self, members: &[Previewed]) {
        let datacenter = &self.admission.own.datacenter;
        let allowed =
            members.iter().filter(|it| is_server(&it.tags) && self.admission.check_address(it.address.ip()).is_ok());
        let neighbours = allowed.map(Member::previewed).filter(|it| it.datacenter() == datacenter);
        let mut seen = self.seen.lock().or_abort();
        for server in neighbours.filter_map(|member| member.server()) {
            seen.insert((server.address, server.id), (server, Instant::now()));
            if seen.len() > 2 * SERVERS_MAX
                && let Some(oldest) = seen.iter().min_by_key(|(_, (_, at))| *at).map(|(key, _)| *key)
            {
                seen.remove(&oldest);
            }
        }
    }

    fn forget(&self, server: &Server) {
        self.seen.lock().or_abort().remove(&(server.address, server.id));
    }

    /// Those that conflict with these members, and whether they were listed recently.
    fn conflicts(&self, members: &[Server]) -> Vec<(Server, Conflict, bool)> {
        let cluster = self.admission.cluster.get();
        let conflict = |(server, at): &(Server, Instant)| {
            let is_recent = at.elapsed() < MEETING_TTL;
            if server.cluster.zip(cluster).is_some_and(|(theirs, ours)| theirs != ours) {
                return is_recent.then(|| (server.clone(), Conflict::DifferentCluster, is_recent));
            }
            let member = members.iter().find(|member| member.id == server.id && member.presence == Presence::Alive)?;
            let conflict = Conflict::SameId(member.address.to_string());
            (member.address != server.address).then(|| (server.clone(), conflict, is_recent))
        };
        self.seen.lock().or_abort().values().filter_map(conflict).collect()
    }
}

impl Doctor {
    /// The servers that conflict with this one's cluster.
    pub(super) async fn strangers(&self) -> Vec<Stranger> {
        let (Some(sightings), Some(gossip)) = (self.sightings.get(), &self.gossip) else { return Vec::new() };
        let members = servers(gossip);
        let confirmed = sightings.conflicts(&members).into_iter().map(async |(server, conflict, is_recent)| {
            let peers = self.role.router().peers()?;
            let handshake = timeout(LOOKUP_TIMEOUT, peers.handshake(server.id, &server.raft_member())).await.ok();
            let is_there = match (&conflict, handshake) {
                (_, Some(Err(error))) if is_gone(&error) => false,
                // It has joined this cluster since.
                (Conflict::DifferentCluster, Some(Ok(()))) => false,
                (Conflict::DifferentCluster, _) | (Conflict::SameId(_), Some(Ok(()))) => true,
                // It may be the old address of a server that has moved.
                (Conflict::SameId(_), _) if is_recent => return None,
                (Conflict::SameId(_) | Conflict::Refused, _) => false,
            };
            if !is_there {
                sightings.forget(&server);
            }
            is_there.then(|| Stranger { name: server.name, address: server.address.to_string(), conflict })
        });
        let (servers, clients) = join(join_all(confirmed), refused_clients(sightings, gossip)).await;
        servers.into_iter().flatten().chain(clients).collect()
    }
}

/// The applicants that still run, and are still alone.
async fn refused_clients(sightings: &Sightings, gossip: &Gossip) -> Vec<Stranger> {
    let outside = {
        let mut applicants = sightings.applicants.lock().or_abort();
        // Whatever becomes of one that got in, the survey reports it.
        let inside = gossip.members_where(|it| it.status == Status::Alive && applicants.contains(&it.address()));
        applicants.retain(|address| inside.iter().all(|member| member.address() != *address));
        applicants.clone()
    };
    let confirmed = outside.into_iter().map(async |address| {
        let preview = timeout(LOOKUP_TIMEOUT, gossip.preview(address)).await;
        let is_alone = matches!(preview.as_ref().map(Result::as_deref), Ok(Ok([_])));
        if !is_alone {
            sightings.applicants.lock().or_abort().retain(|applicant| *applicant != address);
        }
        // Its name would need a permission of its own.
        is_alone.then(|| Stranger { name: String::new(), address: address.to_string(), conflict: Conflict::Refused })
    });
    join_all(confirmed).await.into_iter().flatten().collect()
}

/// Whether an error proves that the server no longer runs at its address.
fn is_gone(error: &CallError) -> bool {
    let CallError::Unreachable(DialError { problem, .. }) = error else { return false };
    matches!(problem, DialProblem::NobodyListens | DialProblem::WrongNode { .. })
}

#[deny(clippy::missing_trait_methods)]
impl Owner for Sightings {
    fn admit(&self, candidate: Candidate<'_>) -> Result<(), NotAdmitted> {
        self.rules.admit(candidate)
    }

    fn admit_pool(
        &self,
        theirs: &[Previewed],
        ours: &mut dyn Iterator<Item = &quorate_gossip::pool::Member>,
    ) -> Result<(), Refused> {
        self.note(theirs);
        self.note_applicant(theirs);
        self.rules.admit_pool(theirs, ours)
    }

    fn prepare_join<'a>(&'a self, preview: Preview<'a>) -> BoxFuture<'a, Result<Option<Tags>, JoinProblem>> {
        self.rules.prepare_join(preview)
    }

    fn join_refused<'a>(&'a self, own: SocketAddr, preview: Preview<'a>) -> BoxFuture<'a, ()> {
        self.rules.join_refused(own, Box::pin(preview.inspect_ok(|theirs| self.note(theirs))))
    }

    fn answer(&self, asked: &Asked) -> BoxFuture<'static, Option<Bytes>> {
        self.rules.answer(asked)
    }

    fn name_lost(&self) {
        self.rules.name_lost();
    }
}
