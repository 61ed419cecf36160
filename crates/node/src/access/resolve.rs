//! Finds the rights of a caller: a server in its own state, a client agent in its cache or by asking a server.

use std::sync::Arc;
use std::time::Duration;

use quorate_state::{ANONYMOUS_TOKEN, State, Token, Topic};
use tokio::time::{Instant, sleep};

use crate::caller::Caller;
use crate::error::{ReadError, Refusal};
use crate::forward::Forwarded;
use crate::freshness::Consistency;
use crate::handle::Handle;
use crate::reads::freshness_within;
use crate::request::{Body, Reply, Request};
use crate::rights::{AclConfig, AgentToken, Bearer, DefaultPolicy, DownPolicy, Held, Holder, Rights, Source};
use crate::served::unexpected_reply;

/// Rules of more bytes than this are compiled on another thread: these take about a millisecond.
const SHORT_RULES_BYTES_MAX: usize = 32 << 10;

/// Rights that are known without waiting, or the refusal of the token; `None` if finding out takes a wait.
type Known = Option<Result<Rights, Refusal>>;

impl Handle {
    /// The rights of a caller, for what this agent decides itself. They may be as old as the TTL allows.
    pub async fn rights(&self, caller: &Caller) -> Result<Rights, Refusal> {
        match self.rights_now(caller) {
            Some(Ok(rights)) => Ok(rights),
            // Boxed, so that the usual case doesn't pay for the size of these.
            _ if self.is_server() => Box::pin(self.rights_after_catching_up(caller)).await,
            Some(Err(refusal)) => Err(refusal),
            None => Box::pin(self.rights_from_servers(caller)).await,
        }
    }

    /// The same, if that takes no waiting.
    pub(crate) fn rights_now(&self, caller: &Caller) -> Known {
        let Some(config) = self.acl().filter(|_| !caller.is_itself()) else {
            return Some(Ok(Rights::all(caller.clone())));
        };
        let held = match self.consensus() {
            _ if self.is_recovery_token(caller) => self.recovery_rules(),
            Some(consensus) if config.down_policy == DownPolicy::Deny => {
                // A server can't know that a token was deleted while it was cut off. An election is no such case.
                match freshness_within(consensus, Some(config.ttl.max(self.leader_wait()))) {
                    Some(_) => self.held_in_state(caller, config)?,
                    None => self.without_rules(DefaultPolicy::Deny),
                }
            }
            Some(_) => self.held_in_state(caller, config)?,
            None => Ok(self.held_in_cache(caller, config)?),
        };
        Some(self.unless_expired(caller, held))
    }

    /// The rights of a caller on a server whose state is known to be fresh enough.
    pub(crate) async fn rights_in_state(&self, caller: &Caller) -> Result<Rights, Refusal> {
        match self.rights_now(caller) {
            Some(Err(Refusal::Denied(_))) if !self.are_acls_set_up() => {}
            Some(rights) => return rights,
            None => {}
        }
        Box::pin(async {
            self.acls_set_up().await;
            if let Some(rights) = self.rights_now(caller) {
                return rights;
            }
            let (there, caller) = (self.clone(), caller.clone());
            self.in_turn(move || {
                let state = there.snapshot();
                let token = state.token_by_secret(&caller.digest()).ok_or_else(Refusal::unknown_token)?;
                let held = there.learn_from(&state, token, &Holder::of(token, &state, there.datacenter()));
                there.unless_expired(&caller, held)
            })
            .await?
        })
        .await
    }

    /// Whether a server's state still gives a caller these rights.
    pub(crate) async fn has_same_rights(&self, rights: &Rights) -> bool {
        rights.is_unlimited() || self.rights_in_state(rights.caller()).await.is_ok_and(|now| now == *rights)
    }

    /// A token that was created a moment ago may not have reached this server yet.
    async fn rights_after_catching_up(&self, caller: &Caller) -> Result<Rights, Refusal> {
        if self.published().token_by_secret(&caller.digest()).is_none()
            && let Err(ReadError::NotLeader { .. }) = self.ready(Consistency::Default).await
        {
            return self.ask_for_rights(caller).await;
        }
        self.rights_in_state(caller).await
    }

    fn are_acls_set_up(&self) -> bool {
        self.published().token(ANONYMOUS_TOKEN).is_some()
    }

    /// Gives the first leader of a cluster a moment to create the built-in entries and the initial management token.
    pub(crate) async fn acls_set_up(&self) {
        const PATIENCE: Duration = Duration::from_secs(2);
        const LOOK: Duration = Duration::from_millis(10);
        let deadline = Instant::now() + PATIENCE;
        while !self.are_acls_set_up() && self.server_to_ask().is_some() && Instant::now() < deadline {
            sleep(LOOK).await;
        }
    }

    /// What a server says about a token, for a node that asks.
    pub(crate) async fn holder(&self, caller: &Caller) -> Result<Holder, Refusal> {
        self.ready(Consistency::Default).await?;
        self.acl().ok_or(Refusal::AclsDisabled)?;
        if caller.token().is_some() {
            self.acls_set_up().await;
        }
        let state = self.published();
        match state.token_by_secret(&caller.digest()) {
            Some(token) if !token.has_expired(self.now_ms()) => Ok(Holder::of(token, &state, self.datacenter())),
            None if caller.token().is_none() => Ok(nobody()),
            _ => Err(Refusal::unknown_token()),
        }
    }

    /// `None` if the rules are too long to be compiled here.
    fn held_in_state(&self, caller: &Caller, config: &AclConfig) -> Option<Result<Arc<Held>, Refusal>> {
        let (state, secret) = (self.published(), caller.digest());
        let Some(token) = state.token_by_secret(&secret) else {
            return Some(match caller.token() {
                Some(_) => Err(Refusal::unknown_token()),
                None => self
                    .rights_cache()
                    .compile(Bearer::Token(ANONYMOUS_TOKEN), &[], config.default_policy)
                    .map(Arc::new),
            });
        };
        let changed = state.last_change(&Topic::Rules);
        let is_current = |source: &Source| matches!(source, Source::State { token: old, rules_changed } if Arc::ptr_eq(old, token) && *rules_changed == changed);
        if let Some(held) = self.rights_cache().get(&secret, is_current) {
            self.metrics().tokens_hit.increment();
            return Some(Ok(held));
        }
        let holder = Holder::of(token, &state, self.datacenter());
        (holder.bytes() <= SHORT_RULES_BYTES_MAX).then(|| self.learn_from(&state, token, &holder))
    }

    fn learn_from(&self, state: &State, token: &Arc<Token>, holder: &Holder) -> Result<Arc<Held>, Refusal> {
        self.metrics().tokens_missed.increment();
        let source = Source::State { token: token.clone(), rules_changed: state.last_change(&Topic::Rules) };
        self.rights_cache().learn(token.secret.digest(), holder, source, self.default_policy())
    }

    /// What a client agent knows about a token; `None` if it has to ask first.
    fn held_in_cache(&self, caller: &Caller, config: &AclConfig) -> Option<Arc<Held>> {
        let client = self.client()?;
        let is_fresh = |source: &Source| matches!(source, Source::Server(asked) if asked.elapsed() < config.ttl);
        if let Some(held) = self.rights_cache().get(&caller.digest(), is_fresh) {
            self.metrics().tokens_hit.increment();
            return Some(held);
        }
        // The agent is already looking for a server, and no request needs to wait for that again.
        if client.contact.lost_since().is_some_and(|since| since.elapsed() > self.read_wait()) {
            return self.while_down(caller, config).ok();
        }
        let old = self.rights_cache().get(&caller.digest(), |_| config.down_policy == DownPolicy::AsyncCache)?;
        if let Some(refreshing) = client.refreshing.begin(caller) {
            let (node, caller) = (self.clone(), caller.clone());
            client.spawn(async move {
                // Whatever the answer is, it is in the cache now.
                let _ = node.ask_for_rights(&caller).await;
                drop(refreshing);
            });
        }
        Some(old)
    }

    async fn rights_from_servers(&self, caller: &Caller) -> Result<Rights, Refusal> {
        match (self.ask_for_rights(caller).await, self.acl()) {
            (Err(Refusal::NotRead(error)), Some(config)) => {
                tracing::debug!(%error, down_policy = config.down_policy.word(), "no server confirms a token");
                self.unless_expired(caller, self.while_down(caller, config))
            }
            (rights, _) => rights,
        }
    }

    async fn ask_for_rights(&self, caller: &Caller) -> Result<Rights, Refusal> {
        self.metrics().tokens_missed.increment();
        let asked = Instant::now();
        let holder =
            match Forwarded::new(self.clone(), Request::by(caller.clone(), Body::Resolve), None).waiting().await {
                Ok(Reply::Holder(holder)) => holder,
                Ok(other) => return Err(unexpected_reply(&other)),
                // As in Consul, so that ACLs can be switched on one agent at a time.
                Err(Refusal::AclsDisabled) => return Ok(Rights::all(caller.clone())),
                Err(refusal) => {
                    if let Refusal::Denied(_) = refusal {
                        self.rights_cache().forget(&caller.digest());
                    }
                    return Err(refusal);
                }
            };
        let (there, secret) = (self.clone(), caller.digest());
        let is_long = holder.bytes() > SHORT_RULES_BYTES_MAX;
        let learn = move || there.rights_cache().learn(secret, &holder, Source::Server(asked), there.default_policy());
        self.unless_expired(caller, self.here_or_in_turn(is_long, learn).await?)
    }

    fn while_down(&self, caller: &Caller, config: &AclConfig) -> Result<Arc<Held>, Refusal> {
        match config.down_policy {
            DownPolicy::Allow => self.without_rules(DefaultPolicy::Allow),
            DownPolicy::Deny => self.without_rules(DefaultPolicy::Deny),
            DownPolicy::ExtendCache | DownPolicy::AsyncCache => {
                match self.rights_cache().get(&caller.digest(), |_| true) {
                    Some(held) => Ok(held),
                    None => self.without_rules(config.default_policy),
                }
            }
        }
    }

    fn without_rules(&self, policy: DefaultPolicy) -> Result<Arc<Held>, Refusal> {
        self.rights_cache().compile(Bearer::Unknown, &[], policy).map(Arc::new)
    }

    fn is_recovery_token(&self, caller: &Caller) -> bool {
        caller.token().is_some() && self.tokens().get(AgentToken::Recovery) == *caller
    }

    fn recovery_rules(&self) -> Result<Arc<Held>, Refusal> {
        let rules = [quorate_acl::recovery_rules(self.name()).into()];
        self.rights_cache().compile(Bearer::Recovery(self.name().into()), &rules, DefaultPolicy::Deny).map(Arc::new)
    }

    fn unless_expired(&self, caller: &Caller, held: Result<Arc<Held>, Refusal>) -> Result<Rights, Refusal> {
        match held? {
            held if held.expires_ms.is_some_and(|expires_ms| expires_ms <= self.now_ms()) => {
                Err(Refusal::unknown_token())
            }
            held => Ok(Rights::new(caller.clone(), held)),
        }
    }

    /// The time by which tokens expire. A wall clock that was set back revives none that the state has seen expire.
    pub(crate) fn now_ms(&self) -> u64 {
        self.host().wall.now_ms().max(self.published().clock_ms())
    }

    fn default_policy(&self) -> DefaultPolicy {
        self.acl().map_or(DefaultPolicy::Allow, |config| config.default_policy)
    }
}

/// The anonymous token before the first leader has created it.
fn nobody() -> Holder {
    Holder { accessor: ANONYMOUS_TOKEN, expires_ms: None, rules: Vec::new() }
}
