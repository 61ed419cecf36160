//! This node's place in the cluster: the gossip pool, the connections to servers, and the cluster that the servers
//! form.
//!
//! - `joining`: finds the pool;
//! - `ways`: calls to servers; `choice`: which one a client agent asks; `incoming`: calls from other nodes;
//! - `addresses`: where the servers are; `moves`: follows those that move;
//! - `registrar`: callers that have no certificate yet;
//! - `elections`: keeps the servers connected, and notices that the leader is gone;
//! - `identity`: the cluster that a server belongs to; `formation` and `founding`: how new servers form one.

mod addresses;
mod choice;
mod elections;
mod formation;
mod founding;
mod identity;
mod incoming;
mod joining;
mod moves;
mod registrar;
mod start;
mod ways;

pub use identity::KeepCluster;
pub use joining::{Joining, NotJoined};
pub(crate) use joining::{join_once, list as list_problems};
pub use start::{Cluster, ClusterConfig, ClusterError, start};
