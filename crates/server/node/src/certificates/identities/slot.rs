//! One caller's certificate for one service, and when to replace it. Times are the wall clock's, in milliseconds.

use std::sync::Arc;

use quorate_base::Backoff;
use quorate_ca::{Certificate, active_root, is_signer_of};
use quorate_protocol::Refusal;
use quorate_state::{Index, Secret};

use super::roots::KnownRoots;

/// The pauses after failed renewals. Each gets up to as much again at random.
const BACKOFF: Backoff = Backoff::from_millis(500, 15_000);
/// How long a new leaf is kept at least.
const KEPT_MS_MIN: u64 = 500;

/// A service's certificate with its key.
#[derive(Debug)]
pub struct Leaf {
    /// The certificate and its intermediates, in PEM.
    pub chain: String,
    /// The private key, in PEM.
    pub key: Secret,
    /// What the certificate says.
    pub certificate: Certificate,
    /// When it arrived, in milliseconds since the Unix epoch. So it grows even across restarts, without the log.
    pub index: Index,
}

/// See the module's description.
#[derive(Default)]
pub(super) struct Slot {
    leaf: Option<Arc<Leaf>>,
    /// When the next attempt is due.
    pub(super) due_ms: u64,
    /// Whether a request to sign is under way.
    pub(super) is_signing: bool,
    /// Why the last attempt failed, if it did.
    pub(super) failure: Option<Refusal>,
    failures: u32,
    /// Whether the CA has changed its signer since the last attempt.
    pub(super) is_superseded: bool,
    /// The roots that the leaf needs no more comparing with. So each change causes one renewal at most.
    compared: Option<Arc<KnownRoots>>,
}

impl Slot {
    /// The leaf, unless it has expired.
    pub(super) fn valid(&self, now_ms: u64) -> Option<Arc<Leaf>> {
        self.leaf.clone().filter(|leaf| now_ms < leaf.certificate.valid_ms.end)
    }

    /// Brings the renewal forward to `due_ms()` if these roots have a different signer.
    pub(super) fn compare(&mut self, known: &Arc<KnownRoots>, due_ms: impl FnOnce() -> u64) {
        if self.is_signing || self.compared.as_ref().is_some_and(|old| Arc::ptr_eq(old, known)) {
            return;
        }
        let before = self.compared.replace(known.clone());
        // A restored snapshot may lack the leaf's root. Then connections fail until the leaf is replaced.
        let old_root = before.as_ref().and_then(|before| active_root(&before.roots.roots));
        let is_trusted = old_root.is_some_and(|old| known.roots.roots.iter().any(|root| root.id == old.id));
        if let (Some(leaf), Some(root)) = (&self.leaf, active_root(&known.roots.roots))
            && !is_signer_of(root, &leaf.certificate)
        {
            (self.is_superseded, self.due_ms) = (true, if is_trusted { self.due_ms.min(due_ms()) } else { 0 });
        }
    }

    /// Records the outcome of an attempt. `random` is any number.
    pub(super) fn finish(&mut self, outcome: Result<Leaf, Refusal>, now_ms: u64, random: u64) {
        (self.is_signing, self.is_superseded) = (false, false);
        match outcome {
            Ok(leaf) => {
                // After 60 to 90 % of its time, as in Consul.
                let left_ms = leaf.certificate.valid_ms.end.saturating_sub(now_ms);
                self.due_ms = now_ms + KEPT_MS_MIN.max(left_ms / 10 * 6 + random % (left_ms / 10 * 3 + 1));
                let index = leaf.index.max(self.leaf.as_ref().map_or(0, |old| old.index + 1));
                (self.leaf, self.failure, self.failures) = (Some(Arc::new(Leaf { index, ..leaf })), None, 0);
            }
            Err(refusal) => {
                if refusal.is_lasting_denial() {
                    self.leaf = None;
                }
                let pause_ms = BACKOFF.after(self.failures).as_millis() as u64;
                self.failures = self.failures.saturating_add(1);
                (self.due_ms, self.failure) = (now_ms + pause_ms + random % pause_ms, Some(refusal));
            }
        }
    }
}
