//! Checks that the items which an end writes again after a death are those that the other end has had.
//!
//! Both keep a [`Digest`], and the reader names its own when a session is opened. The writer compares the two as soon as
//! it has caught up, which is before it sends anything.

use bytes::Bytes;

use super::{Channel, Ledger};
use crate::engine::Machine;
use crate::hosts::digest::{Digest, Order};
use crate::hosts::items::{Items, LENGTH_BYTES, each_item};

/// How often items are encoded again to see if their order varies. A set of two keeps it about half of the time.
const PROBES_MAX: usize = 64;

/// No further probe begins after so many bytes, since the subsystem's thread waits meanwhile.
const PROBED_BYTES_MAX: usize = 32 << 20;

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

    /// Whether it has just caught up with different items. It says so once. If only the order within items
    /// differs, `order_counts` decides.
    pub(in crate::hosts) fn take_divergence(&mut self, order_counts: impl FnOnce(&Self, &[Order]) -> bool) -> bool {
        self.seal();
        let (Some(session), Ledger { written_digest: Some(ours), written, oldest, kept, .. }) =
            (&mut self.session, &self.ledger)
        else {
            return false;
        };
        let Some(expected) = session.expected.take_if(|_| *written >= session.wanted) else { return false };
        let mut later = Digest::new(session.wanted.max(ours.since));
        for chunk in kept.iter().filter(|chunk| chunk.end > session.wanted) {
            later.add(&self.path_hashes, chunk.first, &chunk.piece.items());
        }
        let ours = ours.before(later);
        if expected.since != ours.since || *oldest > session.wanted || ours == expected {
            return false;
        }
        let orders = ours.reordered(expected);
        let differs = ours.sum != expected.sum || (!orders.is_empty() && order_counts(self, &orders));
        self.ledger.written_digest.iter_mut().for_each(|digest| digest.ignore(&orders));
        differs
    }

    /// Whether one of these orders survives when the kept items are decoded and encoded again. That of a `HashSet` does
    /// not, so no reader can have seen it.
    pub(in crate::hosts) fn has_fixed_order(&self, orders: &[Order], items: &Items, machine: &mut Machine) -> bool {
        let digest = |item: &[u8]| {
            let mut digest = Digest::new(0);
            digest.add(&self.path_hashes, 0, item);
            digest
        };
        let schema = machine.system().schema();
        let kept = Vec::from_iter(self.ledger.kept.iter().map(|chunk| chunk.piece.items()));
        let contact = |path: &String| schema.contact(path).map(|it| it as u32);
        let contacts = Vec::from_iter(self.ledger.contacts.iter().map(contact));
        let bytes: usize = kept.iter().map(Bytes::len).sum();
        let probes = PROBED_BYTES_MAX.div_ceil(bytes.max(1)).min(PROBES_MAX);
        let mut signals = Vec::new();
        let mut again = Vec::new();
        let mut fixed = orders.to_vec();
        (0..probes).flat_map(|_| &kept).flat_map(|bytes| each_item(bytes)).all(|item| {
            again.clear();
            items.read(machine, &contacts, &item[LENGTH_BYTES..], &mut signals);
            items.write(machine, &self.numbers, signals.drain(..), &mut again);
            if again != item {
                let varying = digest(item).reordered(digest(&again));
                fixed.retain(|order| !varying.contains(order));
            }
            !fixed.is_empty()
        })
    }

    /// Follows the writer's choice of where the digest of its items begins.
    pub(super) fn follow_digest(&mut self, since: Option<u64>) {
        if self.ledger.read_digest.map(|it| it.since) != since {
            self.ledger.read_digest = since.filter(|since| *since >= self.ledger.read).map(Digest::new);
        }
    }
}
