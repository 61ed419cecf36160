//! Keys, sessions, the catalog, prepared queries and the servers themselves, as Consul's calls.
//!
//! The servers check permissions, filter and sort. What some release of Consul would ignore is done here, or refused.

mod catalog;
mod coordinates;
mod entries;
mod health;
mod keys;
mod node_watch;
mod operator;
mod prepared;
mod queries;
mod read;
mod registration;
mod releases;
mod sessions;
mod summaries;
#[cfg(test)]
mod tests;
mod txn;
mod writes;

pub(crate) use self::coordinates::{report_coordinate, wan_coordinates};
pub(crate) use self::operator::{datacenters, govern, heartbeat, servers, status};
pub(crate) use self::prepared::{execute, execute_remote, explain};
pub(crate) use self::queries::ask;
pub(crate) use self::sessions::renew_session;
pub(crate) use self::txn::transact;
pub(crate) use self::writes::propose;
