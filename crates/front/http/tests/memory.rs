//! The memory that clients make the server hold is limited, in total and per client. Past the limit they are refused,
//! and served again once they let go of it.

use std::time::Duration;

use crate::support::{Client, Running, TIMEOUT, settings, start, start_bounded};
use quorate_http::{Settings, Terms};
use quorate_protocol::{Caller, Consistency};

async fn bounded(bytes_max: usize) -> Running {
    start_bounded(settings(), Terms::default(), bytes_max).await
}

/// Waits until the memory held for clients is as expected.
async fn holds(running: &Running, what: &str, is_so: impl Fn(usize) -> bool) {
    until(what, || is_so(running.node.workers().account().bytes())).await;
}

#[tokio::test]
async fn unfinished_bodies_count_until_they_are_answered_or_abandoned() {
    const BODY_BYTES: usize = 400_000;
    // One client may have a quarter.
    let running = bounded(4_000_000).await;
    let body = [b'x'; BODY_BYTES];
    let mut unfinished = Vec::new();
    for number in 1..=2 {
        let mut client = Client::connect(running.address).await;
        let head = format!("PUT /v1/kv/{number} HTTP/1.1\r\nHost: x\r\nContent-Length: {BODY_BYTES}\r\n\r\n");
        client.send_raw(&[head.as_bytes(), &body[1..]].concat()).await;
        holds(&running, "an unfinished body", |bytes| bytes >= number * BODY_BYTES).await;
        unfinished.push(client);
    }
    let mut client = Client::connect(running.address).await;
    let refused = client.ask("PUT /v1/kv/3", &body).await;
    assert_eq!((&*refused.status, refused.header("Retry-After")), ("429 Too Many Requests", Some("1")));
    assert!(refused.text().ends_with("and the limit for one client is 1000000; try again later."), "{refused:?}");
    // Small writes and reads still get through.
    assert_eq!(client.ask("PUT /v1/kv/3", b"small").await.status, "200 OK");
    assert_eq!(client.ask("GET /v1/kv/1", b"").await.status, "404 Not Found");
    let mut first = unfinished.remove(0);
    first.send_raw(&body[..1]).await;
    assert_eq!(first.answer(false).await.status, "200 OK");
    drop(unfinished);
    holds(&running, "after all bodies", |bytes| bytes == 0).await;
    assert_eq!(client.ask("PUT /v1/kv/3", &body).await.status, "200 OK");
}

#[tokio::test]
async fn large_heads_count_until_their_requests_are_answered() {
    const HEAD_BYTES: usize = 60_000;
    // One client may have a quarter.
    let running = bounded(400_000).await;
    let line = "x".repeat(HEAD_BYTES);
    let mut unfinished = Client::connect(running.address).await;
    unfinished.send("PUT /v1/kv/a", &[("X-Long", &line)], b"").await;
    assert_eq!(unfinished.answer(false).await.status, "200 OK");
    holds(&running, "after a whole request", |bytes| bytes == 0).await;
    let head = format!("PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nX-Long: {line}\r\nContent-Length: 1\r\n\r\n");
    unfinished.send_raw(head.as_bytes()).await;
    holds(&running, "a request that waits for its body", |bytes| bytes >= HEAD_BYTES).await;
    let mut client = Client::connect(running.address).await;
    client.send("GET /v1/kv/a", &[("X-Long", &line)], b"").await;
    assert_eq!(client.answer(false).await.status, "429 Too Many Requests");
    assert_eq!(client.ask("GET /v1/kv/a", b"").await.status, "200 OK");
}

#[tokio::test]
async fn parked_queries_count_with_their_filters() {
    const BYTES_MAX: usize = 40_000_000;
    let running = bounded(BYTES_MAX).await;
    // Each compiles to several megabytes.
    let ask = |number: u32| {
        let filter = format!("Node.Node+matches+%60^%5CpL{{23}}{number}$%60");
        format!("GET /v1/health/service/consul?index=1000&wait=60s&filter={filter}")
    };
    let mut waiting = Vec::new();
    let refused = loop {
        let number = waiting.len() as u32;
        assert!(number < 100, "{} bytes are held", running.node.workers().account().bytes());
        let before = running.node.workers().account().bytes();
        let mut client = Client::connect(running.address).await;
        client.send(&ask(number), &[], b"").await;
        let answered = async {
            while running.node.workers().account().bytes() == before {
                if let Ok(answer) = tokio::time::timeout(Duration::from_millis(1), client.answer(false)).await {
                    return Some(answer);
                }
            }
            None
        };
        match answered.await {
            Some(answer) => break answer,
            None => waiting.push(client),
        }
    };
    assert_eq!(refused.status, "429 Too Many Requests", "{refused:?}");
    assert!(!waiting.is_empty() && running.node.workers().account().bytes() <= BYTES_MAX);
    drop(waiting);
    holds(&running, "after all waits", |bytes| bytes == 0).await;
}

#[tokio::test]
async fn a_large_check_is_not_repeated_without_limit() {
    let running = start(settings()).await;
    let mut client = Client::connect(running.address).await;
    let check = format!(r#""Check":{{"Name":"large","Output":"{}"}}"#, "x".repeat(3 << 20));
    let services = (0..100).map(|id| format!(r#""Service":{{"ID":"{id}","Service":"web"}}"#));
    for entry in services.chain([check]) {
        let body = format!(r#"{{"Node":"far","Address":"10.0.0.1",{entry}}}"#);
        assert_eq!(client.ask("PUT /v1/catalog/register", body.as_bytes()).await.status, "200 OK");
    }
    assert!(client.ask("GET /v1/health/service/web", b"").await.text().starts_with("The answer would have more than"));
    let gets = [r#"{"Check":{"Verb":"get","Check":{"Node":"far","CheckID":"large"}}}"#; 30].join(",");
    for steps in [format!("[{gets}]"), format!("[{SET},{gets}]")] {
        assert_eq!(client.ask("PUT /v1/txn", steps.as_bytes()).await.status, "409 Conflict");
    }
}

/// A step of a transaction that writes.
const SET: &str = r#"{"KV":{"Verb":"set","Key":"written"}}"#;

#[tokio::test]
async fn the_long_answer_of_a_transaction_needs_room() {
    let running = bounded(4_000_000).await;
    let mut client = Client::connect(running.address).await;
    client.ask("PUT /v1/kv/a", &[b'x'; 400_000]).await;
    let mut unread = running.node.workers().account().open(Some(running.address.ip()));
    unread.add(900_000).unwrap();
    let get = r#"{"KV":{"Verb":"get","Key":"a"}}"#;
    assert_eq!(client.ask("PUT /v1/txn", format!("[{get}]").as_bytes()).await.status, "429 Too Many Requests");
    unread.add(3_100_000).unwrap();
    client.send("PUT /v1/txn", &[], format!("[{SET},{get}]").as_bytes()).await;
    assert!(client.is_quiet(Duration::from_millis(200)).await, "a write can't be refused, so its answer waits");
    drop(unread);
    assert_eq!(client.answer(false).await.status, "200 OK");
}

#[tokio::test]
async fn a_byte_now_and_then_does_not_keep_a_request_alive() {
    let stall_timeout = Duration::from_millis(200);
    let running = start(Settings { stall_timeout, ..settings() }).await;
    let mut client = Client::connect(running.address).await;
    client.send_raw(b"PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 510000\r\n\r\n").await;
    // Not even after a fast start.
    client.send_raw(&[b'x'; 500_000]).await;
    let started = std::time::Instant::now();
    let answer = loop {
        client.send_raw(b"x").await;
        if let Ok(answer) = tokio::time::timeout(stall_timeout / 4, client.answer(false)).await {
            break answer;
        }
        assert!(started.elapsed() < TIMEOUT);
    };
    assert_eq!(answer.status, "408 Request Timeout");
    assert!(answer.text().starts_with("the request's body arrives too slowly: "), "{answer:?}");
}

#[tokio::test]
async fn an_interrupted_restore_leaves_nothing_behind() {
    let running = start(settings()).await;
    let mut client = Client::connect(running.address).await;
    for number in 0..8 {
        // More than one step of a restore.
        assert_eq!(client.ask(&format!("PUT /v1/kv/{number}"), &[b'x'; 100_000]).await.status, "200 OK");
    }
    let archive = client.ask("GET /v1/snapshot", b"").await.body;
    let is_under_way = || {
        let view = running
            .node
            .reads()
            .view_now(&Caller::anonymous(), Consistency::STALE)
            .expect("a stale view needs no leader");
        view.restore_under_way().is_some()
    };
    let mut restoring = Client::connect(running.address).await;
    let head = format!("PUT /v1/snapshot HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n", archive.len());
    restoring.send_raw(&[head.as_bytes(), &archive[..archive.len() / 2]].concat()).await;
    until("a half of it is staged", is_under_way).await;
    drop(restoring);
    until("nothing of it is left", || !is_under_way()).await;
    assert_eq!(client.ask("GET /v1/kv/7?raw", b"").await.body.len(), 100_000);
}

async fn until(what: &str, is_so: impl Fn() -> bool) {
    let reached = async {
        while !is_so() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(TIMEOUT, reached).await.unwrap_or_else(|_| panic!("{what}"));
}
