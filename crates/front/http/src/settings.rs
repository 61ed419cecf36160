//! What the server needs to know at the start: names, versions, limits, and the terms for requests. The binary parses
//! flags and files.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::duration::GoDuration;

use crate::networks::Network;
use crate::origins::Origin;
use crate::ui_files::UiFiles;

/// What requests may ask for, and how long they may wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The most concurrent connections of one client, by address; an IPv6 client is a /64. Further ones are answered
    /// 429 and closed. Those of blocking queries and streams don't count.
    pub connections_per_client_max: usize,
    /// How long a TLS handshake may take.
    pub handshake_timeout: Duration,
    /// The largest value of a key in bytes. Each is one log entry, and heartbeats wait for large ones: beyond a few
    /// MiB, leadership is lost under load.
    pub kv_value_bytes_max: usize,
    /// The largest body of a transaction in bytes; never below `kv_value_bytes_max`, as in Consul.
    pub txn_body_bytes_max: usize,
    /// The most operations in one transaction. Consul 1.13 allows 64, newer versions 128.
    pub txn_operations_max: usize,
    /// The shortest time-to-live of a session. Shorter ones need more renewals.
    pub session_ttl_min: Duration,
    /// The default wait of a blocking query; never above `wait_max`.
    pub wait_default: Duration,
    /// The longest wait of a blocking query; longer ones are shortened to it.
    pub wait_max: Duration,
    /// How old answers about services and nodes may be if a request doesn't say. Zero disallows stale answers.
    pub discovery_max_stale: Duration,
}

impl Limits {
    /// The shortest time-to-live of a session in whole milliseconds, and the longest: a day, as in Consul.
    pub fn session_ttls(&self) -> (GoDuration, GoDuration) {
        (GoDuration::from_ms(self.session_ttl_min.as_millis() as u64), GoDuration(24 * 3_600 * GoDuration::SECOND.0))
    }
}

impl Default for Limits {
    /// Consul's limits.
    fn default() -> Self {
        Self {
            kv_value_bytes_max: 512 * 1024,
            txn_body_bytes_max: 512 * 1024,
            txn_operations_max: 128,
            session_ttl_min: Duration::from_secs(10),
            wait_max: Duration::from_secs(600),
            wait_default: Duration::from_secs(300),
            discovery_max_stale: Duration::ZERO,
            connections_per_client_max: 200,
            handshake_timeout: Duration::from_secs(5),
        }
    }
}

/// The terms for requests. They can be replaced while the server runs
/// ([`Server::set_terms`](crate::Server::set_terms)).
#[derive(Clone, Debug, PartialEq)]
pub struct Terms {
    /// What requests may ask for.
    pub limits: Limits,
    /// The largest head of a request in bytes, line and headers; larger ones are answered 431. Open connections keep
    /// their limit. Each connection may hold this much memory until the head is complete: 50 MB for the 200 connections
    /// of a client.
    pub head_bytes_max: usize,
    /// Headers for every answer, unless the route sets them.
    pub response_headers: BTreeMap<String, String>,
    /// Paths that start like this are answered 403.
    pub blocked_paths: Vec<String>,
    /// The networks that may write; empty for all.
    pub write_networks: Vec<Network>,
    /// The web pages that may use the API, by origin, besides those that this server serves.
    pub allowed_origins: Vec<Origin>,
    /// How long requests in flight may take to finish when the server stops.
    pub drain_timeout: Duration,
    /// The agent's DNS zone, whose answers the API explains.
    pub dns: quorate_dns::Settings,
    /// Whether the JSON of the metrics repeats the runtime's gauges with the machine's name.
    pub gauges_have_hostname: bool,
    /// The web UI's links to dashboards, by the kind of page.
    pub dashboard_url_templates: BTreeMap<String, String>,
    /// The agent's other settings, as `DebugConfig` of `agent/self` shows them.
    pub debug_config: BTreeMap<&'static str, serde_json::Value>,
}

impl Default for Terms {
    fn default() -> Self {
        Self {
            limits: Limits::default(),
            // The longest path with a few long headers. Go's server allows 1 MiB, but Consul's API never needs that.
            head_bytes_max: 256 << 10,
            response_headers: BTreeMap::new(),
            blocked_paths: Vec::new(),
            write_networks: Vec::new(),
            allowed_origins: Vec::new(),
            drain_timeout: Duration::from_secs(5),
            dns: quorate_dns::Settings::default(),
            gauges_have_hostname: true,
            dashboard_url_templates: BTreeMap::new(),
            debug_config: BTreeMap::new(),
        }
    }
}

/// The names, versions and limits of one HTTP server. They never change.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The agent's node name: the default for sessions, and what `?near=_agent` means.
    pub node_name: String,
    /// The agent's node id, a UUID.
    pub node_id: String,
    /// The version of the Consul API that is served, a plain semantic version. Clients compare it.
    pub consul_version: String,
    /// Quorate's own version.
    pub quorate_version: String,
    /// The commit that the program was built from; empty if that is unknown.
    pub revision: String,
    /// The time of that commit, in RFC 3339.
    pub build_date: String,
    /// The advertised address, without a port.
    pub advertise_address: String,
    /// The port of the server's own protocol, as shown in its registration.
    pub server_port: u16,
    /// The gossip port, as shown in `agent/members`.
    pub gossip_port: u16,
    /// The data directory, as shown in `agent/self`; empty if everything is in memory.
    pub data_directory: String,
    /// Whether all JSON is indented, as in Consul's development mode.
    pub pretty_always: bool,
    /// Whether nodes and services of other datacenters are shown at their WAN addresses.
    pub translates_addresses: bool,
    /// The most concurrent connections. Further ones are answered 429 and closed. Each takes up to 20 KiB while in use,
    /// 4 KiB while parked, and always a file descriptor.
    pub connections_max: usize,
    /// How many parked queries HTTP is sized for. One client's HTTP/2 streams get a share of that.
    pub parked_queries_max: usize,
    /// How long a request's head may take to arrive, from its first byte. Slower clients would hold memory for nothing.
    pub head_timeout: Duration,
    /// How long a connection may stay open without a request. This is well above the limits of clients, so that they
    /// close first and lose no request to the race.
    pub idle_timeout: Duration,
    /// How long a client may stall while sending its body or reading its answer.
    pub stall_timeout: Duration,
    /// How often a quiet stream of changes gets a keep-alive. Many proxies give up after 30 s, and our client after 60 s.
    pub keep_alive_interval: Duration,
    /// How long a client may take in total to send a body.
    pub read_timeout: Option<Duration>,
    /// How long a client may take in total to read an answer. The wait of a blocking query doesn't count.
    pub write_timeout: Option<Duration>,
    /// Whether the agent serves DNS.
    pub serves_dns: bool,
    /// The web UI, if it is served.
    pub ui: Option<Ui>,
}

impl Settings {
    /// The shorter of the timeouts that apply after a request has been handled.
    pub(crate) fn idle_or_write_timeout(&self) -> Duration {
        self.write_timeout.map_or(self.idle_timeout, |timeout| timeout.min(self.idle_timeout))
    }
}

/// A web UI, and where it is served.
#[derive(Clone, Debug)]
pub struct Ui {
    /// Its path, which begins and ends with a slash.
    pub root: String,
    pub files: UiFiles,
}

impl Default for Settings {
    /// Consul's limits where it has them.
    fn default() -> Self {
        Self {
            node_name: String::new(),
            node_id: String::new(),
            consul_version: "1.13.9".into(),
            quorate_version: env!("CARGO_PKG_VERSION").into(),
            revision: String::new(),
            build_date: "1970-01-01T00:00:01Z".into(),
            advertise_address: "127.0.0.1".into(),
            server_port: 8300,
            gossip_port: 8301,
            data_directory: String::new(),
            pretty_always: false,
            translates_addresses: false,
            connections_max: 32_768,
            parked_queries_max: 32_768,
            head_timeout: Duration::from_secs(10),
            idle_timeout: Duration::from_secs(600),
            stall_timeout: Duration::from_secs(60),
            keep_alive_interval: Duration::from_secs(15),
            read_timeout: None,
            write_timeout: None,
            serves_dns: false,
            ui: None,
        }
    }
}
