//! HTTP/2, which needs TLS: how its connections differ from those of HTTP/1.1.

use crate::support;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::support::{Running, TIMEOUT, settings, start_bounded};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty, Full};
use hyper::body::Incoming;
use hyper::client::conn::http2::{self, SendRequest};
use hyper::{Method, Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use quorate_http::tls::{Tls, TlsFiles, TlsVersion};
use quorate_http::{Listener, Settings, Terms};
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// A server that also speaks TLS, and a client's configuration for it.
struct Secured {
    running: Running,
    address: SocketAddr,
    connector: TlsConnector,
}

async fn secured(settings: Settings) -> Secured {
    secured_bounded(settings, 512 << 20).await
}

async fn secured_bounded(settings: Settings, account_bytes_max: usize) -> Secured {
    let running = start_bounded(settings, Terms::default(), account_bytes_max).await;
    let (certificate, files) = certificate();
    let tls = Arc::new(Tls::new(&files).unwrap());
    for file in [&files.certificate_file, &files.key_file] {
        std::fs::remove_file(file).unwrap();
    }
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let server = running.server.clone();
    tokio::spawn(async move { server.serve(Listener::Tls(listener, tls)).await });
    Secured { running, address, connector: connector(certificate) }
}

fn certificate() -> (CertificateDer<'static>, TlsFiles) {
    static NUMBER: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
    let number = NUMBER.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
    let path = |kind: &str| std::env::temp_dir().join(format!("quorate-h2-{}-{number}.{kind}", std::process::id()));
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let files = TlsFiles {
        certificate_file: path("pem"),
        key_file: path("key"),
        authority_file: None,
        authority_directory: None,
        issuer_file: None,
        verify_clients: false,
        version_min: TlsVersion::V1_2,
        cipher_suites: Vec::new(),
    };
    std::fs::write(&files.certificate_file, made.cert.pem()).unwrap();
    std::fs::write(&files.key_file, made.signing_key.serialize_pem()).unwrap();
    (made.cert.der().clone(), files)
}

fn connector(certificate: CertificateDer<'static>) -> TlsConnector {
    let mut roots = RootCertStore::empty();
    roots.add(certificate).unwrap();
    let provider = quorate_tls::Setup::default().provider();
    let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let mut config = config.with_root_certificates(roots).with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    TlsConnector::from(Arc::new(config))
}

impl Secured {
    async fn stream(&self) -> TlsStream<TcpStream> {
        let stream = TcpStream::connect(self.address).await.unwrap();
        let stream = self.connector.connect("localhost".try_into().unwrap(), stream).await.unwrap();
        assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"h2"[..]));
        stream
    }

    async fn client(&self) -> SendRequest<Empty<Bytes>> {
        let io = TokioIo::new(self.stream().await);
        let (client, connection) = http2::handshake(TokioExecutor::new(), io).await.unwrap();
        tokio::spawn(connection);
        client
    }
}

fn request(method: Method, target: &str) -> Request<Empty<Bytes>> {
    let uri = format!("https://localhost{target}");
    Request::builder().method(method).uri(uri).body(Empty::new()).unwrap()
}

async fn text(answer: Response<Incoming>) -> String {
    let body = answer.into_body().collect().await.expect("the body is whole").to_bytes();
    String::from_utf8(body.to_vec()).unwrap()
}

#[tokio::test]
async fn the_answer_to_head_has_a_length_and_no_body() {
    let secured = secured(settings()).await;
    let mut client = secured.client().await;
    let answer = client.send_request(request(Method::HEAD, "/v1/status/leader")).await.unwrap();
    assert_eq!(answer.status(), 405);
    assert_eq!(answer.headers()["content-length"], "23");
    assert_eq!(text(answer).await, "");
    // The connection goes on.
    let answer = client.send_request(request(Method::POST, "/v1/status/leader")).await.unwrap();
    assert_eq!(text(answer).await, "method POST not allowed");
}

/// Reads server-sent events, up to the end of one with this name.
async fn events_until(body: &mut Incoming, name: &str) -> String {
    let mut events = String::new();
    while !(events.contains(&format!("event: {name}\n")) && events.ends_with("\n\n")) {
        let frame = tokio::time::timeout(TIMEOUT, body.frame()).await.unwrap().unwrap().unwrap();
        events.push_str(std::str::from_utf8(frame.data_ref().unwrap()).unwrap());
    }
    events
}

#[tokio::test]
async fn streams_of_changes_share_a_connection_with_writes() {
    let secured = secured(settings()).await;
    let mut client = secured.client().await;
    let mut streams = Vec::new();
    for key in ["a", "b"] {
        let answer = client.send_request(request(Method::GET, &format!("/v1/changes?prefix={key}"))).await.unwrap();
        assert_eq!(answer.headers()["content-type"], "text/event-stream");
        let mut body = answer.into_body();
        events_until(&mut body, "snapshot").await;
        streams.push((key, body));
    }
    // The second stream goes on after the first is dropped.
    for (key, mut body) in streams {
        let answer = client.send_request(request(Method::PUT, &format!("/v1/kv/{key}"))).await.unwrap();
        assert_eq!(answer.status(), 200);
        let events = events_until(&mut body, "change").await;
        assert!(events.contains(&format!(r#""Key":"{key}""#)), "{events}");
    }
}

#[tokio::test]
async fn a_client_without_tls_gets_an_explanation() {
    let secured = secured(settings()).await;
    let mut client = support::Client::connect(secured.address).await;
    client.send_raw(b"GET /v1/status/leader HTTP/1.1\r\nHost: x\r\n\r\n").await;
    let refusal = tokio::time::timeout(TIMEOUT, client.everything()).await.expect("an end");
    assert!(
        refusal.starts_with("HTTP/1.0 400 Bad Request\r\n") && refusal.ends_with("to an HTTPS server.\n"),
        "{refusal}"
    );
}

#[tokio::test]
async fn a_silent_client_is_disconnected_like_any_other() {
    let quick =
        Settings { idle_timeout: Duration::from_millis(100), head_timeout: Duration::from_millis(20), ..settings() };
    let secured = secured(quick).await;
    let mut silent = secured.stream().await;
    let mut said = Vec::new();
    let ended = tokio::time::timeout(TIMEOUT, silent.read_to_end(&mut said)).await;
    ended.expect("the connection ends").ok();
}

#[tokio::test]
async fn one_client_can_not_take_all_places_for_queries() {
    // One client may have a quarter of these.
    let secured = secured(Settings { parked_queries_max: 8, ..settings() }).await;
    let index = secured.running.index();
    let mut parked = Vec::new();
    for _ in 0..2 {
        let mut client = secured.client().await;
        let wait = request(Method::GET, &format!("/v1/kv/none?index={}&wait=60s", index + 1_000_000));
        parked.push(tokio::spawn(async move { client.send_request(wait).await }));
    }
    let mut client = secured.client().await;
    let refused = async {
        loop {
            let answer = client.send_request(request(Method::GET, "/v1/status/leader")).await.unwrap();
            if answer.status() == 429 {
                return answer;
            }
            tokio::task::yield_now().await;
        }
    };
    let refused = tokio::time::timeout(TIMEOUT, refused).await.expect("the third is refused");
    assert_eq!(refused.headers()["retry-after"], "1");
    assert!(parked.iter().all(|parked| !parked.is_finished()));
    // Clients that leave make room.
    parked.into_iter().for_each(|parked| parked.abort());
    let served = async {
        while client.send_request(request(Method::GET, "/v1/status/leader")).await.unwrap().status() != 200 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(TIMEOUT, served).await.expect("there is room again");
}

#[tokio::test]
async fn a_body_that_is_too_large_gets_its_refusal() {
    let secured = secured(settings()).await;
    let io = TokioIo::new(secured.stream().await);
    let (mut client, connection) = http2::handshake(TokioExecutor::new(), io).await.unwrap();
    tokio::spawn(connection);
    for _ in 0..2 {
        // Many times what may arrive before it is read.
        let put = request(Method::PUT, "/v1/kv/a").map(|_| Full::new(Bytes::from(vec![b'x'; 8 << 20])));
        let answer = client.send_request(put).await.unwrap();
        assert_eq!(answer.status(), 413);
        assert!(text(answer).await.starts_with("Request body(8388608 bytes) too large"));
    }
}

/// Streams of a client that reads none of its answers.
async fn unread(secured: &Secured, target: &str, streams: usize) -> (Vec<Response<Incoming>>, JoinHandle<()>) {
    let io = TokioIo::new(secured.stream().await);
    let handshake = http2::Builder::new(TokioExecutor::new()).initial_stream_window_size(1).handshake(io);
    let (mut client, connection) = handshake.await.unwrap();
    // It ends with an error when the server cuts it.
    let connection = tokio::spawn(async { drop(connection.await) });
    let mut answers = Vec::new();
    for _ in 0..streams {
        answers.push(client.send_request(request(Method::GET, target)).await.unwrap());
    }
    (answers, connection)
}

async fn put(secured: &Secured, key: &str, bytes: usize) {
    let mut client = support::Client::connect(secured.running.address).await;
    assert_eq!(client.ask(&format!("PUT /v1/kv/{key}"), &vec![b'x'; bytes]).await.status, "200 OK");
}

#[tokio::test]
async fn all_unread_answers_share_one_limit() {
    let secured = secured_bounded(settings(), 500_000).await;
    put(&secured, "large", 300_000).await;
    let (answers, _connection) = unread(&secured, "/v1/kv/?recurse", 4).await;
    let statuses: Vec<u16> = answers.iter().map(|answer| answer.status().as_u16()).collect();
    // 400,000 bytes in base64, of which one client may have a quarter; the first answer starts below the limit.
    assert_eq!(statuses, [200, 429, 429, 429]);
    // A write is answered, since it has taken place.
    let mut writer = support::Client::connect(secured.running.address).await;
    let both = r#"[{"KV":{"Verb":"get","Key":"large"}},{"KV":{"Verb":"set","Key":"small","Value":"MQ=="}}]"#;
    assert_eq!(writer.ask("PUT /v1/txn", both.as_bytes()).await.status, "200 OK");
    // Small answers still get through, and there is room again once the large ones are gone.
    let mut client = secured.client().await;
    assert_eq!(client.send_request(request(Method::GET, "/v1/status/leader")).await.unwrap().status(), 200);
    drop(answers);
    let served = async {
        while client.send_request(request(Method::GET, "/v1/kv/?recurse")).await.unwrap().status() != 200 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(TIMEOUT, served).await.expect("there is room again");
}

#[tokio::test]
async fn a_client_that_does_not_read_is_disconnected() {
    let quick =
        Settings { stall_timeout: Duration::from_millis(100), head_timeout: Duration::from_millis(20), ..settings() };
    let secured = secured(quick).await;
    put(&secured, "large", 300_000).await;
    // The window of one byte never grows, since nothing is read.
    let (mut answers, connection) = unread(&secured, "/v1/kv/large?raw", 1).await;
    tokio::time::timeout(TIMEOUT, connection).await.expect("the connection is cut").unwrap();
    assert!(answers.remove(0).into_body().collect().await.is_err());
}

/// Each has its own answer computed if it is consistent and has a pattern. Otherwise they share one, which is large.
#[tokio::test]
async fn one_write_answers_thousands_of_watchers() {
    const CONNECTIONS: usize = 25;
    const STREAMS: usize = 100;
    let secured = secured_bounded(settings(), 64 << 20).await;
    let mut writer = support::Client::connect(secured.running.address).await;
    let notes = "x".repeat(20_000);
    let queries = ["catalog/node/n?consistent&filter=Service+matches+%22a%22", "health/checks/b?stale"];
    for (name, query) in ["a", "b"].into_iter().zip(queries) {
        let target = format!("/v1/{query}&index={}", secured.running.index());
        let mut watchers = Vec::new();
        for _ in 0..CONNECTIONS {
            // Nothing is read before all have their answer.
            let io = TokioIo::new(secured.stream().await);
            let handshake = http2::Builder::new(TokioExecutor::new()).initial_stream_window_size(1).handshake(io);
            let (mut client, connection) = handshake.await.unwrap();
            tokio::spawn(connection);
            watchers.extend((0..STREAMS).map(|_| client.send_request(request(Method::GET, &target))));
            let parked = async {
                while secured.running.waiting() < watchers.len() {
                    tokio::task::yield_now().await;
                }
            };
            tokio::time::timeout(TIMEOUT, parked).await.expect("they wait");
        }
        let check = format!(r#"{{"Name":"{name}","ServiceID":"{name}","Notes":"{notes}"}}"#);
        let body = format!(r#"{{"Node":"n","Address":"10.0.0.1","Service":{{"Service":"{name}"}},"Check":{check}}}"#);
        assert_eq!(writer.ask("PUT /v1/catalog/register", body.as_bytes()).await.status, "200 OK");
        let answers = futures_util::future::try_join_all(watchers).await.unwrap();
        assert_eq!(answers.iter().filter(|answer| answer.status() != 200).count(), 0, "{query}");
    }
}
