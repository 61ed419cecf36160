//! Requests as unusual clients send them: what Go's server accepts is accepted.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::support::{Client, settings, start, start_on, start_on_host};
use quorate_base::Host;
use quorate_base::host::WallClock;
use quorate_http::{Limits, Settings, Terms};

#[tokio::test]
async fn request_lines_may_have_any_byte_except_spaces_and_controls() {
    let running = start(settings()).await;
    let mut client = Client::connect(running.address).await;
    let value = b"\"<>\xff body `{}|";
    // In one piece, byte by byte, and three together.
    let put = |key: &[u8]| {
        let head = format!(" HTTP/1.1\r\nHost: test\r\nContent-Length: {}\r\n\r\n", value.len());
        [b"PUT /v1/kv/a", key, head.as_bytes(), value].concat()
    };
    client.send_raw(&put(b"\"<>`{|}#\xc3\xa9")).await;
    assert_eq!(client.answer(false).await.status, "200 OK");
    for byte in put(b"|split#") {
        client.send_raw(&[byte]).await;
    }
    assert_eq!(client.answer(false).await.status, "200 OK");
    let get = b"GET /v1/kv/a\"third?raw&x=<\"> HTTP/1.1\r\nHost: test\r\n\r\n";
    client.send_raw(&[&put(b"\"second")[..], &put(b"\"third"), get].concat()).await;
    for _ in 0..2 {
        assert_eq!(client.answer(false).await.status, "200 OK");
    }
    assert_eq!(client.answer(false).await.body, value);
    let keys: Vec<String> = quorate_json::from_slice(&client.ask("GET /v1/kv/a?keys", b"").await.body).unwrap();
    assert_eq!(keys, ["a\"<>`{|}#é", "a\"second", "a\"third", "a|split#"]);
    for name in ["%22%3C%3E%60%7B%7C%7D%23%C3%A9", "%7Csplit%23"] {
        assert_eq!(client.ask(&format!("GET /v1/kv/a{name}?raw"), b"").await.body, value);
    }
    let filtered = client.ask(r#"GET /v1/health/service/consul?filter="blue"+in+Service.Tags"#, b"").await;
    assert_eq!((&*filtered.status, filtered.text()), ("200 OK", "[]"));
}

#[tokio::test]
async fn a_request_that_starts_after_a_parked_one_stays_complete() {
    let running = start(settings()).await;
    let mut client = Client::connect(running.address).await;
    let index = client.ask("PUT /v1/kv/a", b"1").await;
    assert_eq!(index.status, "200 OK");
    let index = client.ask("GET /v1/kv/a", b"").await.index();
    let parked = format!("GET /v1/kv/a?index={index}&wait=60s HTTP/1.1\r\nHost: test\r\n\r\nGET /v1/kv/b\"<c?k");
    client.send_raw(parked.as_bytes()).await;
    let mut other = Client::connect(running.address).await;
    assert_eq!(other.ask("PUT /v1/kv/b%22%3Cc", b"1").await.status, "200 OK");
    assert!(client.is_quiet(Duration::from_millis(150)).await);
    assert_eq!(other.ask("PUT /v1/kv/a", b"2").await.status, "200 OK");
    assert_eq!(client.answer(false).await.status, "200 OK");
    client.send_raw(b"eys&x=\"> HTTP/1.1\r\nHost: test\r\n\r\n").await;
    assert_eq!(client.answer(false).await.text(), "[\"b\\\"\\u003cc\"]");
}

#[tokio::test]
async fn a_request_that_starts_after_an_answered_one_survives_a_pause() {
    let running = start(settings()).await;
    let mut client = Client::connect(running.address).await;
    client.send_raw(b"GET /v1/status/leader HTTP/1.1\r\nHost: test\r\n\r\nGET /v1/sta").await;
    assert_eq!(client.answer(false).await.status, "200 OK");
    // Longer than the time after which a quiet connection is set aside.
    assert!(client.is_quiet(Duration::from_millis(400)).await);
    client.send_raw(b"tus/leader HTTP/1.1\r\nHost: test\r\n\r\n").await;
    assert_eq!(client.answer(false).await.status, "200 OK");
}

#[tokio::test]
async fn a_head_that_go_refuses_is_refused() {
    let running = start(settings()).await;
    for (head, status, text) in [
        ("GET /v1/status/leader HTTP/1.1", "400 Bad Request", "400 Bad Request: missing required Host header"),
        ("GET /v1/status/leader HTTP/1.1\r\nHost: a\r\nHost: a", "400 Bad Request", "400 Bad Request"),
        ("GET / HTTP/1.1\r\nHost: a b", "400 Bad Request", "400 Bad Request: malformed Host header"),
        ("GET /v1/status/leader HTTP/1.1\r\nHost: a\r\nExpect: more", "417 Expectation Failed", ""),
        ("CONNECT a:80 HTTP/1.1\r\nHost: a:80", "404 Not Found", "404 page not found\n"),
    ] {
        let mut client = Client::connect(running.address).await;
        client.send_raw(format!("{head}\r\n\r\n").as_bytes()).await;
        let answer = client.answer(false).await;
        assert_eq!((&*answer.status, answer.text()), (status, text), "{head}");
        if !status.starts_with("404") {
            assert_eq!(answer.header("Connection"), Some("close"));
            assert_eq!(client.try_answer(false).await, None);
        }
    }
    for head in ["Host:", "Host: [::1]:8500", "Host: a\r\nExpect: 100-Continue", "Host: a\r\nExpect:"] {
        let mut client = Client::connect(running.address).await;
        client.send_raw(format!("GET /v1/status/leader HTTP/1.1\r\n{head}\r\n\r\n").as_bytes()).await;
        assert_eq!(client.answer(false).await.status, "200 OK", "{head}");
    }
}

#[tokio::test]
async fn a_client_that_closes_its_sending_side_gets_its_answer_unless_parked() {
    let running = start(settings()).await;
    for request in ["PUT /v1/kv/a", "GET /v1/kv/a", "PUT /v1/kv/a"] {
        let mut client = Client::connect(running.address).await;
        client.send(request, &[], b"").await;
        client.say_no_more().await;
        assert_eq!(client.answer(false).await.status, "200 OK", "{request}");
        assert_eq!(client.try_answer(false).await, None);
    }
    // It may just as well have left, so its place is freed immediately.
    let index = Client::connect(running.address).await.ask("GET /v1/kv/a", b"").await.index();
    for connection in ["keep-alive", "close"] {
        let mut client = Client::connect(running.address).await;
        let request = format!("GET /v1/kv/a?index={index}&wait=60s");
        client.send(&request, &[("Connection", connection)], b"").await;
        assert!(client.is_quiet(Duration::from_millis(100)).await);
        client.say_no_more().await;
        assert_eq!(client.try_answer(false).await, None, "{connection}");
    }
}

/// Python's `http.client` sends head and body like this, and then another request on the same connection.
#[tokio::test]
async fn a_body_that_a_route_does_not_take_does_not_end_the_connection() {
    let running = start(settings()).await;
    let mut client = Client::connect(running.address).await;
    for (line, status) in [
        ("PUT /v1/session/renew/11111111-2222-4333-8444-555555555555", "400"),
        ("PUT /v1/session/destroy/11111111-2222-4333-8444-555555555555", "400"),
        ("PUT /v1/agent/check/pass/none", "400"),
        ("PUT /v1/agent/maintenance?enable=true", "400"),
        ("DELETE /v1/kv/none", "400"),
        ("GET /v1/kv/none", "404"),
        ("GET /v1/kv/none?index=1000000&wait=1ms", "404"),
        ("PUT /v1/nothing", "404"),
        ("POST /v1/kv/a", "405"),
        ("PUT /v1/kv/a?cas=x", "500"),
        ("PUT /v1//kv/a", "307"),
    ] {
        for (header, body) in [("Content-Length: 6", "ignore"), ("Transfer-Encoding: chunked", "2\r\nno\r\n0\r\n\r\n")]
        {
            client.send_raw(format!("{line} HTTP/1.1\r\nHost: test\r\n{header}\r\n\r\n").as_bytes()).await;
            // So that the server reads the head on its own.
            tokio::time::sleep(Duration::from_millis(5)).await;
            client.send_raw(body.as_bytes()).await;
            let answer = client.answer(false).await;
            assert_eq!((&answer.status[..3], answer.header("Connection")), (status, None), "{line} {header}");
        }
    }
    assert_eq!(client.ask("GET /v1/status/leader", b"").await.status, "200 OK");
}

#[tokio::test]
async fn a_body_that_never_arrives_closes_the_connection_and_the_answer_says_so() {
    let quick = Settings { stall_timeout: Duration::from_millis(50), ..settings() };
    let running = start(quick).await;
    for header in ["", "Expect: 100-continue\r\n"] {
        let mut client = Client::connect(running.address).await;
        let head = format!("GET /v1/kv/a HTTP/1.1\r\nHost: test\r\nContent-Length: 6\r\n{header}\r\n");
        client.send_raw(head.as_bytes()).await;
        let answer = client.answer(false).await;
        assert_eq!((&*answer.status, answer.header("Connection")), ("404 Not Found", Some("close")), "{header}");
        assert_eq!(client.try_answer(false).await, None);
    }
}

#[tokio::test]
async fn transfer_encodings_other_than_chunked_are_refused() {
    let running = start(settings()).await;
    for encoding in ["gzip, chunked", "chunked\r\nTransfer-Encoding: chunked"] {
        let mut client = Client::connect(running.address).await;
        let head = format!("PUT /v1/kv/packed HTTP/1.1\r\nHost: test\r\nTransfer-Encoding: {encoding}\r\n\r\n");
        client.send_raw(format!("{head}2\r\nno\r\n0\r\n\r\n").as_bytes()).await;
        let answer = client.answer(false).await;
        assert_eq!((&*answer.status, answer.text()), ("501 Not Implemented", "Unsupported transfer encoding"));
    }
    let mut client = Client::connect(running.address).await;
    assert_eq!(client.ask("GET /v1/kv/packed", b"").await.status, "404 Not Found");
}

/// A wall clock that is set by hand.
struct Clock(AtomicU64);

impl WallClock for Clock {
    fn now_ms(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

#[tokio::test]
async fn the_date_follows_a_clock_that_is_stepped_back() {
    const YEAR_2050_MS: u64 = 2_524_608_000_000;
    const YEAR_2026_MS: u64 = 1_767_225_600_000;
    let clock = Arc::new(Clock(AtomicU64::new(YEAR_2050_MS)));
    let host = Host { wall: clock.clone(), ..Host::real() };
    let running = start_on_host(settings(), Terms::default(), 1 << 20, host).await;
    let mut client = Client::connect(running.address).await;
    for (now_ms, date) in
        [(YEAR_2050_MS, "Sat, 01 Jan 2050 00:00:00 GMT"), (YEAR_2026_MS, "Thu, 01 Jan 2026 00:00:00 GMT")]
    {
        clock.0.store(now_ms, Ordering::Relaxed);
        // The last one is answered after a wait, by other means than the first ones.
        for line in ["GET /v1/kv/a", "GET /v1/nothing", "GET /v1/kv/a?index=1&wait=1ms"] {
            let answer = client.ask(line, b"").await;
            let dates: Vec<_> = answer.headers.iter().filter(|(name, _)| name == "Date").collect();
            assert_eq!(dates.len(), 1, "{line}");
            assert_eq!(answer.header("Date"), Some(date), "{line}");
        }
    }
}

#[tokio::test]
async fn the_catalog_may_be_configured_to_answer_with_older_states() {
    let limits = Limits { discovery_max_stale: Duration::from_secs(5), ..Limits::default() };
    let running = start_on(settings(), Terms { limits, ..Terms::default() }).await;
    let mut client = Client::connect(running.address).await;
    for (path, consistency) in [
        ("/v1/health/service/consul", "stale"),
        ("/v1/catalog/nodes", "stale"),
        ("/v1/catalog/nodes?consistent", "consistent"),
        ("/v1/catalog/nodes?leader", "leader"),
        ("/v1/changes?service=consul&wait=1s", "stale"),
        ("/v1/changes?service=consul&wait=1s&leader", "leader"),
    ] {
        let answer = client.ask(&format!("GET {path}"), b"").await;
        let given = answer.header("X-Consul-Effective-Consistency");
        assert_eq!(given, Some(consistency), "{path}");
    }
}

#[tokio::test]
async fn a_panic_fails_its_request_and_nothing_else() {
    let tripwire = quorate_fakes::Tripwire::new(quorate_base::Host::real().random);
    let host = quorate_base::Host { random: tripwire.clone(), ..quorate_base::Host::real() };
    let running = crate::support::start_on_host(settings(), quorate_http::Terms::default(), 512 << 20, host).await;
    let mut client = Client::connect(running.address).await;
    tripwire.arm();
    let failed = client.ask("PUT /v1/session/create", b"").await;
    assert_eq!(failed.status, "500 Internal Server Error");
    assert_eq!(failed.text(), quorate_base::panics::Panicked.to_string());
    assert_eq!(client.ask("PUT /v1/session/create", b"").await.status, "200 OK");
}
