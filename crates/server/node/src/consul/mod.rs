//! What a running node does for Consul's members, and for a migration from Consul.
//!
//! - `callers`, `agent_lookup` and `agents`: which of Consul's members may call this server, and what they need.
//! - `pool`: a client agent follows Consul's servers in its pool.
//! - `course`: a node follows a migration. `migrator`: a server carries out its steps.

mod agent_lookup;
mod agents;
pub(crate) mod callers;
pub(crate) mod course;
pub(crate) mod migrator;
pub(crate) mod pool;
