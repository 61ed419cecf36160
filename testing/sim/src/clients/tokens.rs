//! A client that creates tokens, changes their policy and deletes them, and uses them in between. Once a change is
//! acknowledged, no node decides by what was before: at once for requests to the state, and within the TTL for what an
//! agent decides itself.

use std::time::Duration;

use quorate_protocol::{
    Access, AclRequest, Ask, Body, Caller, Consistency, NodeId, Proposal, Query, Refusal, Reply, Resource,
};
use quorate_state::{AclEntry, AclId, Grants, KeyOperation, KeyVerb, Link, Operation, Policy, Token};
use tokio::time::{sleep, timeout};

use super::Router;
use super::router::{TIMEOUT, serve_by};
use crate::settings::{ACL_TTL, management};

/// The key that the policy is about.
const KEY: &str = "guarded";
/// How often a token is tried after each change.
const TRIES: usize = 4;
/// How much longer than the TTL a token may be accepted. A server counts from its last contact with a leader, which
/// may itself have been cut off for as long as its lease lasts.
const SLACK: Duration = Duration::from_secs(1);

/// What a node makes of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Allowed,
    Denied,
    Unknown,
}

/// Goes through the lives of tokens until asked to stop.
pub async fn use_tokens(client: u64, mut router: Router) {
    for number in 0u64.. {
        if router.accounts.stopped() {
            return;
        }
        // A life ends with the first change whose outcome is not known.
        live(format!("policy-{client}-{number}"), &mut router).await;
        router.pause(100).await;
    }
}

async fn live(name: String, router: &mut Router) -> Option<()> {
    let rules = |level: &str| format!("key \"{KEY}\" {{ policy = \"{level}\" }}").into();
    let write = |policy: Policy| AclRequest::Write(AclEntry::Policy(policy.into()));
    let policy = Policy { name, rules: rules("write"), ..Policy::default() };
    let Some(AclEntry::Policy(policy)) = change(router, write(policy)).await? else { return None };
    let token =
        Token { grants: Grants { policies: vec![Link::to(policy.id)], ..Grants::default() }, ..Token::default() };
    let Some(AclEntry::Token(token)) = change(router, AclRequest::CreateToken(token.into(), 0)).await? else {
        return None;
    };
    let caller = Caller::with_token(&token.secret.exposed);
    expect(router, &caller, Verdict::Allowed).await;
    // This fills the caches of the agents.
    for _ in 0..TRIES {
        accepting_agent(router, &caller).await;
    }
    if router.random().bool() {
        change(router, write(Policy { rules: rules("deny"), ..Policy::clone(&policy) })).await?;
        expect(router, &caller, Verdict::Denied).await;
    }
    change(router, AclRequest::Delete(AclId::Token(token.accessor))).await?;
    expect(router, &caller, Verdict::Unknown).await;
    sleep(ACL_TTL + SLACK).await;
    for _ in 0..TRIES {
        if let Some(node) = accepting_agent(router, &caller).await {
            router.accounts.complain("tokens", format!("{node} accepts {} after it was deleted", token.accessor));
        }
    }
    change(router, AclRequest::Delete(AclId::Policy(policy.id))).await.map(drop)
}

/// The entry that a change wrote; `None` if the change was not acknowledged.
pub(super) async fn change(router: &mut Router, request: AclRequest) -> Option<Option<AclEntry>> {
    let node = router.pick()?;
    match timeout(TIMEOUT, serve_by(&node, management(), Body::Acl(request))).await.ok()?? {
        Ok(Reply::Acl(entry)) => Some(entry),
        _ => None,
    }
}

/// Reads and writes with a token at any nodes, and complains of each verdict but the expected one.
async fn expect(router: &mut Router, caller: &Caller, expected: Verdict) {
    for _ in 0..TRIES {
        let body = match router.random().bool() {
            true => {
                let operation = Operation::Key(KeyOperation { key: KEY.into(), verb: KeyVerb::Delete });
                Body::Propose(Proposal { operation, term: None })
            }
            false => {
                let query = Query::Key(KEY.into());
                Body::Ask(Ask { query, consistency: Consistency::Default, wait: None, near: None })
            }
        };
        let Some(node) = router.pick() else { continue };
        let verdict = match timeout(TIMEOUT, serve_by(&node, caller.clone(), body)).await {
            Ok(Some(Ok(_))) => Verdict::Allowed,
            Ok(Some(Err(refusal))) if refusal == Refusal::unknown_token() => Verdict::Unknown,
            Ok(Some(Err(refusal))) if refusal.is_lasting_denial() => Verdict::Denied,
            _ => continue,
        };
        if verdict != expected {
            router.accounts.complain("tokens", format!("the verdict on a token is {verdict:?}, not {expected:?}"));
        }
    }
}

/// Picks an agent, and returns it if it lets a token do something on its own routes.
async fn accepting_agent(router: &mut Router, caller: &Caller) -> Option<NodeId> {
    let node = router.pick()?;
    let handle = node.handle.clone();
    let caller = caller.clone();
    let permissions =
        timeout(TIMEOUT, node.run(async move { handle.acl().permissions(&caller).await })).await.ok()??.ok()?;
    permissions.allows(Resource::Agent, Access::Read, "any").then_some(node.id)
}
