//! The two versions that are reported.

/// The version of the Consul API that is served, which clients compare.
pub const CONSUL_API: &str = "1.13.9";

/// Quorate's own.
pub const QUORATE: &str = env!("CARGO_PKG_VERSION");
