//! HTTP checks against servers with prescribed answers, byte for byte: what is sent, and what the answer means.

#![allow(clippy::disallowed_methods, reason = "tests have a runtime of their own")]

use crate::support;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use crate::support::{Memory, runnable};
use quorate_agent::Settings;
use quorate_agent::machine::RunResult;
use quorate_agent::run::Runner;
use quorate_base::Host;
use quorate_state::CheckStatus::{Critical, Passing};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

/// A server with a prescribed answer for each target, and `404` for all others.
struct Server {
    address: SocketAddr,
    /// The heads of the requests.
    asked: Arc<Mutex<Vec<String>>>,
}

impl Server {
    /// `{at}` in an answer stands for the server's address; after `{hold}` the connection stays open.
    async fn start(answers: &'static [(&'static str, &'static str)]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let asked: Arc<Mutex<Vec<String>>> = Arc::default();
        let server = Self { address, asked: asked.clone() };
        tokio::spawn(async move {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                let asked = asked.clone();
                tokio::spawn(async move {
                    let mut head = Vec::new();
                    while !head.ends_with(b"\r\n\r\n") {
                        head.push(stream.read_u8().await.unwrap());
                    }
                    let head = String::from_utf8(head).unwrap();
                    let target = head.split(' ').nth(1).unwrap().to_owned();
                    asked.lock().unwrap().push(head);
                    let answer = answers.iter().find(|(known, _)| *known == target);
                    let answer =
                        answer.map_or("HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n", |(_, answer)| answer);
                    let answer = answer.replace("{at}", &address.to_string());
                    let _ = stream.write_all(answer.trim_end_matches("{hold}").as_bytes()).await;
                    if answer.ends_with("{hold}") {
                        std::future::pending::<()>().await;
                    }
                });
            }
        });
        server
    }

    fn last_asked(&self) -> String {
        self.asked.lock().unwrap().last().unwrap().clone()
    }
}

async fn run(mut definition: Value) -> RunResult {
    definition["Name"] = "c".into();
    definition["Interval"] = "1s".into();
    let runner = Runner::new(Arc::new(Settings::default()), Host::real(), Arc::new(Memory::default()));
    runner.run(&runnable(&definition.to_string())).await
}

const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";

#[tokio::test]
async fn targets_are_those_that_go_requests() {
    let server = Server::start(&[
        ("/s/200", OK),
        ("/?x=1", OK),
        ("/s/200?a%20b", OK),
        ("/%7C%22%3C%3E", OK),
        ("/r/rel", "HTTP/1.1 302 Found\r\nLocation: ../s/200\r\n\r\n"),
        ("/r/dots", "HTTP/1.1 302 Found\r\nLocation: x/../../s/200\r\n\r\n"),
        ("/r/query", "HTTP/1.1 302 Found\r\nLocation: ?z=1\r\n\r\n"),
        ("/r/query?z=1", OK),
        ("/r/net", "HTTP/1.1 302 Found\r\nLocation: //{at}/s/200\r\n\r\n"),
        ("/r/space", "HTTP/1.1 302 Found\r\nLocation: /s/200?a b\r\n\r\n"),
        // The body of a redirect is not waited for.
        ("/r/slow", "HTTP/1.1 307 Temporary Redirect\r\nContent-Length: 9\r\nLocation: /s/200\r\n\r\n{hold}"),
    ])
    .await;
    for path in
        ["?x=1", "/s/200#f", "/s/200?a b", "/|\"<>", "/r/rel", "/r/dots", "/r/query", "/r/net", "/r/space", "/r/slow"]
    {
        let url = format!("http://{}{path}", server.address);
        let result = run(json!({"HTTP": url, "Timeout": "10s"})).await;
        let shown = url.split(['?', '#']).next().unwrap();
        assert_eq!((result.status, result.output), (Passing, format!("HTTP GET {shown}: 200 OK Output: ok")));
    }
}

#[tokio::test]
async fn the_status_of_an_answer_decides() {
    let many: String = (0..150).map(|number| format!("X-{number}: y\r\n")).collect();
    let many: &'static str = format!("HTTP/1.1 200 OK\r\n{many}Content-Length: 2\r\n\r\nok").leak();
    let server = Server::start(Box::leak(Box::new([
        ("/slow", "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nstart{hold}"),
        ("/events", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nstart\r\n{hold}"),
        ("/cut", "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nstart"),
        ("/not-packed", "HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: 5\r\n\r\nstart"),
        ("/many", many),
        ("/none", "{hold}"),
        ("/gone", ""),
        ("/odd", "nonsense\r\n\r\n"),
    ])))
    .await;
    let deadline = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)";
    let malformed = "net/http: HTTP/1.x transport connection broken: malformed HTTP response";
    for (path, outcome) in [
        ("slow", Ok("start")),
        ("events", Ok("start")),
        ("cut", Ok("start")),
        ("not-packed", Ok("")),
        ("many", Ok("ok")),
        ("none", Err(deadline)),
        ("gone", Err("EOF")),
        ("odd", Err(malformed)),
    ] {
        let url = format!("http://{}/{path}", server.address);
        let result = run(json!({"HTTP": url, "Timeout": "300ms"})).await;
        let expected = match outcome {
            Ok(body) => (Passing, format!("HTTP GET {url}: 200 OK Output: {body}")),
            Err(problem) => (Critical, format!("Get {url:?}: {problem}")),
        };
        assert_eq!((result.status, result.output), expected);
    }
}

#[tokio::test]
async fn headers_that_go_reads_are_read() {
    let server = Server::start(&[
        ("/folded", "HTTP/1.1 200 OK\r\nX-Policy: one;\r\n\ttwo\r\nContent-Length: 2\r\n\r\nok"),
        ("/space", "HTTP/1.1 200 OK\r\nServer : old\r\nContent-Length: 2\r\n\r\nok"),
        ("/odd-name", "HTTP/1.1 200 OK\r\nX Powered(By): old\r\nContent-Length: 2\r\n\r\nok"),
        ("/folded-location", "HTTP/1.1 302 Found\r\nLocation:\r\n /folded\r\n\r\n"),
    ])
    .await;
    for path in ["folded", "space", "odd-name", "folded-location"] {
        let url = format!("http://{}/{path}", server.address);
        let result = run(json!({"HTTP": url})).await;
        assert_eq!((result.status, result.output), (Passing, format!("HTTP GET {url}: 200 OK Output: ok")));
    }
}

#[tokio::test]
async fn heads_that_go_reads_are_read() {
    let with_headers = |headers: String| &*format!("HTTP/1.1 200 OK\r\n{headers}\r\nok").leak();
    let answers = [
        ("HTTP/1.1 200 OK\nContent-Length: 2\n\nok", "200 OK"),
        ("HTTP/1.1   200  OK\r\n\r\nok", "200  OK"),
        ("HTTP/1.1 200\r\n\r\nok", "200"),
        ("HTTP/1.1 200 Хорошо\r\n\r\nok", "200 Хорошо"),
        ("HTTP/1.1 200 O\0K\r\r\n\r\nok", "200 O K"),
        ("HTTP/2.0 200 OK\r\n\r\nok", "200 OK"),
        ("HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nok", "200 OK"),
        ("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1  103\r\nLink: </a>\r\n\r\nHTTP/1.1 200 OK\r\n\r\nok", "200 OK"),
        ("HTTP/1.1 200 OK\r\nContent-Length: 2\r\ncontent-length:2 \r\n\r\nok and more", "200 OK"),
        (with_headers("Set-Cookie: a=b\r\n".repeat(5000)), "200 OK"),
        (with_headers(format!("X: {}\r\n", "y".repeat(1 << 20))), "200 OK"),
    ];
    for (number, (answer, status)) in answers.into_iter().enumerate() {
        let server = Server::start(Box::leak(Box::new([("/", answer)]))).await;
        let url = format!("http://{}/", server.address);
        let result = run(json!({"HTTP": url})).await;
        assert_eq!(
            (result.status, result.output),
            (Passing, format!("HTTP GET {url}: {status} Output: ok")),
            "{number}"
        );
    }
}

/// Servers made of `nc` and `printf` do that.
#[tokio::test]
async fn an_answer_may_arrive_before_the_request_is_sent() {
    let answer = quorate_agent::run::read_http_answer(OK.into()).await;
    assert_eq!(answer.unwrap(), (200, "ok".to_owned()));
}

#[tokio::test]
async fn an_empty_body_has_a_length_where_servers_ask_for_one() {
    let server = Server::start(&[("/", OK)]).await;
    for (method, body, length) in [
        ("POST", "", Some("0")),
        ("PUT", "", Some("0")),
        ("PATCH", "", Some("0")),
        ("POST", "abc", Some("3")),
        ("GET", "", None),
        ("HEAD", "", None),
        ("DELETE", "", None),
    ] {
        run(json!({"HTTP": format!("http://{}/", server.address), "Method": method, "Body": body})).await;
        let asked = server.last_asked();
        let sent = asked.lines().find_map(|line| line.strip_prefix("content-length: "));
        assert_eq!((asked.split(' ').next(), sent), (Some(method), length), "{asked}");
    }
}

#[tokio::test]
async fn an_endless_body_is_not_read_forever() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
        while stream.write_all(&[b'x'; 1 << 16]).await.is_ok() {}
    });
    // The time-out is longer than the test may take, so the size must end it.
    let definition = json!({"HTTP": url, "Timeout": "1h", "OutputMaxSize": 3});
    let result = tokio::time::timeout(support::TIMEOUT, run(definition)).await.expect("it ends by itself");
    assert_eq!((result.status, result.output), (Passing, format!("HTTP GET {url}: 200 OK Output: xxx")));
}

#[tokio::test]
async fn secrets_are_sent_only_to_the_host_in_the_definition() {
    let other = Server::start(&[("/", OK)]).await;
    // `localhost` is this machine too, but under a different name.
    let elsewhere: &'static str =
        format!("HTTP/1.1 302 Found\r\nLocation: http://localhost:{}/\r\n\r\n", other.address.port()).leak();
    let server = Server::start(Box::leak(Box::new([("/", elsewhere)]))).await;
    let url = format!("http://u:p%40@{}#SECRET", server.address);
    let header = json!({"Cookie": ["c=SECRET"], "Www-Authenticate": ["SECRET"], "X": ["kept"]});
    let result = run(json!({"HTTP": url, "Header": header})).await;
    let shown = format!("http://{}", server.address);
    assert_eq!((result.status, result.output), (Passing, format!("HTTP GET {shown}: 200 OK Output: ok")));
    // "u:p@" in base64.
    assert!(server.last_asked().contains("authorization: Basic dTpwQA==\r\n"), "{}", server.last_asked());
    assert_eq!(
        other.last_asked(),
        format!(
            "GET / HTTP/1.1\r\nx: kept\r\nhost: localhost:{}\r\nuser-agent: Consul Health Check\r\n\
             accept: text/plain, text/*, */*\r\nconnection: close\r\naccept-encoding: gzip\r\n\
             referer: http://{}\r\n\r\n",
            other.address.port(),
            server.address
        )
    );
}

#[tokio::test]
async fn errors_show_no_credentials() {
    let closed = support::closed_port().await;
    for (definition, output) in [
        (
            json!({"HTTP": format!("http://u:secret@{closed}/?key=secret")}),
            format!("Get \"http://{closed}/\": dial tcp {closed}: connect: connection refused"),
        ),
        (json!({"HTTP": "http://u:sec/ret@127.0.0.1/"}), "the URL is not valid: invalid port after host".to_owned()),
        (
            json!({"HTTP": "http://127.0.0.1:99999/"}),
            "Get \"http://127.0.0.1:99999/\": dial tcp: address 99999: invalid port".to_owned(),
        ),
        (json!({"HTTP": "http://"}), "Get \"http:\": http: no Host in request URL".to_owned()),
        (json!({"HTTP": "http://x", "Method": "BA D"}), "net/http: invalid method \"BA D\"".to_owned()),
        (
            json!({"HTTP": "http://x", "Header": {"a b": ["c"]}}),
            "Get \"http://x\": net/http: invalid header field name \"a b\"".to_owned(),
        ),
        (
            json!({"HTTP": "http://x", "Header": {"a": ["b\nc"]}}),
            "Get \"http://x\": net/http: invalid header field value for \"a\"".to_owned(),
        ),
    ] {
        let result = run(definition).await;
        assert_eq!((result.status, result.output), (Critical, output));
    }
}
