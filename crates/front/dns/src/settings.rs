//! The settings of the zone and its servers, for the start and for reloads. The binary parses flags and files.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

/// Everything an operator can set for DNS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The zone, such as `consul`. Case and a trailing dot don't matter.
    pub domain: String,
    /// A second name for the same zone. Answers use the name that the question used.
    pub alt_domain: Option<String>,
    /// The datacenter, which may follow `node`, `service` and `addr` in a name.
    pub datacenter: String,
    /// Whether nodes and services of other datacenters are given out at their WAN addresses.
    pub translates_addresses: bool,
    /// How long answers about nodes may be cached, in seconds. With Consul's default of 0, resolvers ask every time.
    pub node_ttl_seconds: u32,
    /// How long answers about services may be cached, in seconds, by name. A key may end in `*` to match a prefix.
    /// Exact names win over prefixes, and longer prefixes over shorter ones. The default is 0.
    pub service_ttl_seconds: BTreeMap<String, u32>,
    /// Whether instances with warnings are left out as well. Critical ones always are.
    pub only_passing: bool,
    /// Whether a server that is not the leader answers from its own state. Otherwise each question waits for the
    /// leader's lease, and without a leader there is no answer.
    pub allow_stale: bool,
    /// How old that state may be. If it is older, questions are answered as if `allow_stale` were off. Consul's default
    /// of ten years means that answers survive any outage.
    pub max_stale: Duration,
    /// The most records in a UDP answer to a client that accepts no more than 512 bytes; 0 for as many as fit. Useful
    /// for clients that should balance over a few records.
    pub udp_answer_limit: usize,
    /// The most addresses in an answer about a service, over UDP and TCP; 0 for no limit.
    pub a_record_limit: usize,
    /// Whether a truncated answer says so, which makes the client ask again over TCP. An answer with nothing left
    /// always says so.
    pub enable_truncate: bool,
    /// Whether names are never compressed, for clients that can't follow pointers.
    pub disable_compression: bool,
    /// Whether answers that name a node also carry its metadata as TXT records.
    pub node_meta_txt: bool,
    /// The numbers of the zone's SOA record.
    pub soa: Soa,
    /// Where questions about names outside the zone go. Without recursors they are refused.
    pub recursors: Vec<SocketAddr>,
    /// The order in which recursors are asked.
    pub recursor_strategy: RecursorStrategy,
    /// How long to wait for each recursor. Clients give up after about 5 s, so two of these have to fit.
    pub recursor_timeout: Duration,
    /// This node's name, which labels the metrics.
    pub node_name: String,
    /// How many sockets and threads serve UDP on each address; 0 for one per processor.
    pub udp_sockets: usize,
}

/// The numbers of the zone's SOA record, in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Soa {
    /// How often secondary servers would look for changes.
    pub refresh: u32,
    /// How soon they would try again.
    pub retry: u32,
    /// When they would give up.
    pub expire: u32,
    /// How long resolvers may cache that something does not exist. With Consul's default of 0, new services are visible
    /// immediately.
    pub min_ttl: u32,
}

impl Default for Soa {
    fn default() -> Self {
        Self { refresh: 3_600, retry: 600, expire: 86_400, min_ttl: 0 }
    }
}

/// The order in which recursors are asked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RecursorStrategy {
    /// As configured.
    #[default]
    Sequential,
    /// A new random order for each question.
    Random,
}

impl Default for Settings {
    /// Consul's defaults.
    fn default() -> Self {
        const HOUR: u64 = 3_600;
        Self {
            domain: "consul".into(),
            alt_domain: None,
            datacenter: "dc1".into(),
            translates_addresses: false,
            node_ttl_seconds: 0,
            service_ttl_seconds: BTreeMap::new(),
            only_passing: false,
            allow_stale: true,
            max_stale: Duration::from_secs(87_600 * HOUR),
            udp_answer_limit: 3,
            a_record_limit: 0,
            enable_truncate: false,
            disable_compression: false,
            node_meta_txt: true,
            soa: Soa::default(),
            recursors: Vec::new(),
            recursor_strategy: RecursorStrategy::default(),
            recursor_timeout: Duration::from_secs(2),
            node_name: String::new(),
            udp_sockets: 0,
        }
    }
}
