//! The types of what the state holds, with one file per family.

mod acl;
mod ca;
mod catalog;
mod cluster;
mod config;
mod federation;
mod key;
mod migration;
mod parts;
mod prepared;
mod restore;
mod roster;
mod secret;
mod service_ca;
mod session;
mod virtual_ip;

pub use acl::*;
pub use ca::*;
pub use catalog::*;
pub use cluster::*;
pub use config::*;
pub use federation::*;
pub use key::*;
pub use migration::*;
pub use parts::*;
pub use prepared::*;
pub use restore::*;
pub use roster::*;
pub use secret::*;
pub use service_ca::*;
pub use session::*;
pub use virtual_ip::*;

/// A position in the history of the state. 0 is before everything; answers have at least 1.
pub type Index = u64;

/// When an entry was created and when it last changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Stamp {
    /// The index of the command that created the entry.
    pub created: Index,
    /// The index of the last command that changed it.
    pub modified: Index,
}
