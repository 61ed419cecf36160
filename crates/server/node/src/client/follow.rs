//! Keeps views current: each has a blocking query parked on a server.

use std::sync::Arc;
use std::time::Duration;

use quorate_protocol::{Ask, Consistency, Indexed, Refusal, Wait};
use tokio::time::sleep;

use super::views::Use;
use super::{Client, Part, ViewKey};

/// A view is dropped after going unread for this long, or up to twice as long.
const IDLE: Duration = Duration::from_mins(3);
/// How long to wait for a change before asking again.
const WAIT: Duration = Duration::from_mins(10);
/// How long to wait for a change at upstream servers, which don't end a wait when the caller's permissions change.
const UPSTREAM_WAIT: Duration = Duration::from_mins(1);
/// The pause after no server has answered.
const RETRY: Duration = Duration::from_secs(1);
/// How long to batch changes, per entry. A service with ten thousand instances changes constantly, and is sent in full
/// each time.
const COLLECT_PER_ENTRY: Duration = Duration::from_micros(20);

impl Client {
    /// Asks servers about a subject, and follows it from now on if there is room for it.
    pub(crate) async fn learn(
        self: &Arc<Self>,
        view_key: &ViewKey,
        consistency: Consistency,
    ) -> Result<Arc<Part>, Refusal> {
        let answers = view_key.subject.queries().into_iter().map(async |query| {
            let ask = Ask { query, consistency, wait: None, near: None };
            self.queries.current(view_key.permissions.caller().clone(), ask).await.map(|answered| answered.answer)
        });
        let part = self.build(view_key, futures_util::future::try_join_all(answers).await?).await?;
        if view_key.subject.is_followed()
            && let Some(used) = self.views.add(view_key, part.clone(), &self.store.watches)
        {
            self.spawn(self.clone().follow(view_key.clone(), part.clone(), used));
        }
        Ok(part)
    }

    async fn build(&self, view_key: &ViewKey, answers: Vec<Arc<Indexed>>) -> Result<Arc<Part>, Refusal> {
        let is_long = answers.iter().any(|answer| answer.answer.is_long());
        let subject = view_key.subject.clone();
        self.workers.run_if_long(is_long, move || Arc::new(Part::new(&subject, &answers))).await
    }

    /// Keeps a view current until nobody needs it any more.
    async fn follow(self: Arc<Self>, view_key: ViewKey, part: Arc<Part>, used: Arc<Use>) {
        let unused = async {
            while used.take() {
                sleep(IDLE).await;
            }
        };
        tokio::select! {
            () = unused => self.views.forget(&view_key, &self.store.watches),
            // The view was evicted.
            () = used.over.notified() => {}
            () = self.keep_current(&view_key, part) => {}
        }
    }

    async fn keep_current(&self, view_key: &ViewKey, mut part: Arc<Part>) {
        let Some(query) = view_key.subject.queries().pop() else { return };
        // The leader has the latest answer, so a view never goes back in time.
        let ask = Ask { query, consistency: Consistency::Default, wait: None, near: None };
        let mut was_lost = false;
        loop {
            // After an outage the cluster may be a rebuilt one, with smaller indices.
            let answered = if was_lost {
                self.queries.current(view_key.permissions.caller().clone(), ask.clone()).await
            } else {
                let at_most = if self.router.uses_upstream() { UPSTREAM_WAIT } else { WAIT };
                self.queries
                    .wait(
                        "".into(),
                        view_key.permissions.caller().clone(),
                        ask.clone(),
                        Wait { seen: part.index, at_most },
                    )
                    .await
            };
            was_lost = answered.is_err();
            let news = match answered {
                Ok(answered) => self.build(view_key, vec![answered.answer]).await,
                Err(refusal) => Err(refusal),
            };
            let news = match news {
                Ok(news) => news,
                // The view must not outlive its caller's token.
                Err(Refusal::Denied(_)) => return self.views.forget(view_key, &self.store.watches),
                // No server is responding, which the reported age of all views reflects.
                Err(_) if self.contact().lost_since().is_some() => {
                    sleep(RETRY).await;
                    continue;
                }
                // Only this view's query was refused. The view would go stale unnoticed.
                Err(_) => return self.views.forget(view_key, &self.store.watches),
            };
            // Even with the same index: the caller's permissions may have changed.
            if !self.views.replace(view_key, news.clone(), &self.store.watches) {
                return;
            }
            part = news;
            sleep(COLLECT_PER_ENTRY * u32::try_from(part.entries()).unwrap_or(u32::MAX)).await;
        }
    }
}
