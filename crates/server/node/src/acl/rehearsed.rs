//! A server that waits to take over from Consul has only an old copy of the tokens. Consul has the last word on them.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_protocol::{Bearer, Body, Caller, ConsulError, Holder, Permissions, Presence, Refusal, Reply, Request};
use tokio::time::timeout;

use super::Acl;
use crate::routing::members::consul_servers;

/// How long Consul may take. Any of its servers confirms a valid token, even without a leader.
const TIMEOUT: Duration = Duration::from_secs(3);

impl Acl {
    /// The permissions that the state gives a caller, or Consul's if the state is only a copy.
    pub(super) async fn unless_rehearsed(&self, stored: Permissions) -> Result<Permissions, Refusal> {
        if self.store.check_has_data().is_ok() { Ok(stored) } else { Box::pin(self.confirm(stored)).await }
    }

    async fn confirm(&self, stored: Permissions) -> Result<Permissions, Refusal> {
        let caller = stored.caller();
        let record = self.store.migration();
        let is_copied = record.restored_in.is_some() && !caller.is_itself() && !self.is_recovery_token(caller);
        let Some(config) = self.config().filter(|_| is_copied) else { return Ok(stored) };
        // The operator must be able to end a move whatever has become of Consul, and a hold must not wait for it.
        let is_configured = caller.token().is_some() && config.initial_management.digest() == caller.digest();
        if is_configured && record.status.phase.is_moving() {
            return Ok(stored);
        }
        match timeout(TIMEOUT, self.holder_at_consul(caller)).await.ok().flatten() {
            Some(holder) => {
                let Holder { accessor, rules, .. } = holder?;
                let held = self.cache.compile(Bearer::Token(accessor), &rules, config.default_policy);
                self.unless_expired(caller, held.map(Into::into))
            }
            None if is_configured => Ok(stored),
            None => Err(Refusal::denied(
                "no server of Consul confirms this token; use this server's acl.tokens.initial_management",
            )),
        }
    }

    /// The first decision of any server. Gossip doesn't know yet which of them a switch has just stopped.
    async fn holder_at_consul(&self, caller: &Caller) -> Option<Result<Holder, Refusal>> {
        let consul = self.consul_servers.as_ref()?;
        let mut answers = FuturesUnordered::new();
        for (server, presence) in consul_servers(self.gossip.as_ref()?) {
            if presence == Presence::Alive {
                answers.push(consul.ask(&server, Request::by(caller.clone(), Body::Resolve)));
            }
        }
        loop {
            match answers.next().await? {
                Ok(Reply::Holder(holder)) => return Some(Ok(holder)),
                Err(ConsulError::Refused(denial @ Refusal::Denied(_))) => return Some(Err(denial)),
                Ok(_) | Err(_) => {}
            }
        }
    }
}
