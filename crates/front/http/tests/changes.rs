//! `/v1/changes`: its events, how it resumes and ends, and what it refuses.

use std::time::Duration;

use quorate_api::client::{ChangeEvent, Query, Subscription};
use quorate_http::{Settings, Terms};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

use crate::support::{Client, Running, TIMEOUT, settings, start, start_on};

#[derive(Debug)]
struct Event {
    name: String,
    id: String,
    data: Value,
}

impl Event {
    fn parse(text: &str) -> Self {
        let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)).unwrap_or("").to_owned();
        let data = quorate_json::from_str(&field("data: ")).unwrap_or_default();
        Self { name: field("event: "), id: field("id: "), data }
    }
}

/// An open stream. It speaks HTTP/1.0, which has no chunks.
struct Stream(BufReader<TcpStream>);

impl Stream {
    async fn open(running: &Running, query: &str, last_id: &str) -> Self {
        let socket = TcpSocket::new_v4().unwrap();
        // The kernel must not read ahead much for a slow reader.
        socket.set_recv_buffer_size(128 << 10).unwrap();
        let mut socket = socket.connect(running.address).await.unwrap();
        let request = format!("GET /v1/changes?{query} HTTP/1.0\r\nLast-Event-ID: {last_id}\r\n\r\n");
        socket.write_all(request.as_bytes()).await.unwrap();
        let mut stream = Self(BufReader::new(socket));
        let head = stream.block().await;
        assert!(head.contains(" 200 OK") && head.contains("text/event-stream"), "{head}");
        stream
    }

    /// The lines up to an empty one; nothing at the end of the stream.
    async fn block(&mut self) -> String {
        let mut text = String::new();
        while timeout(TIMEOUT, self.0.read_line(&mut text)).await.unwrap().unwrap() > "\r\n".len() {}
        text
    }

    /// The next event other than `progress`, which must have this name.
    async fn event(&mut self, name: &str) -> Event {
        loop {
            let event = Event::parse(&self.block().await);
            if event.name != "progress" {
                assert_eq!(event.name, name, "{event:?}");
                return event;
            }
        }
    }
}

async fn ask(running: &Running, line: &str, body: &str) -> Value {
    let answer = Client::connect(running.address).await.ask(line, body.as_bytes()).await;
    assert_eq!(answer.status, "200 OK", "{line}: {}", answer.text());
    quorate_json::from_str(answer.text()).unwrap()
}

async fn register(running: &Running, node: &str, status: &str) {
    let check = json!({"Name": "c", "ServiceID": "web", "Status": status});
    let body = json!({"Node": node, "Address": "10.0.0.1", "Service": {"Service": "web"}, "Check": check});
    ask(running, "PUT /v1/catalog/register", &body.to_string()).await;
}

#[tokio::test]
async fn a_stream_has_a_snapshot_then_changes_and_ends_with_the_server() {
    let running = start(settings()).await;
    ask(&running, "PUT /v1/kv/a/1", "x").await;
    register(&running, "one", "passing").await;
    register(&running, "two", "passing").await;
    let mut stream = Stream::open(&running, "prefix=a/&prefix=b/&service=web&passing&pretty", "").await;
    let all = stream.event("snapshot").await.data;
    assert_eq!(all["Prefixes"][0]["Written"], ask(&running, "GET /v1/kv/a/?recurse", "").await);
    assert_eq!(all["Prefixes"][1]["Written"], json!([]));
    assert_eq!(all["Services"][0]["Written"], ask(&running, "GET /v1/health/service/web", "").await);

    let steps = json!([{"KV": {"Verb": "delete", "Key": "a/1"}}, {"KV": {"Verb": "set", "Key": "b/\n\nevent: end"}}]);
    ask(&running, "PUT /v1/txn", &steps.to_string()).await;
    let written = ask(&running, "GET /v1/kv/b/?recurse", "").await;
    let index = &written[0]["ModifyIndex"];
    let prefixes = json!([
        {"Name": "a/", "Index": index, "Deleted": ["a/1"], "Written": []},
        {"Name": "b/", "Index": index, "Deleted": [], "Written": written},
    ]);
    assert_eq!(stream.event("change").await.data, json!({"Prefixes": prefixes, "Services": []}));

    register(&running, "two", "critical").await;
    let change = stream.event("change").await.data;
    assert_eq!(change["Services"][0]["Deleted"], json!([{"Node": "two", "ServiceID": "web"}]));
    assert_eq!(change["Services"][0]["Written"], json!([]));

    assert_eq!(running.server.drain(0).await, 0);
    assert_eq!(stream.event("end").await.data["Status"], 503);
    assert_eq!(stream.block().await, "");
}

#[tokio::test]
async fn an_event_source_gets_a_passing_error_as_an_event() {
    let running = start(settings()).await;
    let answer = async |query: &str, accepted: &str| {
        let mut socket = TcpStream::connect(running.address).await.unwrap();
        let request = format!("GET /v1/changes?{query} HTTP/1.0\r\nAccept: {accepted}\r\n\r\n");
        socket.write_all(request.as_bytes()).await.unwrap();
        let mut stream = Stream(BufReader::new(socket));
        (stream.block().await, stream)
    };
    let (head, mut stream) = answer("prefix=a/&dc=away", "text/event-stream").await;
    assert!(head.contains(" 200 OK") && head.contains("text/event-stream"), "{head}");
    assert_eq!(stream.event("end").await.data["Status"], 500);
    assert!(answer("prefix=a/&dc=away", "*/*").await.0.contains(" 500 "));
    // Asking again would not help.
    assert!(answer("prefix=a/&near=x", "text/event-stream").await.0.contains(" 400 "));
}

#[tokio::test]
async fn an_open_stream_outlasts_a_limit() {
    const KEEP_ALIVE: &str = ": keep-alive\n";
    let running = start(Settings { parked_queries_max: 1, ..settings() }).await;
    let mut first = Stream::open(&running, "prefix=a/", "").await;
    first.event("snapshot").await;
    let mut second = Stream::open(&running, "prefix=b/", "").await;
    second.event("snapshot").await;
    let mut block = second.block().await;
    assert!(block.starts_with(KEEP_ALIVE), "{block}");
    ask(&running, "PUT /v1/kv/b/1", "x").await;
    drop(first);
    while block.starts_with(KEEP_ALIVE) {
        block = second.block().await;
    }
    assert_eq!(Event::parse(&block).data["Prefixes"][0]["Written"][0]["Key"], "b/1", "{block}");
}

#[tokio::test]
async fn a_stream_resumes_or_says_that_it_starts_again() {
    let running = start(settings()).await;
    ask(&running, "PUT /v1/kv/a/old", "x").await;
    let id = Stream::open(&running, "prefix=a/", "").await.event("snapshot").await.id;
    let index = running.index().to_string();
    ask(&running, "PUT /v1/kv/a/new", "x").await;
    let new = ask(&running, "GET /v1/kv/a/new", "").await;
    for (parameter, header) in [("1", id.as_str()), (id.as_str(), ""), (index.as_str(), "")] {
        let mut stream = Stream::open(&running, &format!("prefix=a/&index={parameter}"), header).await;
        assert_eq!(stream.event("change").await.data["Prefixes"][0]["Written"], new);
    }
    let mut other = Stream::open(&running, "prefix=a/o", &id).await;
    assert!(other.event("reset").await.data["Message"].is_string());
    assert_eq!(other.event("snapshot").await.data["Prefixes"][0]["Written"][0]["Key"], "a/old");
}

#[tokio::test]
async fn an_index_from_before_a_restore_is_too_old() {
    let running = start(settings()).await;
    let mut client = Client::connect(running.address).await;
    ask(&running, "PUT /v1/kv/a/kept", "x").await;
    let archive = client.ask("GET /v1/snapshot", b"").await.body;
    ask(&running, "PUT /v1/kv/a/lost", "x").await;
    let index = running.index().to_string();
    let mut open = Stream::open(&running, "prefix=a/", "").await;
    let id = open.event("snapshot").await.id;
    assert_eq!(client.ask("PUT /v1/snapshot", &archive).await.status, "200 OK");

    let kept = ask(&running, "GET /v1/kv/a/kept", "").await;
    let by_id = Stream::open(&running, "prefix=a/", &id).await;
    let by_index = Stream::open(&running, &format!("prefix=a/&index={index}"), "").await;
    for mut stream in [open, by_id, by_index] {
        assert!(stream.event("reset").await.data["Message"].as_str().unwrap().contains("too old"));
        assert_eq!(stream.event("snapshot").await.data["Prefixes"][0]["Written"], kept);
    }
}

#[tokio::test]
async fn a_quiet_stream_is_kept_alive_and_a_quiet_long_poll_ends() {
    let running = start(Settings { keep_alive_interval: Duration::from_millis(10), ..settings() }).await;
    let mut stream = Stream::open(&running, "prefix=a/", "").await;
    let id = stream.event("snapshot").await.id;
    assert_eq!(stream.block().await, ": keep-alive\n\n");
    let line = format!("GET /v1/changes?prefix=a/&wait=10ms&index={id}");
    let answer = Client::connect(running.address).await.ask(&line, b"").await;
    assert_eq!(Event::parse(answer.text()).name, "progress");
}

#[tokio::test]
async fn a_stalled_reader_delays_nobody_and_gets_only_the_newest_value() {
    let running = start(settings()).await;
    // The snapshot has 8 MB, which is more than the kernel buffers.
    for number in 0..12 {
        ask(&running, &format!("PUT /v1/kv/{number}"), &"x".repeat(500_000)).await;
    }
    let mut stream = Stream::open(&running, "prefix=", "").await;
    let mut other = Stream::open(&running, &format!("prefix=&index={}", running.index()), "").await;
    for value in ["1", "2", "3"] {
        ask(&running, "PUT /v1/kv/k", value).await;
        assert_eq!(other.event("change").await.data["Prefixes"][0]["Written"], ask(&running, "GET /v1/kv/k", "").await);
    }
    assert!(stream.block().await.starts_with("event: snapshot"));
    assert_eq!(stream.event("change").await.data["Prefixes"][0]["Written"], ask(&running, "GET /v1/kv/k", "").await);
}

#[tokio::test]
async fn the_typed_client_reads_streams_and_long_polls() {
    let running = start(settings()).await;
    let client = quorate_api::client::Client::new(running.address.to_string().parse().unwrap());
    let subscription = Subscription { services: vec!["web".into()], ..Subscription::default() };
    for (node, wait) in [("one", None), ("two", Some(TIMEOUT))] {
        let mut stream = client.changes(&subscription, &Query { wait, ..Query::default() });
        assert!(matches!(timeout(TIMEOUT, stream.next()).await, Ok(Ok(ChangeEvent::Snapshot(_)))));
        let (event, ()) = tokio::join!(timeout(TIMEOUT, stream.next()), register(&running, node, "passing"));
        let Ok(Ok(ChangeEvent::Change(changes))) = &event else { panic!("{event:?}") };
        assert_eq!(Vec::from_iter(changes.services[0].written.iter().map(|it| &*it.node.node)), [node]);
    }
}

#[tokio::test]
async fn bad_requests_are_explained() {
    let running = start(settings()).await;
    let services = |count: usize| (0..count).map(|number| format!("service={number}")).collect::<Vec<_>>().join("&");
    let too_many = services(1_025);
    let multiplied = format!("{}&tag={}", services(1_000), "x".repeat(1_000));
    let mut client = Client::connect(running.address).await;
    for (query, words) in [
        ("", "Missing ?prefix or ?service"),
        ("service=", "Missing service name"),
        ("prefix=a&prefix=ab", "starts with another"),
        ("service=a&service=a", "twice"),
        ("prefix=a&tag=b", "?tag needs a ?service"),
        ("prefix=a&index=1-x", "Invalid index"),
        ("prefix=a&index=99999999999999999999", "Invalid index"),
        ("prefix=a&wait=soon", "Invalid wait time"),
        ("prefix=a&stale&consistent", "conflicting"),
        ("prefix=a&dc=*", "one stream for each datacenter"),
        ("service=a&near=b", "does not take the query parameter \"near\""),
        ("service=a&passing=maybe", "Invalid value for ?passing"),
        ("service=a&filter=Nothing%20==%201", "Nothing"),
        (too_many.as_str(), "1 to 1024"),
        (multiplied.as_str(), "the limit is"),
    ] {
        let answer = client.ask(&format!("GET /v1/changes?{query}"), b"").await;
        assert!(answer.status.starts_with("400") && answer.text().contains(words), "{query:.50}: {}", answer.text());
    }
    assert_eq!(client.ask("GET /v1/changes?prefix=a&dc=nowhere", b"").await.text(), "No path to datacenter");
}

#[tokio::test]
async fn it_does_not_lead_around_a_blocked_path() {
    for path in ["/v1/kv/secret", "/v1/health"] {
        let running = start_on(settings(), Terms { blocked_paths: vec![path.into()], ..Terms::default() }).await;
        let answer = Client::connect(running.address).await.ask("GET /v1/changes?prefix=&service=a", b"").await;
        assert_eq!(answer.status, "403 Forbidden");
    }
}
