//! The queue of one connection that this node dials. A link is used once: when it has closed, the next message makes a
//! new one.
//!
//! Messages wait for room. Answers, signals and poison can't wait, so they draw on a reserve. All keep their order.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Mutex, OnceLock};

use tokio::sync::{Notify, Semaphore};

use super::outgoing::Outgoing;
use crate::lock;
use crate::remote::packet::Signal;
use crate::remote::{Name, Remote};

/// A peer that leaves this much of what can't wait unread loses its link.
const RESERVE_BYTES: usize = 64 << 20;
/// From here on we stop reading a peer's requests, until it has read some answers.
const CONGESTED_BYTES: usize = RESERVE_BYTES / 8;
/// A batch ends before it exceeds this, unless it has only one message. It is well below gRPC's limit.
const BATCH_BYTES: usize = 256 << 10;
/// Keeps the room within what a semaphore hands out at once.
const ROOM_BYTES_MAX: usize = 1 << 30;

/// One start of a Proto.Actor node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Member {
    pub id: Name,
    /// A hash of the id.
    pub incarnation: u64,
}

impl Member {
    pub(super) fn new(id: &str) -> Self {
        // FNV-1a. The lowest bit is set because 0 stands for any incarnation.
        let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        Self { id: id.into(), incarnation: id.bytes().fold(0xcbf2_9ce4_8422_2325, mix) << 1 | 1 }
    }
}

pub(super) struct Link {
    pub node: Name,
    /// Who has answered the dial.
    pub member: OnceLock<Member>,
    /// The bytes that messages may still queue. It is closed with the link.
    pub room: Semaphore,
    room_bytes: usize,
    queue: Mutex<Queue>,
    /// Wakes the writer.
    filled: Notify,
    /// Wakes the readers that wait for congestion to pass.
    drained: Notify,
    /// Wakes the link's task.
    closed: Notify,
}

#[derive(Default)]
struct Queue {
    entries: VecDeque<(Outgoing, Share)>,
    reserve_taken: usize,
    /// How many messages and answers have been written, and may or may not have arrived.
    written: u64,
    is_finishing: bool,
}

/// What an entry has taken.
#[derive(Clone, Copy)]
pub(super) enum Share {
    Room(u32),
    Reserve,
}

/// The asks and watches that have not been written yet, so that the loss of a connection does not concern them.
#[derive(Default)]
pub(super) struct Unsent {
    pub asks: BTreeSet<u64>,
    pub watches: BTreeSet<u64>,
}

impl Link {
    pub(super) fn new(node: Name, queue_bytes: usize) -> Self {
        let room_bytes = queue_bytes.min(ROOM_BYTES_MAX);
        Self {
            node,
            member: OnceLock::new(),
            room: Semaphore::new(room_bytes),
            room_bytes,
            queue: Mutex::default(),
            filled: Notify::new(),
            drained: Notify::new(),
            closed: Notify::new(),
        }
    }

    /// How much room it needs. What is larger than the whole room takes all of it.
    pub(super) fn room_for(&self, outgoing: &Outgoing) -> u32 {
        outgoing.cost().min(self.room_bytes) as u32
    }

    /// Gives it back if the link has closed or the reserve is used up.
    pub(super) fn push(&self, outgoing: Outgoing, share: Share) -> Option<Outgoing> {
        let mut queue = lock(&self.queue);
        let reserve_taken = queue.reserve_taken + if matches!(share, Share::Reserve) { outgoing.cost() } else { 0 };
        if self.room.is_closed() || reserve_taken > RESERVE_BYTES {
            return Some(outgoing);
        }
        queue.reserve_taken = reserve_taken;
        queue.entries.push_back((outgoing, share));
        let was_empty = queue.entries.len() == 1;
        drop(queue);
        if was_empty {
            self.filled.notify_one();
        }
        None
    }

    /// Waits for what goes into the next batch. `None` once the link is finishing and nothing is left.
    pub(super) async fn next_batch(&self) -> Option<Vec<Outgoing>> {
        loop {
            let (batch, is_finishing) = self.take_batch();
            if !batch.is_empty() {
                return Some(batch);
            }
            if is_finishing {
                return None;
            }
            self.filled.notified().await;
        }
    }

    fn take_batch(&self) -> (Vec<Outgoing>, bool) {
        let mut queue = lock(&self.queue);
        let was_congested = queue.reserve_taken >= CONGESTED_BYTES;
        let mut batch = Vec::new();
        let mut bytes = 0;
        let mut room = 0;
        while let Some((outgoing, share)) =
            queue.entries.pop_front_if(|(next, _)| batch.is_empty() || bytes + next.cost() <= BATCH_BYTES)
        {
            bytes += outgoing.cost();
            match share {
                Share::Room(taken) => room += taken as usize,
                Share::Reserve => queue.reserve_taken -= outgoing.cost(),
            }
            batch.push(outgoing);
        }
        let is_finishing = queue.is_finishing;
        drop(queue);
        self.room.add_permits(room);
        if was_congested {
            self.drained.notify_waiters();
        }
        (batch, is_finishing)
    }

    pub(super) fn count_written(&self, messages: u64) {
        lock(&self.queue).written += messages;
    }

    /// Returns the count, and starts it anew.
    pub(super) fn take_written(&self) -> u64 {
        std::mem::take(&mut lock(&self.queue).written)
    }

    pub(super) fn is_empty(&self) -> bool {
        lock(&self.queue).entries.is_empty()
    }

    pub(super) fn is_congested(&self) -> bool {
        lock(&self.queue).reserve_taken >= CONGESTED_BYTES
    }

    /// Waits until the link is not congested.
    pub(super) async fn relief(&self) {
        loop {
            let drained = self.drained.notified();
            if !self.is_congested() {
                return;
            }
            drained.await;
        }
    }

    pub(super) fn unsent(&self, remote: &Remote) -> Unsent {
        let mut unsent = Unsent::default();
        for (outgoing, _) in &lock(&self.queue).entries {
            match outgoing {
                Outgoing::Packet(packet) => unsent.asks.extend(remote.own_request(packet)),
                Outgoing::Signal(Signal::Watch { watch, .. }) => drop(unsent.watches.insert(*watch)),
                _ => {}
            }
        }
        unsent
    }

    /// Lets the writer end when it has written all.
    pub(super) fn finish(&self) {
        lock(&self.queue).is_finishing = true;
        self.filled.notify_one();
    }

    /// Takes nothing more, and ends the link's task.
    pub(super) fn close(&self) {
        self.room.close();
        self.closed.notify_one();
    }

    pub(super) async fn closed(&self) {
        self.closed.notified().await;
    }

    /// What a closed link has not written.
    pub(super) fn leftovers(&self) -> impl Iterator<Item = Outgoing> + use<> {
        let entries = std::mem::take(&mut *lock(&self.queue)).entries;
        self.drained.notify_waiters();
        entries.into_iter().map(|(outgoing, _)| outgoing)
    }
}
