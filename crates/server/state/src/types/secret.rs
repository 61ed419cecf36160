//! Texts that must stay out of logs, and how they are compared.

use ring::digest::{SHA256, digest};

/// A text that must stay out of logs.
#[derive(Clone, Default, PartialEq, Eq, Hash, derive_more::Debug, derive_more::From)]
#[debug("Secret(hidden)")]
#[from(&str)]
pub struct Secret {
    /// The text itself.
    pub exposed: String,
}

impl Secret {
    /// What it is compared by.
    pub fn digest(&self) -> SecretDigest {
        SecretDigest::of(&self.exposed)
    }
}

/// The SHA-256 of a secret. Secrets are looked up and compared only by this, so the time that takes says nothing about
/// how much of a guess was right.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Debug)]
#[debug("SecretDigest(hidden)")]
pub struct SecretDigest([u8; 32]);

impl SecretDigest {
    /// The digest of a text.
    pub fn of(text: &str) -> Self {
        let mut bytes = [0; 32];
        bytes.copy_from_slice(digest(&SHA256, text.as_bytes()).as_ref());
        Self(bytes)
    }

    /// Its first half, which may be shown if the secret is random.
    pub fn id(&self) -> uuid::Uuid {
        uuid::Uuid::from_bytes(std::array::from_fn(|at| self.0[at]))
    }
}
