//! Tokens, policies, roles, auth methods and binding rules.

mod default_policy;
mod entries;
mod read;
mod resolve;
mod write;

pub(crate) use self::entries::Kind as AclKind;
pub(crate) use self::read::{ask_acl, replication};
pub(crate) use self::resolve::{resolve, resolve_for};
pub(crate) use self::write::{change_acl, log_in, log_out};
