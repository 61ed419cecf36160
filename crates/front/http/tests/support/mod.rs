//! A real server, alone in its cluster, with its HTTP interface, and a client that shows every byte. Its ports for other nodes
//! are on a network in memory, so that they are the same in all tests.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use quorate_base::metrics::Registry;
use quorate_base::{Account, Host};
use quorate_fakes::MemoryNetwork;
use quorate_http::{Server, Settings, Terms};
use quorate_node::{Cluster, ClusterConfig, Config, ConsensusConfig, Handle, Joining, start_cluster};
use quorate_peer::{Limits, Tls, TlsSettings};
use quorate_protocol::codec::FORMAT_NEWEST;
use quorate_protocol::{Caller, Consistency, NodeId, PoolTags};
use quorate_state::{Check, CheckStatus, Node, Registration, Service};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

/// Nothing that a test waits for takes this long.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

/// The id of the node under test.
pub(crate) const NODE_ID: &str = "11111111-2222-3333-4444-555555555555";

/// A node with its server.
pub(crate) struct Running {
    pub(crate) address: SocketAddr,
    pub(crate) node: Handle,
    pub(crate) server: Server,
    metrics: Registry,
    directory: PathBuf,
    _cluster: Cluster,
}

impl Running {
    /// The index of the node's state.
    pub(crate) fn index(&self) -> u64 {
        self.node.reads().view_now(&Caller::anonymous(), Consistency::STALE).unwrap().index()
    }

    /// How many queries wait for a change.
    pub(crate) fn waiting(&self) -> usize {
        self.node.refresh_metrics();
        self.metrics.gauge("consul.rpc.queries_blocking").value() as usize
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}

fn own_registration() -> Registration {
    let node = Node {
        id: NODE_ID.into(),
        name: "n1".into(),
        address: "127.0.0.1".into(),
        tagged_addresses: [("lan".into(), "127.0.0.1".into())].into(),
        meta: [("consul-network-segment".into(), String::new())].into(),
        ..Node::default()
    };
    let service =
        Service { node: "n1".into(), id: "consul".into(), name: "consul".into(), port: 8300, ..Service::default() };
    let check = Check {
        node: "n1".into(),
        id: "serfHealth".into(),
        name: "Serf Health Status".into(),
        status: CheckStatus::Passing,
        output: "Agent alive and reachable".into(),
        ..Check::default()
    };
    Registration { node, skip_node_update: false, service: Some(service), checks: vec![check] }
}

fn new_directory() -> PathBuf {
    static NUMBER: AtomicU32 = AtomicU32::new(0);
    let number = NUMBER.fetch_add(1, Ordering::Relaxed);
    let directory = std::env::temp_dir().join(format!("quorate-http-{}-{number}", std::process::id()));
    std::fs::create_dir_all(&directory).unwrap();
    directory
}

/// The settings of the tests.
pub(crate) fn settings() -> Settings {
    Settings { node_name: "n1".into(), node_id: NODE_ID.into(), quorate_version: "0.1.0".into(), ..Settings::default() }
}

/// Starts a node and its server, and waits until it leads and has registered itself.
pub(crate) async fn start(settings: Settings) -> Running {
    start_on(settings, Terms::default()).await
}

/// Starts a node and its server with these terms, and waits until it is ready.
pub(crate) async fn start_on(settings: Settings, terms: Terms) -> Running {
    start_bounded(settings, terms, 512 << 20).await
}

/// Starts a node and its server with a limit on the memory that clients can make it hold.
pub(crate) async fn start_bounded(settings: Settings, terms: Terms, account_bytes_max: usize) -> Running {
    start_on_host(settings, terms, account_bytes_max, Host::real()).await
}

/// A cluster of which it is the only server.
fn cluster_of_one(host: &Host) -> ClusterConfig {
    ClusterConfig {
        wan: None,
        bind: "127.0.0.1:8300".parse().unwrap(),
        expected: 1,
        cluster: None,
        is_read_replica: false,
        keep_cluster: Arc::new(|_| Ok(())),
        gossip: quorate_gossip::Settings::new("n1", "127.0.0.1:8301".parse().unwrap()),
        tls: Arc::new(Tls::new(host, TlsSettings::default()).unwrap()),
        limits: Limits::default(),
        is_allowed: Arc::new(|_| true),
        join: Vec::new(),
        retry_join: Joining { addresses: Vec::new(), discovery: Vec::new(), interval: TIMEOUT, retries_max: 0 },
        version: "0.1.0".into(),
        revision: String::new(),
        consul_version: "1.13.9".into(),
        tags: PoolTags::new(),
        coordinates: quorate_node::CoordinateConfig::default(),
    }
}

/// Starts a node and its server on the given host, and waits until it is ready.
pub(crate) async fn start_on_host(settings: Settings, terms: Terms, account_bytes_max: usize, host: Host) -> Running {
    let network = MemoryNetwork::new(1).switch_on([127, 0, 0, 1].into(), Arc::new(AtomicBool::new(true)));
    let host = Host { network, ..host };
    let directory = new_directory();
    let metrics = Registry::new(0);
    let id: NodeId = NODE_ID.parse().unwrap();
    let config = Config {
        consensus: Some(ConsensusConfig::new(id, &directory)),
        registration: own_registration(),
        watches_max: 65_536,
        account: Account::new(account_bytes_max, &metrics),
        parked_max: settings.parked_queries_max,
        cached_answer_bytes_max: 16 << 20,
        // Otherwise the member would get a tag for the format, a moment after the start.
        ..Config::new(id, "n1", metrics.clone())
    };
    let (node, cluster) = start_cluster(config, cluster_of_one(&host), Vec::new(), &host).await.unwrap();
    let server = Server::new(node.clone(), settings, terms, metrics.clone());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn({
        let server = server.clone();
        async move { server.serve(listener).await }
    });
    // All that a new leader writes by itself, so that only the test changes the state from here on.
    let is_ready = |view: quorate_node::View| {
        view.check("n1", "serfHealth").is_some() && view.format() == FORMAT_NEWEST && view.autopilot().is_some()
    };
    let registered = async {
        while !node.reads().view_now(&Caller::anonymous(), Consistency::STALE).is_some_and(is_ready) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, registered).await.expect("the node leads and registers itself");
    Running { address, node, server, metrics, directory, _cluster: cluster }
}

/// An answer as it arrived.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Answer {
    pub(crate) status: String,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: Vec<u8>,
}

impl Answer {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(other, _)| other == name).map(|(_, value)| &**value)
    }

    pub(crate) fn index(&self) -> u64 {
        self.header("X-Consul-Index").and_then(|text| text.parse().ok()).unwrap_or_else(|| panic!("an index: {self:?}"))
    }

    pub(crate) fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }
}

/// A connection that writes exactly what it is given.
pub(crate) struct Client {
    stream: TcpStream,
    read: Vec<u8>,
}

impl Client {
    pub(crate) async fn connect(address: SocketAddr) -> Self {
        Self { stream: TcpStream::connect(address).await.unwrap(), read: Vec::new() }
    }

    pub(crate) async fn send_raw(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).await.unwrap();
    }

    /// Sends a request without waiting for the answer.
    pub(crate) async fn send(&mut self, line: &str, headers: &[(&str, &str)], body: &[u8]) {
        let mut head = format!("{line} HTTP/1.1\r\nHost: test\r\n");
        for (name, value) in headers {
            head += &format!("{name}: {value}\r\n");
        }
        if !body.is_empty() || line.starts_with("PUT") || line.starts_with("POST") {
            head += &format!("Content-Length: {}\r\n", body.len());
        }
        self.send_raw(&[format!("{head}\r\n").as_bytes(), body].concat()).await;
    }

    /// Sends a request and waits for its answer.
    pub(crate) async fn ask(&mut self, line: &str, body: &[u8]) -> Answer {
        self.send(line, &[], body).await;
        self.answer(line.starts_with("HEAD")).await
    }

    /// Reads the server's invitation to send the body.
    pub(crate) async fn skip_continue(&mut self) {
        const CONTINUE: &[u8] = b"HTTP/1.1 100 Continue\r\n\r\n";
        assert_eq!(self.take(CONTINUE.len()).await.as_deref(), Some(CONTINUE));
    }

    /// Everything until the server closes the connection.
    pub(crate) async fn everything(&mut self) -> String {
        self.stream.read_to_end(&mut self.read).await.unwrap();
        String::from_utf8(std::mem::take(&mut self.read)).unwrap()
    }

    /// Closes the sending side.
    pub(crate) async fn say_no_more(&mut self) {
        self.stream.shutdown().await.unwrap();
    }

    /// The next answer, or `None` if the server has closed the connection.
    pub(crate) async fn try_answer(&mut self, is_head: bool) -> Option<Answer> {
        tokio::time::timeout(TIMEOUT, self.read_answer(is_head)).await.expect("an answer in time")
    }

    /// The next answer.
    pub(crate) async fn answer(&mut self, is_head: bool) -> Answer {
        self.try_answer(is_head).await.expect("the connection stays open")
    }

    /// Whether nothing arrives in this time.
    pub(crate) async fn is_quiet(&mut self, time: Duration) -> bool {
        self.read.is_empty() && tokio::time::timeout(time, self.stream.readable()).await.is_err()
    }

    async fn read_more(&mut self) -> bool {
        let mut buffer = [0; 16 << 10];
        let count = self.stream.read(&mut buffer).await.unwrap_or(0);
        self.read.extend_from_slice(&buffer[..count]);
        count > 0
    }

    async fn read_answer(&mut self, is_head: bool) -> Option<Answer> {
        let head_length = loop {
            if let Some(place) = self.read.windows(4).position(|window| window == b"\r\n\r\n") {
                break place + 4;
            }
            if !self.read_more().await {
                return None;
            }
        };
        let head: Vec<u8> = self.read.drain(..head_length).collect();
        let head = String::from_utf8(head).unwrap();
        let mut lines = head.trim_end().split("\r\n");
        let status = lines.next().unwrap().strip_prefix("HTTP/1.1 ").unwrap().to_owned();
        let headers = lines.map(|line| line.split_once(": ").unwrap()).map(|(n, v)| (n.to_owned(), v.to_owned()));
        let mut answer = Answer { status, headers: headers.collect(), body: Vec::new() };
        if answer.header("Transfer-Encoding") == Some("chunked") {
            answer.body = self.read_chunks().await?;
        } else if !is_head {
            let length = answer.header("Content-Length").map_or(0, |text| text.parse().unwrap());
            answer.body = self.take(length).await?;
        }
        Some(answer)
    }

    async fn take(&mut self, length: usize) -> Option<Vec<u8>> {
        while self.read.len() < length {
            if !self.read_more().await {
                return None;
            }
        }
        Some(self.read.drain(..length).collect())
    }

    async fn read_chunks(&mut self) -> Option<Vec<u8>> {
        let mut body = Vec::new();
        loop {
            let line_length = loop {
                if let Some(place) = self.read.windows(2).position(|window| window == b"\r\n") {
                    break place + 2;
                }
                if !self.read_more().await {
                    return None;
                }
            };
            let line = self.take(line_length).await?;
            let length = usize::from_str_radix(std::str::from_utf8(&line).unwrap().trim(), 16).unwrap();
            let mut chunk = self.take(length + 2).await?;
            if length == 0 {
                return Some(body);
            }
            chunk.truncate(length);
            body.extend_from_slice(&chunk);
        }
    }
}
