//! Drops deleted tokens from the cache.
//!
//! Age alone drops nothing: `down_policy` promises that a token survives an outage, however long it was idle before.
//! So the sweep asks a server, or the primary datacenter, whether an idle token still exists.

use std::sync::Arc;

use quorate_protocol::{Caller, Refusal};
use quorate_state::SecretDigest;

use super::Acl;
use super::cache::Source;

impl Acl {
    /// Forgets the tokens that are gone. It asks about one at a time, and stops at the first failure.
    pub(crate) async fn sweep(self: &Arc<Self>) {
        let idle = self.cache.sweep(&self.store.snapshot());
        for (secret, source) in idle {
            match self.confirm_source(&source).await {
                Ok(()) => {}
                Err(refusal) if refusal.is_lasting_denial() => self.cache.forget(&secret),
                Err(_) => return,
            }
        }
    }

    /// Fails with a denial if a cached token can be forgotten.
    async fn confirm_source(self: &Arc<Self>, source: &Source) -> Result<(), Refusal> {
        match source {
            Source::State { .. } => Ok(()),
            Source::Server(_, caller) => self.send_lookup(caller).await.map(drop),
            // During an outage, only this entry connects the secret with its revocation.
            Source::Primary(resolved, _) if self.store.published().is_revoked(&resolved.revocation) => Ok(()),
            Source::Primary(_, caller) => {
                let (link, _) = self.link_to_primary()?;
                self.send_resolve(&link, caller).await.map(drop)
            }
        }
    }

    /// Whether this node no longer knows a token that it once accepted. What is cached for that token can go.
    pub(crate) fn has_forgotten(&self, secret: &SecretDigest) -> bool {
        self.config().is_some()
            && *secret != Caller::anonymous().digest()
            && !self.cache.contains(secret)
            && self.store.published().token_by_secret(secret).is_none()
    }
}
