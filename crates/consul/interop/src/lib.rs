//! Lets a node work with Consul's agents, servers and datacenters, and take over from them. It uses the seams in
//! [`quorate_node::extension`], and reaches Consul through its own seam, [`ConsulTransport`].
//!
//! | module | what it does |
//! |---|---|
//! | `start` | starts a node with all of the below |
//! | `lan` | whose LAN pool this is, and who may be in it |
//! | `route` | a client agent's way to Consul's servers, and the switch to Quorate's |
//! | `wan`, `primary` | Consul's datacenters in the WAN pool; tokens and replication from a primary of Consul |
//! | [`callers`] | which of Consul's members may call this server |
//! | `migration`, `migrator` | how a node follows a migration; how a server carries out its steps |
//! | `duties` | what the leader does about Consul's members, and about a move that takes too long |
//!
//! **Invariants**
//! - Neither side's Raft takes a server of the other. In a LAN pool, Consul sees ours as servers only with
//!   `allow_consul_agents`, and then with tags that keep them out of its Raft.
//! - A migration releases its destination only after the source can commit nothing more. Each step names its epoch.
//! - A migrating server is in a mixed WAN pool only while Quorate's servers have the data.

pub mod callers;
mod duties;
mod error;
mod lan;
mod members;
mod migration;
mod migrator;
mod primary;
mod route;
mod start;
mod transport;
mod wan;

pub use quorate_node::extension::SendError;

pub use self::error::UnreadableFile;
pub use self::migration::uses_own_servers;
pub use self::start::{Interop, Settings, StartError, start};
pub use self::transport::{ConsulDatacenters, ConsulListener, ConsulTransport};
