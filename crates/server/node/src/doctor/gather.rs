//! Takes one look at the datacenter: visits all servers in parallel, and joins their answers with what gossip knows.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::{join_all, join3};
use quorate_doctor::{Build, Evidence, Examined, Fleet, Gap, Leadership, Node, Role};
use quorate_protocol::tags::{is_server, quorate_build};
use quorate_protocol::{Caller, Status, UpgradeStage};
use quorate_state::FORMAT_BASELINE;

use super::Doctor;
use super::direct::SERVERS_MAX;
use super::visit::{View, Visit};
use crate::membership::upgrade::upgrade_of;
use crate::routing::members::{Member, Presence, Server};

impl Doctor {
    pub(super) async fn gather(self: &Arc<Self>, caller: &Caller) -> Evidence {
        let servers = self.other_servers();
        let visits = servers.iter().enumerate().map(|(position, member)| self.visit_member(position, member, caller));
        let (own, visits, upstream) = join3(self.visit_itself(), join_all(visits), self.upstream_view(caller)).await;
        let mut views = vec![own.view];
        let mut others = Vec::new();
        for (member, visit) in servers.iter().zip(visits) {
            views.push(visit.view);
            others.push((member, visit.examined));
        }
        let view = upstream.unwrap_or_else(|| best_view(views));
        let mut nodes = vec![self.own_node(own.examined)];
        nodes.extend(others.into_iter().filter_map(|(member, examined)| other_node(member, examined, &view)));
        add_raft_configuration(&mut nodes, &view);
        nodes.sort_by(|one, other| one.name.cmp(&other.name));
        Evidence {
            agent: self.local.name.clone(),
            nodes,
            leadership: leadership(view.status.as_ref()),
            client_builds: self.client_builds(),
            pending_format: view.status.as_ref().and_then(|status| self.pending_format(status)),
            fleet: Fleet::default(),
        }
    }

    async fn visit_member(&self, position: usize, member: &Member, caller: &Caller) -> Visit {
        match member.server() {
            _ if position >= SERVERS_MAX => Visit::failed(Gap::TooManyServers),
            Some(server) => self.visit(&server, caller).await,
            None => Visit::failed(Gap::Consul),
        }
    }

    fn own_node(&self, examined: Result<Examined, Gap>) -> Node {
        let role = if self.role.is_server() { Role::Unlisted } else { Role::Client };
        let node = Node { role, ..Node::new(self.local.id, &self.local.name, examined) };
        match self.gossip.as_ref().and_then(|gossip| gossip.member(gossip.name())) {
            Some(member) => with_gossip(node, &Member::from(&member)),
            None => node,
        }
    }

    fn client_builds(&self) -> BTreeMap<Build, usize> {
        let mut counts = BTreeMap::new();
        let live = self.gossip.iter().flat_map(|gossip| gossip.members_where(|it| it.status == Presence::Alive));
        let clients = live.map(|member| Member::from(&member)).filter(|member| !is_server(&member.tags));
        for build in clients.filter_map(|client| build_of(&client)) {
            *counts.entry(build).or_default() += 1;
        }
        counts
    }

    fn pending_format(&self, status: &Status) -> Option<u8> {
        let upgrade = upgrade_of(&self.local, &self.store, &self.role, self.gossip.as_ref(), &status.servers);
        // Before the baseline, the leader is about to choose a format by itself.
        (upgrade.active >= FORMAT_BASELINE && upgrade.stage() == UpgradeStage::Pending).then(|| upgrade.newest())
    }
}

/// The view of the leader, or else of a server that follows one, or else of the one with the newest log.
fn best_view(views: Vec<View>) -> View {
    let rank = |status: &Status| {
        let last_log = status.progress.last_log.map(|at| (at.term, at.index));
        (status.leader().map(|_| (status.term, status.leads())), last_log)
    };
    views.into_iter().max_by_key(|view| view.status.as_ref().map(rank)).unwrap_or_default()
}

fn leadership(status: Option<&Status>) -> Leadership {
    match status {
        None => Leadership::Unknown,
        Some(status) if status.servers.is_empty() => Leadership::NotFormed,
        Some(status) if status.leader().is_none() => Leadership::NoLeader,
        Some(_) => Leadership::Led,
    }
}

/// `None` for a failed server that has been removed from the cluster. Gossip remembers it for days.
fn other_node(member: &Member, examined: Result<Examined, Gap>, view: &View) -> Option<Node> {
    let id = member.id()?;
    let configured = view.status.as_ref().map_or(&[][..], |status| &status.servers);
    let is_removed = !configured.is_empty() && configured.iter().all(|server| server.id != id);
    let is_gone = is_removed && member.presence != Presence::Alive && examined.is_err();
    (!is_gone).then(|| with_gossip(Node::new(id, &member.name, examined), member))
}

/// Says who votes, who is healthy and in which zone, and adds the servers that gossip doesn't know.
fn add_raft_configuration(nodes: &mut Vec<Node>, view: &View) {
    for server in view.status.iter().flat_map(|status| &status.servers) {
        let position = nodes.iter().position(|node| node.id == server.id).unwrap_or_else(|| {
            nodes.push(Node::new(server.id, &server.name, Err(Gap::NotInPool)));
            nodes.len() - 1
        });
        let node = &mut nodes[position];
        node.role = if server.voter { Role::Voter } else { Role::NonVoter };
        let health = view.health.iter().find(|health| health.id == server.id);
        node.is_healthy = health.map(|health| health.healthy);
        node.zone = health.and_then(|health| health.placement.zone()).map(str::to_owned);
    }
}

fn with_gossip(node: Node, member: &Member) -> Node {
    let node = Node { address: Some(member.address), build: build_of(member), ..node };
    let Some(Server { address, expected, is_read_replica, .. }) = member.server() else { return node };
    Node { server_port: Some(address.port()), expected_servers: expected, is_read_replica, ..node }
}

fn build_of(member: &Member) -> Option<Build> {
    Some(match quorate_build(&member.tags) {
        Some(build) => Build { release: build.release.to_owned(), revision: build.revision.to_owned() },
        None => Build { release: format!("Consul {}", member.consul_version()?), revision: String::new() },
    })
}
