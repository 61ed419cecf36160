//! What a running node does for Consul's members, and for a migration from Consul.
//!
//! - `callers`, `agent_lookup` and `agents`: which of Consul's members may call this server, and what they need.
//! - `pool`: a client agent follows Consul's servers in its pool.
//! - `migration`: a node follows a migration's status. `migrator`: a server carries out its steps.
//!
//! **Invariants**
//! - Neither side's Raft takes a server of the other. In a LAN pool, Consul sees ours as servers only with
//!   `allow_consul_agents`, and then with tags that keep them out of its Raft.
//! - A migration releases its destination only after the source can commit nothing more. Each step names its epoch.
//! - A migrating server is in a mixed WAN pool only while Quorate's servers have the data.

mod agent_lookup;
mod agents;
pub(crate) mod callers;
pub(crate) mod migration;
pub(crate) mod migrator;
pub(crate) mod pool;
