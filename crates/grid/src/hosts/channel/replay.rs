//! Checks that the items which an end writes again after a death are those that the other end has had.
//!
//! Both keep a [`Digest`], and the reader names its own when a session is opened. The writer compares the two as soon as
//! it has caught up, which is before it sends anything.

use super::{Channel, Ledger};
use crate::hosts::digest::Digest;

impl Channel {
    /// Has both ends digest our items from this one on, unless they do already.
    pub(in crate::hosts) fn digest_from(&mut self, item: u64) {
        self.ledger.written_digest.get_or_insert(Digest::new(item));
    }

    /// Takes the digest that the other end has named for the session that has just begun.
    pub(in crate::hosts) fn expect(&mut self, theirs: Option<Digest>) {
        let (Some(session), Some(ours)) = (&mut self.session, &mut self.ledger.written_digest) else { return };
        session.expected = theirs.filter(|theirs| theirs.since == ours.since);
        // It has read items without a digest, in an earlier release or while snapshots were off.
        if session.expected.is_none() && session.wanted > ours.since {
            *ours = Digest::new(session.wanted.max(self.ledger.written));
        }
    }

    /// How many items the other end has had that we have yet to write again. `None` without a session.
    pub(in crate::hosts) fn arrears(&self) -> Option<u64> {
        Some(self.session.as_ref()?.wanted.saturating_sub(self.ledger.written))
    }

    /// Whether it has just caught up with different items. It says so once.
    pub(in crate::hosts) fn take_divergence(&mut self) -> bool {
        self.seal();
        let (Some(session), Ledger { written_digest: Some(ours), written, oldest, kept, .. }) =
            (&mut self.session, &self.ledger)
        else {
            return false;
        };
        let Some(expected) = session.expected.take_if(|_| *written >= session.wanted) else { return false };
        let mut later = Digest::new(session.wanted.max(ours.since));
        for chunk in kept.iter().filter(|chunk| chunk.end > session.wanted) {
            later.add(&self.path_hashes, chunk.first, &chunk.bytes);
        }
        expected.since == ours.since && *oldest <= session.wanted && ours.before(later) != expected
    }

    /// Follows the writer's choice of where the digest of its items begins.
    pub(super) fn follow_digest(&mut self, since: Option<u64>) {
        if self.ledger.read_digest.map(|it| it.since) != since {
            self.ledger.read_digest = since.filter(|since| *since >= self.ledger.read).map(Digest::new);
        }
    }
}
