//! Says whether a token may do something, as this server would decide it, and why.

use std::sync::Arc;

use quorate_protocol::inspect::{AccessQuery, Explanation, Subject};
use quorate_protocol::{Bearer, Caller, Holder, Permissions, Refusal};
use quorate_state::{Grants, State};

use super::secondary::has_copies;
use super::{Acl, AclConfig};

impl Acl {
    /// Explains a query that was admitted with these permissions.
    pub(crate) async fn explain(
        self: &Arc<Self>,
        own: &Permissions,
        query: AccessQuery,
    ) -> Result<Explanation, Refusal> {
        let config = self.config().ok_or(Refusal::AclsDisabled)?;
        let acl = self.clone();
        let state = self.store.snapshot();
        if let Some(subject) = query.subject.clone() {
            return self.workers.run(move || acl.explain_other(&subject, &query, &state)).await?;
        }
        let is_allowed = own.allows(query.resource, query.access, &query.name);
        if self.is_recovery_token(own.caller()) {
            return Ok(without_rules(is_allowed, "This is the agent's recovery token, whose permissions are fixed."));
        }
        let grants = self.grants_of(own.caller(), config, &state).await?;
        self.workers.run(move || query.explain(is_allowed, &grants, &state, acl.local.datacenter())).await
    }

    async fn grants_of(
        self: &Arc<Self>,
        caller: &Caller,
        config: &AclConfig,
        state: &State,
    ) -> Result<Grants, Refusal> {
        if !self.needs_primary(caller) {
            return Ok(state.token_by_secret(&caller.digest()).map(|token| token.grants.clone()).unwrap_or_default());
        }
        let (_, resolved) = self.resolve_in_primary(caller, config).await?;
        require_copies(state, &resolved.grants).map(|()| resolved.grants.clone())
    }

    fn explain_other(&self, subject: &Subject, query: &AccessQuery, state: &State) -> Result<Explanation, Refusal> {
        if subject.expires_ms.is_some_and(|expires_ms| expires_ms <= self.now_ms()) {
            return Ok(without_rules(false, "The token has expired."));
        }
        if self.is_secondary() && state.token(subject.accessor).is_none() {
            require_copies(state, &subject.grants)?;
        }
        let rules = Holder::rules_of(&subject.grants, state, self.local.datacenter());
        let is_allowed = match self.cache.compile(Bearer::Token(subject.accessor), &rules, self.default_policy()) {
            Ok(held) => held.authorizer.allows(query.resource, query.access, &query.name),
            Err(refusal) => return Ok(without_rules(false, &format!("{refusal}."))),
        };
        Ok(query.explain(is_allowed, &subject.grants, state, self.local.datacenter()))
    }
}

/// Without copies, the primary's policies decide, and an explanation from this state would be wrong.
fn require_copies(state: &State, grants: &Grants) -> Result<(), Refusal> {
    const LACKING: &str = "this datacenter has no copy of the token's policies yet; ask the primary datacenter";
    if has_copies(state, grants) { Ok(()) } else { Err(Refusal::Failed(LACKING.to_owned())) }
}

fn without_rules(is_allowed: bool, reason: &str) -> Explanation {
    Explanation { is_allowed, reason: reason.to_owned(), rules: Vec::new() }
}
