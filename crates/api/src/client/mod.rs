//! An async client for any server with Consul's API.
//!
//! ```no_run
//! # async fn example() -> Result<(), quorate_api::client::Error> {
//! use quorate_api::client::{Client, Query, Write};
//! let client = Client::new("127.0.0.1:8500".parse()?);
//! client.kv_put("config/limit", b"5", &Write::default()).await?;
//! let seen = client.kv_get("config/limit", &Query::default()).await?;
//! let changed = client.kv_get("config/limit", &Query { index: seen.index, ..Query::default() }).await?;
//! # let _ = changed; Ok(()) }
//! ```
//!
//! Connections are kept open and shared by all clones of a client. Failed requests are not repeated: the write may have
//! taken place, and only the caller knows whether repeating it does harm. Only a [`ChangeStream`] resumes by itself.

mod address;
mod answer;
mod any_certificate;
mod changes;
mod connection;
mod connector;
mod error;
mod event_buffer;
mod query;
mod raw;
mod routes;
mod snapshot;
mod third_party;
mod tls;
mod tls_words;
mod trusted;

pub use address::{Address, AddressError};
pub use answer::Answer;
pub use any_certificate::AnyCertificate;
pub use changes::{ChangeEvent, ChangeStream, Subscription};
pub use connection::{Client, ClientSettings};
pub use error::Error;
pub use query::{Consistency, Delete, KeyChange, PutCondition, Query, RaftMember, Write, unescaped};
pub use raw::{RawAnswer, RawStream};
pub use snapshot::SnapshotStream;
pub use third_party::Authorities;
pub use tls::{TlsError, TlsSettings, keys_match};
pub use tls_words::{NO_TLS, tls_words};
pub use trusted::trusting;
