//! Tells the secrets of tokens from other ids, for the logs. Both are UUIDs.

use quorate_state::{ANONYMOUS_TOKEN, SecretDigest, SessionId};
use uuid::Uuid;

use crate::node::handle::Handle;

impl Handle {
    /// Whether this agent knows that an id is not the secret of a token. No permission is checked, so the answer must
    /// not reach a client.
    pub fn is_public_id(&self, id: Uuid) -> bool {
        // Even a client agent without ACLs passes tokens on to servers that have them.
        let Some(server) = self.0.role.server() else { return false };
        if self.acl().config().is_none() {
            return true;
        }
        let state = self.0.store.published();
        let spellings = [id.to_string(), id.to_string().to_uppercase()];
        if spellings.iter().any(|text| state.token_by_secret(&SecretDigest::of(text)).is_some()) {
            return false;
        }
        // Other datacenters have tokens of their own.
        let has_all_tokens =
            server.shown.has_caught_up() && state.token(ANONYMOUS_TOKEN).is_some() && state.federation().is_none();
        has_all_tokens
            || state.token(id).is_some()
            || state.policy(id).is_some()
            || state.role(id).is_some()
            || SessionId::new(id).is_some_and(|id| state.session(id).is_some())
    }
}
