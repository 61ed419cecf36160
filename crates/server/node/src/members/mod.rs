//! The members of the gossip pool: what each advertises about itself, and which of them are servers.

mod member;
mod servers;

pub use member::{Member, Presence, Tags};
pub(crate) use member::{Own, OwnServer, Server};
pub(crate) use servers::{Servers, claims, distinct, find as servers, follow as follow_servers};
