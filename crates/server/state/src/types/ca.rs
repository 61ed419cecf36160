//! The built-in certificate authority, which signs the certificates of client agents.
//!
//! Certificates and the key are stored as text. The state neither reads nor checks them.

use super::Secret;

/// The most roots that a CA may have. Each is sent to every agent, and tried in every handshake.
pub const ROOTS_MAX: usize = 16;

/// The built-in certificate authority. It belongs to the cluster: archives leave it out, and a restore keeps it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BuiltInCa {
    /// The root that signs, then those that it has replaced, newest first.
    pub roots: Vec<Root>,
    /// The key of the first root, in PEM. The keys of the others are gone.
    pub key: Secret,
    /// How many times it has been set.
    pub revision: u64,
}

/// A root certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Root {
    /// The certificate, in PEM.
    pub certificate: String,
    /// When it stops being trusted, in milliseconds since the Unix epoch: when it expires or, once it has been
    /// replaced, when the last certificate that it signed does.
    pub trusted_until_ms: u64,
}

impl BuiltInCa {
    /// The roots that are trusted at this time, in milliseconds since the Unix epoch.
    pub fn trusted(&self, now_ms: u64) -> impl Iterator<Item = &Root> {
        self.roots.iter().filter(move |root| now_ms < root.trusted_until_ms)
    }
}
