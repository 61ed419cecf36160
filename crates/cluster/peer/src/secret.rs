//! Has a caller without a certificate prove that it knows a secret of the cluster.
//!
//! The server sends a random challenge. The caller answers with an HMAC for each key that it has, over the challenge and
//! the ids of both. So an answer is good for no other connection and no other server. It doesn't protect what follows
//! from somebody on the path; only TLS does.

use ring::hmac;
use uuid::Uuid;

use crate::identity::Identity;
use crate::wire::{Challenge, Proof};

/// The keys that the nodes of a cluster share.
pub trait SharedSecret: Send + Sync + 'static {
    /// Each of them counts.
    fn keys(&self) -> Vec<Box<[u8]>>;

    /// Whether a caller without a certificate must prove that it has one.
    fn is_required_of(&self, caller: &Identity) -> bool;
}

/// What a caller signs.
pub(crate) struct Statement(Vec<u8>);

impl Statement {
    pub(crate) fn new(challenge: &Challenge, caller: Uuid, server: Uuid) -> Self {
        Self([b"quorate server port", &challenge[..], caller.as_bytes(), server.as_bytes()].concat())
    }

    pub(crate) fn prove(&self, secret: &dyn SharedSecret) -> Vec<Proof> {
        keys(secret).filter_map(|key| hmac::sign(&key, &self.0).as_ref().try_into().ok()).collect()
    }

    pub(crate) fn is_proved(&self, secret: &dyn SharedSecret, proofs: &[Proof]) -> bool {
        keys(secret).any(|key| proofs.iter().any(|proof| hmac::verify(&key, &self.0, proof).is_ok()))
    }
}

fn keys(secret: &dyn SharedSecret) -> impl Iterator<Item = hmac::Key> {
    secret.keys().into_iter().map(|key| hmac::Key::new(hmac::HMAC_SHA256, &key))
}
