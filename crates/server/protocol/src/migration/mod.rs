//! The messages of a move between Consul's servers and Quorate's: the `operator`'s, and the `calls` between nodes.

mod calls;
mod files;
mod operator;

pub use quorate_state::Phase;

pub use self::calls::{MigrationReply, MigrationRequest};
pub use self::files::{ANY_POOL_FILE, MIGRATION_FILE, OWN_POOL_FILE, SUCCESSORS_FILE};
pub use self::operator::*;
