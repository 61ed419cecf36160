//! Packets from one peer that wait for room in a mailbox. No socket, no clock, no task.
//!
//! The connection never waits for a mailbox. When one is full, the packets for that target are *parked* here, and the
//! connection reads on. A target with much parked is *paused*: the peer is asked to hold back what it has for it.
//! So a stuck actor takes up one window at most, and the other targets keep their credit.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::remote::backlog::Backlog;
use crate::remote::name::Name;
use crate::remote::packet::Packet;
use crate::remote::settings::Settings;
use crate::remote::wire::PAUSED_MAX;

/// A target is paused when this part of a window is parked for it, and resumed at half of that. A mailbox that is
/// full for a moment then costs no round trip.
const PAUSE_AT_ONE_IN: usize = 4;

/// What waits for one target.
struct Parked {
    /// The cost of the packet whose delivery is under way.
    head_bytes: usize,
    packets: VecDeque<Packet>,
    backlog: Backlog,
    /// The cost of all of them.
    bytes: usize,
}

#[derive(Default)]
pub(super) struct Inbox {
    pause_bytes: usize,
    bytes_max: usize,
    /// Urgent packets need no credit, so they have a limit of their own, above what credit allows.
    urgent_bytes_max: usize,
    targets: BTreeMap<Name, Parked>,
    bytes: usize,
    paused: BTreeSet<Name>,
    have_pauses_changed: bool,
}

impl Inbox {
    pub(super) fn new(settings: &Settings) -> Self {
        let beyond_credit = 2 * (settings.window_bytes + settings.message_bytes_max);
        Self {
            pause_bytes: settings.window_bytes / PAUSE_AT_ONE_IN,
            bytes_max: settings.parked_bytes_max,
            urgent_bytes_max: settings.parked_bytes_max.saturating_add(beyond_credit),
            ..Self::default()
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether the peer may get more credit.
    pub(super) fn has_room(&self) -> bool {
        self.bytes < self.bytes_max
    }

    pub(super) fn has_room_for_urgent(&self) -> bool {
        self.bytes < self.urgent_bytes_max
    }

    /// Parks the packet if others wait for its target. Otherwise gives it back, to be delivered.
    pub(super) fn follow(&mut self, packet: Packet, cost: usize) -> Option<Packet> {
        let Some(parked) = self.targets.get_mut(&packet.target) else { return Some(packet) };
        self.bytes += cost;
        parked.bytes += cost;
        if parked.bytes >= self.pause_bytes && self.paused.len() < PAUSED_MAX {
            self.have_pauses_changed |= self.paused.insert(packet.target.clone());
        }
        parked.packets.push_back(packet);
        parked.backlog.push();
        None
    }

    /// Notes that the delivery of a packet has to wait. Later packets for the target will follow it.
    pub(super) fn park(&mut self, target: Name, cost: usize, backlog: Backlog) {
        self.bytes += cost;
        self.targets.insert(target, Parked { head_bytes: cost, packets: VecDeque::new(), backlog, bytes: cost });
    }

    /// A delivery to the target has ended. Returns the packet to deliver next, and whether the peer may now be due a
    /// resume or credit.
    pub(super) fn advance(&mut self, target: &Name) -> (Option<Packet>, bool) {
        let was_full = !self.has_room();
        let Some(parked) = self.targets.get_mut(target) else { return (None, false) };
        self.bytes -= parked.head_bytes;
        parked.bytes -= parked.head_bytes;
        if parked.bytes <= self.pause_bytes / 2 {
            self.have_pauses_changed |= self.paused.remove(target);
        }
        parked.backlog.advance(1);
        let next = parked.packets.pop_front();
        match &next {
            Some(packet) => parked.head_bytes = packet.cost(),
            None => drop(self.targets.remove(target)),
        }
        (next, self.have_pauses_changed || (was_full && self.has_room()))
    }

    /// Makes [`Self::changed_pauses`] report, for a new connection.
    pub(super) fn announce_again(&mut self) {
        self.have_pauses_changed = true;
    }

    pub(super) fn have_pauses_changed(&self) -> bool {
        self.have_pauses_changed
    }

    /// The targets that should be paused, if they have changed since the last call.
    pub(super) fn changed_pauses(&mut self) -> Option<&BTreeSet<Name>> {
        std::mem::take(&mut self.have_pauses_changed).then_some(&self.paused)
    }

    /// Takes the packets whose delivery has not begun.
    pub(super) fn flush(&mut self) -> Vec<Packet> {
        self.bytes = 0;
        self.paused.clear();
        std::mem::take(&mut self.targets).into_values().flat_map(|parked| parked.packets).collect()
    }
}
