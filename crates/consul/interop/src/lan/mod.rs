//! Whose LAN pool a node is in: the `rules` for its members, the `state` that they depend on, and the `files` that keep it.

pub(crate) mod files;
mod rules;
mod state;

pub(crate) use self::rules::Rules;
