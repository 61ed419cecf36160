//! Queries to the state, with one file per family.

mod acl;
mod catalog;
mod changed;
mod cluster;
mod config;
mod cost;
mod federation;
mod gateways;
mod keys;
mod past;
mod prepared;
mod sessions;
mod topics;

pub use changed::{ChangedInstance, OnNode};
