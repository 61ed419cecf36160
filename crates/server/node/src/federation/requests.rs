//! Answers what remote servers and operators ask about the federation.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_consensus::BoxFuture;
use quorate_protocol::{
    Access, Caller, Consistency, Delta, FederationReply, FederationRequest, Heartbeat, LinkState, LinkStatus,
    Permissions, PoolReply, PoolRequest, Pull, Refusal, ReplicationStatus, Reply, Resource,
};
use quorate_state::{ANONYMOUS_TOKEN, FederationOperation, Feed, NodeCoordinate, Operation, State, Topic};
use tokio::time::{Instant, timeout_at};

use super::Datacenters;
use crate::routing::LeaderWait;
use crate::routing::members::Presence;
use crate::server::{Server, accepted};

/// The longest that a pull may wait for a change.
const PULL_WAIT_MAX: Duration = Duration::from_secs(30);

/// A feed with more entries is searched on another thread.
const SHORT_FEED_MAX: usize = 2_000;

impl Datacenters {
    /// Answers a request that was admitted, or refuses and names the node to ask.
    pub(crate) fn serve<'a>(
        &'a self,
        permissions: &'a Permissions,
        request: &'a FederationRequest,
        wait: LeaderWait,
    ) -> BoxFuture<'a, Result<Reply, Refusal>> {
        match (self.role.server(), request) {
            // An idle server does little else, so this doesn't pay for the size of the others.
            (Some(server), FederationRequest::Heartbeat(known)) => {
                Box::pin(std::future::ready(Ok(self.heartbeat(server, *known))))
            }
            _ => Box::pin(self.answer(permissions, request, wait)),
        }
    }

    async fn answer(
        &self,
        permissions: &Permissions,
        request: &FederationRequest,
        wait: LeaderWait,
    ) -> Result<Reply, Refusal> {
        let server = self.role.require_server()?;
        let caller = permissions.caller();
        Ok(match request {
            FederationRequest::Heartbeat(known) => self.heartbeat(server, *known),
            FederationRequest::Overview => self.overview(server).into(),
            FederationRequest::Replication => {
                server.lead(wait).await?;
                FederationReply::Replication(self.replication_for(caller).await).into()
            }
            FederationRequest::Coordinates => self.coordinates()?.into(),
            FederationRequest::Keys { is_wan, request, relay_factor } => {
                let keys = PoolRequest::Keys { request: request.clone(), relay_factor: *relay_factor };
                let keys = if *is_wan { PoolRequest::Wan(keys.into()) } else { keys };
                let PoolReply::Keys(report) = self.ask_pool(permissions, &keys).await? else {
                    return Err(Refusal::wrong_reply());
                };
                FederationReply::Keys(report).into()
            }
            FederationRequest::Execute(query, execute, consistency) => {
                let freshness = server.ready(*consistency, wait).await?;
                let (found, is_filtered) =
                    self.reads.run_query(query.clone().into(), execute, permissions.clone()).await?;
                self.reads.executed(Some(found), is_filtered, freshness)
            }
            FederationRequest::Resolve(datacenter) => self.acl.resolve_for(datacenter, caller, wait).await?.into(),
            FederationRequest::Pull(pull) => {
                let delta = self.changes(pull, wait).await?;
                // The token may have been deleted meanwhile.
                if !self.acl.has_same_permissions(permissions).await {
                    self.acl.admit(caller, &request.clone().into(), wait).await?;
                }
                FederationReply::Pull(delta).into()
            }
            FederationRequest::LastDeletion => {
                server.ready(Consistency::Default, wait).await?;
                FederationReply::LastDeletion(self.store.published().last_acl_deletion()).into()
            }
            FederationRequest::IsRevoked(token) => {
                FederationReply::IsRevoked(self.store.published().is_revoked(token)).into()
            }
            FederationRequest::Revoke(tokens) => {
                let operation = Operation::Federation(FederationOperation::Revoke(tokens.clone()).into());
                accepted(server.commit(&operation, None, wait).await?)?;
                Reply::Done
            }
            FederationRequest::Amend(amendment) => self.amend(caller, amendment, wait).await.map(|()| Reply::Done)?,
            FederationRequest::Promote => self.promote(caller, wait).await.map(|()| Reply::Done)?,
            FederationRequest::ForcePromote => self.force_promote(wait).await.map(|()| Reply::Done)?,
            FederationRequest::Accept(feed) => {
                server.lead(wait).await?;
                self.copies.accept(feed).await.map(|()| Reply::Done)?
            }
        })
    }

    fn heartbeat(&self, server: &Server, known: u64) -> Reply {
        let follows = || server.is_in_touch() && server.shown.has_caught_up();
        let heartbeat = Heartbeat {
            has_leader: (server.leads() || follows()) && server.consensus.status().borrow().fatal.is_none(),
            configured_primary: self.local.configured_primary.clone(),
            federation: self.store.published().federation().cloned(),
            has_config: self.store.published().config_bytes() > 0,
        };
        if heartbeat.fingerprint() == known { Reply::Done } else { FederationReply::Heartbeat(heartbeat).into() }
    }

    fn overview(&self, server: &Server) -> FederationReply {
        let servers = server.status().servers.len();
        let own = LinkStatus {
            datacenter: self.local.datacenter.clone(),
            state: LinkState::Local,
            servers,
            round_trip: None,
            down_since_ms: None,
        };
        let links = std::iter::once(own).chain(self.links().into_iter().map(|link| link.status())).collect();
        FederationReply::Overview(self.store.published().federation().cloned(), links)
    }

    /// The state of the copies. Only operators learn of prefixes, and conflicts are named only to those who may read
    /// them.
    async fn replication_for(&self, caller: &Caller) -> Vec<ReplicationStatus> {
        let permissions = self.acl.permissions_in_state(caller).await;
        let allows = |resource| permissions.as_ref().is_ok_and(|it| it.allows(resource, Access::Read, ""));
        let mut copies = self.replication();
        copies.retain(|copy| copy.feed == Feed::Acls || allows(Resource::Operator));
        for ReplicationStatus { feed, conflicts, .. } in &mut copies {
            conflicts.retain(|_| match feed {
                Feed::Acls | Feed::Config => allows(Resource::Acl),
                Feed::Keys(prefix) => permissions
                    .as_ref()
                    .is_ok_and(|it| it.allows_all_under(Resource::Key, Access::Read, prefix.as_bytes())),
            });
        }
        copies
    }

    /// The state of the copies while this server leads. This also updates their metrics.
    pub(crate) fn replication(&self) -> Vec<ReplicationStatus> {
        self.copies.statuses(|source| self.is_up(source))
    }

    fn coordinates(&self) -> Result<FederationReply, Refusal> {
        let wan = self.wan()?;
        let mut all = BTreeMap::<_, Vec<_>>::new();
        for member in wan.members().filter(|member| member.presence != Presence::Left) {
            let Some(coordinate) = wan.gossip().coordinate_of(&member.name) else { continue };
            let node =
                member.name.strip_suffix(&format!(".{}", member.datacenter())).unwrap_or(&member.name).to_owned();
            all.entry(member.datacenter().to_owned()).or_default().push(NodeCoordinate {
                node,
                coordinate,
                ..NodeCoordinate::default()
            });
        }
        Ok(FederationReply::Coordinates(all))
    }

    /// The changes since a replica's cursor, as soon as there are any.
    async fn changes(&self, pull: &Pull, wait: LeaderWait) -> Result<Delta, Refusal> {
        let wan = self.wan()?;
        let deadline = Instant::now() + pull.wait.min(PULL_WAIT_MAX);
        let mut watch = self.store.watch(&[pull.feed.topics(), vec![Topic::Federation]].concat())?;
        loop {
            self.role.ready(Consistency::Default, wait).await?;
            let state = self.store.snapshot();
            self.check_is_source(&pull.feed, &state)?;
            let is_long = match &pull.feed {
                Feed::Config => state.config_entries().nth(SHORT_FEED_MAX).is_some(),
                Feed::Acls => state.tokens().nth(SHORT_FEED_MAX).is_some(),
                Feed::Keys(prefix) => state.keys_under(prefix.as_bytes()).nth(SHORT_FEED_MAX).is_some(),
            };
            let pull = pull.clone();
            let run = *self.run.get_or_init(|| self.local.host.random.uuid());
            let delta = self
                .workers
                .run_if_long(is_long, move || pull.answer(&state, run))
                .await?
                .ok_or(Refusal::NotPrimary)?;
            if !delta.is_empty() || Instant::now() >= deadline {
                return Ok(delta);
            }
            tokio::select! {
                biased;
                _ = timeout_at(deadline, watch.changed()) => {}
                () = wan.stopped() => return Ok(delta),
            }
        }
    }

    /// Copies are never copied: a stale one could undo a deletion.
    fn check_is_source(&self, feed: &Feed, state: &State) -> Result<(), Refusal> {
        let is_source = match feed {
            Feed::Acls if self.acl.config().is_none() => return Err(Refusal::AclsDisabled),
            Feed::Acls => self.local.remote_primary(state).is_none() && state.token(ANONYMOUS_TOKEN).is_some(),
            Feed::Config => self.local.remote_primary(state).is_none(),
            Feed::Keys(prefix) => state.federation().and_then(|it| it.owner_of(prefix)) == Some(&self.local.datacenter),
        };
        if is_source { Ok(()) } else { Err(Refusal::NotPrimary) }
    }
}
