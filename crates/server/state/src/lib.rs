//! The replicated data: a [`Command`] in, a [`Response`] and the [`Changes`] out.
//!
//! Everything here is pure: no task, socket, file, clock or randomness. Times and random ids are part of the command,
//! so all servers that apply the same log have the same state, byte for byte.
//!
//! **Invariants**
//! - [`State::apply`] is total: it never fails and never panics. An unacceptable command gets [`Response::Refused`] and
//!   changes nothing.
//! - A command that changes nothing raises no index and does not appear in [`Changes`].
//! - The index in the answers to one query never goes back: not after deletes, not when tombstones are forgotten,
//!   not after a restore.
//! - The lock index of a key only grows, for as long as the key exists.
//! - Domain types carry no wire attributes; `http` and the log codec convert.

mod apply;
mod command;
mod effects;
pub mod history;
mod journal;
mod length;
mod marks;
mod mirror;
mod placeholder;
mod premise;
mod query;
mod record;
mod records;
pub mod redact;
mod response;
mod state;
mod tables;
mod timeline;
mod topic;
mod types;

pub use apply::{
    KeptState, QUERY_BYTES_MAX, QUERY_NAME_BYTES_MAX, TXN_ANSWER_BYTES_MAX, upgrade, validate_meta, validate_query,
    validate_tags,
};
pub use command::*;
pub use history::Author;
pub use journal::instance_order;
pub use length::{Length, bytes_of};
pub use premise::{Premise, Subject, Witness};
pub use query::{ChangedInstance, OnNode};
pub use quorate_base::quote::quote;
pub use record::*;
pub use records::StateBuilder;
pub use response::*;
pub use state::State;
pub use tables::fold;
pub use topic::*;
pub use types::*;
