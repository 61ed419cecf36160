//! Limits: what is refused, and that nothing else is.

use crate::support;
use std::time::Duration;

use crate::support::{Client, settings, start, start_on};
use quorate_http::{Limits, Settings, Terms};

#[tokio::test]
async fn values_have_a_limit() {
    let limits = Limits { kv_value_bytes_max: 1_000, ..Limits::default() };
    let running = start_on(settings(), Terms { limits, ..Terms::default() }).await;
    let mut client = Client::connect(running.address).await;
    assert_eq!(client.ask("PUT /v1/kv/a", &[b'x'; 1_000]).await.status, "200 OK");
    assert_eq!(client.ask("GET /v1/kv/a?raw", b"").await.body, [b'x'; 1_000]);
    let refused = client.ask("PUT /v1/kv/a", &[b'x'; 1_001]).await;
    assert_eq!(refused.status, "413 Payload Too Large");
    assert_eq!(
        refused.text(),
        "Request body(1001 bytes) too large, max size: 1000 bytes. See \
         https://www.consul.io/docs/agent/config/config-files#kv_max_value_size."
    );
    // A body of unknown length is accepted, and refused once it is too long.
    for (length, status) in [(1_000, "200 OK"), (1_001, "413 Payload Too Large")] {
        let mut client = Client::connect(running.address).await;
        let body = "x".repeat(length);
        let request = format!(
            "PUT /v1/kv/b HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n{length:x}\r\n{body}\r\n0\r\n\r\n"
        );
        client.send_raw(request.as_bytes()).await;
        assert_eq!(client.answer(false).await.status, status);
    }
}

#[tokio::test]
async fn a_body_sent_without_waiting_for_continue_is_refused_properly() {
    let limits = Limits { kv_value_bytes_max: 1_000, ..Limits::default() };
    let running = start_on(settings(), Terms { limits, ..Terms::default() }).await;
    let mut client = Client::connect(running.address).await;
    let head = "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\nExpect: 100-continue\r\n\r\n";
    client.send_raw(head.as_bytes()).await;
    // More than the buffers of both sides hold, so the server has to keep reading.
    let chunk = [&b"10000\r\n"[..], &[b'x'; 0x10000], b"\r\n"].concat();
    for _ in 0..512 {
        client.send_raw(&chunk).await;
    }
    client.send_raw(b"0\r\n\r\n").await;
    client.skip_continue().await;
    assert_eq!(client.answer(false).await.status, "413 Payload Too Large");
}

/// A transaction that reads a tree of 8 MiB often enough exceeds the 64 MiB that its answer may take.
#[tokio::test]
async fn a_transaction_that_reads_too_much_writes_nothing() {
    let running = start(settings()).await;
    let mut client = Client::connect(running.address).await;
    for number in 0..16 {
        let answer = client.ask(&format!("PUT /v1/kv/tree/{number}"), &vec![b'x'; 512 << 10]).await;
        assert_eq!(answer.status, "200 OK");
    }
    let tree = r#"{"KV":{"Verb":"get-tree","Key":"tree/"}}"#;
    let set = r#"{"KV":{"Verb":"set","Key":"written","Value":"eA=="}}"#;
    for (reads, sets, status) in [(1, false, "200 OK"), (8, false, "409 Conflict"), (8, true, "409 Conflict")] {
        let mut operations = vec![tree; reads];
        operations.extend(sets.then_some(set));
        let answer = client.ask("PUT /v1/txn", format!("[{}]", operations.join(",")).as_bytes()).await;
        assert_eq!(answer.status, status, "{reads} {sets}");
        if status != "200 OK" {
            let text = answer.text();
            assert!(text.contains(r#""Errors":[{"OpIndex":7,"What":"this transaction reads more than"#), "{text}");
        }
    }
    assert_eq!(client.ask("GET /v1/kv/written", b"").await.status, "404 Not Found");
}

/// Each check repeats the tags of its service, so small registrations can make a huge list.
#[tokio::test]
async fn a_list_of_checks_has_a_limit() {
    let running = start(settings()).await;
    let mut client = Client::connect(running.address).await;
    let checks: Vec<_> = (0..1_000).map(|number| format!(r#"{{"Name":"{number}","ServiceID":"web"}}"#)).collect();
    let service = format!(r#""Service":{{"Service":"web","Tags":["{}"]}}"#, "t".repeat(60_000));
    for node in 0..5 {
        let body = format!(r#"{{"Node":"{node}","Address":"10.0.0.1",{service},"Checks":[{}]}}"#, checks.join(","));
        assert_eq!(client.ask("PUT /v1/catalog/register", body.as_bytes()).await.status, "200 OK");
    }
    for route in ["health/state/any", "health/checks/web", "internal/ui/nodes"] {
        let answer = client.ask(&format!("GET /v1/{route}"), b"").await;
        assert!(answer.text().starts_with("The answer would have more than 268435456 bytes"), "{route}");
    }
}

#[tokio::test]
async fn transactions_have_limits() {
    let limits = Limits { txn_operations_max: 2, txn_body_bytes_max: 600_000, ..Limits::default() };
    let running = start_on(settings(), Terms { limits, ..Terms::default() }).await;
    let mut client = Client::connect(running.address).await;
    let get = r#"{"KV":{"Verb":"get-tree","Key":"a"}}"#;
    let answer = client.ask("PUT /v1/txn", format!("[{get},{get}]").as_bytes()).await;
    assert_eq!(answer.status, "200 OK");
    let answer = client.ask("PUT /v1/txn", format!("[{get},{get},{get}]").as_bytes()).await;
    assert_eq!(answer.text(), "Transaction contains too many operations (3 > 2)");
    assert_eq!(answer.status, "413 Payload Too Large");
    let answer = client.ask("PUT /v1/txn", &[b' '; 600_001]).await;
    assert!(answer.text().starts_with("Request body(600001 bytes) too large, max size: 600000 bytes."), "{answer:?}");
}

#[tokio::test]
async fn the_checks_of_a_registration_are_limited() {
    let running = start(settings()).await;
    let mut client = Client::connect(running.address).await;
    for (count, status) in [(1_024, "200 OK"), (1_025, "400 Bad Request")] {
        let checks: Vec<_> = (0..count).map(|number| format!(r#"{{"CheckID":"{number}","Name":"c"}}"#)).collect();
        let body = format!(r#"{{"Node":"n2","Address":"10.0.0.2","Checks":[{}]}}"#, checks.join(","));
        let answer = client.ask("PUT /v1/catalog/register", body.as_bytes()).await;
        assert_eq!(answer.status, status, "{answer:?}");
        if status != "200 OK" {
            assert_eq!(answer.text(), "1025 checks in one registration exceed the limit of 1024");
        }
    }
}

#[tokio::test]
async fn connections_are_limited() {
    let running = start(Settings { connections_max: 1, ..settings() }).await;
    let mut first = Client::connect(running.address).await;
    assert_eq!(first.ask("GET /v1/status/leader", b"").await.status, "200 OK");
    let mut second = Client::connect(running.address).await;
    let refused = second.answer(false).await;
    assert_eq!((&*refused.status, refused.header("Retry-After")), ("429 Too Many Requests", Some("1")));
    assert_eq!(second.try_answer(false).await, None);
    drop(first);
    let free = async {
        while Client::connect(running.address).await.ask("GET /v1/status/leader", b"").await.status != "200 OK" {}
    };
    tokio::time::timeout(support::TIMEOUT, free).await.expect("the place of a client that left is free");
}

#[tokio::test]
async fn clients_that_are_quiet_for_too_long_are_dropped() {
    const SHORT: Duration = Duration::from_millis(100);
    let limits = Settings { head_timeout: SHORT, idle_timeout: SHORT, stall_timeout: SHORT, ..settings() };
    let running = start(limits).await;
    let mut idle = Client::connect(running.address).await;
    assert_eq!(idle.ask("GET /v1/status/leader", b"").await.status, "200 OK");
    assert_eq!(idle.try_answer(false).await, None);
    let mut slow_head = Client::connect(running.address).await;
    slow_head.send_raw(b"GET /v1/status/leader HTTP/1.1\r\nHo").await;
    assert_eq!(slow_head.try_answer(false).await, None);
    let mut slow_body = Client::connect(running.address).await;
    slow_body.send_raw(b"PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\nabc").await;
    assert_eq!(slow_body.answer(false).await.status, "408 Request Timeout");
}

#[tokio::test]
async fn clients_that_pause_are_served_as_before() {
    let running = start(settings()).await;
    // Pauses shorter and longer than the time after which a quiet connection is set aside.
    for request in ["GET /v1/status/leader", "PUT /v1/kv/a", "GET /v1/kv/a"] {
        let mut client = Client::connect(running.address).await;
        for pause_ms in [0, 90, 110, 190, 210, 300] {
            tokio::time::sleep(Duration::from_millis(pause_ms)).await;
            assert_eq!(client.ask(request, b"").await.status, "200 OK", "{request} after {pause_ms} ms");
        }
    }
}

#[tokio::test]
async fn large_answers_are_complete_and_compressed_for_those_who_ask() {
    let running = start(settings()).await;
    let mut client = Client::connect(running.address).await;
    for batch in 0..20 {
        let operation =
            |number: usize| format!(r#"{{"KV":{{"Verb":"set","Key":"k/{batch:02}/{number:03}","Value":"eA=="}}}}"#);
        let operations: Vec<_> = (0..100).map(operation).collect();
        let answer = client.ask("PUT /v1/txn", format!("[{}]", operations.join(",")).as_bytes()).await;
        assert_eq!(answer.status, "200 OK");
    }
    let answer = client.ask("GET /v1/kv/k?recurse", b"").await;
    let pairs: Vec<serde_json::Value> = quorate_json::from_slice(&answer.body).unwrap();
    assert_eq!(pairs.len(), 2_000);
    assert_eq!(pairs[1_999]["Key"], "k/19/099");
    client.send("GET /v1/kv/k?recurse", &[("Accept-Encoding", "gzip")], b"").await;
    let compressed = client.answer(false).await;
    assert_eq!(compressed.header("Content-Encoding"), Some("gzip"));
    let mut plain = Vec::new();
    std::io::Read::read_to_end(&mut flate2::read::GzDecoder::new(&compressed.body[..]), &mut plain).unwrap();
    assert_eq!(plain, answer.body);
    client.send("GET /v1/kv/k/00/000", &[("Accept-Encoding", "gzip")], b"").await;
    assert_eq!(client.answer(false).await.header("Content-Encoding"), None, "small answers are sent as they are");
}

#[tokio::test]
async fn blocking_queries_leave_room_for_short_requests() {
    let running = start(Settings { connections_max: 512, ..settings() }).await;
    let watch = format!("GET /v1/kv/a?index={}", running.index() + 100);
    let mut watchers = Vec::new();
    for count in 1..=256 {
        let mut watcher = Client::connect(running.address).await;
        watcher.send(&watch, &[], b"").await;
        watchers.push(watcher);
        let parked = async {
            while running.waiting() < count {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(support::TIMEOUT, parked).await.unwrap_or_else(|_| panic!("watcher {count} is refused"));
    }
    let refused = Client::connect(running.address).await.ask(&watch, b"").await;
    assert_eq!((&*refused.status, refused.header("Connection")), ("429 Too Many Requests", Some("close")));
    assert_eq!(Client::connect(running.address).await.ask("PUT /v1/kv/b", b"1").await.status, "200 OK");
}

#[tokio::test]
async fn idle_connections_leave_room_for_short_requests() {
    let running = start(settings()).await;
    let mut leaked = Vec::new();
    for _ in 0..250 {
        let mut client = Client::connect(running.address).await;
        assert_eq!(client.ask("GET /v1/status/leader", b"").await.status, "200 OK");
        leaked.push(client);
    }
}

#[tokio::test]
async fn writes_that_hang_on_the_disk_leave_room_for_short_requests() {
    let disk = quorate_fakes::FaultyDisk::new(1 << 30);
    let terms = Terms { limits: Limits { connections_per_client_max: 2, ..Limits::default() }, ..Terms::default() };
    let running = support::start_on_host(settings(), terms, 1 << 20, disk.host()).await;
    let (thaw, frozen) = std::sync::mpsc::channel::<()>();
    let frozen = std::sync::Mutex::new(frozen);
    disk.set_hook(move |operation, _| {
        if operation == quorate_fakes::Operation::Sync {
            _ = frozen.lock().unwrap().recv();
        }
        Ok(())
    });
    let mut writers = [Client::connect(running.address).await, Client::connect(running.address).await];
    for writer in &mut writers {
        writer.send("PUT /v1/kv/a", &[], b"1").await;
    }
    loop {
        let mut neighbour = Client::connect(running.address).await;
        neighbour.send("GET /v1/status/peers", &[], b"").await;
        let answer = neighbour.try_answer(false).await;
        assert!(writers[0].is_quiet(Duration::from_millis(20)).await, "the neighbour had to wait for the write");
        if answer.is_some_and(|answer| answer.status == "200 OK") {
            break;
        }
    }
    drop(thaw);
}
