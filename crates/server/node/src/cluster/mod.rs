//! This node's place in the cluster: the gossip pool, the connections to servers, and the cluster that the servers
//! form.
//!
//! - `admission`: who may be in the pool, by this node's `stance` and its `pool_files`;
//! - `foreign`: follows Consul's members of the pool;
//! - `connections`: calls to servers; `choice`: which one a client agent asks; `incoming`: calls from other nodes;
//! - `addresses`: where the servers are; `moves`: follows those that move;
//! - `wan`: the pool of the servers of all datacenters;
//! - `registrar`: callers that have no certificate yet;
//! - `elections`: keeps the servers connected, and notices that the leader is gone;
//! - `identity`: the cluster that a server belongs to; `formation` and `bootstrap`: how new servers form one.

mod addresses;
mod admission;
mod bootstrap;
mod choice;
mod condition;
mod connections;
mod coordinates;
mod course;
mod cut_off;
mod duplicate;
mod elections;
mod foreign;
mod formation;
mod identity;
mod incoming;
mod moves;
mod pool_files;
mod registrar;
mod stance;
mod start;
mod wan;

pub use course::{COURSE_FILE, uses_own_servers};
pub use identity::KeepCluster;
pub use pool_files::{ANY_POOL_FILE, OWN_POOL_FILE};
pub use start::{Cluster, ClusterConfig, ClusterError, start};
pub use wan::WanConfig;
