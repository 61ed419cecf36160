//! Identical questions share a single request to a server: see [`Waits`](crate::client::Waits).

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use crate::caller::Caller;
use crate::client::{Answer, Client, Key};
use crate::error::Refusal;
use crate::forward::Forwarded;
use crate::freshness::Consistency;
use crate::handle::Handle;
use crate::request::{Answered, Ask, Body, Reply, Request, Wait};
use crate::served::unexpected_reply;

/// How long a question waits at a server before it is asked again. Matches the longest wait allowed to clients.
const WAIT_THERE: Duration = Duration::from_mins(10);

fn join(client: &Client, node: &Handle, key: &Key) -> (u64, Answer) {
    client.waits.join(key, || {
        let (node, (caller, ask)) = (node.clone(), key.clone());
        Box::pin(async move {
            let request = Request::by(caller, Body::Ask(ask));
            match Forwarded::new(node, request, None).reply().await? {
                Reply::Answered(answered) => Ok(answered),
                other => Err(unexpected_reply(&other)),
            }
        })
    })
}

/// Waits for an answer that is newer than the one that the caller has seen, or until the wait times out. `ask` has no
/// wait.
pub(crate) async fn wait(node: &Handle, caller: Caller, ask: Ask, wait: Wait) -> Result<Answered, Refusal> {
    let Some(client) = node.client() else { return Err(Refusal::stopping()) };
    let (came, deadline) = (client.waits.next(), Instant::now() + wait.at_most);
    let mut ends = client.waits.ends();
    let key = (caller, Ask { wait: Some(Wait { at_most: WAIT_THERE, ..wait }), ..ask });
    let mut has_new_rights = false;
    let news = loop {
        let (sent, answer) = join(client, node, &key);
        let answered = tokio::select! {
            answered = answer => answered?,
            () = sleep_until(deadline) => break None,
            _ = ends.changed() => break None,
        };
        // If nothing changed, the server's wait timed out, not the caller's.
        has_new_rights = answered.has_new_rights;
        if answered.answer.index != wait.seen || has_new_rights {
            break Some(answered).filter(|_| counts(&key, sent, came));
        }
    };
    let (caller, ask) = key;
    let mut now = (caller, Ask { wait: None, ..ask });
    let answered = match news {
        Some(news) => news,
        None => latest(client, node, now.clone(), came).await?,
    };
    if answered.answer.index >= wait.seen {
        return Ok(Answered { has_new_rights, ..answered });
    }
    // That server lags behind the previous one, or the cluster is new. Only the leader can say which.
    now.1.consistency = Consistency::Default;
    latest(client, node, now, came).await
}

/// The answer as it is now, for a question without a wait.
pub(crate) async fn current(node: &Handle, caller: Caller, ask: Ask) -> Result<Answered, Refusal> {
    let Some(client) = node.client() else { return Err(Refusal::stopping()) };
    latest(client, node, (caller, ask), client.waits.next()).await
}

/// An answer that is valid for a caller that arrived at sequence number `came`.
async fn latest(client: &Client, node: &Handle, key: Key, came: u64) -> Result<Answered, Refusal> {
    loop {
        let (sent, answer) = join(client, node, &key);
        let answered = answer.await?;
        if counts(&key, sent, came) {
            return Ok(answered);
        }
    }
}

/// Whether the answer to a question sent at `sent` is valid for a caller that arrived at `came`.
fn counts((_, ask): &Key, sent: u64, came: u64) -> bool {
    sent > came || matches!(ask.consistency, Consistency::Stale(_))
}
