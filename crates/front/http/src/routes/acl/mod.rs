//! `/v1/acl/`: reading and writing its entries, and what an agent answers about ACLs by itself.
//!
//! The errors are Consul 1.13's, including its habit of answering client errors with 500.

pub(super) mod login;
pub(super) mod own;
pub(super) mod read;
pub(super) mod write;
