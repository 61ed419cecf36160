//! How a client agent finds the permissions of a caller: in its cache, by asking a server, or by its `down_policy`.

use std::sync::Arc;

use quorate_consensus::BoxFuture;
use quorate_protocol::{
    ACLS_TAG, Access, Bearer, Caller, Consistency, DefaultPolicy, Held, Holder, Permissions, Query, Refusal, Reply,
    Request, Resource, StatusFreshness, Waiting, calls,
};
use quorate_state::ANONYMOUS_TOKEN;
use tokio::time::Instant;

use super::cache::Source;
use super::resolve::SHORT_RULES_BYTES_MAX;
use super::{Acl, AclConfig, DownPolicy};
use crate::client::Client;

impl Acl {
    /// What a client agent knows about a token; `None` if it has to ask first.
    pub(super) fn held_in_cache(
        self: &Arc<Self>,
        client: &Client,
        caller: &Caller,
        config: &AclConfig,
    ) -> Option<Arc<Held>> {
        let is_fresh = |source: &Source| matches!(source, Source::Server(asked, _) if asked.elapsed() < config.ttl);
        if let Some(held) = self.cache.get(&caller.digest(), is_fresh) {
            self.store.metrics.tokens_hit.increment();
            return Some(held);
        }
        // No request needs to wait for the same failure again. One lookup finds out when the outage is over.
        if client.contact().lost_since().is_some() && client.lookups.are_failing() {
            self.refresh(client, &Caller::anonymous());
            return self.while_down(caller, config).ok();
        }
        // While the servers change, DNS must not wait for a token.
        let is_extended = config.down_policy == DownPolicy::AsyncCache
            || config.down_policy != DownPolicy::Deny && client.router.is_holding();
        let old = self.cache.get(&caller.digest(), |_| is_extended)?;
        self.refresh(client, caller);
        Some(old)
    }

    fn refresh(self: &Arc<Self>, client: &Client, caller: &Caller) {
        if let Ok(lookup) = client.lookups.begin(caller) {
            let node = self.clone();
            let caller = caller.clone();
            client.spawn(async move {
                // Whatever the answer is, it is in the cache now.
                let _ = node.ask_for_permissions(&caller).await;
                drop(lookup);
            });
        }
    }

    pub(super) async fn permissions_from_servers(self: &Arc<Self>, caller: &Caller) -> Result<Permissions, Refusal> {
        let _lookup = match self.role.client().map(|client| client.lookups.begin(caller)) {
            Some(Err(under_way)) => {
                under_way.ended().await;
                match self.permissions_now(caller) {
                    Some(permissions) => return permissions,
                    None => None,
                }
            }
            lookup => lookup,
        };
        match (self.ask_for_permissions(caller).await, self.config()) {
            (Err(error @ (Refusal::NotRead(_) | Refusal::Remote(_))), Some(config)) => {
                tracing::debug!(%error, down_policy = config.down_policy.word(), "no server confirms a token");
                self.unless_expired(caller, self.while_down(caller, config))
            }
            (permissions, _) => permissions,
        }
    }

    /// The permissions of a caller for what concerns the whole cluster. On a client agent the servers decide, whatever
    /// its own configuration says about ACLs.
    pub fn cluster_permissions<'a>(
        self: &'a Arc<Self>,
        caller: &'a Caller,
    ) -> BoxFuture<'a, Result<Permissions, Refusal>> {
        Box::pin(async move {
            if self.role.is_server() {
                return self.permissions(caller).await;
            }
            self.find_server().await?;
            self.permissions_by_servers(caller).await
        })
    }

    /// Requires `operator:read` in the same way, on a state of this consistency. With a stale one that works without a
    /// leader, which is when operators need it most.
    pub fn require_operator_read<'a>(
        self: &'a Arc<Self>,
        caller: &'a Caller,
        consistency: Consistency,
    ) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(async move {
            if self.role.is_server() {
                return self.permissions(caller).await?.require(Resource::Operator, Access::Read, "");
            }
            self.find_server().await?;
            if self.is_cluster_closed() {
                // This query needs just that permission, and servers of all releases know it.
                self.role.router().call(calls::read(Query::Autopilot, consistency).by(caller.clone())).await?;
            }
            Ok(())
        })
    }

    /// Waits until this client agent has found a server. Before that, it can't know whether they enforce ACLs.
    async fn find_server(&self) -> Result<(), Refusal> {
        if self.role.router().route().target().is_none() {
            self.role.router().call(calls::status(StatusFreshness::After(Consistency::STALE))).await?;
        }
        Ok(())
    }

    /// Whether any member may enforce ACLs. The tags of upstream servers don't say, so those are always asked.
    pub(super) fn is_cluster_closed(&self) -> bool {
        self.config().is_some()
            || self.role.router().uses_upstream()
            || self
                .gossip
                .as_ref()
                .is_some_and(|gossip| !gossip.members_where(|it| it.has_tag(ACLS_TAG, "1")).is_empty())
    }

    /// The permissions that the servers give a caller now, by their own default policy. No cache and no `down_policy`
    /// applies.
    pub(super) async fn permissions_by_servers(self: &Arc<Self>, caller: &Caller) -> Result<Permissions, Refusal> {
        let holder = if self.is_cluster_closed() { self.ask_for_holder(caller).await? } else { None };
        self.permissions_of(caller, holder).await
    }

    /// The permissions that follow from what a server has said. `None` means that it has ACLs switched off.
    pub(crate) async fn permissions_of(
        self: &Arc<Self>,
        caller: &Caller,
        holder: Option<Holder>,
    ) -> Result<Permissions, Refusal> {
        let Some(holder) = holder else { return Ok(Permissions::all(caller.clone())) };
        Ok(Permissions::new(caller.clone(), self.compile(holder).await?))
    }

    pub(crate) async fn compile(self: &Arc<Self>, holder: Holder) -> Result<Arc<Held>, Refusal> {
        let default = if holder.allows_by_default { DefaultPolicy::Allow } else { DefaultPolicy::Deny };
        let there = self.clone();
        let is_long = holder.bytes() > SHORT_RULES_BYTES_MAX;
        let compile = move || there.cache.compile(Bearer::Token(holder.accessor), &holder.rules, default);
        Ok(self.workers.run_if_long(is_long, compile).await??.into())
    }

    /// Asks a server, and keeps the answer.
    pub(super) async fn ask_for_permissions(self: &Arc<Self>, caller: &Caller) -> Result<Permissions, Refusal> {
        let asked = Instant::now();
        let (holder, default) = match self.ask_for_holder(caller).await? {
            Some(holder) => (holder, self.default_policy()),
            // As in Consul, so that ACLs can be switched on one agent at a time.
            None => (everybody(), DefaultPolicy::Allow),
        };
        let there = self.clone();
        let secret = caller.digest();
        let is_long = holder.bytes() > SHORT_RULES_BYTES_MAX;
        let source = Source::Server(asked, caller.clone());
        let learn = move || there.cache.learn(secret, &holder, source, default);
        self.unless_expired(caller, self.workers.run_if_long(is_long, learn).await?)
    }

    /// `None` if the servers have ACLs switched off.
    async fn ask_for_holder(self: &Arc<Self>, caller: &Caller) -> Result<Option<Holder>, Refusal> {
        self.store.metrics.tokens_missed.increment();
        let reply = self.send_lookup(caller).await;
        self.follow(&reply);
        if let Some(client) = self.role.client() {
            client.lookups.set_failing(matches!(reply, Err(Refusal::NotRead(_))));
        }
        match reply {
            Ok(holder) => Ok(Some(holder)),
            Err(Refusal::AclsDisabled) => Ok(None),
            Err(refusal) => {
                if let Refusal::Denied(_) = refusal {
                    self.cache.forget(&caller.digest());
                }
                Err(refusal)
            }
        }
    }

    /// Asks a server about a token, and records nothing.
    pub(super) async fn send_lookup(self: &Arc<Self>, caller: &Caller) -> Result<Holder, Refusal> {
        let acl = self.clone();
        let wait = self.leader_wait();
        let here = move |request: Request| -> Waiting {
            Box::pin(async move { acl.holder(&request.caller, wait).await.map(Reply::Holder) })
        };
        let resolve = calls::resolve().by(caller.clone());
        resolve.via(|request| self.role.router().forward(request, None, wait).or_here(here)).await
    }

    fn while_down(&self, caller: &Caller, config: &AclConfig) -> Result<Arc<Held>, Refusal> {
        match config.down_policy {
            DownPolicy::Allow => self.without_rules(DefaultPolicy::Allow),
            DownPolicy::Deny => self.without_rules(DefaultPolicy::Deny),
            DownPolicy::ExtendCache | DownPolicy::AsyncCache => {
                self.last_held(caller).map_or_else(|| self.without_rules(config.default_policy), Ok)
            }
        }
    }

    fn last_held(&self, caller: &Caller) -> Option<Arc<Held>> {
        self.cache.get(&caller.digest(), |_| true)
    }

    /// The permissions under which a caller's views are kept. One that `down_policy` allows everything gets those that
    /// it had before the outage, because there are no others.
    pub(crate) fn permissions_of_views(&self, permissions: Permissions) -> Permissions {
        let is_allowed = permissions.accessor().is_none()
            && self.config().is_some_and(|config| config.down_policy == DownPolicy::Allow);
        match is_allowed.then(|| self.last_held(permissions.caller())).flatten() {
            Some(held) if !permissions.is_unlimited() => Permissions::new(permissions.caller().clone(), held),
            _ => permissions,
        }
    }
}

/// Any caller, while the servers have ACLs switched off.
fn everybody() -> Holder {
    Holder { accessor: ANONYMOUS_TOKEN, expires_ms: None, rules: Vec::new(), allows_by_default: true }
}
