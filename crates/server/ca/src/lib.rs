//! Writes all certificates, and has the CA for services: its settings, its keys, and how its roots change.
//!
//! The stored [`ServiceCa`](quorate_state::ServiceCa) and the time go in, and a certificate or the next record comes
//! out. There is no task, socket, file or clock. Keys, serial numbers and signatures take their randomness from the
//! system, as the handshakes of TLS do.
//!
//! - [`Signer`] issues certificates.
//! - [`primary`] creates, rotates and renews roots; [`secondary`] copies them, and renews an intermediate.
//! - [`agents`] makes and reads the certificates of client agents, which have a CA of their own.
//! - [`template`] writes the bytes, also for the `tls` commands.
//!
//! **Invariant:** the CA for services stores a key only after a trial certificate that it signed was verified against
//! the root.

pub mod agents;
mod certificate;
pub mod cluster;
mod error;
mod join_token;
mod key;
pub mod primary;
mod request;
mod requested;
mod roots;
pub mod secondary;
mod settings;
mod signer;
mod spiffe;
pub mod template;
#[cfg(test)]
mod tests;
mod text;

pub use self::certificate::Certificate;
pub use self::error::Error;
pub use self::join_token::{InitSecret, Invitation, MalformedToken, TokenKind};
pub use self::key::{Key, KeyKind};
pub use self::request::SigningRequest;
pub use self::requested::Requested;
pub use self::roots::{active_root, is_signer_of, signing_certificate};
pub use self::settings::{Settings, ignored_settings, initial_config, normalized, setting_names, unknown_settings};
pub use self::signer::Signer;
pub use self::spiffe::{Subject, check_service_name, of_service as service_id, trust_domain};
pub use self::text::pem;
