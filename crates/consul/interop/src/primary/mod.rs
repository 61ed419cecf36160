//! A primary of Consul: what a secondary asks it about `tokens`, and what replication needs from it as a `source`.

mod source;
mod tokens;

pub(crate) use self::source::{has_deleted, new_source};
pub(crate) use self::tokens::resolve;
