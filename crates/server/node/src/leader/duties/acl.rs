//! Keeps the ACL system in order: creates its built-in entries, and deletes tokens that have expired.

use std::sync::Arc;
use std::time::Duration;

use quorate_consensus::BoxFuture;
use quorate_state::{
    ANONYMOUS_SECRET, ANONYMOUS_TOKEN, AclEntry, AclOperation, Format, MANAGEMENT_POLICY, Operation, Policy, Response,
    Token, Topic,
};
use tokio::time::sleep;
use tracing::{info, warn};

use super::{Duty, Leader, RETRY_DELAY, touched};
use crate::acl::AclConfig;

/// The first format that can express ACL entries.
const FORMAT_OF_ACLS: Format = 5;
/// How often to look whether that format is active. In a new cluster it is within moments.
const FORMAT_POLL: Duration = Duration::from_millis(20);
/// The longest sleep until a token expires, in case a clock was changed meanwhile.
const SLEEP_MAX: Duration = Duration::from_mins(1);

/// See the module's description.
pub(super) struct KeepAcls;

impl Duty for KeepAcls {
    fn run(&self, leader: Leader) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let Some(config) = leader.acl.config() else { return };
            while leader.store.published().format() < FORMAT_OF_ACLS {
                sleep(FORMAT_POLL).await;
            }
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
                let pause = if set_up_for == now { expire(&leader).await } else { RETRY_DELAY };
                tokio::select! {
                    () = touched(&mut tokens) => {}
                    () = sleep(pause) => {}
                }
            }
        })
    }
}

/// Creates what is missing. The anonymous token comes last, so whoever sees it knows that the rest is there.
async fn set_up(leader: &Leader, config: &AclConfig) -> bool {
    let state = leader.store.snapshot();
    let mut missing = Vec::new();
    if state.policy(MANAGEMENT_POLICY).is_none() {
        let policy = Policy {
            id: MANAGEMENT_POLICY,
            name: "global-management".to_owned(),
            description: "Builtin Policy that grants unlimited access".to_owned(),
            rules: quorate_acl::management_rules().into(),
            ..Policy::default()
        };
        missing.push(("the global-management policy", AclOperation::Create(AclEntry::Policy(policy.into()))));
    }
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
    // The state goes by the leader's clock, which may differ from the wall clock.
    let Ok(now) = leader.server.timestamp() else { return RETRY_DELAY };
    if next_ms > now.now_ms {
        return Duration::from_millis(next_ms - now.now_ms).min(SLEEP_MAX);
    }
    if let Err(error) = leader.propose(&Operation::Acl(AclOperation::Expire)).await {
        warn!(%error, "deleting expired tokens failed and will be retried");
    }
    // If any were deleted, the watch on tokens cuts this short.
    RETRY_DELAY
}
