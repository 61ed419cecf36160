//! The one TLS set-up: for connections between nodes, HTTPS, commands, checks, identity providers and databases.
//!
//! rustls speaks the protocol. This crate decides which certificates and keys are accepted, and it follows Go's
//! `crypto/x509`, because people bring the files that worked with Consul. rustls's own verifier is made for the public
//! web: it refuses X.509 version 1 and a CA's certificate as a server's, and never looks at a root's dates or limits.
//!
//! - [`pem`] and [`files`] read certificates and keys. Their errors name the cause and the remedy.
//! - [`Roots::verify`] verifies a chain, and [`Setup`] makes the configurations that use it.
//! - [`describe`] and [`explain`] put the errors of a handshake into words.
//!
//! Signatures are ring's wherever it has the algorithm, and RustCrypto's otherwise.
//!
//! **Invariant:** nothing is accepted that is signed with MD5 or SHA-1, or with an RSA key of fewer than 2,048 bits,
//! unless verification is switched off.

mod certificate;
mod chain;
mod constraints;
mod der;
pub mod files;
mod key_exchange;
mod names;
mod own;
pub mod pem;
mod policies;
mod private_key;
mod public_key;
mod refusal;
mod setup;
#[cfg(test)]
mod tests;
mod verifiers;
mod words;

/// Whether the other side has the key of its certificate, for a verifier that judges certificates by rules of its own.
pub mod handshake {
    pub use crate::verifiers::{schemes, verify_tls12, verify_tls13};
}

pub use self::certificate::{Validity, expires_at, is_self_issued, is_service_identity};
pub use self::chain::Roots;
pub use self::names::ip_address;
pub use self::own::{OwnCertificate, keys_match};
pub use self::private_key::load as signing_key;
pub use self::refusal::{Purpose, Refusal, Unusable};
pub use self::setup::{CipherSuite, Client, Setup, TlsVersion, Trust};
pub use self::verifiers::AnyCertificate;
pub use self::words::{NO_TLS, describe, explain, explain_io, tls_error};
