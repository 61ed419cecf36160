//! The leader admits nodes that have a join token, serves those that have joined, and removes them.
//!
//! **Invariants**
//! - A node gets the keys of a state in which it belongs to the cluster. So one that was removed learns no later key.
//! - Only a node that joined with a token for servers gets the CA's key, or the name of servers.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_ca::{Invitation, cluster};
use quorate_consensus::MembershipChange;
use quorate_gossip::Gossip;
use quorate_protocol::{Applicant, Application, ClusterAccess, ClusterOverview, Grant, NewJoinToken, Refusal};
use quorate_state::{
    AclEntry, AclId, AclOperation, Grants, JoinRole, JoinToken, JoinedNode, NodeIdentity, Operation, Roster,
    RosterOperation, Rotation, Secret, TemplatedPolicy, Token,
};
use tokio::time::timeout;
use tracing::{info, warn};
use uuid::Uuid;

use super::membership::Membership;
use super::signing::{Signer, addresses_of_servers, not_made};
use super::{Ca, rotation};
use crate::acl::commit;
use crate::routing::LeaderWait;
use crate::routing::members::{Member, Presence, Server, servers};
use crate::server::Leading;

/// How long a node may take to show that it still runs.
const PING_TIMEOUT: Duration = Duration::from_secs(1);
const NAME_CONFLICTS_MAX: usize = 256;

const NOT_FOR_JOINING: &str = "this cluster was not made with -init, so nodes don't join it with tokens";

impl Ca {
    pub(super) async fn registrar(&self, wait: LeaderWait) -> Result<Signer<'_>, Refusal> {
        self.role.lead(wait).await?;
        if !self.issuing.as_ref().is_some_and(|issuing| issuing.is_for_joining) {
            return Err(Refusal::Conflict(NOT_FOR_JOINING.to_owned()));
        }
        self.acl.acls_set_up().await;
        self.signer(wait).await
    }

    pub(super) fn pool(&self) -> Result<&Gossip, Refusal> {
        self.gossip.as_ref().ok_or_else(Refusal::no_pool)
    }

    pub(super) async fn enrol(
        &self,
        applicant: &Applicant,
        application: &Application,
        from: Option<IpAddr>,
        wait: LeaderWait,
    ) -> Result<Grant, Refusal> {
        let signer = self.registrar(wait).await?;
        let name = &applicant.names.node;
        let enrolled = async {
            let id = self.admit(signer, applicant, application, from).await?;
            self.provide_token(signer.leader, id, name).await?;
            self.grant(signer, applicant, id).await
        };
        enrolled.await.inspect_err(|refusal| warn!(node = name, %refusal, "refused a node"))
    }

    /// Makes sure that the applicant is in the roster, and returns its id there.
    async fn admit(
        &self,
        signer: Signer<'_>,
        applicant: &Applicant,
        application: &Application,
        from: Option<IpAddr>,
    ) -> Result<Uuid, Refusal> {
        let state = self.store.snapshot();
        let roster = Membership::of(&state)?.roster;
        let Application { credential, is_server, join_token, cluster, .. } = application;
        let name = &applicant.names.node;
        let id = credential.digest().id();
        let role = JoinRole::of_node(*is_server);
        let check_names = || {
            let reserved = if *is_server { Vec::new() } else { addresses_of_servers(signer.leader.server) };
            applicant.names.check(&signer.issuing.domain, &reserved).map_err(Refusal::denied)
        };
        let namesake = roster.node(name);
        if let Some(known) = namesake.filter(|known| known.id == id) {
            if known.is_server != *is_server {
                return Err(Refusal::denied(format!("{name:?} did not join as {role}")));
            }
            return check_names().map(|()| id);
        }
        let Some(join_token) = join_token.as_ref().filter(|_| !roster.revoked.contains(&id)) else {
            const REMEDY: &str =
                "to join again, start it with a new join token, and a server with an empty data directory";
            return Err(Refusal::denied(format!("{name:?} was removed or replaced; {REMEDY}")));
        };
        let token = self.check_token(roster, join_token, &role)?;
        if cluster.is_some() && *cluster != self.cluster_id() {
            return Err(Refusal::denied(format!(
                "{name:?} has the data of a different cluster; move it aside to join"
            )));
        }
        check_names()?;
        if let Some(namesake) = namesake {
            self.check_replaceable(namesake, id, *is_server, from).await?;
        }
        let node = JoinedNode {
            id,
            name: name.clone(),
            is_server: *is_server,
            joined_ms: self.acl.now_ms(),
            token: Some(token),
        };
        change(signer.leader, RosterOperation::Join(node)).await?;
        info!(node = name, is_server, replaces = namesake.is_some(), "a node has joined");
        Ok(id)
    }

    fn cluster_id(&self) -> Option<Uuid> {
        self.local.cluster.get().and_then(|own| *own.borrow())
    }

    /// Whether the applicant is a server of this cluster, and there is no leader to admit it. It takes no part in
    /// elections while it waits for that.
    pub(crate) fn is_needed_for_quorum(&self, applicant: &Applicant, application: &Application) -> bool {
        self.role.server().is_some_and(|server| {
            server.consensus.live_leader().0.is_none()
                && application.cluster == self.cluster_id()
                && server.status().servers.iter().any(|member| member.name == applicant.names.node)
        })
    }

    /// The id of a join token that is good for this role.
    pub(super) fn check_token(&self, roster: &Roster, secret: &Secret, role: &JoinRole) -> Result<Uuid, Refusal> {
        let problem = match roster.token(secret.digest().id()) {
            None => "is not known here: it was revoked, has expired, or is mistyped".to_owned(),
            Some(token) if token.expires_ms <= self.acl.now_ms() => "has expired".to_owned(),
            Some(token) if token.uses_left == Some(0) => "is used up".to_owned(),
            Some(token) if token.role != *role => format!("is for {}, not for {role}", token.role),
            Some(token) => return Ok(token.id),
        };
        Err(Refusal::denied(format!("the join token {problem}; `quorate cluster token create` makes one")))
    }

    /// A machine that was rebuilt comes back under its name. One that runs must not lose its name to a newcomer, not even
    /// while it restarts or is cut off.
    async fn check_replaceable(
        &self,
        old: &JoinedNode,
        new: Uuid,
        is_server: bool,
        from: Option<IpAddr>,
    ) -> Result<(), Refusal> {
        let name = &old.name;
        if old.is_server && !is_server {
            return Err(Refusal::denied(format!(
                "{name:?} is the name of a server; choose a different one with -node"
            )));
        }
        let seems_alive = self.pool()?.member(name).is_some_and(|member| !member.is_gone());
        let answers =
            seems_alive && matches!(timeout(PING_TIMEOUT, self.pool()?.ping_by_stream(name)).await, Ok(Ok(())));
        let mut name_conflicts = self.name_conflicts.lock().or_abort();
        if answers && !name_conflicts.contains(&(new, old.id)) {
            name_conflicts.push_front((new, old.id));
            name_conflicts.truncate(NAME_CONFLICTS_MAX);
        }
        if name_conflicts.contains(&(new, old.id)) {
            const REMEDY: &str = "choose a different one with -node, or run `quorate cluster remove` for the other";
            return Err(Refusal::denied(format!("a different machine runs under the name {name:?}; {REMEDY}")));
        }
        if seems_alive {
            // That is no denial: the old one may have died a moment ago.
            return Err(Refusal::Conflict(format!(
                "a node that is alive has the name {name:?}; choose one with -node"
            )));
        }
        // Silence proves nothing, but two machines don't have one address. A server's token was made for this machine.
        if !old.is_server && self.last_address(name).is_some_and(|last| Some(last) != from.map(|ip| ip.to_canonical()))
        {
            return Err(Refusal::Conflict(format!(
                "the node {name:?} has a different address, and may only be cut off; if it is gone for good, run \
                 `quorate force-leave {name}` or `quorate cluster remove {name}`; or choose a different name with -node"
            )));
        }
        Ok(())
    }

    /// Where a node was, unless it has left. Gossip forgets failed members when this server restarts; the catalog doesn't.
    fn last_address(&self, name: &str) -> Option<IpAddr> {
        let address = match self.gossip.as_ref()?.member(name).map(|it| Member::from(&it)) {
            Some(member) => (member.presence != Presence::Left).then(|| member.address.ip())?,
            None => self.store.published().node(name)?.address.parse().ok()?,
        };
        Some(address.to_canonical())
    }

    /// Creates the token with which a node syncs its entries and answers DNS, unless it has one.
    async fn provide_token(&self, leader: Leading<'_>, accessor: Uuid, node: &str) -> Result<(), Refusal> {
        if self.store.published().token(accessor).is_some() {
            return Ok(());
        }
        let grants = Grants {
            nodes: vec![NodeIdentity { node: node.to_owned(), datacenter: self.local.datacenter().to_owned() }],
            ..dns_grants()
        };
        let description = format!("Agent token of {node}");
        let token = Token { accessor, description, grants, is_local: true, ..self.acl.new_token() };
        commit(leader, AclOperation::Create(AclEntry::Token(token.into()))).await.map(drop)
    }

    async fn grant(
        &self,
        Signer { issuing, .. }: Signer<'_>,
        applicant: &Applicant,
        id: Uuid,
    ) -> Result<Grant, Refusal> {
        let state = self.store.snapshot();
        let membership = Membership::of(&state)?;
        let Membership { ca, keys, roster } = membership;
        let node = roster.node(&applicant.names.node).filter(|node| node.id == id);
        let node = node.ok_or_else(|| Refusal::denied("this node was removed a moment ago"))?;
        let mut applicant = applicant.clone();
        applicant.names.dns_names.extend(node.is_server.then(|| issuing.server_name(self.local.datacenter())));
        let valid = issuing.validity(self.local.host.wall.now_ms(), issuing.lifetime);
        let serial = self.local.host.random.uuid();
        let root = membership.root().to_owned();
        let key = ca.key.clone();
        let sign = move || cluster::sign((&root, &key), &applicant, id, serial, valid);
        let certificate = self.workers.run(sign).await?.map_err(not_made)?;
        let servers = self.joined_servers(roster)?;
        let access = ClusterAccess {
            revision: ca.revision,
            chain: keys.chain.clone(),
            gossip_keys: keys.gossip.clone(),
            ca_key: node.is_server.then(|| ca.key.clone()),
            server_ids: roster.nodes.values().filter(|it| it.is_server && node.is_server).map(|it| it.id).collect(),
            servers: servers.iter().map(|server| server.address.to_string()).collect(),
            members: self.gossip_addresses(&servers)?,
            is_open: keys.rotation.is_open(),
            federation: roster.federation.clone().filter(|_| node.is_server),
        };
        let token = state.token(id).map(|token| token.secret.clone());
        Ok(Grant { certificate, roots: ca.roots.clone(), configuration: None, token, access: Some(access) })
    }

    /// The servers in the pool that belong there, the live ones first.
    fn joined_servers(&self, roster: &Roster) -> Result<Vec<Server>, Refusal> {
        let belongs =
            |it: &&Server| it.presence != Presence::Left && roster.node(&it.name).is_some_and(|node| node.is_server);
        let mut servers = Vec::from_iter(servers(self.pool()?).iter().filter(belongs).cloned());
        servers.sort_by_key(|server| server.presence != Presence::Alive);
        Ok(servers)
    }

    fn gossip_addresses(&self, servers: &[Server]) -> Result<Vec<String>, Refusal> {
        let pool = self.pool()?;
        Ok(servers.iter().filter_map(|server| Some(pool.member(&server.name)?.address().to_string())).collect())
    }

    pub(super) async fn create_join_token(
        &self,
        role: &JoinRole,
        lifetime: Duration,
        uses_left: Option<u32>,
        wait: LeaderWait,
    ) -> Result<NewJoinToken, Refusal> {
        let leader = self.registrar(wait).await?.leader;
        let state = self.store.snapshot();
        let membership = Membership::of(&state)?;
        let (members, server_port) = self.entrance(role, &membership)?;
        let invitation = Invitation::new(role, self.local.host.random.uuid(), membership.root());
        let invitation = invitation.map_err(not_made)?;
        let now_ms = self.acl.now_ms();
        let expires_ms = now_ms.saturating_add(u64::try_from(lifetime.as_millis()).unwrap_or(u64::MAX));
        let token = JoinToken { id: invitation.id(), role: role.clone(), expires_ms, uses_left };
        change(leader, RosterOperation::AddToken(token.clone(), now_ms)).await?;
        Ok(NewJoinToken { token, text: invitation.text(), members, server_port })
    }

    /// Where a token is used: the gossip addresses of the live servers, and their server port.
    fn entrance(&self, role: &JoinRole, membership: &Membership<'_>) -> Result<(Vec<String>, u32), Refusal> {
        let mut servers = self.joined_servers(membership.roster)?;
        servers.retain(|server| server.presence == Presence::Alive);
        let server_port = servers.first().map_or(0, |server| server.address.port().into());
        let JoinRole::Datacenter(name) = role else { return Ok((self.gossip_addresses(&servers)?, server_port)) };
        self.check_may_join(name, membership).map_err(|error| Refusal::Conflict(error.to_string()))?;
        let mut members = self.servers_in_wan(membership.roster)?;
        members.retain(|remote| servers.iter().any(|server| server.id == remote.id));
        Ok((members.into_iter().map(|remote| remote.member).collect(), server_port))
    }

    pub(super) async fn revoke_join_token(&self, id: Uuid, wait: LeaderWait) -> Result<(), Refusal> {
        let leader = self.registrar(wait).await?.leader;
        if Membership::of(&self.store.published())?.roster.token(id).is_none() {
            return Err(Refusal::NotFound(format!("there is no join token {id}")));
        }
        change(leader, RosterOperation::RemoveToken(id)).await
    }

    /// The node is out when this returns. The duty in [`rotation`] then replaces the keys that it knows.
    pub(super) async fn remove_node(&self, name: &str, wait: LeaderWait) -> Result<(), Refusal> {
        let leader = self.registrar(wait).await?.leader;
        let state = self.store.snapshot();
        let membership = Membership::of(&state)?;
        let outsider = self.outsiders(&membership).into_iter().find(|it| it.name.eq_ignore_ascii_case(name));
        let node = membership.roster.node(name).or(outsider.as_ref());
        let node = node.ok_or_else(|| Refusal::NotFound(format!("no node with the name {name:?} has joined")))?;
        if node.name == self.local.name() {
            let remedy = "run `quorate operator raft transfer-leader` first";
            return Err(Refusal::Conflict(format!("{name:?} is the leader; {remedy}")));
        }
        // Its vote may be needed for this, so it still has its access.
        for server in leader.server.status().servers.iter().filter(|server| server.name == node.name) {
            let removed = leader.server.consensus.change_membership(MembershipChange::Remove(server.id)).await;
            removed.map_err(|error| Refusal::Failed(error.to_string()))?;
        }
        if let Some(outsider) = outsider.clone() {
            // Only the removal of a node that is in the roster is recorded.
            change(leader, RosterOperation::Join(outsider)).await?;
        }
        change(leader, RosterOperation::Remove(node.id)).await?;
        if self.store.published().token(node.id).is_some() {
            commit(leader, AclOperation::Delete(AclId::Token(node.id))).await?;
        }
        info!(node = node.name, "removed a node from the cluster");
        Ok(())
    }

    /// While the cluster is open: its members that have neither joined nor been removed, each under its node id.
    pub(super) fn outsiders(&self, Membership { keys, roster, .. }: &Membership<'_>) -> Vec<JoinedNode> {
        let (Rotation::Open, Some(pool), Some(server)) = (keys.rotation, &self.gossip, self.role.server()) else {
            return Vec::new();
        };
        let members = pool.members().into_iter().map(|it| Member::from(&it)).filter(|it| it.presence != Presence::Left);
        // A member that is no agent has no id.
        let id = |member: &Member| member.id().unwrap_or_else(|| Secret::from(&*member.name).digest().id());
        let in_pool = members.map(|it| (it.name.clone(), (id(&it), it.server().is_some())));
        let in_raft = server.status().servers.into_iter().map(|it| (it.name, (it.id, true)));
        let all = BTreeMap::from_iter(in_pool.chain(in_raft)).into_iter();
        all.filter(|(name, (id, _))| roster.node(name).is_none() && !roster.revoked.contains(id))
            .map(|(name, (id, is_server))| JoinedNode { id, name, is_server, joined_ms: 0, token: None })
            .collect()
    }

    pub(super) async fn overview(&self, wait: LeaderWait) -> Result<ClusterOverview, Refusal> {
        self.registrar(wait).await?;
        let state = self.store.snapshot();
        let membership = Membership::of(&state)?;
        let outsiders = self.outsiders(&membership).into_iter().map(|outsider| outsider.name);
        let behind = outsiders.chain(rotation::behind(&membership, self.pool()?)).collect();
        let rotation = match membership.keys.rotation {
            Rotation::Complete if membership.roster.removals > membership.keys.removals => Rotation::Announced,
            rotation => rotation,
        };
        // That has secrets.
        let mut roster = Roster { federation: None, ..Roster::clone(membership.roster) };
        roster.tokens.retain(|token| token.expires_ms > self.acl.now_ms());
        Ok(ClusterOverview { roster: roster.into(), rotation, behind })
    }
}

pub(super) async fn change(leader: Leading<'_>, operation: RosterOperation) -> Result<(), Refusal> {
    let committed = leader.commit(&Operation::Roster(operation.into())).await;
    committed.map(drop).map_err(|refusal| refusal.rejected_as(Refusal::Conflict))
}

/// What it takes to answer DNS for all nodes and services.
pub(super) fn dns_grants() -> Grants {
    let template = TemplatedPolicy { template: "builtin/dns".to_owned(), ..TemplatedPolicy::default() };
    Grants { templates: vec![template], ..Grants::default() }
}
