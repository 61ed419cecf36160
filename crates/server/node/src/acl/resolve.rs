//! Finds the permissions of a caller. A server does so in its own state; a client agent [looks them up](super::lookup).

use std::sync::Arc;
use std::time::Duration;

use quorate_base::account::{Charge, NoRoom};
use quorate_consensus::BoxFuture;
use quorate_protocol::{
    Access, Bearer, Caller, Consistency, DefaultPolicy, Held, Holder, Permissions, ReadError, Refusal, Resource,
};
use quorate_state::{ANONYMOUS_TOKEN, State, Token, Topic};
use tokio::time::{Instant, sleep};

use super::cache::Source;
use super::{Acl, AclConfig, AgentToken, DownPolicy};
use crate::role::Role;
use crate::routing::LeaderWait;
use crate::server::freshness_within;
use crate::store::watch::Watch;

/// Rules of more bytes than this are compiled on another thread: these take about a millisecond.
pub(super) const SHORT_RULES_BYTES_MAX: usize = 32 << 10;

/// Permissions that are known without waiting, or the refusal of the token; `None` if finding out takes a wait.
type Known = Option<Result<Permissions, Refusal>>;

type Check<'a> = Box<dyn Fn(&Permissions) -> Result<(), Refusal> + Send + Sync + 'a>;

impl Acl {
    /// The permissions of a caller, for what this agent decides itself. They may be as old as the TTL allows.
    pub fn permissions<'a>(self: &'a Arc<Self>, caller: &'a Caller) -> BoxFuture<'a, Result<Permissions, Refusal>> {
        Box::pin(async move {
            if self.distrusts_its_state() && !caller.is_itself() && !self.is_recovery_token(caller) {
                return self.unless_expired(caller, self.without_rules(DefaultPolicy::Deny));
            }
            self.unless_rehearsed(self.last_known_permissions(caller).await?).await
        })
    }

    /// The caller's last known permissions, even on a server that [distrusts its state](Self::distrusts_its_state).
    pub(crate) async fn last_known_permissions(self: &Arc<Self>, caller: &Caller) -> Result<Permissions, Refusal> {
        if self.may_have_outdated_token(caller) {
            match Box::pin(self.ask_for_permissions(caller)).await {
                // The leader was lost meanwhile.
                Err(Refusal::NotRead(_)) => {}
                decided => return decided,
            }
        }
        match self.permissions_now(caller) {
            Some(Ok(permissions)) => Ok(permissions),
            // Boxed, so that the usual case doesn't pay for the size of these.
            _ if self.role.is_server() => Box::pin(self.permissions_after_catching_up(caller)).await,
            Some(Err(refusal)) => Err(refusal),
            None => Box::pin(self.permissions_from_servers(caller)).await,
        }
    }

    /// Whether this is a server for which the leader answers, and the caller's token is in the state.
    fn may_have_outdated_token(&self, caller: &Caller) -> bool {
        self.config().is_some()
            && self.role.server().is_some_and(|server| server.stand_in().is_some())
            && !caller.is_itself()
            && !self.is_recovery_token(caller)
    }

    /// Whether `down_policy` denies everything here, because this server may have missed the deletion of a token.
    pub(crate) fn distrusts_its_state(&self) -> bool {
        let config = self.config().filter(|config| config.down_policy == DownPolicy::Deny);
        let (Some(config), Some(server)) = (config, self.role.server()) else { return false };
        // After a restart it may hear from a leader long before its state has caught up.
        let has_caught_up = server.shown.has_caught_up() || server.leads();
        // An election is no such case.
        !has_caught_up || freshness_within(&server.consensus, Some(config.ttl.max(self.leader_wait().0))).is_none()
    }

    /// The [last known permissions](Self::last_known_permissions), if that takes no waiting.
    pub(crate) fn permissions_now(self: &Arc<Self>, caller: &Caller) -> Known {
        let Some(config) = self.config().filter(|_| !caller.is_itself()) else {
            return Some(Ok(Permissions::all(caller.clone())));
        };
        let held = match &self.role {
            _ if self.is_recovery_token(caller) => self.recovery_rules(),
            Role::Server(_) => self.held_in_state(caller, config)?,
            Role::Client(client) => Ok(self.held_in_cache(client, caller, config)?),
        };
        Some(self.unless_expired(caller, held))
    }

    /// Whether this node knows, without asking anybody, that a caller has a valid token or needs none.
    pub(crate) fn knows_token_of(self: &Arc<Self>, caller: &Caller) -> bool {
        matches!(self.permissions_now(caller), Some(Ok(permissions)) if !permissions.is_anonymous())
    }

    /// Charges a caller for a request whose permissions have not been checked yet.
    pub fn charge<'a>(
        self: &'a Arc<Self>,
        caller: &'a Caller,
        held: &'a mut Charge,
        bytes: usize,
    ) -> BoxFuture<'a, Result<(), NoRoom>> {
        Box::pin(async move {
            if self.knows_token_of(caller) {
                return held.add(bytes);
            }
            let Err(no_room) = held.add_anonymous(bytes) else { return Ok(()) };
            if caller.token().is_none() {
                return Err(no_room);
            }
            // Only now is the token worth a lookup. The bytes count while that lasts.
            held.add(bytes)?;
            let is_valid = self.permissions(caller).await.is_ok_and(|permissions| !permissions.is_anonymous());
            if is_valid { Ok(()) } else { Err(no_room) }
        })
    }

    /// Refuses if a caller's permissions are no longer those that its request was admitted with.
    pub(crate) async fn check_unchanged(self: &Arc<Self>, admitted: &Permissions) -> Result<(), Refusal> {
        if admitted.is_unlimited()
            || self.permissions_in_state(admitted.caller()).await?.rules_digest() == admitted.rules_digest()
        {
            return Ok(());
        }
        Err(Refusal::denied("the token's rules changed while the request was waiting; try again"))
    }

    /// The permissions of a caller on a server whose state is known to be fresh enough. `down_policy` has no say: it
    /// would filter everything out, and an empty answer says that there is nothing.
    pub(crate) async fn permissions_in_state(self: &Arc<Self>, caller: &Caller) -> Result<Permissions, Refusal> {
        match self.permissions_now(caller) {
            Some(Err(Refusal::Denied(_))) if !self.are_acls_set_up() => {}
            Some(permissions) => return permissions,
            None => {}
        }
        Box::pin(async {
            self.acls_set_up().await;
            if let Some(permissions) = self.permissions_now(caller) {
                return permissions;
            }
            if let Some(config) = self.config().filter(|_| self.needs_primary(caller)) {
                return self.unless_expired(caller, self.held_by_primary(caller, config).await);
            }
            let there = self.clone();
            let caller = caller.clone();
            self.workers
                .run(move || {
                    let state = there.store.snapshot();
                    let token = state.token_by_secret(&caller.digest()).ok_or_else(Refusal::unknown_token)?;
                    let held = there.learn_from(&state, token, &there.holder_of(token, &state));
                    there.unless_expired(&caller, held)
                })
                .await?
        })
        .await
    }

    /// Whether a server's state still gives a caller these permissions.
    pub(crate) async fn has_same_permissions(self: &Arc<Self>, permissions: &Permissions) -> bool {
        permissions.is_unlimited()
            || self.permissions_in_state(permissions.caller()).await.is_ok_and(|now| now == *permissions)
    }

    /// Waits until a caller no longer has a permission, for requests that last. Returns the refusal.
    pub fn permission_lost<'a>(
        self: &'a Arc<Self>,
        caller: &'a Caller,
        resource: Resource,
        access: Access,
        name: &'a str,
    ) -> BoxFuture<'a, Refusal> {
        self.until_refused(caller, Box::new(move |permissions| permissions.require(resource, access, name)))
    }

    /// Shows a caller's permissions to `check` whenever they may have changed, until that or the token is refused.
    pub fn until_refused<'a>(self: &'a Arc<Self>, caller: &'a Caller, check: Check<'a>) -> BoxFuture<'a, Refusal> {
        Box::pin(async move {
            loop {
                let permissions = match self.permissions(caller).await {
                    Ok(permissions) => permissions,
                    Err(refusal) => return refusal,
                };
                // Watching comes first, so that a change after the second look is not missed.
                let mut watch = self.watch_permissions(&permissions);
                if let Err(refusal) = self.permissions(caller).await.and_then(|now| check(&now)) {
                    return refusal;
                }
                tokio::select! {
                    Some(_) = async { Some(watch.as_mut()?.changed().await) } => {}
                    () = self.time_to_look_again() => {}
                }
            }
        })
    }

    fn watch_permissions(&self, permissions: &Permissions) -> Option<Watch> {
        let topics: Vec<Topic> = permissions.topics().filter(|_| self.role.is_server()).collect();
        if topics.is_empty() { None } else { self.store.watch(&topics).ok() }
    }

    /// Waits until permissions that were known a moment ago have to be looked up again; forever without ACLs.
    pub(crate) async fn time_to_look_again(&self) {
        const PAUSE_MIN: Duration = Duration::from_secs(1);
        match self.config() {
            Some(config) => sleep((config.ttl / 4).max(PAUSE_MIN)).await,
            None => std::future::pending().await,
        }
    }

    /// A token that was created a moment ago may not have reached this server yet.
    async fn permissions_after_catching_up(self: &Arc<Self>, caller: &Caller) -> Result<Permissions, Refusal> {
        if self.store.published().token_by_secret(&caller.digest()).is_none()
            && let Err(ReadError::NotLeader { .. }) = self.role.ready(Consistency::Default, self.leader_wait()).await
        {
            return self.ask_for_permissions(caller).await;
        }
        self.permissions_in_state(caller).await
    }

    fn are_acls_set_up(&self) -> bool {
        let state = self.store.published();
        // A secondary has nothing to set up.
        state.token(ANONYMOUS_TOKEN).is_some() || self.is_secondary()
    }

    /// Gives the first leader of a cluster a moment to create the built-in entries and the initial management token.
    pub(crate) async fn acls_set_up(&self) {
        const TIMEOUT: Duration = Duration::from_secs(2);
        const LOOK: Duration = Duration::from_millis(10);
        let deadline = Instant::now() + TIMEOUT;
        while !self.are_acls_set_up() && self.role.router().route().target().is_some() && Instant::now() < deadline {
            sleep(LOOK).await;
        }
    }

    /// What a server says about a token, for a node that asks.
    pub(crate) async fn holder(self: &Arc<Self>, caller: &Caller, wait: LeaderWait) -> Result<Holder, Refusal> {
        // Without a leader, this server's state is the best there is, unless tokens must not outlive an outage.
        let may_be_stale = self.config().is_some_and(|config| config.down_policy != DownPolicy::Deny)
            && self
                .role
                .server()
                .is_some_and(|server| server.consensus.live_leader().0.is_none() && server.shown.has_caught_up())
            && self.store.published().token_by_secret(&caller.digest()).is_some();
        if !may_be_stale {
            self.role.ready(Consistency::Default, wait).await?;
        }
        let config = self.config().ok_or(Refusal::AclsDisabled)?;
        if self.needs_primary(caller) {
            let (held, resolved) = Box::pin(self.resolve_in_primary(caller, config)).await?;
            return self.unless_expired(caller, Ok(held)).map(|_| resolved.holder.clone());
        }
        if caller.token().is_some() {
            self.acls_set_up().await;
        }
        let state = self.store.published();
        match state.token_by_secret(&caller.digest()) {
            Some(token) if !token.has_expired(self.now_ms()) => Ok(self.holder_of(token, &state)),
            None if caller.token().is_none() => Ok(self.nobody()),
            _ => Err(Refusal::unknown_token()),
        }
    }

    fn holder_of(&self, token: &Token, state: &State) -> Holder {
        Holder::of(token, state, self.local.datacenter(), self.default_policy())
    }

    /// The anonymous token before the first leader has created it.
    fn nobody(&self) -> Holder {
        self.holder_of(&Token { accessor: ANONYMOUS_TOKEN, ..Token::default() }, &self.store.published())
    }

    /// `None` if the rules are too long to be compiled here, or the primary datacenter has to be asked.
    fn held_in_state(&self, caller: &Caller, config: &AclConfig) -> Option<Result<Arc<Held>, Refusal>> {
        let state = self.store.published();
        let secret = caller.digest();
        let Some(token) = state.token_by_secret(&secret).filter(|token| !self.ignores_copy(token)) else {
            if self.is_secondary() {
                return self.resolved_now(caller, config).map(|(held, _)| Ok(held));
            }
            return Some(match caller.token() {
                Some(_) => Err(Refusal::unknown_token()),
                None => self.cache.compile(Bearer::Token(ANONYMOUS_TOKEN), &[], config.default_policy).map(Arc::new),
            });
        };
        let changed = state.last_change(&Topic::Rules);
        let is_current = |source: &Source| match source {
            Source::State { token: old, rules_changed } => Arc::ptr_eq(old, token) && *rules_changed == changed,
            Source::Server(..) | Source::Primary(..) => false,
        };
        if let Some(held) = self.cache.get(&secret, is_current) {
            self.store.metrics.tokens_hit.increment();
            return Some(Ok(held));
        }
        let holder = self.holder_of(token, &state);
        (holder.bytes() <= SHORT_RULES_BYTES_MAX).then(|| self.learn_from(&state, token, &holder))
    }

    fn learn_from(&self, state: &State, token: &Arc<Token>, holder: &Holder) -> Result<Arc<Held>, Refusal> {
        self.store.metrics.tokens_missed.increment();
        let source = Source::State { token: token.clone(), rules_changed: state.last_change(&Topic::Rules) };
        self.cache.learn(token.secret.digest(), holder, source, self.default_policy())
    }

    pub(super) fn without_rules(&self, policy: DefaultPolicy) -> Result<Arc<Held>, Refusal> {
        self.cache.compile(Bearer::Unknown, &[], policy).map(Arc::new)
    }

    pub(super) fn is_recovery_token(&self, caller: &Caller) -> bool {
        caller.token().is_some() && self.tokens.get(AgentToken::Recovery) == *caller
    }

    fn recovery_rules(&self) -> Result<Arc<Held>, Refusal> {
        let rules = [quorate_acl::recovery_rules(self.local.name()).into()];
        self.cache.compile(Bearer::Recovery(self.local.name().into()), &rules, DefaultPolicy::Deny).map(Arc::new)
    }

    pub(super) fn unless_expired(
        &self,
        caller: &Caller,
        held: Result<Arc<Held>, Refusal>,
    ) -> Result<Permissions, Refusal> {
        match held? {
            held if held.expires_ms.is_some_and(|expires_ms| expires_ms <= self.now_ms()) => {
                Err(Refusal::unknown_token())
            }
            held => Ok(Permissions::new(caller.clone(), held)),
        }
    }

    /// The time by which tokens are dated and expire. A wall clock that was set back a little revives none that the
    /// state has seen expire.
    pub(crate) fn now_ms(&self) -> u64 {
        let wall_ms = self.local.host.wall.now_ms();
        let state_ms = self.store.published().clock_ms();
        if is_far_ahead(state_ms, wall_ms) { wall_ms } else { wall_ms.max(state_ms) }
    }

    pub(super) fn default_policy(&self) -> DefaultPolicy {
        self.config().map_or(DefaultPolicy::Allow, |config| config.default_policy)
    }
}

/// Whether the state's clock is no good for the dates of tokens, which people and other datacenters compare with their
/// own clocks. It never goes back, so it stays ahead after one leader with a fast clock.
pub(crate) fn is_far_ahead(state_ms: u64, wall_ms: u64) -> bool {
    /// As much as the clocks of a federation may differ.
    const LEAD_MS_MAX: u64 = 5 * 60_000;
    state_ms.saturating_sub(wall_ms) > LEAD_MS_MAX
}
