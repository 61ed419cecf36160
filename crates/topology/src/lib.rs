//! MySQL and MariaDB replication topologies: what they are, what is wrong with them, and how to mend that.

mod databases;
mod gtid;
mod instance;
mod key;
#[allow(dead_code, reason = "the analysis follows")]
mod policy;

pub use databases::*;
pub use gtid::{Gtids, InvalidGtid};
pub use instance::*;
pub use key::{DEFAULT_PORT, InstanceKey, InvalidKey};
pub use policy::{ClusterFilter, Loss, Policy, Reach};
