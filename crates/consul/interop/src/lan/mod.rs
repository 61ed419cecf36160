//! Whose LAN pool a node is in: the `rules` for its members, the `state` that they depend on, and the `files` that keep it.
//! A client agent also remembers the `successors` of Consul's servers.

pub(crate) mod back_marker;
pub(crate) mod files;
pub(crate) mod handed_back;
mod rules;
mod state;
pub(crate) mod successors;

pub(crate) use self::rules::Rules;
