//! The routes about this server and about Quorate's own cluster.

use std::collections::BTreeMap;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use hyper::{HeaderMap, StatusCode};
use quorate_failover::Failover;
use quorate_node::Handle;
use quorate_protocol::{Body, Caller, Govern, PoolRequest, Refusal, Reply, Request, Role, Server, Status, calls};
use quorate_topology::{InstanceKey, Listing, Refused};
use serde_json::{Value, json};

use crate::answer::{Answer, Outcome, refused};
use crate::arguments::Arguments;
use crate::settings::TOKEN_HEADER;

/// The headers that the route `headers` does not repeat.
const SECRET_HEADERS: [&str; 4] = ["authorization", "proxy-authorization", "cookie", TOKEN_HEADER];

/// Says what to ask of the cluster.
pub(crate) type Plan = fn(&Status, &Arguments) -> Result<Body, Refused>;

/// This server at the moment of a request.
pub(crate) struct Here<'a> {
    failover: &'a Failover,
    status: Status,
    /// Whether it leads and holds its lease.
    leads: bool,
    /// Whether it leads or hears a leader.
    is_healthy: bool,
    /// The addresses of the healthy servers. Only the leader knows them.
    healthy_members: Vec<String>,
    headers: &'a HeaderMap,
}

impl<'a> Here<'a> {
    pub(crate) fn of(failover: &'a Failover, headers: &'a HeaderMap) -> Self {
        let node = failover.node();
        let leads = node.leads();
        // A check must never wait.
        let servers = leads.then(|| node.call(calls::servers().by(Caller::itself())).now_or_never()).flatten();
        let healthy_members = match servers {
            Some(Ok(all)) => all.into_iter().filter(|it| it.healthy).map(|it| it.address).collect(),
            _ => Vec::new(),
        };
        Self { failover, status: node.status(), leads, is_healthy: node.readiness().is_ok(), healthy_members, headers }
    }

    fn itself(&self) -> Option<&Server> {
        self.status.servers.iter().find(|server| server.id == self.status.id)
    }

    fn leader(&self) -> Option<&Server> {
        self.status.leader().filter(|_| self.is_healthy)
    }

    fn peers(&self) -> Vec<&str> {
        self.status.servers.iter().map(|server| &*server.address).collect()
    }

    fn state(&self) -> &'static str {
        match self.status.role {
            Role::Leader if self.leads => "Leader",
            Role::Leader | Role::Candidate => "Candidate",
            Role::Follower | Role::Learner => "Follower",
            Role::Stopped => "Shutdown",
        }
    }
}

fn address(server: Option<&Server>) -> &str {
    server.map_or("", |server| &server.address)
}

pub(crate) fn ping(_: &Here, _: &Arguments) -> Outcome {
    Ok(Answer::bare("OK"))
}

pub(crate) fn leader_check(here: &Here, arguments: &Arguments) -> Outcome {
    let otherwise = arguments.get("status").unwrap_or("404");
    let status = otherwise.parse().ok().filter(|status: &StatusCode| (200..600).contains(&status.as_u16()));
    let status = status.ok_or_else(|| Refused(format!("{otherwise:?} is no status from 200 to 599")))?;
    Ok(if here.leads { Answer::bare("OK") } else { Answer::bare("Not leader").with_status(status) })
}

pub(crate) fn primary_check(here: &Here, arguments: &Arguments) -> Outcome {
    role_check(here, arguments, |listing| listing.is_primary, "Not the primary")
}

pub(crate) fn replica_check(here: &Here, arguments: &Arguments) -> Outcome {
    role_check(here, arguments, |listing| listing.is_replica, "Not a fresh replica")
}

/// Says what DNS says on this server. Without a leader that stays as it is, so an election takes no database out of service.
fn role_check(here: &Here, arguments: &Arguments, has_role: fn(Listing) -> bool, otherwise: &str) -> Outcome {
    let key: InstanceKey = arguments.text("name")?.parse().map_err(refused)?;
    let listing =
        here.failover.listing(&key).ok_or_else(|| refused("this server has no current data; ask a different one"))?;
    Ok(if has_role(listing) {
        Answer::bare("OK")
    } else {
        Answer::bare(otherwise).with_status(StatusCode::SERVICE_UNAVAILABLE)
    })
}

pub(crate) fn raft_health(here: &Here, _: &Arguments) -> Outcome {
    if here.is_healthy { Ok(Answer::bare("healthy")) } else { Err(refused("unhealthy")) }
}

pub(crate) fn raft_state(here: &Here, _: &Arguments) -> Outcome {
    Ok(Answer::bare(here.state()))
}

pub(crate) fn raft_leader(here: &Here, _: &Arguments) -> Outcome {
    Ok(Answer::bare(address(here.leader())))
}

pub(crate) fn raft_peers(here: &Here, _: &Arguments) -> Outcome {
    Ok(Answer::bare(here.peers()))
}

pub(crate) fn raft_status(here: &Here, _: &Arguments) -> Outcome {
    Ok(Answer::bare(json!({
        "RaftBind": address(here.itself()),
        "RaftAdvertise": address(here.itself()),
        "State": here.state(),
        "Healthy": here.is_healthy,
        "IsPartOfQuorum": here.is_healthy && here.itself().is_some_and(|server| server.voter),
        "Leader": address(here.leader()),
        "LeaderURI": "",
        "Peers": here.peers(),
    })))
}

pub(crate) fn health(here: &Here, _: &Arguments) -> Outcome {
    let node = |server: Option<&Server>| -> Value {
        let (name, id) = server.map(|server| (&*server.name, server.id.to_string())).unwrap_or_default();
        json!({ "Hostname": name, "Token": id })
    };
    let problem = (!here.is_healthy).then(|| here.status.fatal.as_deref().unwrap_or("this server has no quorum"));
    let details = json!({
        "Healthy": here.is_healthy,
        "Hostname": here.status.name,
        "Token": here.status.id.to_string(),
        "IsActiveNode": here.leads,
        "ActiveNode": node(here.leader()),
        "Error": problem,
        "AvailableNodes": here.status.servers.iter().map(Some).map(node).collect::<Vec<_>>(),
        "RaftLeader": address(here.leader()),
        "IsRaftLeader": here.leads,
        "RaftLeaderURI": "",
        "RaftAdvertise": address(here.itself()),
        "RaftHealthyMembers": here.healthy_members,
    });
    Ok(match problem {
        None => Answer::ok("Application node is healthy", details),
        Some(problem) => Answer::error_with(format!("Application node is unhealthy: {problem}"), details),
    })
}

pub(crate) fn headers(here: &Here, _: &Arguments) -> Outcome {
    let mut headers: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (name, value) in here.headers.iter().filter(|(name, _)| !SECRET_HEADERS.contains(&name.as_str())) {
        headers.entry(name.as_str()).or_default().push(String::from_utf8_lossy(value.as_bytes()).into_owned());
    }
    Ok(Answer::bare(headers))
}

pub(crate) fn grab_election(status: &Status, _: &Arguments) -> Result<Body, Refused> {
    Ok(Body::Govern(Govern::TransferLeadership(Some(status.id))))
}

pub(crate) fn reelect(_: &Status, _: &Arguments) -> Result<Body, Refused> {
    Ok(Body::Govern(Govern::TransferLeadership(None)))
}

pub(crate) fn yield_to(status: &Status, arguments: &Arguments) -> Result<Body, Refused> {
    Ok(Body::Govern(Govern::TransferLeadership(Some(peer(status, arguments, is_named)?.id))))
}

/// A part of a name or an address is enough.
pub(crate) fn yield_by_hint(status: &Status, arguments: &Arguments) -> Result<Body, Refused> {
    let is_hinted = |server: &Server, hint: &str| server.name.contains(hint) || server.address.contains(hint);
    let server = peer(status, arguments, is_named).or_else(|_| peer(status, arguments, is_hinted))?;
    Ok(Body::Govern(Govern::TransferLeadership(Some(server.id))))
}

/// The leader adds every server that is in the gossip pool.
pub(crate) fn add_peer(_: &Status, arguments: &Arguments) -> Result<Body, Refused> {
    Ok(Body::Pool(PoolRequest::Join(vec![arguments.text("peer")?.to_owned()])))
}

pub(crate) fn remove_peer(status: &Status, arguments: &Arguments) -> Result<Body, Refused> {
    Ok(Body::Govern(Govern::Remove(peer(status, arguments, is_named)?.id)))
}

fn is_named(server: &Server, name: &str) -> bool {
    let host = server.address.rsplit_once(':').map(|(host, _)| host);
    server.name == name || server.address == name || host == Some(name)
}

/// The one server that `{peer}` selects.
fn peer<'s>(status: &'s Status, arguments: &Arguments, fits: fn(&Server, &str) -> bool) -> Result<&'s Server, Refused> {
    let name = arguments.text("peer")?;
    match status.servers.iter().filter(|server| fits(server, name)).collect::<Vec<_>>()[..] {
        [server] => Ok(server),
        ref found => Err(Refused(format!("{name:?} must name one of Quorate's servers, but names {}", found.len()))),
    }
}

/// Carries out a plan.
pub(crate) async fn govern(node: &Handle, body: Body, arguments: &Arguments) -> Outcome {
    let peer = arguments.get("peer");
    let joins = matches!(body, Body::Pool(_));
    let is_transfer = matches!(body, Body::Govern(Govern::TransferLeadership(_)));
    if let Body::Govern(Govern::TransferLeadership(Some(id))) = &body
        && node.status().leader().is_some_and(|leader| leader.id == *id)
    {
        return Ok(Answer::ok("That server leads already", peer));
    }
    match ask(node, body).await {
        Ok(_) if is_transfer => Ok(Answer::ok("Leadership was transferred", peer)),
        Ok(_) => Ok(Answer::bare(peer)),
        Err(error) if joins => Err(Refused(format!("{error}; name the new server's host, or its address for gossip"))),
        Err(error) => Err(refused(error)),
    }
}

/// The API has checked the user's permissions, so the node asks on its own behalf. Boxed, because the future is large.
fn ask(node: &Handle, body: Body) -> BoxFuture<'_, Result<Reply, Refusal>> {
    Box::pin(async move { node.serve(Request::by(Caller::itself(), body)).await.reply().await })
}
