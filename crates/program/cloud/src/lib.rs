//! Talks to clouds. The vendors' SDKs would take longer to build than the rest of the program, for a dozen calls.
//!
//! - [`join`] finds the machines that an entry of `retry_join` describes.
//! - [`aws`], [`azure`] and [`google`] find credentials and sign requests, and [`Client`] sends them.
//!
//! **Invariant:** every endpoint, metadata services included, can be set. Parsing a setting contacts nothing.
//!
//! **Invariant:** no redirect is followed, and no [`Error`] contains a secret.

pub mod aws;
pub mod azure;
mod call;
mod client;
mod error;
pub mod google;
pub mod join;
pub mod json;
mod local;
mod origin;
mod proxy;
mod secret;
pub mod xml;

pub use self::call::refusal;
pub use self::client::Client;
pub use self::error::Error;
pub use self::local::Environment;
pub use self::secret::Secret;
