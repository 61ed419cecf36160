//! This node's place in its datacenter: the gossip pool, the connections to servers, and the cluster that they form.
//!
//! - `pool`: joining, operators' requests, user events and coordinates.
//! - `admission`: who may be in the pool, by this node's `stance` and its `pool_files`. `duplicate`: a copied server.
//! - `connections`: calls to servers; `choice`: which one a client agent asks; `addresses`: where they are.
//! - `elections`: keeps the servers connected, and notices that the leader is gone.
//! - `identity`: the cluster that a server belongs to; `formation` and `bootstrap`: how new servers form one.

pub(crate) mod addresses;
pub(crate) mod admission;
pub(crate) mod bootstrap;
pub(crate) mod choice;
pub(crate) mod connections;
pub(crate) mod duplicate;
pub(crate) mod elections;
pub(crate) mod formation;
pub(crate) mod identity;
pub(crate) mod pool;
pub(crate) mod pool_files;
pub(crate) mod stance;
