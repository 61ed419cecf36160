//! A member of the cluster: combines consensus and state behind one [`Handle`].
//!
//! Everything that can be asked is a `Request`, and [`Handle::serve`] answers it. A write is encoded, proposed,
//! committed, applied by a single task, published, and only then answered. So a client that got an answer finds its
//! write in every later read from the same server. A read uses the published state without a lock, after making sure
//! that it is as fresh as was asked for. A blocking query is parked on its own topics.
//!
//! Each part is a type whose fields name what it needs. From the bottom up:
//!
//! | module | what it does |
//! |---|---|
//! | `local`, `store`, `workers` | who this node is; the published state and its watches; threads for expensive work |
//! | `route`, `wan` | where a request goes; the links to other datacenters |
//! | `server`, `client`, `role` | the two kinds of node |
//! | `acl`, `limits` | who may do what, and how often |
//! | `reads`, `writes`, `config_entries`, `ca`, `leader`, `pool`, `datacenters`, `service_ca` | the parts that answer requests |
//! | `node`, `identities`, `handle` | which part answers which request; the certificates of local services; the front |
//! | `cluster`, `enrolment`, `restore` | connections and bootstrap; a client agent's certificate; snapshot restores |
//! | `migrator` | the steps of a move from Consul's servers, and back |
//!
//! **Invariants**
//! - Nothing above this crate touches consensus, and it reaches the state only through a request or a [`View`].
//! - A watch is registered before its query is evaluated, and a batch is published before watches are woken.
//! - A leader's duties are proposals like any other.
//! - Answers are shared only if everything that determines them is equal, including the caller and its permissions.

mod acl;
mod ca;
mod calls;
mod central;
mod client;
mod cluster;
mod config;
mod config_entries;
mod datacenters;
mod enrolment;
mod generations;
mod guest_access;
mod guests;
mod handle;
mod identities;
mod leader;
mod limits;
mod local;
mod members;
mod migrator;
mod node;
mod pages;
mod pool;
mod reads;
mod restore;
mod role;
mod route;
#[cfg(feature = "sabotage")]
mod sabotage;
mod secrets;
mod server;
mod service_ca;
mod start;
mod store;
#[cfg(test)]
mod tests;
mod throttle;
mod wan;
mod workers;
mod writes;

pub use quorate_consensus::{
    Config as ConsensusConfig, LogWriter, PROMISE_MS_MIN, Rpc, RpcError, RpcReply, StartError, Transport,
    TransportError, recovery,
};

pub use self::acl::{AclConfig, AgentToken, AgentTokens, DownPolicy, checked_template};
pub use self::ca::{Introducer, Issuing, Newcomer};
pub use self::client::Subject;
pub use self::cluster::{
    ANY_POOL_FILE, COURSE_FILE, Cluster, ClusterConfig, ClusterError, KeepCluster, OWN_POOL_FILE, WanConfig,
    start as start_cluster, uses_own_servers,
};
pub use self::config::{Config, READ_WAIT, ROTATION_SPREAD};
pub use self::datacenters::Gathered;
pub use self::enrolment::{Credential, Enrolment, IssuedFiles, Renewal};
pub use self::generations::Generations;
pub use self::guests::ForeignPort;
pub use self::handle::Handle;
pub use self::identities::{Identities, IdentityRequest, KnownRoots, Leaf};
pub use self::leader::{Controller, Duty, FailoverGateway, Leader};
pub use self::limits::RequestLimits;
pub use self::migrator::{MigrationError, Migrator};
pub use self::node::Asker;
pub use self::pool::{CoordinateConfig, Discovery, EventReceiver, Joining, NotJoined, OwnService};
pub use self::reads::{Templates, View, WaitPermit};
pub use self::restore::{Restore, Restored, unusable};
pub use self::route::{Fault, Foreign, Peers, Switch};
#[cfg(feature = "sabotage")]
pub use self::sabotage::Sabotage;
#[cfg(feature = "sabotage")]
pub use self::server::Inside;
pub use self::server::{Leadership, LeadershipWatch, Unready};
#[cfg(feature = "sabotage")]
pub use self::store::clocks::history::last_change_of_leader;
pub use self::store::watch::{Watch, Woken};
pub use self::throttle::RequestRate;
pub use self::wan::{ForeignDatacenters, Wan};
pub use self::workers::{Permit, Permits};
