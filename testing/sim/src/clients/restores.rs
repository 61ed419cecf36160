//! Restores: interrupted ones, which must never become visible or leave anything behind, and complete ones.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use quorate_node::Handle;
use quorate_protocol::{AclRequest, Archive, Body, Caller, Consistency, Refusal, Reply, Request};
use quorate_state::{AclEntry, AclId, KeyOperation, KeyValue, KeyVerb, Operation, Token};
use tokio::time::{sleep, timeout};

use super::Router;
use crate::settings::{ACL_TTL, management};

/// How long a client spends on one restore that it interrupts.
const TIMEOUT: Duration = Duration::from_secs(4);
/// The longest pause between them, in milliseconds.
const PAUSE_MS_MAX: u64 = 3_000;
/// A key that is written after everything was saved. So it must not exist after the restore.
pub const UNDONE: &str = "undone";

/// Starts restores and disappears halfway, until asked to stop.
pub async fn interrupt_restores(mut router: Router) {
    while !router.accounts.stopped() {
        router.pause(PAUSE_MS_MAX).await;
        if let Some(node) = router.pick() {
            let random = router.random().fork();
            let _ = timeout(TIMEOUT, node.run(interrupt_one(node.handle.clone(), random))).await;
        }
    }
}

/// Feeds part of a node's own archive back to it; `None` if the node doesn't provide one or doesn't accept it.
async fn interrupt_one(node: Handle, mut random: fastrand::Rng) -> Option<()> {
    let archive = save(&node, Consistency::STALE).await?;
    let part = &archive[..random.usize(..archive.len().max(1))];
    let mut restore = quorate_node::Restore::begin(&node, "", management(), None).ok()?;
    for piece in part.chunks(random.usize(1_000..100_000)) {
        restore.feed(piece).await.ok()?;
    }
    sleep(Duration::from_millis(random.u64(..1_000))).await;
    Some(())
}

/// Takes the cluster back by a moment, again and again, until asked to stop.
pub(super) async fn rewind(mut router: Router) {
    while !router.accounts.stopped() {
        router.pause(PAUSE_MS_MAX).await;
        if let Some(node) = router.pick() {
            let _ = timeout(TIMEOUT, node.run(rewind_once(node.handle.clone()))).await;
        }
    }
}

async fn rewind_once(node: Handle) -> Option<()> {
    let archive = save(&node, Consistency::Consistent).await?;
    // Others write meanwhile.
    sleep(Duration::from_secs(1)).await;
    restore(&node, &archive).await
}

async fn restore(node: &Handle, archive: &[u8]) -> Option<()> {
    let mut restore = noted(quorate_node::Restore::begin(node, "", management(), None))?;
    noted(restore.feed(archive).await)?;
    noted(restore.finish().await).map(drop)
}

/// Saves everything and restores it, trying until that has worked.
pub async fn restore_everything(mut router: Router) {
    loop {
        if let Some(node) = router.pick()
            && let Some(Some(tokens)) = node.run(undo(node.handle.clone())).await
        {
            return check_tokens(tokens, router).await;
        }
        router.pause(100).await;
    }
}

/// A token that was deleted after the archive was saved, and one that was created since.
type Restored = Option<[Caller; 2]>;

/// After a restore, no node knows either of them.
async fn check_tokens(tokens: Restored, router: Router) {
    let Some(callers) = tokens else { return };
    sleep(ACL_TTL).await;
    for node in router.directory.get() {
        for caller in callers.clone() {
            let handle = node.handle.clone();
            let rights = node.run(async move { handle.acl().permissions(&caller).await }).await;
            if rights.is_some_and(|rights| rights != Err(Refusal::unknown_token())) {
                router.accounts.complain("tokens", "after a restore, a token is known that must be gone".to_owned());
            }
        }
    }
}

async fn change_acl(node: &Handle, request: AclRequest) -> Option<Option<AclEntry>> {
    match noted(node.serve(Request::by(management(), Body::Acl(request))).await.reply().await)? {
        Reply::Acl(entry) => Some(entry),
        _ => None,
    }
}

/// A new token, if the cluster has ACLs.
async fn new_token(node: &Handle) -> Option<Option<Arc<Token>>> {
    if node.acl().config().is_none() {
        return Some(None);
    }
    match change_acl(node, AclRequest::CreateToken(Arc::default(), 0)).await? {
        Some(AclEntry::Token(token)) => Some(Some(token)),
        _ => None,
    }
}

/// Writes something and undoes it by a restore; `None` if a step fails.
async fn undo(node: Handle) -> Option<Restored> {
    let change = |verb| Operation::Key(KeyOperation { key: UNDONE.into(), verb });
    // An earlier attempt may have got this far.
    noted(node.propose(change(KeyVerb::Delete)).await)?;
    let saved = new_token(&node).await?;
    let archive = save(&node, Consistency::Consistent).await?;
    if let Some(saved) = &saved {
        change_acl(&node, AclRequest::Delete(AclId::Token(saved.accessor))).await?;
    }
    let later = new_token(&node).await?;
    noted(node.propose(change(KeyVerb::Set(KeyValue { value: Box::default(), flags: 0 }))).await)?;
    restore(&node, &archive).await?;
    Some(saved.zip(later).map(|(saved, later)| [saved, later].map(|token| Caller::with_token(&token.secret.exposed))))
}

/// Returns the value on success, and logs the error otherwise.
fn noted<T>(result: Result<T, impl Display>) -> Option<T> {
    result.inspect_err(|error| tracing::debug!(%error, "a restore failed and will be retried")).ok()
}

async fn save(node: &Handle, consistency: Consistency) -> Option<Vec<u8>> {
    let saved = node.serve(Request::by(management(), Body::Save(consistency))).await.reply().await;
    let Ok(Reply::Archive(Archive { mut pieces, .. })) = saved else { return None };
    let mut archive = Vec::new();
    while let Some(piece) = pieces.recv().await {
        archive.extend_from_slice(&piece);
    }
    Some(archive)
}
