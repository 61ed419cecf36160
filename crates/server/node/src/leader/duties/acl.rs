//! Keeps the ACL system in order: creates its built-in entries, and deletes tokens that have expired.

use std::sync::Arc;
use std::time::Duration;

use quorate_state::{
    ANONYMOUS_SECRET, ANONYMOUS_TOKEN, AclEntry, AclId, AclOperation, MANAGEMENT_POLICY, Operation, Policy,
    READ_ONLY_POLICY, Response, State, Token, Topic, built_in_policy_name,
};
use tokio::time::sleep;
use tracing::{info, warn};
use uuid::Uuid;

use super::{Leader, RETRY_DELAY, touched};
use crate::acl::{AclConfig, is_far_ahead};

/// The longest sleep until a token expires, in case a clock was changed meanwhile.
const SLEEP_MAX: Duration = Duration::from_mins(1);

/// See the module's description.
pub(super) async fn run(leader: Leader) {
    let Some(config) = leader.acl.config() else { return };
    // Once in each term, after each restore, and when this datacenter is removed from its federation.
    let mut set_up_for = None;
    loop {
        let mut tokens = leader.store.watch(&[Topic::Tokens, Topic::Federation]).ok();
        let is_removed =
            leader.store.published().federation().is_some_and(|it| it.has_removed(&leader.local.datacenter));
        let now = Some((leader.store.published().restored(), is_removed));
        // A primary that was rebuilt may have taken itself for a secondary at first.
        if !leader.acl.is_secondary() && leader.store.published().policy(MANAGEMENT_POLICY).is_none() {
            set_up_for = None;
        }
        // A secondary gets the built-in entries from the primary.
        if set_up_for != now && (leader.acl.is_secondary() || set_up(&leader, config).await) {
            set_up_for = now;
        }
        let pause = match set_up_for == now {
            true => keep_read_only_policy(&leader).await.min(expire(&leader).await),
            false => RETRY_DELAY,
        };
        tokio::select! {
            () = touched(&mut tokens) => {}
            () = sleep(pause) => {}
        }
    }
}

/// Creates what is missing. The anonymous token comes last, so whoever sees it knows that the rest is there.
async fn set_up(leader: &Leader, config: &AclConfig) -> bool {
    let state = leader.store.snapshot();
    let mut missing = Vec::new();
    if state.policy(MANAGEMENT_POLICY).is_none() {
        let description = "Builtin Policy that grants unlimited access";
        let policy = built_in_policy(MANAGEMENT_POLICY, description, quorate_acl::management_rules());
        missing.push(("the global-management policy", policy));
    }
    missing.extend(missing_read_only_policy(&state));
    let secret = &config.initial_management;
    if !secret.exposed.is_empty() && state.token_by_secret(&secret.digest()).is_none() {
        let token = leader.acl.management_token(secret.clone(), "Initial Management Token");
        let operation = match state.bootstrapped() {
            None => AclOperation::Bootstrap(token, None),
            Some(_) => AclOperation::Create(AclEntry::Token(token)),
        };
        missing.push(("the initial management token", operation));
    }
    if state.token(ANONYMOUS_TOKEN).is_none() {
        let description = "Anonymous Token".to_owned();
        let token =
            Token { accessor: ANONYMOUS_TOKEN, secret: ANONYMOUS_SECRET.into(), description, ..leader.acl.new_token() };
        missing.push(("the anonymous token", AclOperation::Create(AclEntry::Token(Arc::new(token)))));
    }
    create(leader, missing).await
}

fn built_in_policy(id: Uuid, description: &str, rules: String) -> AclOperation {
    let name = built_in_policy_name(id).unwrap_or_default().to_owned();
    let description = description.to_owned();
    let policy = Policy { id, name, description, rules: rules.into(), ..Policy::default() };
    AclOperation::Create(AclEntry::Policy(policy.into()))
}

fn missing_read_only_policy(state: &State) -> Option<(&'static str, AclOperation)> {
    state.policy(READ_ONLY_POLICY).is_none().then(|| {
        let description = "Builtin Policy that grants unlimited read-only access to all components";
        ("the global-read-only policy", built_in_policy(READ_ONLY_POLICY, description, quorate_acl::read_only_rules()))
    })
}

/// Creates the read-only policy if this datacenter has taken over from a primary without one. Returns when to look
/// again.
async fn keep_read_only_policy(leader: &Leader) -> Duration {
    let state = leader.store.snapshot();
    let is_done = leader.acl.is_secondary() || create(leader, Vec::from_iter(missing_read_only_policy(&state))).await;
    if is_done { SLEEP_MAX } else { RETRY_DELAY }
}

/// Returns false if that must be retried.
async fn create(leader: &Leader, missing: Vec<(&'static str, AclOperation)>) -> bool {
    for (what, operation) in missing {
        match leader.propose(&Operation::Acl(operation)).await {
            Ok(Response::Refused(refusal)) => warn!(%refusal, "creating {what} was refused"),
            Ok(_) => info!("created {what}"),
            Err(error) => {
                warn!(%error, "creating {what} failed and will be retried");
                return false;
            }
        }
    }
    true
}

/// Deletes tokens that have expired. Returns how long there is nothing more to do.
async fn expire(leader: &Leader) -> Duration {
    let Some(next_ms) = leader.store.published().next_expiry_ms() else { return SLEEP_MAX };
    let Ok(timestamp) = leader.server.timestamp() else { return RETRY_DELAY };
    let wall_ms = leader.local.host.wall.now_ms();
    let goes_by_wall = is_far_ahead(timestamp.now_ms, wall_ms);
    let now_ms = if goes_by_wall { wall_ms } else { timestamp.now_ms };
    if next_ms > now_ms {
        return Duration::from_millis(next_ms - now_ms).min(SLEEP_MAX);
    }
    let operation = match goes_by_wall {
        true => deletion_of_expired(&leader.store.published(), now_ms),
        // This goes by the state's clock, and deletes many at a time.
        false => Some(AclOperation::Expire),
    };
    if let Some(operation) = operation
        && let Err(error) = leader.propose(&Operation::Acl(operation)).await
    {
        warn!(%error, "deleting expired tokens failed and will be retried");
    }
    // If any were deleted, the watch on tokens cuts this short.
    RETRY_DELAY
}

/// Deletes one expired token. Copies of the primary's tokens go when the primary deletes them.
fn deletion_of_expired(state: &State, now_ms: u64) -> Option<AclOperation> {
    let token = state.expired_tokens(now_ms).find(|token| token.is_local || !state.has_read_only_acls())?;
    Some(AclOperation::Delete(AclId::Token(token.accessor)))
}
