//! How a server of a secondary datacenter finds the permissions of a token that its state lacks: in its cache, by
//! asking the primary, or by its `down_policy`.
//!
//! Replication reports changed and deleted tokens even if it doesn't copy them, so the TTL matters only while that
//! fails.

use std::sync::Arc;
use std::time::Duration;

use quorate_protocol::{Caller, Consistency, DefaultPolicy, FederationReply, Held, Holder, Refusal, calls};
use quorate_state::{ANONYMOUS_TOKEN, Feed, Grants, Index, Revocation, State, Token, Topic};
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use super::Acl;
use super::cache::{Resolved, Source};
use super::config::{AclConfig, DownPolicy};
use super::resolve::SHORT_RULES_BYTES_MAX;
use crate::routing::LeaderWait;
use crate::routing::link::{Link, Resolution};

/// How long a local client waits for the primary at most.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

type Known = (Arc<Held>, Arc<Resolved>);

impl Acl {
    /// Whether the ACLs of a different datacenter hold here.
    pub(crate) fn is_secondary(&self) -> bool {
        self.local.remote_primary(&self.store.published()).is_some()
    }

    /// Whether the primary may have config entries, of which this secondary has none. Any of them may deny a connection.
    pub(super) fn lacks_intentions(&self) -> bool {
        let state = self.store.published();
        let Some(primary) = self.local.remote_primary(&state) else { return false };
        let has_config = || self.wan.as_ref()?.link(primary).ok()?.has_config();
        state.config_bytes() == 0
            && state.cursor(&Feed::Config).is_none()
            && has_config().unwrap_or_else(|| state.empty_primary() != Some(primary))
    }

    /// Whether this datacenter copies tokens while it is a secondary. The original primary always does.
    pub(crate) fn replicates_tokens(&self) -> bool {
        self.config().is_some_and(|config| config.replicates_tokens) || !self.local.is_configured_as_secondary()
    }

    /// Whether only the primary can know a caller's token.
    pub(crate) fn needs_primary(&self, caller: &Caller) -> bool {
        self.is_secondary()
            && self.store.published().token_by_secret(&caller.digest()).is_none_or(|it| self.ignores_copy(it))
    }

    /// Without token replication only the anonymous token is copied. `allow` and `deny` apply to it as to any other.
    pub(super) fn ignores_copy(&self, token: &Token) -> bool {
        token.accessor == ANONYMOUS_TOKEN
            && self.config().is_some_and(|config| matches!(config.down_policy, DownPolicy::Allow | DownPolicy::Deny))
            && self.store.published().cursor(&Feed::Acls).is_some_and(|cursor| !cursor.has_tokens)
    }

    /// The caller as other datacenters may see it. A secret that means nothing there never leaves this one.
    pub(crate) fn for_remote(&self, caller: Caller) -> Caller {
        let state = self.store.published();
        let Some(local) = state.token_by_secret(&caller.digest()).filter(|token| token.is_local) else {
            return if self.is_recovery_token(&caller) { Caller::anonymous() } else { caller };
        };
        // A node that has joined with a token answers DNS for all datacenters.
        let access = state.roster().filter(|roster| roster.is_of_node(local)).and_then(|it| it.federation.as_ref());
        access.map_or_else(Caller::anonymous, |access| Caller::with_token(&access.dns_token.exposed))
    }

    /// Forgets all that the primary has said.
    pub(crate) fn forget_all(&self) {
        self.cache.forget_all();
    }

    /// What the primary said last, unless the token was deleted since.
    fn last_resolved(&self, caller: &Caller) -> Option<Known> {
        self.cache.resolved(&caller.digest()).filter(|(_, it)| !self.store.published().is_revoked(&it.revocation))
    }

    /// The cached resolution of the caller's token, if it has neither expired nor changed.
    pub(super) fn resolved_now(&self, caller: &Caller, config: &AclConfig) -> Option<Known> {
        self.last_resolved(caller).filter(|(_, it)| it.asked.elapsed() < config.ttl && self.is_unchanged(it))
    }

    fn is_unchanged(&self, resolved: &Resolved) -> bool {
        let state = self.store.published();
        [Topic::Rules, Topic::Token(resolved.holder.accessor)].iter().all(|it| state.last_change(it) <= resolved.index)
    }

    /// Applies changes to policies and roles from their copies, so that they take effect without the primary.
    fn with_copied_rules(&self, old: &Resolved) -> Option<Resolved> {
        let state = self.store.published();
        let has_changed = |topic| state.last_change(&topic) > old.index;
        let is_due = has_changed(Topic::Rules) && !has_changed(Topic::Token(old.holder.accessor));
        (is_due && (old.had_copies || has_copies(&state, &old.grants))).then(|| Resolved {
            holder: Holder { rules: Holder::rules_of(&old.grants, &state, &self.local.datacenter), ..old.holder },
            grants: old.grants.clone(),
            had_copies: true,
            index: state.index(),
            ..*old
        })
    }

    /// The rules of such a token.
    pub(super) async fn held_by_primary(
        self: &Arc<Self>,
        caller: &Caller,
        config: &AclConfig,
    ) -> Result<Arc<Held>, Refusal> {
        match self.resolve_in_primary(caller, config).await {
            Err(Refusal::Remote(_)) => self.without_rules(match config.down_policy {
                DownPolicy::Allow => DefaultPolicy::Allow,
                DownPolicy::Deny => DefaultPolicy::Deny,
                DownPolicy::ExtendCache | DownPolicy::AsyncCache => config.default_policy,
            }),
            known => known.map(|(held, _)| held),
        }
    }

    /// What is known about such a token. [`Refusal::Remote`] means that nobody can say.
    pub(super) async fn resolve_in_primary(
        self: &Arc<Self>,
        caller: &Caller,
        config: &AclConfig,
    ) -> Result<Known, Refusal> {
        if let Some(updated) = self.last_resolved(caller).and_then(|(_, it)| self.with_copied_rules(&it)) {
            self.learn_resolved(caller, updated).await?;
        }
        if let Some(known) = self.resolved_now(caller, config) {
            return Ok(known);
        }
        let unchanged = self.last_resolved(caller).filter(|(_, it)| self.is_unchanged(it));
        if let Some(known) = unchanged.clone().filter(|_| config.down_policy == DownPolicy::AsyncCache) {
            if let Ok(lookup) = self.lookups.begin(caller) {
                let acl = self.clone();
                let caller = caller.clone();
                self.local.host.spawn(async move { drop((acl.ask_primary(&caller).await, lookup)) });
            }
            return Ok(known);
        }
        let extends = matches!(config.down_policy, DownPolicy::ExtendCache | DownPolicy::AsyncCache);
        let reason = match timeout(LOOKUP_TIMEOUT, self.ask_primary_once(caller, config)).await {
            Ok(Err(Refusal::LinkBusy(reason))) if extends && unchanged.is_some() => reason,
            Ok(
                answer @ (Ok(_)
                | Err(Refusal::Denied(_) | Refusal::LinkBusy(_) | Refusal::Busy(_) | Refusal::NoRoom(_))),
            ) => return answer,
            Ok(Err(refusal)) => refusal.to_string(),
            Err(_) => "no answer in time".to_owned(),
        };
        let state = self.store.published();
        // With a copy of all tokens, an outage gives an unknown one nothing. Nor does it help one that is known to be
        // deleted.
        if state.cursor(&Feed::Acls).map_or(state.has_read_only_acls(), |cursor| cursor.has_tokens)
            || self.cache.resolved(&caller.digest()).is_some_and(|(_, it)| state.is_revoked(&it.revocation))
        {
            return unchanged
                .filter(|(_, it)| extends && !state.is_revoked(&it.revocation))
                .ok_or_else(Refusal::unknown_token);
        }
        self.last_resolved(caller)
            .filter(|_| extends)
            .ok_or_else(|| Refusal::Remote(format!("the primary datacenter can't confirm the token: {reason}")))
    }

    /// Asks, unless a lookup that is under way has the answer.
    async fn ask_primary_once(self: &Arc<Self>, caller: &Caller, config: &AclConfig) -> Result<Known, Refusal> {
        let _lookup = match self.lookups.begin(caller) {
            Ok(lookup) => Some(lookup),
            Err(under_way) => {
                under_way.ended().await;
                None
            }
        };
        match self.resolved_now(caller, config) {
            Some(known) => Ok(known),
            None => self.ask_primary(caller).await,
        }
    }

    async fn ask_primary(self: &Arc<Self>, caller: &Caller) -> Result<Known, Refusal> {
        self.store.metrics.tokens_missed.increment();
        let (link, index) = self.link_to_primary()?;
        let asked = Instant::now();
        let secret = caller.digest();
        let reply = self.send_resolve(&link, caller).await.inspect_err(|refusal| {
            if matches!(refusal, Refusal::Denied(_)) && self.last_resolved(caller).is_some() {
                self.cache.forget(&secret);
            }
        });
        let (holder, grants, revocation, lineage) = reply?;
        if self.store.published().is_revoked(&revocation) {
            return Err(Refusal::unknown_token());
        }
        self.check_lineage(&link, lineage).await?;
        let holder = Holder { allows_by_default: self.default_policy() == DefaultPolicy::Allow, ..holder };
        let had_copies = has_copies(&self.store.published(), &grants);
        self.learn_resolved(caller, Resolved { holder, grants: *grants, had_copies, revocation, asked, index }).await
    }

    /// The link to the primary, and the index of the state that names it.
    pub(super) fn link_to_primary(&self) -> Result<(Arc<Link>, Index), Refusal> {
        let state = self.store.published();
        let primary = self.local.remote_primary(&state).ok_or_else(Refusal::unknown_token)?;
        Ok((self.wan.as_ref().ok_or(Refusal::NoPath)?.link(primary)?, state.index().max(1)))
    }

    pub(super) async fn send_resolve(&self, link: &Link, caller: &Caller) -> Result<Resolution, Refusal> {
        if link.is_adapted() {
            let replication = self.for_remote(self.tokens.replication());
            return link.adapter()?.resolve(link, &self.store, caller, replication).await;
        }
        // A primary that has just handed over still has the tokens, so this names it.
        let resolve = calls::resolve_for(self.local.datacenter.clone()).by(caller.clone()).to(&link.datacenter);
        resolve.via(|request| link.ask(request)).await
    }

    async fn learn_resolved(self: &Arc<Self>, caller: &Caller, resolved: Resolved) -> Result<Known, Refusal> {
        let acl = self.clone();
        let default = self.default_policy();
        let secret = caller.digest();
        let is_long = resolved.holder.bytes() > SHORT_RULES_BYTES_MAX;
        let resolved = Arc::new(resolved);
        let source = Source::Primary(resolved.clone(), caller.clone());
        let learn = move || Ok((acl.cache.learn(secret, &resolved.holder, source, default)?, resolved));
        self.workers.run_if_long(is_long, learn).await?
    }

    /// A primary that has lost its data can be bootstrapped by anybody. So one with different ACLs than were copied
    /// here is believed only if it knows the replication token, as it does after a restore.
    async fn check_lineage(&self, link: &Link, lineage: Option<Uuid>) -> Result<(), Refusal> {
        if !self.store.published().has_read_only_acls() || self.store.published().lineage(&Feed::Acls) == lineage {
            return Ok(());
        }
        let proof = self.for_remote(self.tokens.replication());
        if proof.token().is_some() && self.send_resolve(link, &proof).await.is_ok() {
            Ok(())
        } else {
            Err(Refusal::unknown_token())
        }
    }

    /// The primary's side of that.
    pub(crate) async fn resolve_for(
        &self,
        datacenter: &str,
        caller: &Caller,
        wait: LeaderWait,
    ) -> Result<FederationReply, Refusal> {
        self.config().ok_or(Refusal::AclsDisabled)?;
        self.role.ready(Consistency::Default, wait).await?;
        self.acls_set_up().await;
        let state = self.store.published();
        let token = state
            .token_by_secret(&caller.digest())
            .filter(|token| !token.is_local && !token.has_expired(self.now_ms()));
        let token = token.ok_or_else(Refusal::unknown_token)?;
        let mut grants = Box::new(token.grants.clone());
        grants.policies.retain(|link| state.policy(link.id).is_some());
        grants.roles.retain(|link| state.role(link.id).is_some());
        Ok(FederationReply::Resolve(
            Holder::of(token, &state, datacenter, self.default_policy()),
            grants,
            Revocation::of(token),
            state.lineage(&Feed::Acls),
        ))
    }
}

/// Whether the policies and roles of these grants have been copied.
pub fn has_copies(state: &State, grants: &Grants) -> bool {
    state.cursor(&Feed::Acls).is_some()
        && grants.policies.iter().all(|link| state.policy(link.id).is_some())
        && grants.roles.iter().all(|link| state.role(link.id).is_some())
}
