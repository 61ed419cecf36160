//! What a crate above this one needs to let members of a different kind work with a node. `quorate-consul-interop` is
//! the one that does. A node is complete without any of it.
//!
//! | seam | what it adds |
//! |---|---|
//! | [`Membership`], [`Started`] | other rules for the LAN pool, and tasks that run from the start |
//! | [`Upstream`] | other servers for a client agent |
//! | [`PortExtension`] | more calls and a second protocol on a server's port |
//! | [`WanExtension`], [`Adapter`], [`Source`] | datacenters of a different kind, and replication from them |
//! | [`Predecessors`] | who decides about tokens while a server is on standby |
//! | [`FallbackRegistrar`] | a second way to get an agent's certificate |
//! | [`Import`] | changes to a state that is taken over from other servers |
//! | [`Migrator`] | the steps of a migration, for the HTTP API |
//!
//! Unlike the rest of this crate's interface, [`Internals`] checks no permissions.

mod internals;
mod migrator;

pub use quorate_consensus::Member as RaftMember;

pub use self::internals::Internals;
pub use self::migrator::{Migrations, Migrator};
pub use crate::acl::has_copies;
pub use crate::certificates::enrolment::FallbackRegistrar;
pub use crate::federation::wan::Rules as WanRules;
pub use crate::federation::wan::member::{Participant, WanExtension};
pub use crate::leader::mark_failed;
pub use crate::membership::admission::Admission;
pub use crate::membership::choice::preference;
pub use crate::membership::connections::Connections;
pub use crate::node::restore::Import;
pub use crate::routing::link::{Adapter, Link, Resolution, Source};
pub use crate::routing::members::{
    ACQUAINTED_AFTER, Servers, allows_consul_agents, claimants, collect_changes, is_claimant, servers,
};
pub use crate::routing::{Delivery, LATE, SendError, Upstream, next_try};
pub use crate::start::{Announcement, Membership, PortExtension, Started};
pub use crate::store::{Predecessors, Store};
