//! The inputs of one stream. Waiting for them costs nothing for those that haven't changed.

use std::collections::HashMap;
use std::sync::Arc;

use futures_util::stream::{self, AbortHandle, BoxStream, SelectAll};
use futures_util::{FutureExt as _, StreamExt as _};
use quorate_protocol::Caller;
use tokio::sync::watch;

use super::{Followed, Sharing};
use crate::inputs::{Input, Known, Source};

/// How many inputs one plan, or its endpoints, may have. A gateway has several for each of its services.
const INPUTS_MAX: usize = 16_384;

pub(crate) struct Subscriptions {
    followed: Arc<Followed>,
    caller: Caller,
    sharing: Sharing,
    inputs: HashMap<Arc<Input>, Subscription>,
    /// Names an input each time that it changes.
    changes: SelectAll<BoxStream<'static, Arc<Input>>>,
}

struct Subscription {
    known: watch::Receiver<Known>,
    /// Whether it was asked for since the last sweep.
    is_used: bool,
    changes: AbortHandle,
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.changes.abort();
    }
}

/// Which inputs differ from what was last returned.
pub(crate) enum Changed {
    One(Arc<Input>),
    Several,
}

impl Source for Subscriptions {
    fn get(&mut self, input: &Input) -> Known {
        if let Some(subscription) = self.inputs.get_mut(input) {
            subscription.is_used = true;
            return subscription.known.borrow_and_update().clone();
        }
        if self.inputs.len() >= INPUTS_MAX {
            return Known::Refused(format!("a proxy may depend on at most {INPUTS_MAX} queries"));
        }
        self.subscribe(Arc::new(input.clone()));
        self.get(input)
    }
}

impl Subscriptions {
    pub(crate) fn new(followed: Arc<Followed>, caller: Caller, sharing: Sharing) -> Self {
        Self { followed, caller, sharing, inputs: HashMap::new(), changes: SelectAll::new() }
    }

    fn subscribe(&mut self, input: Arc<Input>) {
        let known = self.followed.subscribe(&self.caller, self.sharing, &input);
        let changes = stream::unfold((known.clone(), input.clone()), async |(mut known, input)| {
            known.changed().await.ok()?;
            Some((input.clone(), (known, input)))
        });
        let (changes, handle) = stream::abortable(changes);
        self.changes.push(changes.boxed());
        self.inputs.insert(input, Subscription { known, is_used: true, changes: handle });
    }

    /// Drops the inputs that were not asked for since the last call.
    pub(crate) fn sweep(&mut self) {
        self.inputs.retain(|_, subscription| std::mem::take(&mut subscription.is_used));
    }

    /// Waits until every input has had an answer or a failure.
    pub(crate) async fn answered(&mut self) {
        for subscription in self.inputs.values().filter(|it| *it.known.borrow() == Known::Pending) {
            // With a receiver of its own, so that `changed` still notices.
            let _ = subscription.known.clone().wait_for(|known| *known != Known::Pending).await;
        }
    }

    /// Waits until an input differs from what was last returned. Nothing is lost if this is cancelled.
    pub(crate) async fn changed(&mut self) -> Changed {
        let is_news = |input: &Arc<Input>| self.inputs.get(input).is_some_and(|it| it.known.borrow().has_changed());
        let mut news = self.changes.by_ref().filter(|input| std::future::ready(is_news(input)));
        let Some(first) = news.next().await else { return std::future::pending().await };
        let others = std::iter::from_fn(|| news.next().now_or_never().flatten()).count();
        if others == 0 { Changed::One(first) } else { Changed::Several }
    }
}
