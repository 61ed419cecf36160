//! Blocking queries: what wakes them, what does not, and what that costs.

use crate::support;
use std::time::Duration;

use crate::support::{Client, Running, settings, start};
use quorate_http::Settings;
use tokio::time::Instant;

/// Long enough for a wrong answer to arrive.
const QUIET: Duration = Duration::from_millis(100);

async fn put(running: &Running, path: &str, body: &str) {
    let answer = Client::connect(running.address).await.ask(&format!("PUT {path}"), body.as_bytes()).await;
    assert_eq!(answer.status, "200 OK", "{path} {answer:?}");
}

async fn get(running: &Running, path: &str) -> support::Answer {
    Client::connect(running.address).await.ask(&format!("GET {path}"), b"").await
}

/// Parks a query that has seen the current answer.
async fn park(running: &Running, path: &str) -> Client {
    let index = get(running, path).await.index();
    let mut client = Client::connect(running.address).await;
    let separator = if path.contains('?') { '&' } else { '?' };
    client.send(&format!("GET {path}{separator}index={index}&wait=60s"), &[], b"").await;
    assert!(client.is_quiet(QUIET).await, "{path} waits");
    client
}

#[tokio::test]
async fn a_key_wakes_its_own_watchers_only() {
    let running = start(settings()).await;
    put(&running, "/v1/kv/a", "1").await;
    let mut of_key = park(&running, "/v1/kv/a").await;
    let mut of_prefix = park(&running, "/v1/kv/a?recurse").await;
    let mut of_other = park(&running, "/v1/kv/b").await;
    put(&running, "/v1/kv/ab", "1").await;
    assert!(of_prefix.answer(false).await.text().contains("\"ab\""));
    assert!(of_key.is_quiet(QUIET).await && of_other.is_quiet(QUIET).await);
    put(&running, "/v1/kv/a", "1").await;
    assert!(of_key.is_quiet(QUIET).await, "the same value changes nothing");
    put(&running, "/v1/kv/a", "2").await;
    assert!(of_key.answer(false).await.text().contains("\"Mg==\""));
    put(&running, "/v1/kv/b", "").await;
    assert_eq!(of_other.answer(false).await.status, "200 OK", "what was absent has appeared");
}

#[tokio::test]
async fn the_list_of_services_wakes_for_every_change_of_an_instance() {
    let running = start(settings()).await;
    let instance = |node: &str, id: &str, port: u16| {
        let service = format!(r#"{{"ID":"{id}","Service":"web","Port":{port}}}"#);
        format!(r#"{{"Node":"{node}","Address":"10.0.0.2","NodeMeta":{{"rack":"{node}"}},"Service":{service}}}"#)
    };
    put(&running, "/v1/catalog/register", &instance("a", "w1", 80)).await;
    put(&running, "/v1/catalog/register", &instance("b", "w1", 80)).await;
    let mut of_other_rack = park(&running, "/v1/catalog/services?node-meta=rack:b").await;
    for (route, body) in [
        ("register", instance("a", "w2", 80)),
        ("register", instance("a", "w2", 81)),
        ("deregister", r#"{"Node":"a","ServiceID":"w2"}"#.to_owned()),
    ] {
        let before = get(&running, "/v1/catalog/services").await;
        let mut parked = Vec::new();
        for query in ["", "?node-meta=rack:a", "?filter=ServiceName==web"] {
            parked.push(park(&running, &format!("/v1/catalog/services{query}")).await);
        }
        put(&running, &format!("/v1/catalog/{route}"), &body).await;
        for client in &mut parked {
            assert!(client.answer(false).await.index() > before.index(), "{route} {body}");
        }
        assert_eq!(get(&running, "/v1/catalog/services").await.text(), before.text());
    }
    let mut of_all = park(&running, "/v1/catalog/services").await;
    put(&running, "/v1/catalog/register", &instance("a", "w1", 80)).await;
    put(&running, "/v1/catalog/register", r#"{"Node":"a","SkipNodeUpdate":true,"Check":{"Name":"c"}}"#).await;
    assert!(of_all.is_quiet(QUIET).await && of_other_rack.is_quiet(QUIET).await);
}

#[tokio::test]
async fn a_list_of_names_wakes_for_a_new_value() {
    let running = start(settings()).await;
    put(&running, "/v1/kv/config/shop/greeting", "1").await;
    let mut names = park(&running, "/v1/kv/config/?keys").await;
    let mut directories = park(&running, "/v1/kv/config/?keys&separator=/").await;
    put(&running, "/v1/kv/configs", "1").await;
    assert!(names.is_quiet(QUIET).await);
    put(&running, "/v1/kv/config/shop/greeting", "2").await;
    assert_eq!(names.answer(false).await.text(), r#"["config/shop/greeting"]"#);
    assert_eq!(directories.answer(false).await.text(), r#"["config/shop/"]"#);
}

#[tokio::test]
async fn an_empty_prefix_wakes_for_its_neighbours_and_has_the_index_of_all_keys() {
    let running = start(settings()).await;
    put(&running, "/v1/kv/config/shop/greeting", "1").await;
    let path = "/v1/kv/config/shop,default/?recurse";
    let first = get(&running, path).await.index();
    let mut empty = [park(&running, path).await, park(&running, "/v1/kv/config/application/prod/?keys").await];
    let mut of_missing_key = park(&running, "/v1/kv/config/shop/missing").await;
    let mut of_full_prefix = park(&running, "/v1/kv/config/shop/?recurse").await;

    put(&running, "/v1/kv/locks/a", "1").await;
    assert!(empty[0].is_quiet(QUIET).await && empty[1].is_quiet(QUIET).await, "a distant key wakes nobody");
    // Spring never replaces the index of an empty prefix, and must get past it from now on.
    let again = get(&running, &format!("{path}&index={first}&wait=60s")).await;
    assert_eq!(again.index(), get(&running, "/v1/kv/locks/a").await.index());

    put(&running, "/v1/kv/config/other/greeting", "1").await;
    for client in &mut empty {
        let answer = client.answer(false).await;
        assert!(answer.status == "404 Not Found" && answer.index() > again.index(), "{answer:?}");
    }
    assert!(of_missing_key.is_quiet(QUIET).await && of_full_prefix.is_quiet(QUIET).await);
}

#[tokio::test]
async fn an_answer_that_was_waited_for_is_sorted_only_for_who_asked() {
    let running = start(settings()).await;
    let register = |node: &str| format!(r#"{{"Node":"{node}","Address":"10.0.0.2"}}"#);
    put(&running, "/v1/catalog/register", &register("a")).await;
    put(&running, "/v1/catalog/register", &register("b")).await;
    for (node, seconds) in [("a", 2), ("b", 1), ("n1", 0)] {
        let update = format!(r#"{{"Node":"{node}","Coord":{{"Vec":[{seconds},0,0,0,0,0,0,0]}}}}"#);
        put(&running, "/v1/coordinate/update", &update).await;
    }
    let mut near = park(&running, "/v1/catalog/nodes?near=_agent").await;
    let mut usual = park(&running, "/v1/catalog/nodes").await;
    put(&running, "/v1/catalog/register", &register("c")).await;
    for (client, order) in [(&mut near, ["n1", "b", "a", "c"]), (&mut usual, ["a", "b", "c", "n1"])] {
        let answer = client.answer(false).await;
        let places = order.map(|node| answer.text().find(&format!(r#""Node":"{node}""#)).expect(node));
        assert!(places.is_sorted(), "{order:?}: {answer:?}");
    }
}

#[tokio::test]
async fn a_summary_is_woken_only_by_what_it_shows() {
    let running = start(settings()).await;
    let register = |id: &str, status: &str| {
        let check = format!(r#"{{"CheckID":"c","Status":"{status}"}}"#);
        format!(r#"{{"Node":"a","Address":"10.0.0.2","Service":{{"ID":"{id}","Service":"web"}},"Check":{check}}}"#)
    };
    put(&running, "/v1/catalog/register", &register("w1", "passing")).await;
    put(&running, "/v1/catalog/register", r#"{"Node":"b","Address":"10.0.0.3"}"#).await;
    let mut of_health = Vec::new();
    for route in ["nodes", "node/a", "services", "catalog-overview"] {
        of_health.push(park(&running, &format!("/v1/internal/ui/{route}")).await);
    }
    let mut of_other = park(&running, "/v1/internal/ui/node/b").await;
    let mut usage = park(&running, "/v1/operator/usage").await;
    let mut stale_usage = park(&running, "/v1/operator/usage?stale").await;
    put(&running, "/v1/catalog/register", &register("w1", "warning")).await;
    for client in &mut of_health {
        assert_eq!(client.answer(false).await.status, "200 OK");
    }
    assert!(usage.is_quiet(QUIET).await);
    put(&running, "/v1/catalog/register", &register("w2", "warning")).await;
    for (client, level) in [(&mut usage, "leader"), (&mut stale_usage, "stale")] {
        let answer = client.answer(false).await;
        assert!(answer.text().contains(r#""BillableServiceInstances":2"#), "{answer:?}");
        assert!(answer.text().contains(&format!(r#""ConsistencyLevel":"{level}""#)), "{answer:?}");
    }
    assert!(of_other.is_quiet(QUIET).await);
}

#[tokio::test]
async fn the_empty_answers_of_the_mesh_wait_and_no_registration_wakes_them() {
    let running = start(settings()).await;
    let mut parked = Vec::new();
    for route in ["health/connect/web", "catalog/connect/web", "config/mesh", "config/mesh/mesh", "exported-services"] {
        parked.push((route, park(&running, &format!("/v1/{route}")).await));
    }
    put(&running, "/v1/catalog/register", r#"{"Node":"n2","Address":"10.0.0.2","Service":{"Service":"web"}}"#).await;
    for (route, mut client) in parked {
        assert!(client.is_quiet(QUIET).await, "{route}");
    }
}

#[tokio::test]
async fn a_change_that_a_filter_hides_wakes_nobody() {
    let running = start(settings()).await;
    let register = |status: &str, output: &str| {
        format!(
            r#"{{"Node":"n2","Address":"10.0.0.2","Service":{{"Service":"web"}},
                "Check":{{"CheckID":"c","Name":"c","ServiceID":"web","Status":"{status}","Output":"{output}"}}}}"#
        )
    };
    put(&running, "/v1/catalog/register", &register("critical", "1")).await;
    let mut passing = park(&running, "/v1/health/service/web?passing").await;
    let mut all = park(&running, "/v1/health/service/web").await;
    put(&running, "/v1/catalog/register", &register("critical", "2")).await;
    let index = all.answer(false).await.index();
    assert!(passing.is_quiet(QUIET).await);
    put(&running, "/v1/catalog/register", &register("passing", "2")).await;
    let answer = passing.answer(false).await;
    assert!(answer.text().contains("\"web\"") && answer.index() > index);
}

#[tokio::test]
async fn a_list_that_becomes_too_costly_to_filter_is_refused_immediately() {
    let running = start(settings()).await;
    let register = |output: &str| {
        format!(r#"{{"Node":"n1","Address":"127.0.0.1","Check":{{"CheckID":"c","Name":"c","Output":"{output}"}}}}"#)
    };
    put(&running, "/v1/catalog/register", &register("xz")).await;
    let path = "/v1/health/state/any?filter=Output+matches+%22(x%7B1,30%7D)%7B1,30%7Dz%22";
    let index = get(&running, path).await.index();
    let mut waiting = park(&running, path).await;
    put(&running, "/v1/catalog/register", &register(&"x".repeat(1 << 20))).await;
    assert_eq!(waiting.answer(false).await.status, "400 Bad Request");
    put(&running, "/v1/catalog/register", &register("xxz")).await;
    let answer = get(&running, &format!("{path}&index={index}&wait=60s")).await;
    assert!(answer.text().contains("xxz"), "what came while nobody followed the list is news: {answer:?}");
}

#[tokio::test]
async fn a_hidden_change_between_two_queries_wakes_neither() {
    let running = start(settings()).await;
    let path = "/v1/catalog/nodes?filter=Node+==+n1";
    let index = get(&running, path).await.index();
    let mut client = park(&running, path).await;
    let register = |address: &str| format!(r#"{{"Node":"n2","Address":"{address}"}}"#);
    put(&running, "/v1/catalog/register", &register("10.0.0.2")).await;
    assert!(client.is_quiet(QUIET).await);
    // This index is older than the hidden change, but the content is the same.
    assert!(index < get(&running, path).await.index());
    let mut late = Client::connect(running.address).await;
    late.send(&format!("GET {path}&index={index}"), &[], b"").await;
    assert!(late.is_quiet(QUIET).await);
}

#[tokio::test]
async fn an_old_index_is_answered_immediately_and_a_future_one_at_the_next_change() {
    let running = start(settings()).await;
    put(&running, "/v1/kv/a", "1").await;
    put(&running, "/v1/kv/a", "2").await;
    let index = get(&running, "/v1/kv/a").await.index();
    let answer = get(&running, &format!("/v1/kv/a?index={}", index - 1)).await;
    assert_eq!(answer.index(), index);
    let mut client = Client::connect(running.address).await;
    client.send(&format!("GET /v1/kv/a?index={}", index + 1_000_000), &[], b"").await;
    assert!(client.is_quiet(QUIET).await);
    put(&running, "/v1/kv/a", "3").await;
    assert!(client.answer(false).await.text().contains("\"Mw==\""));
}

#[tokio::test]
async fn deletes_wake_watchers_and_the_index_never_decreases() {
    let running = start(settings()).await;
    put(&running, "/v1/kv/a/b", "1").await;
    let before = get(&running, "/v1/kv/a?recurse").await.index();
    let mut client = park(&running, "/v1/kv/a?recurse").await;
    Client::connect(running.address).await.ask("DELETE /v1/kv/a/b", b"").await;
    let answer = client.answer(false).await;
    assert_eq!(answer.status, "404 Not Found");
    assert!(answer.index() > before);
    assert_eq!(get(&running, "/v1/kv/a?recurse").await.index(), answer.index());
}

#[tokio::test]
async fn a_wait_ends_on_time() {
    let running = start(settings()).await;
    let index = get(&running, "/v1/kv/a").await.index();
    for wait_ms in [200, 1_600] {
        // A busy machine can make an answer late, but never early.
        let mut late_ms = Vec::new();
        loop {
            let mut client = Client::connect(running.address).await;
            let started = Instant::now();
            client.send(&format!("GET /v1/kv/a?index={index}&wait={wait_ms}ms"), &[], b"").await;
            let answer = client.answer(false).await;
            let took_ms = started.elapsed().as_millis();
            assert_eq!((&*answer.status, answer.index()), ("404 Not Found", index));
            assert!(took_ms >= wait_ms, "{took_ms} ms for {wait_ms} ms");
            if took_ms <= wait_ms * 17 / 16 + 50 {
                break;
            }
            late_ms.push(took_ms);
            assert!(late_ms.len() < 3, "{late_ms:?} ms for {wait_ms} ms");
        }
    }
}

#[tokio::test]
async fn a_connection_continues_after_it_was_parked() {
    let running = start(settings()).await;
    let index = get(&running, "/v1/kv/a").await.index();
    let mut client = Client::connect(running.address).await;
    for round in 0..3 {
        client.send(&format!("GET /v1/kv/a?index={index}&wait=50ms"), &[], b"").await;
        assert_eq!(client.answer(false).await.status, "404 Not Found", "{round}");
        assert_eq!(client.ask("GET /v1/status/leader", b"").await.status, "200 OK");
    }
    // Requests sent after a parked one are answered after it, in order.
    let parked = format!("GET /v1/kv/a?index={index}&wait=50ms HTTP/1.1\r\nHost: x\r\n\r\n");
    let after = "GET /v1/status/leader HTTP/1.1\r\nHost: x\r\n\r\nGET /v1/status/peers HTTP/1.1\r\nHost: x\r\n\r\n";
    client.send_raw(format!("{parked}{after}").as_bytes()).await;
    assert_eq!(client.answer(false).await.status, "404 Not Found");
    assert_eq!(client.answer(false).await.text(), "\"127.0.0.1:8300\"");
    assert_eq!(client.answer(false).await.text(), "[\"127.0.0.1:8300\"]");
}

#[tokio::test]
async fn a_client_that_asks_to_close_can_wait_too() {
    let running = start(settings()).await;
    let index = get(&running, "/v1/kv/a").await.index();
    let mut client = Client::connect(running.address).await;
    client.send(&format!("GET /v1/kv/a?index={index}&wait=60s"), &[("Connection", "close")], b"").await;
    assert!(client.is_quiet(QUIET).await);
    put(&running, "/v1/kv/a", "1").await;
    assert_eq!(client.answer(false).await.status, "200 OK");
    assert_eq!(client.try_answer(false).await, None);
}

#[tokio::test]
async fn parked_queries_are_limited_and_end_with_their_client() {
    let running = start(Settings { parked_queries_max: 2, ..settings() }).await;
    put(&running, "/v1/kv/a", "1").await;
    let first = park(&running, "/v1/kv/a").await;
    let _second = park(&running, "/v1/kv/b").await;
    let index = get(&running, "/v1/kv/a").await.index();
    let refused = get(&running, &format!("/v1/kv/a?index={index}")).await;
    assert_eq!((&*refused.status, refused.header("Retry-After")), ("429 Too Many Requests", Some("1")));
    assert_eq!(refused.text(), "2 requests are already waiting for changes, which is the limit");
    let events = get(&running, "/v1/event/list?index=1").await;
    assert_eq!(events.status, "429 Too Many Requests");
    drop(first);
    let parked = async {
        loop {
            let mut client = Client::connect(running.address).await;
            client.send(&format!("GET /v1/kv/a?index={index}"), &[], b"").await;
            if client.is_quiet(QUIET).await {
                return;
            }
        }
    };
    tokio::time::timeout(support::TIMEOUT, parked).await.expect("the place of a client that left is free");
}

#[tokio::test]
async fn events_wake_those_who_list_them() {
    let running = start(settings()).await;
    let mut all = Client::connect(running.address).await;
    all.send("GET /v1/event/list?index=1&wait=60s", &[], b"").await;
    let mut named = Client::connect(running.address).await;
    named.send("GET /v1/event/list?name=deploy&index=1&wait=60s", &[], b"").await;
    assert!(all.is_quiet(QUIET).await && named.is_quiet(QUIET).await);
    put(&running, "/v1/event/fire/other", "").await;
    let index = all.answer(false).await.index();
    assert!(index > 1 && named.is_quiet(QUIET).await);
    put(&running, "/v1/event/fire/deploy", "x").await;
    assert!(named.answer(false).await.text().contains("\"deploy\""));
}

#[tokio::test]
async fn a_stopping_server_answers_those_who_wait() {
    let running = start(settings()).await;
    let mut of_key = park(&running, "/v1/kv/a").await;
    let mut of_events = Client::connect(running.address).await;
    of_events.send("GET /v1/event/list?index=1&wait=60s", &[], b"").await;
    assert!(of_events.is_quiet(QUIET).await);
    let mut idle = Client::connect(running.address).await;
    idle.ask("GET /v1/status/leader", b"").await;
    let open =
        tokio::time::timeout(Duration::from_secs(3), running.server.drain(0)).await.expect("it stops immediately");
    assert_eq!(open, 0);
    assert_eq!(of_key.answer(false).await.status, "404 Not Found");
    assert_eq!(of_events.answer(false).await.text(), "[]");
    for mut client in [of_key, of_events, idle] {
        assert_eq!(client.try_answer(false).await, None, "its connection is closed");
    }
}

#[tokio::test]
async fn a_stopping_server_answers_those_who_have_connected() {
    use std::io::{Read as _, Write as _};
    let running = start(settings()).await;
    get(&running, "/v1/status/leader").await;
    // These calls block, so the server has accepted none of them when it stops, and can't answer after that.
    let mut clients = [(); 50].map(|()| std::net::TcpStream::connect(running.address).unwrap());
    for client in &mut clients {
        client.write_all(b"GET /v1/status/leader HTTP/1.1\r\nHost: a\r\n\r\n").unwrap();
        client.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
    }
    assert_eq!(running.server.drain(0).await, 0);
    for mut client in clients {
        let mut answer = String::new();
        client.read_to_string(&mut answer).unwrap();
        assert!(answer.starts_with("HTTP/1.1 200") && answer.contains("Connection: close"), "{answer}");
    }
}

#[tokio::test]
async fn a_restore_answers_everyone_immediately() {
    let running = start(settings()).await;
    put(&running, "/v1/kv/a", "1").await;
    let archive = get(&running, "/v1/snapshot").await;
    assert_eq!(archive.header("Content-Type"), Some("application/x-gzip"));
    let mut unchanged = park(&running, "/v1/kv/a").await;
    let mut absent = park(&running, "/v1/kv/b").await;
    let mut of_events = Client::connect(running.address).await;
    of_events.send("GET /v1/event/list?index=1&wait=60s", &[], b"").await;
    assert!(of_events.is_quiet(QUIET).await);
    let answer = Client::connect(running.address).await.ask("PUT /v1/snapshot", &archive.body).await;
    assert_eq!((&*answer.status, answer.text()), ("200 OK", ""));
    let answer = unchanged.answer(false).await;
    assert!(answer.text().contains("\"MQ==\"") && answer.index() > archive.index());
    assert_eq!(absent.answer(false).await.status, "404 Not Found");
    assert_eq!(of_events.answer(false).await.text(), "[]");
}

/// The value of a metric without labels.
async fn metric(running: &Running, name: &str) -> f64 {
    let metrics = get(running, "/v1/agent/metrics?format=prometheus").await;
    let line = metrics.text().lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    line.unwrap_or_else(|| panic!("{name} in {}", metrics.text())).parse().unwrap()
}

#[tokio::test]
async fn many_waiters_for_the_same_answer_share_one_evaluation() {
    let running = start(settings()).await;
    put(&running, "/v1/kv/a", "1").await;
    let index = get(&running, "/v1/kv/a").await.index();
    let mut clients = Vec::new();
    for _ in 0..50 {
        let mut client = Client::connect(running.address).await;
        client.send(&format!("GET /v1/kv/a?index={index}"), &[], b"").await;
        clients.push(client);
    }
    let all_wait = async { while metric(&running, "consul_rpc_queries_blocking").await < 50.0 {} };
    tokio::time::timeout(support::TIMEOUT, all_wait).await.expect("all wait");
    put(&running, "/v1/kv/a", "2").await;
    for client in &mut clients {
        assert!(client.answer(false).await.text().contains("\"Mg==\""));
    }
    assert_eq!(metric(&running, "quorate_http_parked_evaluated").await, 1.0);
    assert_eq!(metric(&running, "quorate_http_parked_woken").await, 50.0);
}
