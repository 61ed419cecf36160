//! The leader admits nodes that have a join token, serves those that have joined, and removes them.
//!
//! **Invariants**
//! - A node gets the keys of a state in which it belongs to the cluster. So one that was removed learns no later key.
//! - Only a node that joined with a token for servers gets the CA's key, or the name of servers.

use std::time::Duration;

use quorate_ca::{Invitation, cluster};
use quorate_consensus::MembershipChange;
use quorate_gossip::Gossip;
use quorate_protocol::{
    Applicant, Application, ClusterAccess, ClusterOverview, Founding, Grant, NewJoinToken, Refusal,
};
use quorate_state::{
    AclEntry, AclId, AclOperation, BuiltInCa, Grants, JoinToken, JoinedNode, NodeIdentity, Operation, Roster,
    RosterOperation, TemplatedPolicy, Token,
};
use tracing::{info, warn};
use uuid::Uuid;

use super::membership::Membership;
use super::signing::{Signer, addresses_of_servers, not_made};
use super::{Ca, rotation};
use crate::acl::commit;
use crate::routing::LeaderWait;
use crate::routing::members::{Presence, Server, servers};
use crate::server::Leading;

const NOT_FOR_JOINING: &str = "this cluster was not made with -init, so nodes don't join it with tokens";

impl Ca {
    pub(super) async fn registrar(&self, wait: LeaderWait) -> Result<Signer<'_>, Refusal> {
        self.role.lead(wait).await?;
        if !self.issuing.as_ref().is_some_and(|issuing| issuing.is_for_joining) {
            return Err(Refusal::Other(NOT_FOR_JOINING.to_owned()));
        }
        self.acl.acls_set_up().await;
        self.signer(wait).await
    }

    fn pool(&self) -> Result<&Gossip, Refusal> {
        self.gossip.as_ref().ok_or_else(Refusal::no_pool)
    }

    /// Each step may be repeated. The last one makes the cluster, so an interruption leaves none half made.
    pub(super) async fn found(&self, founding: &Founding, wait: LeaderWait) -> Result<(), Refusal> {
        let leader = self.registrar(wait).await?.leader;
        let state = self.store.snapshot();
        if Membership::of(&state).is_ok() {
            return Ok(());
        }
        change(leader, RosterOperation::Join(founding.node.clone())).await?;
        for token in &founding.tokens {
            change(leader, RosterOperation::AddToken(token.clone(), 0)).await?;
        }
        if state.token_by_secret(&founding.management_token.digest()).is_none() {
            let token = self.acl.management_token(founding.management_token.clone(), "First management token");
            let operation = match state.bootstrapped() {
                None => AclOperation::Bootstrap(token, None),
                Some(_) => AclOperation::Create(AclEntry::Token(token)),
            };
            commit(leader, operation).await?;
        }
        let ca = BuiltInCa { revision: state.ca().map_or(0, |old| old.revision) + 1, ..founding.ca.clone() };
        leader.commit(&Operation::SetCa(ca.into())).await?;
        Membership::of(&self.store.published()).map(drop)
    }

    pub(super) async fn enrol(
        &self,
        applicant: &Applicant,
        application: &Application,
        wait: LeaderWait,
    ) -> Result<Grant, Refusal> {
        let signer = self.registrar(wait).await?;
        let name = &applicant.names.node;
        let enrolled = async {
            let id = self.admit(signer, applicant, application).await?;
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
    ) -> Result<Uuid, Refusal> {
        let state = self.store.snapshot();
        let roster = Membership::of(&state)?.roster;
        let Application { credential, is_server, join_token, .. } = application;
        let name = &applicant.names.node;
        let id = credential.digest().id();
        let role = if *is_server { "a server" } else { "a client agent" };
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
            const REMEDY: &str = "to join again, start it with an empty data directory and a new join token";
            return Err(Refusal::denied(format!("{name:?} was removed or replaced; {REMEDY}")));
        };
        let now_ms = self.acl.now_ms();
        let token = roster.token(join_token.digest().id());
        let problem = match token {
            None => Some("is not known here: it was revoked, has expired, or is mistyped".to_owned()),
            Some(token) if token.expires_ms <= now_ms => Some("has expired".to_owned()),
            Some(token) if token.uses_left == Some(0) => Some("is used up".to_owned()),
            Some(token) => (token.is_for_servers != *is_server).then(|| format!("is not for {role}")),
        };
        if let Some(problem) = problem {
            return Err(Refusal::denied(format!("the join token {problem}; `quorate cluster token create` makes one")));
        }
        check_names()?;
        if let Some(namesake) = namesake {
            self.check_replaceable(namesake, *is_server)?;
        }
        let node = JoinedNode {
            id,
            name: name.clone(),
            is_server: *is_server,
            joined_ms: now_ms,
            token: token.map(|token| token.id),
        };
        change(signer.leader, RosterOperation::Join(node)).await?;
        info!(node = name, is_server, replaces = namesake.is_some(), "a node has joined");
        Ok(id)
    }

    /// A machine that was rebuilt comes back under its name. One that runs must not lose its name to a newcomer.
    fn check_replaceable(&self, old: &JoinedNode, is_server: bool) -> Result<(), Refusal> {
        let name = &old.name;
        if old.is_server && !is_server {
            return Err(Refusal::denied(format!(
                "{name:?} is the name of a server; choose a different one with -node"
            )));
        }
        if self.pool()?.member(name).is_some_and(|member| !member.is_gone()) {
            // That is no denial: the old one may have died a moment ago.
            return Err(Refusal::Other(format!("a node that is alive has the name {name:?}; choose one with -node")));
        }
        Ok(())
    }

    /// Creates the token with which a node syncs its entries and answers DNS, unless it has one.
    async fn provide_token(&self, leader: Leading<'_>, accessor: Uuid, node: &str) -> Result<(), Refusal> {
        if self.store.published().token(accessor).is_some() {
            return Ok(());
        }
        let grants = Grants {
            nodes: vec![NodeIdentity { node: node.to_owned(), datacenter: self.local.datacenter().to_owned() }],
            templates: vec![TemplatedPolicy { template: "builtin/dns".to_owned(), ..Default::default() }],
            ..Grants::default()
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
        is_for_servers: bool,
        lifetime: Duration,
        uses_left: Option<u32>,
        wait: LeaderWait,
    ) -> Result<NewJoinToken, Refusal> {
        let leader = self.registrar(wait).await?.leader;
        let state = self.store.snapshot();
        let membership = Membership::of(&state)?;
        let invitation = Invitation::new(is_for_servers, self.local.host.random.uuid(), membership.root());
        let invitation = invitation.map_err(not_made)?;
        let now_ms = self.acl.now_ms();
        let expires_ms = now_ms.saturating_add(u64::try_from(lifetime.as_millis()).unwrap_or(u64::MAX));
        let token = JoinToken { id: invitation.id(), is_for_servers, expires_ms, uses_left };
        change(leader, RosterOperation::AddToken(token.clone(), now_ms)).await?;
        let mut servers = self.joined_servers(membership.roster)?;
        servers.retain(|server| server.presence == Presence::Alive);
        let server_port = servers.first().map_or(0, |server| server.address.port().into());
        Ok(NewJoinToken { token, text: invitation.text(), members: self.gossip_addresses(&servers)?, server_port })
    }

    pub(super) async fn revoke_join_token(&self, id: Uuid, wait: LeaderWait) -> Result<(), Refusal> {
        let leader = self.registrar(wait).await?.leader;
        if Membership::of(&self.store.published())?.roster.token(id).is_none() {
            return Err(Refusal::Other(format!("there is no join token {id}")));
        }
        change(leader, RosterOperation::RemoveToken(id)).await
    }

    /// The node is out when this returns. The duty in [`rotation`] then replaces the keys that it knows.
    pub(super) async fn remove_node(&self, name: &str, wait: LeaderWait) -> Result<(), Refusal> {
        let leader = self.registrar(wait).await?.leader;
        let node = Membership::of(&self.store.published())?.roster.node(name).cloned();
        let node = node.ok_or_else(|| Refusal::Other(format!("no node with the name {name:?} has joined")))?;
        if node.name == self.local.name() {
            let remedy = "run `quorate operator raft transfer-leader` first";
            return Err(Refusal::Other(format!("{name:?} is the leader; {remedy}")));
        }
        // Its vote may be needed for this, so it still has its access.
        for server in leader.server.status().servers.iter().filter(|server| server.name == node.name) {
            let removed = leader.server.consensus.change_membership(MembershipChange::Remove(server.id)).await;
            removed.map_err(|error| Refusal::Other(error.to_string()))?;
        }
        change(leader, RosterOperation::Remove(node.id)).await?;
        if self.store.published().token(node.id).is_some() {
            commit(leader, AclOperation::Delete(AclId::Token(node.id))).await?;
        }
        info!(node = node.name, "removed a node from the cluster");
        Ok(())
    }

    pub(super) async fn overview(&self, wait: LeaderWait) -> Result<ClusterOverview, Refusal> {
        self.registrar(wait).await?;
        let state = self.store.snapshot();
        let membership = Membership::of(&state)?;
        let behind = rotation::behind(&membership, self.pool()?);
        let rotation = match membership.roster.removals > membership.keys.removals {
            true => quorate_state::Rotation::Announced,
            false => membership.keys.rotation,
        };
        let mut roster = Roster::clone(membership.roster);
        roster.tokens.retain(|token| token.expires_ms > self.acl.now_ms());
        Ok(ClusterOverview { roster: roster.into(), rotation, behind })
    }
}

async fn change(leader: Leading<'_>, operation: RosterOperation) -> Result<(), Refusal> {
    leader.commit(&Operation::Roster(operation.into())).await.map(drop)
}
