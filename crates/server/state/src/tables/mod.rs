//! The tables of the state: persistent maps, grouped by family, each with the indices needed to answer queries.
//!
//! A [`Table`] is a B+ tree whose nodes are shared between clones. A clone increments one reference count, and a write
//! to a table that has clones copies the nodes on the path to the entry. So a reader can hold a whole state without a
//! lock, and a transaction can work on a clone that is thrown away if it fails.

mod acl;
mod addresses;
mod catalog;
mod config;
mod coordinates;
mod deleted_tokens;
mod documents;
mod federation;
mod keys;
mod names;
mod prepared;
mod session_checks;
mod sessions;
mod spans;
mod table;
mod virtual_ips;

pub(crate) use acl::{Acl, references};
pub(crate) use addresses::Addresses;
pub(crate) use catalog::Catalog;
pub(crate) use config::Config;
pub(crate) use coordinates::Coordinates;
pub(crate) use documents::Documents;
pub(crate) use federation::Federated;
pub(crate) use keys::Keys;
pub use names::fold;
pub(crate) use names::{Lookup, Name, Names};
pub(crate) use prepared::Queries;
pub(crate) use sessions::Sessions;
pub(crate) use table::{Set, Table};
pub(crate) use virtual_ips::VirtualIps;
