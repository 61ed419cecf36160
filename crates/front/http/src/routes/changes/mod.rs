//! `/v1/changes`: the change feed as server-sent events. docs/operating/changes.md has the contract.
//!
//! The first batch is asked for before the head is sent, so that its errors have a status. With `wait`, that batch is
//! the whole answer, and the request is parked like any blocking query. Otherwise a task goes on asking.

mod events;
mod push;
mod request;
mod subscriber;

use std::sync::Arc;

use hyper::header::{ACCEPT, CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use quorate_api::changes::EVENT_STREAM;
use quorate_protocol::Served;

use self::subscriber::{Delivery, Subscriber};
use crate::call::Call;
use crate::options::Options;
use crate::reply::{self, Body, Outcome, Refused, Reply};

pub(super) async fn get(call: Call) -> Result<Outcome, Refused> {
    // An `EventSource` asks for this type. It reconnects when a stream ends, but never after a status other than 200.
    let accepted = call.head.headers.get(ACCEPT);
    let is_event_source = accepted.is_some_and(|value| value.as_bytes().starts_with(EVENT_STREAM.as_bytes()));
    match open(call).await {
        Err(refused) if is_event_source && matches!(refused.status.as_u16(), 429 | 500 | 503) => {
            Ok(Outcome::Ready(event_stream(Body::Whole(events::end(refused).into()))))
        }
        outcome => outcome,
    }
}

async fn open(mut call: Call) -> Result<Outcome, Refused> {
    let (subscription, memory_bytes) = request::subscription(&call)?;
    let options = request::freshness(&call)?;
    let consistency = options.consistency_word();
    let cursor = request::cursor(&call)?;
    let wait = Options::wait_of(&call.parameters)?;
    call.charge(memory_bytes).await?;
    let subscriber = Arc::new(Subscriber::new(&call, subscription, options.consistency));
    let at_most = cursor.and(wait).map(|wait| call.server.longest_wait(Some(wait)));
    let served = call.serve(subscriber.query(cursor, at_most)).await;
    let is_parked = matches!(served, Served::Later(_));
    let held = call.held;
    let first = {
        let subscriber = subscriber.clone();
        async move { subscriber.receive(cursor, served).await }
    };
    if wait.is_none() {
        let first = first.await?;
        let pieces = push::start(subscriber, first.clone(), held);
        return Ok(Outcome::Ready(with_headers(&first, consistency, Body::Endless(pieces))));
    }
    let answer = async move {
        let _held = held;
        first.await.map_or_else(Refused::into_reply, |first| {
            with_headers(&first, consistency, Body::Whole(first.events.clone()))
        })
    };
    Ok(if is_parked { Outcome::Parked(Box::pin(answer)) } else { Outcome::Ready(answer.await) })
}

fn with_headers(first: &Delivery, consistency: &'static str, body: Body) -> Reply {
    let mut reply = event_stream(body);
    reply::show_freshness(&mut reply, first.cursor.index, first.freshness);
    reply.headers_mut().insert(reply::EFFECTIVE_CONSISTENCY, HeaderValue::from_static(consistency));
    reply
}

fn event_stream(body: Body) -> Reply {
    let mut reply = Reply::new(body);
    let headers = reply.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(EVENT_STREAM));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    // Otherwise nginx holds events back until its buffer is full.
    headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    reply
}
