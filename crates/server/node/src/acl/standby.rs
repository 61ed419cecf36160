//! A server on standby has only an old copy of the tokens. The servers that have the data have the last word on them.

use std::time::Duration;

use quorate_protocol::{Bearer, Holder, Permissions, Refusal};
use tokio::time::timeout;

use super::Acl;

/// How long they may take.
const TIMEOUT: Duration = Duration::from_secs(3);

impl Acl {
    /// The permissions that the state gives a caller, or those that the predecessors give it if the state is only a copy.
    pub(super) async fn unless_rehearsed(&self, stored: Permissions) -> Result<Permissions, Refusal> {
        if self.store.check_has_data().is_ok() { Ok(stored) } else { Box::pin(self.confirm(stored)).await }
    }

    async fn confirm(&self, stored: Permissions) -> Result<Permissions, Refusal> {
        let caller = stored.caller();
        let record = self.store.migration();
        let is_copied = record.restored_in.is_some() && !caller.is_itself() && !self.is_recovery_token(caller);
        let Some(config) = self.config().filter(|_| is_copied) else { return Ok(stored) };
        // The operator must be able to end a move whatever has become of the others, and a hold must not wait for them.
        let is_configured = caller.token().is_some() && config.initial_management.digest() == caller.digest();
        if is_configured && record.status.phase.is_moving() {
            return Ok(stored);
        }
        let ask = async { self.store.standby.predecessors.as_ref()?.holder(self.gossip.as_ref()?, caller).await };
        match timeout(TIMEOUT, ask).await.ok().flatten() {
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
}
