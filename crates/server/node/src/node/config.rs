//! The settings of a node.

use std::sync::Arc;
use std::time::Duration;

use quorate_auth::{NoWeb, Web};
use quorate_base::Account;
use quorate_base::metrics::Registry;
use quorate_consensus::NodeId;
use quorate_gossip::Gossip;
use quorate_state::{Autopilot, FORMAT_NEWEST, Format, Node, Registration, ServiceCaConfig};

use crate::acl::{AclConfig, AgentTokens};
use crate::certificates::agent_ca::Issuing;
use crate::federation::wan::Wan;
use crate::routing::throttle::RequestRate;
use crate::routing::{LeaderWait, Links, Peers, Timeouts};
use crate::store::Predecessors;

/// The usual [`Config::read_wait`]: just enough to replace a leader that has fallen silent.
pub const READ_WAIT: Duration = Duration::from_millis(950);

/// The usual [`Config::rotation_spread`], as in Consul.
pub const ROTATION_SPREAD: Duration = Duration::from_secs(30);

/// The settings of a node.
#[derive(Clone)]
pub struct Config {
    /// The node's identity.
    pub id: NodeId,
    pub name: String,
    /// The settings of Raft, its log and its snapshots. `None` for a client agent, which forwards requests to servers.
    pub consensus: Option<quorate_consensus::Config>,
    /// The node's datacenter.
    pub datacenter: String,
    /// The datacenter whose ACLs hold here, if the configuration names one.
    pub primary_datacenter: Option<String>,
    /// How this server reaches other datacenters.
    pub wan: Option<Arc<Wan>>,
    /// How requests get to other servers. Without it, anything that only the leader may answer is refused.
    pub peers: Option<Arc<dyn Peers>>,
    /// With these, this server is on standby until it has taken over their data.
    pub predecessors: Option<Arc<dyn Predecessors>>,
    /// The gossip pool, which tracks which nodes are alive. Without it, the leader manages no nodes but its own.
    pub gossip: Option<Gossip>,
    /// How this server issues certificates to client agents. Without it, it issues none and trusts none that were
    /// issued.
    pub issuing: Option<Issuing>,
    /// What the leader registers about itself: its node, the service of the servers, and the check that it is alive.
    pub registration: Registration,
    /// How the leader manages the servers, until operators change it. The first leader of a new cluster writes it into
    /// the state.
    pub autopilot: Autopilot,
    /// The newest format that the node claims to read: [`FORMAT_NEWEST`], or an older one
    /// to try out an upgrade.
    pub format_newest: Format,
    /// The format that a new cluster starts with: [`FORMAT_NEWEST`], or an older one to try out finalizing.
    pub format_of_new_cluster: Format,
    /// How long a deleted key is remembered for clients that watch its prefix, in milliseconds; 15 min in Consul. If it
    /// is too short, clients that are away for longer get one unnecessary answer; if too long, mass deletes hold on to
    /// memory.
    pub tombstone_ttl_ms: u64,
    /// The maximum number of topics watched concurrently, for different queries and for the node itself. Each watch
    /// takes about a kilobyte. Any further queries are refused. At least `parked_max`, plus some for cached answers.
    pub watches_max: usize,
    /// The memory that this server holds on behalf of clients, including parked requests.
    pub account: Arc<Account>,
    /// The maximum number of requests that may wait for a change concurrently. Any more are refused.
    pub parked_max: usize,
    /// Roughly how many bytes of answers to cache; 0 for none.
    pub cached_answer_bytes_max: usize,
    /// How many bytes of records go into one proposal of a restore: few enough to let other writes through in between,
    /// and enough to keep the log's overhead low. The default is below every log's command size limit.
    pub restore_step_bytes: usize,
    /// How long a read or write waits for a leader before it is refused, in milliseconds; 7 s in Consul. Longer than an
    /// election, and shorter than clients' timeouts.
    pub leader_wait_ms: u64,
    /// After this long, a read is refused if there is no leader in sight. Reads are safe to repeat, so they need not
    /// wait as long.
    pub read_wait: Duration,
    /// The timeout for a request to another node, excluding a blocking query's wait.
    pub request_timeout: Duration,
    /// The rate limit on a client agent's requests to servers; `None` for unlimited.
    pub request_rate: Option<RequestRate>,
    /// How ACLs are enforced; `None` if everybody may do everything.
    pub acl: Option<AclConfig>,
    /// Whether this server allows by default until it has [made its cluster](crate::Enrolment::bootstrap).
    pub starts_relaxed: bool,
    /// Whether this server, as the leader, adds the servers that gossip finds.
    pub admits_servers: bool,
    /// Whether service identities are on: the CA of services, config entries and intentions.
    pub connect: bool,
    /// The configuration with which the leader creates the services' CA.
    pub service_ca: ServiceCaConfig,
    /// The DNS domain. Servers are `server.DATACENTER.DOMAIN`, so no gateway gets a certificate for such a name.
    pub domain: String,
    /// Over how long this agent spreads the renewals of leaves after a rotation, to spare the leader.
    pub rotation_spread: Duration,
    /// Whether a connection without an intention is allowed. `None` follows the default policy of the ACLs.
    pub default_intention_policy: Option<bool>,
    /// How auth methods reach their providers.
    pub web: Arc<dyn Web>,
    /// The agent's own tokens. They are sent to servers even if this agent enforces nothing itself.
    pub tokens: Arc<AgentTokens>,
    /// Where metrics go.
    pub metrics: Registry,
}

impl Config {
    /// Whether a connection without an intention is allowed.
    pub(crate) fn allows_by_default(&self) -> bool {
        let by_acls = self.acl.as_ref().is_none_or(|acl| acl.default_policy == quorate_protocol::DefaultPolicy::Allow);
        self.default_intention_policy.unwrap_or(by_acls)
    }

    pub(crate) fn links(&self) -> Links {
        let leader_wait = LeaderWait(Duration::from_millis(self.leader_wait_ms));
        let timeouts = Timeouts { leader_wait, read_wait: self.read_wait, request: self.request_timeout };
        Links { peers: self.peers.clone(), timeouts }
    }

    /// The settings of a standalone node, with small limits. `consensus` is missing, so it is a client agent.
    pub fn new(id: NodeId, name: impl Into<String>, metrics: Registry) -> Self {
        let name = name.into();
        let node = Node { id: id.to_string(), name: name.clone(), ..Node::default() };
        Self {
            id,
            name,
            consensus: None,
            datacenter: "dc1".to_owned(),
            peers: None,
            predecessors: None,
            primary_datacenter: None,
            wan: None,
            gossip: None,
            issuing: None,
            registration: Registration { node, ..Registration::default() },
            autopilot: Autopilot::default(),
            format_newest: FORMAT_NEWEST,
            format_of_new_cluster: FORMAT_NEWEST,
            tombstone_ttl_ms: 900_000,
            watches_max: 1_024,
            account: Account::new(64 << 20, &metrics),
            parked_max: 1_024,
            cached_answer_bytes_max: 1 << 20,
            restore_step_bytes: 512 << 10,
            leader_wait_ms: 7_000,
            read_wait: READ_WAIT,
            request_timeout: Duration::from_secs(60),
            request_rate: None,
            acl: None,
            starts_relaxed: false,
            admits_servers: true,
            connect: false,
            domain: "consul".to_owned(),
            service_ca: quorate_ca::initial_config(None, serde_json::Map::new()),
            rotation_spread: ROTATION_SPREAD,
            default_intention_policy: None,
            web: Arc::new(NoWeb),
            tokens: Arc::default(),
            metrics,
        }
    }
}
