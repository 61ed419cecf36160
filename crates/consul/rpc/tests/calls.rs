//! What a request becomes on the wire, and what the node learns when it fails.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_archive::structs::{put, to_json};
use quorate_base::msgpack::{Scan, Value};
use quorate_consul_interop::SendError;
use quorate_protocol::feed::Subscription;
use quorate_protocol::{Ask, Body, Consistency, Query, Refusal, Reply, Retry, Wait};
use serde_json::{Value as Json, json};
use tokio::time::{Instant, sleep};

use crate::scripted::{ACCOUNT_BYTES, Agent};

fn answer(error: &str, result: Json) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    put(&mut bytes, &json!({"Seq": 1, "Error": error}));
    put(&mut bytes, &result);
    Some(bytes)
}

/// An agent whose server gives these answers in turn, and the arguments that the server has got.
fn agent(answers: Vec<Option<Vec<u8>>>) -> (Agent, Arc<Mutex<Vec<Json>>>) {
    let received = Arc::new(Mutex::new(Vec::new()));
    let calls = received.clone();
    let agent = Agent::new(move |request| {
        let header_bytes = Scan::default().end(request).unwrap().unwrap();
        let mut calls = calls.lock().unwrap();
        calls.push(to_json(&Value::read(&request[header_bytes..]).unwrap()));
        answers[calls.len() - 1].clone()
    });
    (agent, received)
}

fn read(consistency: Consistency, wait: Option<Wait>) -> Body {
    Body::Ask(Ask { query: Query::Key("a".into()), consistency, wait, near: None })
}

#[tokio::test(start_paused = true)]
async fn a_frozen_server_loses_only_the_calls_that_it_may_have_got() {
    let (agent, received) = agent(vec![None, answer("", json!(true))]);
    let started = Instant::now();
    let later = async {
        sleep(Duration::from_secs(4)).await;
        agent.ask(Body::Logout).await
    };
    let ended = tokio::join!(agent.ask(Body::Logout), later);
    assert!(matches!(ended, (Err(SendError::Lost(_)), Err(SendError::NotSent(_)))), "{ended:?}");
    assert_eq!(started.elapsed().as_secs(), 6);
    assert!(agent.ask(Body::Logout).await.is_ok(), "the next call gets a new connection");
    assert_eq!(received.lock().unwrap().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_write_may_be_retried_only_if_no_leader_took_it() {
    for (answer, may_retry) in [
        (answer("rpc error making call: No cluster leader", json!({})), true),
        (answer("raft apply failed: leadership lost while committing log", json!({})), false),
        // A logout may need the primary datacenter.
        (answer("rpc error getting client: failed to get conn", json!({})), false),
        (Some(Vec::new()), false),
        (Some(b"\x82".into()), false),
    ] {
        let error = agent(vec![answer]).0.ask(Body::Logout).await.unwrap_err();
        let allows_retry = match &error {
            SendError::NotSent(_) => true,
            SendError::Lost(_) => false,
            SendError::Refused(refusal) => Retry::after(refusal) == Retry::Elsewhere,
        };
        assert_eq!(allows_retry, may_retry, "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_leader_is_asked_if_an_answer_is_too_stale() {
    for (seconds_max, index) in [(3, 5), (1, 6)] {
        let stale = answer("", json!({"Index": 5, "LastContact": 2_000_000_000}));
        let (agent, received) = agent(vec![stale, answer("", json!({"Index": 6}))]);
        let reply = agent.ask(read(Consistency::Stale(Some(Duration::from_secs(seconds_max))), None)).await;
        assert!(matches!(&reply, Ok(Reply::Answered(answered)) if answered.answer.index == index), "{reply:?}");
        assert_eq!(received.lock().unwrap().iter().filter(|call| call["AllowStale"] == true).count(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_wait_that_has_run_out_does_not_become_five_minutes() {
    let (agent, received) = agent(vec![answer("", json!({"Index": 5}))]);
    agent.ask(read(Consistency::Default, Some(Wait { seen: 5, at_most: Duration::ZERO }))).await.unwrap();
    let expected = json!({"Datacenter": "dc1", "Token": "", "MinQueryIndex": 5, "MaxQueryTime": 1_000_000, "Key": "a"});
    assert_eq!(*received.lock().unwrap(), [expected]);
}

#[tokio::test(start_paused = true)]
async fn the_change_feed_is_refused_without_a_call() {
    let (agent, received) = agent(Vec::new());
    let query = Subscription::new(vec![Query::Keys("a".into())]).unwrap().after(None);
    let reply = agent.ask(Body::Ask(Ask { query, consistency: Consistency::STALE, wait: None, near: None })).await;
    assert!(matches!(reply, Err(SendError::Refused(Refusal::NeedsOwnServers(_)))), "{reply:?}");
    assert!(received.lock().unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn answers_are_charged_while_they_are_held() {
    let [fits, too_long] =
        [ACCOUNT_BYTES / 8, 2 * ACCOUNT_BYTES].map(|bytes| answer("", json!({"": "x".repeat(bytes)})));
    let (agent, _) = agent([vec![too_long; 2], vec![fits; 10]].concat());
    let refused = agent.ask(read(Consistency::Default, None)).await;
    assert!(matches!(refused, Err(SendError::Refused(Refusal::NoRoom(_)))), "{refused:?}");
    assert!(agent.ask(Body::Logout).await.unwrap_err().to_string().contains("may have taken place"));
    for _ in 0..10 {
        agent.ask(read(Consistency::Default, None)).await.unwrap();
    }
}
