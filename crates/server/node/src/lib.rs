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
//! | `local`, `store` | who this node is, and its threads; the published state and its watches |
//! | `routing` | where a request goes: to the leader, to any server, or over a link to a different datacenter |
//! | `server`, `client`, `role` | the two kinds of node |
//! | `acl` | who may do what, and how often |
//! | `reads`, `writes` | queries and their waits; operations, transactions and config entries |
//! | `leader`, `membership` | a leader's duties; the gossip pool, connections and bootstrap |
//! | `federation` | the WAN pool, requests to other datacenters, and replication |
//! | `certificates` | the CAs of client agents and of services, and those who ask them |
//! | `doctor` | examines the servers, and surveys all agents |
//! | `node` | the pipeline that every request passes, and the [`Handle`] |
//! | `start` | builds all of that, and starts its tasks |
//! | [`extension`] | the seams through which a crate above lets members of a different kind take part |
//!
//! **Invariants**
//! - Nothing above this crate touches consensus, and only an [`extension`] reaches the state by anything but a request
//!   or a [`View`].
//! - A watch is registered before its query is evaluated, and a batch is published before watches are woken.
//! - A leader's duties are proposals like any other.
//! - Answers are shared only if everything that determines them is equal, including the caller and its permissions.

mod acl;
mod certificates;
mod client;
mod doctor;
pub mod extension;
mod federation;
#[cfg(feature = "simulator")]
pub mod hooks;
mod leader;
mod local;
mod membership;
mod node;
mod reads;
mod role;
mod routing;
mod server;
mod start;
mod store;
#[cfg(test)]
mod tests;
mod writes;

pub use quorate_consensus::{
    Config as ConsensusConfig, LOST_DATA_REMEDY, LogWriter, PROMISE_MS_MIN, Rpc, RpcError, RpcReply, StartError,
    Transport, TransportError, recovery,
};

pub use self::acl::limits::RequestLimits;
pub use self::acl::{Acl, AclConfig, AgentToken, AgentTokens, DownPolicy, checked_template};
pub use self::certificates::agent_ca::{Introducer, Issuing, Newcomer};
pub use self::certificates::enrolment::{
    Credential, Enrolment, EnrolmentError, Entry, InUse, Init, IssuedFiles, Joiner, Membership, NotPinned,
    PinnedServer, Renewal,
};
pub use self::certificates::identities::{Identities, IdentityRequest, KnownRoots, Leaf};
pub use self::client::Subject;
pub use self::doctor::{AgentSetup, LAST_BACKUP_FILE, entry_digests};
pub use self::federation::Gathered;
pub use self::federation::wan::Wan;
pub use self::federation::wan::member::WanConfig;
pub use self::leader::{Controller, Duty, FailoverGateway, Leader, LeaderState};
pub use self::local::generations::Generations;
pub use self::local::workers::{Permit, Permits, Workers};
pub use self::membership::identity::KeepCluster;
pub use self::membership::pool::{
    CoordinateConfig, Discovery, EventReceiver, Joining, LookupError, NotJoined, OwnService,
};
pub use self::node::Asker;
pub use self::node::config::{Config, READ_WAIT, ROTATION_SPREAD};
pub use self::node::handle::Handle;
pub use self::node::handle::ownership::OwnershipError;
pub use self::node::restore::{Restore, Restored, failing_ca, failing_logins, unusable};
pub use self::reads::{Reads, Templates, View, WaitPermit};
pub use self::routing::throttle::RequestRate;
pub use self::routing::{Fault, Peers};
#[cfg(feature = "simulator")]
pub use self::server::Inside;
pub use self::server::{Leadership, LeadershipWatch, Unready};
pub use self::start::{Cluster, ClusterConfig, ClusterError, start_cluster};
pub use self::store::watch::{Watch, Woken};
