//! The inputs of one stream. Waiting for them costs nothing for those that haven't changed.

use std::collections::HashMap;
use std::sync::Arc;

use futures_util::stream::{self, AbortHandle, BoxStream, SelectAll};
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::sync::watch;

use super::{Followed, Scope, Token};
use crate::inputs::{Input, Known, Source};

/// How many inputs one plan, or its endpoints, may have. A gateway has several for each of its services.
const INPUTS_MAX: usize = 16_384;

pub(crate) struct Subscriptions<'a> {
    followed: &'a Arc<Followed>,
    token: &'a Token,
    scope: Scope,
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

/// Inputs that differ from what was last returned. More may follow right away.
pub(crate) enum Changed {
    One(Arc<Input>),
    Several,
}

/// Reads inputs for a part of their readers. The others still have to hear of a change, so none counts as seen.
pub(crate) struct Peek<'s, 'a>(pub(crate) &'s mut Subscriptions<'a>);

impl Source for Peek<'_, '_> {
    fn get(&mut self, input: &Input) -> Known {
        self.0.read(input, |known| known.borrow().clone())
    }
}

impl Source for Subscriptions<'_> {
    fn get(&mut self, input: &Input) -> Known {
        self.read(input, |known| known.borrow_and_update().clone())
    }
}

impl<'a> Subscriptions<'a> {
    pub(crate) fn new(followed: &'a Arc<Followed>, token: &'a Token, scope: Scope) -> Self {
        Self { followed, token, scope, inputs: HashMap::new(), changes: SelectAll::new() }
    }

    fn read(&mut self, input: &Input, take: fn(&mut watch::Receiver<Known>) -> Known) -> Known {
        if let Some(subscription) = self.inputs.get_mut(input) {
            subscription.is_used = true;
            return take(&mut subscription.known);
        }
        if self.inputs.len() >= INPUTS_MAX {
            return Known::Refused(format!("a proxy may depend on at most {INPUTS_MAX} queries"));
        }
        self.subscribe(Arc::new(input.clone()));
        self.read(input, take)
    }

    fn subscribe(&mut self, input: Arc<Input>) {
        let known = self.followed.subscribe(self.token, self.scope, &input);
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
