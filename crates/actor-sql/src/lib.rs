//! A journal for `quorate-actor` and `quorate-grid` in PostgreSQL, MySQL or MariaDB. Start at [`SqlJournal`].
//!
//! The features `postgres` and `mysql` are both on by default.

#![warn(missing_docs)]

#[cfg(not(any(feature = "mysql", feature = "postgres")))]
compile_error!("quorate-actor-sql needs the feature `postgres` or `mysql`");

mod builder;
mod confirmed;
mod driver;
mod durability;
mod journal;
#[cfg(feature = "mysql")]
mod mysql;
mod pool;
#[cfg(feature = "postgres")]
mod postgres;
#[cfg(feature = "postgres")]
mod revocation;
mod risk;
mod schema;
mod settings;
mod tables;
mod tls;

pub use builder::{SqlJournalBuilder, SqlSetupError};
pub use durability::Durability;
pub use journal::SqlJournal;
// Its types appear in this crate's functions, so a program need not match its version.
pub use rustls;

/// Locks a mutex even after a panic. No lock of this crate is held while its data is half changed.
#[expect(clippy::disallowed_methods, reason = "a library must not abort its program")]
fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
