//! Keeps views current: each has a blocking query parked on a server.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::sharing;
use crate::client::{Client, Part, Sight, Use};
use crate::error::Refusal;
use crate::freshness::Consistency;
use crate::handle::Handle;
use crate::question::Indexed;
use crate::request::{Ask, Wait};

/// A view is dropped after going unread for this long, or up to twice as long.
const IDLE: Duration = Duration::from_mins(3);
/// How long to wait for a change before asking again.
const WAIT: Duration = Duration::from_mins(10);
/// The pause after no server has answered.
const RETRY: Duration = Duration::from_secs(1);
/// How long to batch changes, per entry. A service with ten thousand instances changes constantly, and is sent in full
/// each time.
const COLLECT_PER_ENTRY: Duration = Duration::from_micros(20);

/// Asks servers about a subject, and follows it from now on if there is room for it.
pub(crate) async fn learn(node: &Handle, sight: &Sight, consistency: Consistency) -> Result<Arc<Part>, Refusal> {
    let Some(client) = node.client() else { return Err(Refusal::stopping()) };
    let answers = sight.subject.questions().into_iter().map(async |question| {
        let ask = Ask { question, consistency, wait: None, near: None };
        sharing::current(node, sight.rights.caller().clone(), ask).await.map(|answered| answered.answer)
    });
    let part = build(node, sight, futures_util::future::try_join_all(answers).await?).await?;
    if sight.subject.is_followed()
        && let Some(used) = client.views.add(sight, part.clone(), &node.shared().watches)
    {
        client.spawn(follow(node.clone(), sight.clone(), part.clone(), used));
    }
    Ok(part)
}

async fn build(node: &Handle, sight: &Sight, answers: Vec<Arc<Indexed>>) -> Result<Arc<Part>, Refusal> {
    let is_long = answers.iter().any(|answer| answer.answer.is_long());
    let subject = sight.subject.clone();
    node.here_or_in_turn(is_long, move || Arc::new(Part::new(&subject, &answers))).await
}

/// Keeps a view current until nobody needs it any more.
async fn follow(node: Handle, sight: Sight, part: Arc<Part>, used: Arc<Use>) {
    let Some(client) = node.client() else { return };
    let unused = async {
        while used.take() {
            sleep(IDLE).await;
        }
    };
    tokio::select! {
        () = unused => client.views.forget(&sight, &node.shared().watches),
        // The view was evicted.
        () = used.over.notified() => {}
        () = keep_current(client, &node, &sight, part) => {}
    }
}

async fn keep_current(client: &Client, node: &Handle, sight: &Sight, mut part: Arc<Part>) {
    let Some(question) = sight.subject.questions().pop() else { return };
    // The leader has the latest answer, so a view never goes back in time.
    let ask = Ask { question, consistency: Consistency::Default, wait: None, near: None };
    let mut was_lost = false;
    loop {
        // After an outage the cluster may be a rebuilt one, with smaller indices.
        let answered = if was_lost {
            sharing::current(node, sight.rights.caller().clone(), ask.clone()).await
        } else {
            sharing::wait(node, sight.rights.caller().clone(), ask.clone(), Wait { seen: part.index, at_most: WAIT })
                .await
        };
        was_lost = answered.is_err();
        let news = match answered {
            Ok(answered) => build(node, sight, vec![answered.answer]).await,
            Err(refusal) => Err(refusal),
        };
        let news = match news {
            Ok(news) => news,
            // The view must not outlive its caller's token.
            Err(Refusal::Denied(_)) => return client.views.forget(sight, &node.shared().watches),
            // No server is responding, which the reported age of all views reflects.
            Err(_) if client.contact.lost_since().is_some() => {
                sleep(RETRY).await;
                continue;
            }
            // Only this view's query was refused. The view would go stale unnoticed.
            Err(_) => return client.views.forget(sight, &node.shared().watches),
        };
        // Even with the same index: the caller's rights may have changed.
        if !client.views.replace(sight, news.clone(), &node.shared().watches) {
            return;
        }
        part = news;
        sleep(COLLECT_PER_ENTRY * u32::try_from(part.entries()).unwrap_or(u32::MAX)).await;
    }
}
