//! Asks the node for a client's next batch, and encodes it once for all who get the same one.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::StatusCode;
use quorate_protocol::feed::{Cursor, Subscription};
use quorate_protocol::{Answered, Ask, Body, Consistency, Freshness, Indexed, Refusal, Reply, Request, Served, Wait};

use super::events;
use crate::answers::Rendered;
use crate::call::{Call, caller_with};
use crate::render::{Content, Encoded, Form};
use crate::reply::Refused;
use crate::shared::Shared;
use crate::stream::{Peer, client_of};

/// Who follows what.
pub(super) struct Subscriber {
    pub(super) server: Arc<Shared>,
    pub(super) peer: Peer,
    /// As the client sent it. Without one, each batch is read with the agent's current default token.
    token: String,
    /// The datacenter that is asked, unless it is this one.
    remote: Option<Box<str>>,
    subscription: Subscription,
    consistency: Consistency,
}

/// An encoded batch.
#[derive(Clone)]
pub(super) struct Delivery {
    pub(super) events: Bytes,
    pub(super) cursor: Cursor,
    pub(super) freshness: Freshness,
    pub(super) is_empty: bool,
}

impl Subscriber {
    pub(super) fn new(call: &Call, subscription: Subscription, consistency: Consistency) -> Self {
        Self {
            server: call.server.clone(),
            peer: call.peer,
            token: call.token().into_owned(),
            remote: call.remote_datacenter(),
            subscription,
            consistency,
        }
    }

    /// The query for the batch after a cursor, which is counted as asked.
    pub(super) fn query(&self, cursor: Option<Cursor>, at_most: Option<Duration>) -> Body {
        self.server.queries.increment();
        self.server.requests.increment();
        let wait = at_most.filter(|_| !self.server.is_draining()).map(Wait::for_batch);
        Body::Ask(Ask { query: self.subscription.after(cursor), consistency: self.consistency, wait, near: None })
    }

    /// Waits for the batch after a cursor.
    pub(super) async fn after(self: &Arc<Self>, cursor: Cursor) -> Result<Delivery, Refused> {
        // Without jitter, equal streams of a client agent share one request to a server.
        let wait = self.server.allowed_wait(None);
        loop {
            let caller = caller_with(&self.token, &self.server);
            let request = Request {
                datacenter: self.remote.clone().unwrap_or_default(),
                caller: caller.clone(),
                client: client_of(self.peer),
                body: self.query(Some(cursor), Some(wait)),
            };
            let served = self.server.node.serve(request).await;
            let delivery = self.receive(Some(cursor), served).await;
            // The agent's default token may have been replaced during the wait.
            if caller == caller_with(&self.token, &self.server) {
                return delivery;
            }
        }
    }

    /// Waits for the answer to the query with this cursor.
    pub(super) async fn receive(self: &Arc<Self>, cursor: Option<Cursor>, served: Served) -> Result<Delivery, Refused> {
        let answered = served.reply().await.and_then(Reply::into_answered).map_err(refuse)?;
        let batch = answered.content().batch()?;
        let form = if batch.is_snapshot && cursor.is_some() { Form::EventsAfterReset } else { Form::Events };
        // Boxed so that it takes no room during the long wait.
        let events = Box::pin(self.encoded(&answered, form)).await?;
        Ok(Delivery { events, cursor: batch.cursor, freshness: answered.freshness, is_empty: batch.is_empty() })
    }

    async fn encoded(self: &Arc<Self>, answered: &Answered, form: Form) -> Result<Bytes, Refused> {
        let answer = &answered.answer;
        if !answered.is_shared {
            return Ok(self.render(answer.clone(), form).await?.body());
        }
        let slot = self.server.answers.slot(answer, form, false);
        if let Some(rendered) = slot.get() {
            return Ok(rendered.body());
        }
        let rendered = slot.get_or_try_init(|| self.render(answer.clone(), form)).await?;
        self.server.answers.encoded(answer, form, false, rendered);
        Ok(rendered.body())
    }

    async fn render(self: &Arc<Self>, answer: Arc<Indexed>, form: Form) -> Result<Arc<Rendered>, Refused> {
        let is_long = answer.answer.is_long();
        let subscriber = self.clone();
        let render = move || {
            let Self { server, remote, subscription, .. } = &*subscriber;
            let datacenter = remote.as_deref().unwrap_or(server.node.datacenter());
            let mut text = if form == Form::EventsAfterReset { events::RESET.to_vec() } else { Vec::new() };
            events::write_batch(&mut text, server, datacenter, subscription.lists(), answer.answer.batch()?)?;
            let body = server.large.count(text.into())?;
            Ok::<_, Refused>(Arc::new(Rendered::new(Encoded { status: StatusCode::OK, content: Content::Text, body })))
        };
        self.server.node.workers().queue_if_long(is_long, &self.server.answers.events, render).await?
    }
}

/// Clients retry after a 500, so errors that would only come again get a different status.
fn refuse(refusal: Refusal) -> Refused {
    match refusal {
        Refusal::Filter(text) => Refused::bad_request(text),
        Refusal::NeedsOwnServers(text) => Refused {
            status: StatusCode::NOT_IMPLEMENTED,
            text: format!("The servers can't stream changes, so use blocking queries: {text}").into(),
        },
        other => other.into(),
    }
}
