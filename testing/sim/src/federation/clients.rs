//! What clients and an operator do in a federation, and what they have been told.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use fastrand::Rng;
use quorate_base::panics::OrAbort as _;
use quorate_node::Handle;
use quorate_protocol::{AclRequest, Body, Caller, FederationRequest, Proposal, Refusal, Reply, Request};
use quorate_state::{AclEntry, AclId, KeyOperation, KeyValue, KeyVerb, Operation, Policy, Token, TxnOperation};
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use super::world::{NAMES, World, violation};
use crate::run::Violation;
use crate::settings::management;

/// The replicated prefix. Each transaction leaves two keys with the same value under it.
pub(super) const PREFIX: &str = "shared/";

/// How long a local write may take: less than it takes to notice a dead link.
const LOCAL_LIMIT: Duration = Duration::from_secs(1);

/// What clients have been told.
#[derive(Default)]
pub(super) struct History {
    pub(super) created: Vec<Arc<Token>>,
    /// The accessors that somebody has tried to delete.
    pub(super) doomed: BTreeSet<Uuid>,
    pub(super) deleted: Vec<Arc<Token>>,
    policies: Vec<AclId>,
    /// What a client has found wrong, by property.
    pub(super) complaint: Option<(&'static str, String)>,
}

#[derive(Clone, Default)]
struct Shared(Arc<Mutex<History>>);

impl Shared {
    fn lock(&self) -> MutexGuard<'_, History> {
        self.0.lock().or_abort()
    }
}

pub(super) struct Clients {
    random: Rng,
    owner: usize,
    may_force: bool,
    is_hasty: bool,
    history: Shared,
}

impl Clients {
    pub(super) fn new(random: Rng, owner: usize, may_force: bool, is_hasty: bool) -> Self {
        Self { random, owner, may_force, is_hasty, history: Shared::default() }
    }

    pub(super) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock()
    }

    /// Each request in flight holds the history.
    pub(super) fn are_idle(&self) -> bool {
        Arc::strong_count(&self.history.0) == 1
    }

    /// Without token replication, only a token that a server has seen works during an outage.
    pub(super) async fn warm_up(&self, world: &World) -> Result<(), Violation> {
        for node in world.machines_in(world.calm).filter_map(|machine| machine.node()) {
            node.acl().permissions(&management()).await.map_err(|refusal| violation("start", refusal))?;
        }
        Ok(())
    }

    /// May begin a request.
    pub(super) fn step(&mut self, world: &World) {
        let kind = self.random.u32(..100);
        let number = self.random.u32(..) as usize;
        let datacenter = match kind {
            0..10 => world.calm,
            10..20 => self.owner,
            _ => self.random.usize(..NAMES.len()),
        };
        let Some((node, host)) = world.node_in(datacenter, &mut self.random) else { return };
        let history = self.history.clone();
        let is_exact = !self.may_force && !self.is_hasty;
        let forces = self.is_hasty || self.may_force && self.random.bool();
        host.spawn(async move {
            match kind {
                0..10 => write_locally(&node, number, &history).await,
                10..20 => drop(node.propose(transaction(number)).await),
                20..32 => create_token(&node, is_exact, &history).await,
                32..42 => delete_token(&node, number, is_exact, &history).await,
                42..46 => change_policy(&node, number, &history).await,
                46..48 if forces => drop(serve(&node, FederationRequest::ForcePromote.into()).await),
                46..48 => drop(serve(&node, FederationRequest::Promote.into()).await),
                _ => {}
            }
        });
    }
}

pub(super) async fn serve(node: &Handle, body: Body) -> Result<Reply, Refusal> {
    node.serve(Request::by(management(), body)).await.reply().await
}

fn set(key: &str, number: usize) -> KeyOperation {
    KeyOperation { key: key.into(), verb: KeyVerb::Set(KeyValue { value: number.to_le_bytes().into(), flags: 0 }) }
}

fn transaction(number: usize) -> Operation {
    let clear = KeyOperation { key: PREFIX.into(), verb: KeyVerb::DeleteTree };
    let [one, other] = [number % 3, 3 + number % 2].map(|name| set(&format!("{PREFIX}{name}"), number));
    Operation::Txn([clear, one, other].map(TxnOperation::Key).into())
}

async fn write_locally(node: &Handle, number: usize, history: &Shared) {
    let write = serve(node, Body::Propose(Proposal { operation: Operation::Key(set("local", number)), term: None }));
    if let failure @ (Err(_) | Ok(Err(_))) = timeout(LOCAL_LIMIT, write).await {
        history.lock().complaint = Some(("local-progress", format!("a write in {}: {failure:?}", node.datacenter())));
    }
}

/// Whether a token works in a node's datacenter; `None` if the node can't say.
async fn works(node: &Handle, token: &Token) -> Option<bool> {
    match node.serve(Request::by(Caller::with_token(&token.secret.exposed), Body::Resolve)).await.reply().await {
        Ok(_) => Some(true),
        Err(refusal) => (refusal == Refusal::unknown_token()).then_some(false),
    }
}

async fn create_token(node: &Handle, is_exact: bool, history: &Shared) {
    let started = Instant::now();
    let Ok(Reply::Acl(Some(AclEntry::Token(token)))) =
        serve(node, Body::Acl(AclRequest::CreateToken(Arc::default(), 0))).await
    else {
        return;
    };
    // If the link breaks in between, the secret is handed out after a wait, although it doesn't work yet.
    if is_exact && started.elapsed() < Duration::from_secs(7) && works(node, &token).await == Some(false) {
        history.lock().complaint =
            Some(("read-after-write", format!("{} lacks its new token {}", node.datacenter(), token.accessor)));
    }
    history.lock().created.push(token);
}

async fn delete_token(node: &Handle, number: usize, is_exact: bool, history: &Shared) {
    let Some(token) = pick(&history.lock().created, number) else { return };
    history.lock().doomed.insert(token.accessor);
    // This puts it into the cache of a datacenter without token replication.
    works(node, &token).await;
    if serve(node, Body::Acl(AclRequest::Delete(AclId::Token(token.accessor)))).await.is_ok() {
        if is_exact && works(node, &token).await == Some(true) {
            history.lock().complaint = Some((
                "read-after-write",
                format!("{} accepts {} after deleting it", node.datacenter(), token.accessor),
            ));
        }
        history.lock().deleted.push(token);
    }
}

/// There are few names, so that different primaries give the same one to different policies.
async fn change_policy(node: &Handle, number: usize, history: &Shared) {
    let old = pick(&history.lock().policies, number / 2).filter(|_| number.is_multiple_of(2));
    let new = || {
        AclRequest::Write(AclEntry::Policy(
            Policy { name: format!("policy-{}", number % 5), ..Policy::default() }.into(),
        ))
    };
    if let Ok(Reply::Acl(Some(entry))) = serve(node, Body::Acl(old.map_or_else(new, AclRequest::Delete))).await {
        history.lock().policies.push(entry.id());
    }
}

fn pick<T: Clone>(all: &[T], number: usize) -> Option<T> {
    all.get(number.checked_rem(all.len())?).cloned()
}
