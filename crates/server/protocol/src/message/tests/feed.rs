//! What format 13 has added: subscriptions and their batches. The values of `requests` and `replies` never change.

use std::sync::Arc;
use std::time::Duration;

use super::values::answered;
use crate::codec::FORMAT_BASELINE;
use crate::codec::wire::Malformed;
use crate::feed::{Batch, Cursor, Patch, RowId, Subscription};
use crate::message::{decode_reply, decode_request, encode_reply, encode_request};
use crate::{Answer, Ask, Body, Consistency, HealthQuery, Indexed, Instance, Query, Reply, Request, Wait};

/// The tag of a subscription, and of a batch.
const CHANGES: u8 = 29;

fn cursor() -> Cursor {
    "300-6b49d200-fedcba9876543210".parse().unwrap()
}

fn ask(cursor: Option<Cursor>) -> Body {
    let health = HealthQuery { service: "web".into(), ..HealthQuery::default() };
    let lists = vec![Query::Keys("a/".into()), Query::Keys("b/".into()), Query::Health(health.into())];
    let query = Subscription::new(lists).unwrap().after(cursor);
    let wait = cursor.map(|_| Wait::for_batch(Duration::from_secs(60)));
    Body::Ask(Ask { query, consistency: Consistency::Default, wait, near: None })
}

pub(super) fn requests() -> Vec<(String, Body)> {
    vec![
        ("ask-snapshot".to_owned(), ask(None)),
        ("ask-changes".to_owned(), ask(Some(cursor()))),
        ("ask-changes-after-index".to_owned(), ask(Some("300".parse().unwrap()))),
    ]
}

fn snapshot(answer: Answer) -> Answer {
    let patches = vec![Patch::whole(Arc::new(Indexed::new(200, answer).filtered(true)))];
    Answer::Changes(Box::new(Batch { cursor: cursor(), is_snapshot: true, patches }))
}

pub(super) fn replies() -> Vec<(&'static str, Reply)> {
    let keys = Answer::Keys(vec![("a/1".into(), Arc::default())]);
    let instance = Instance { node: Arc::default(), service: Arc::default(), checks: vec![Arc::default()] };
    let patch = |removed, answer, is_filtered| Patch {
        removed: vec![removed],
        written: Arc::new(Indexed::new(200, answer)),
        is_filtered,
    };
    let patches = vec![
        patch(RowId::Key("a/2".into()), keys.clone(), None),
        patch(
            RowId::Instance { node: "Node-1".into(), id: "web-1".into() },
            Answer::Health(vec![instance]),
            Some(false),
        ),
    ];
    let changes = Answer::Changes(Box::new(Batch { cursor: cursor(), is_snapshot: false, patches }));
    vec![("answer-snapshot", answered(snapshot(keys))), ("answer-changes", answered(changes))]
}

#[test]
fn nested_subscriptions_are_refused() {
    let bytes = encode_request(&Request::local(ask(None)), FORMAT_BASELINE).unwrap();
    let query = bytes.windows(2).position(|pair| pair == [CHANGES, 3]).expect("a subscription to three lists");
    // Deep enough to overflow the stack of a reader that checks only afterwards.
    let outer = [CHANGES, 1].repeat(100_000);
    let nested = [&bytes[..query], &outer[..], &bytes[query..]].concat();
    assert_eq!(decode_request(&nested), Err(Malformed::Tag(CHANGES)));
}

#[test]
fn nested_batches_are_refused() {
    let nested = answered(snapshot(snapshot(Answer::Keys(Vec::new()))));
    assert_eq!(decode_reply(&encode_reply(&Ok(nested), FORMAT_BASELINE)).err(), Some(Malformed::Tag(CHANGES)));
}

#[test]
fn lists_that_overlap_are_refused() {
    let mut bytes = encode_request(&Request::local(ask(None)), FORMAT_BASELINE).unwrap().to_vec();
    let prefix = bytes.windows(2).position(|pair| pair == b"b/").expect("the second prefix");
    bytes[prefix] = b'a';
    assert_eq!(decode_request(&bytes), Err(Malformed::Subscription));
}
