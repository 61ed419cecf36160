//! Copies a backlog to a different member, which takes all of it or nothing.
//!
//! The bytes are *staged* in pages, and then *committed*. The taker remembers its verdict, so a commit whose answer was
//! lost can be repeated. If the giver never learns the verdict, it gives its copy up: no message is handled twice.

use std::collections::{HashMap, VecDeque};
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use super::Host;
use super::messages::{DIRECTORY, Directory, Offer, PAGE_BYTES, Verdict};
use crate::remote::{ActorId, Name, Packet, Payload, ReplyTo};
use crate::{Address, AskError, SendError, lock};

/// How many backlogs a member stages elsewhere at a time. Heartbeats wait behind one page of each.
const OUTGOING_MAX: usize = 16;
/// How many bytes may be staged at a member. A larger backlog is sent message by message.
const STAGED_BYTES_MAX: usize = 256 << 20;
/// How many transfers a taker remembers, and for how long.
const INCOMING_MAX: usize = 1 << 16;
const INCOMING_TIME: Duration = Duration::from_secs(60);
/// For how long and how often a commit is repeated. A member that stays silent for so long is evicted.
const COMMIT_TIME: Duration = Duration::from_secs(10);
const COMMIT_PAUSE: Duration = Duration::from_millis(100);

/// A packet without its target: payload, headers, sender, and the asker with its request.
type Item = (Payload, Vec<(Name, Name)>, Option<ActorId>, Option<(ActorId, u64)>);

pub(super) struct Transfers {
    outgoing: Semaphore,
    incoming: Mutex<Incoming>,
}

#[derive(Default)]
struct Incoming {
    staged: HashMap<u64, Vec<u8>>,
    staged_bytes: usize,
    verdicts: HashMap<u64, Verdict>,
    /// When each has begun, oldest first.
    begun: VecDeque<(Instant, u64)>,
}

impl Default for Transfers {
    fn default() -> Self {
        Self { outgoing: Semaphore::new(OUTGOING_MAX), incoming: Mutex::default() }
    }
}

impl Incoming {
    fn unstage(&mut self, transfer: u64) -> Option<Vec<u8>> {
        self.staged.remove(&transfer).inspect(|bytes| self.staged_bytes -= bytes.len())
    }
}

impl Transfers {
    pub(super) fn stage(&self, transfer: u64, offset: usize, page: &[u8]) -> bool {
        self.expire();
        let mut incoming = lock(&self.incoming);
        let mut bytes = incoming.unstage(transfer).unwrap_or_default();
        if bytes.len() != offset || incoming.staged_bytes + offset + page.len() > STAGED_BYTES_MAX {
            return false;
        }
        if offset == 0 {
            incoming.begun.push_back((Instant::now(), transfer));
        }
        bytes.extend_from_slice(page);
        incoming.staged_bytes += bytes.len();
        incoming.staged.insert(transfer, bytes);
        true
    }

    /// Calls `decide` at most once for a transfer.
    pub(super) fn commit(&self, transfer: u64, name: &Name, decide: impl FnOnce(Vec<Packet>) -> Verdict) -> Verdict {
        let mut incoming = lock(&self.incoming);
        let Some(bytes) = incoming.unstage(transfer) else {
            return incoming.verdicts.get(&transfer).copied().unwrap_or(Verdict::Unknown);
        };
        incoming.verdicts.insert(transfer, Verdict::Unknown);
        drop(incoming);
        let verdict = decode(name, &bytes).map_or(Verdict::OneByOne, decide);
        lock(&self.incoming).verdicts.entry(transfer).and_modify(|it| *it = verdict);
        verdict
    }

    pub(super) fn expire(&self) {
        let mut incoming = lock(&self.incoming);
        while let Some(&(at, transfer)) = incoming.begun.front()
            && (incoming.begun.len() >= INCOMING_MAX || at.elapsed() >= INCOMING_TIME)
        {
            incoming.begun.pop_front();
            incoming.unstage(transfer);
            incoming.verdicts.remove(&transfer);
        }
    }
}

impl Host {
    pub(super) async fn transfer(&self, node: &Name, offer: &Offer, packets: &[Packet]) -> Verdict {
        let permit = self.transfers.outgoing.acquire().await;
        let homes = lock(&self.state).table.homes().clone();
        if homes.view.epoch != offer.view || self.remote.is_down(node) {
            return Verdict::NotNow;
        }
        let Some(bytes) = encode(packets).filter(|it| it.len() <= STAGED_BYTES_MAX && homes.keeps_order(node)) else {
            return Verdict::OneByOne;
        };
        let directory = self.remote.urgent_address(node, DIRECTORY);
        let transfer = self.remote.system().random();
        let page_bytes = PAGE_BYTES.min(self.remote.settings().message_bytes_max / 2);
        for offset in (0..bytes.len()).step_by(page_bytes) {
            let bytes = bytes.slice(offset..bytes.len().min(offset + page_bytes));
            match directory.ask(|reply| Directory::Stage { transfer, offset, bytes, reply }).await {
                Ok(true) => {}
                Err(AskError::Undelivered(SendError::TooLarge)) => return Verdict::OneByOne,
                Ok(false) | Err(_) => return Verdict::NotNow,
            }
        }
        drop((bytes, permit));
        commit(&directory, transfer, offer).await
    }
}

async fn commit(directory: &Address<Directory>, transfer: u64, offer: &Offer) -> Verdict {
    let ask = || directory.ask(|reply| Directory::Commit { transfer, offer: offer.clone(), reply });
    let deadline = Instant::now() + COMMIT_TIME;
    match ask().await {
        Ok(Verdict::Unknown) | Err(AskError::Undelivered(SendError::Unreachable)) => return Verdict::NotNow,
        Ok(verdict) => return verdict,
        Err(_) => {}
    }
    loop {
        sleep(COMMIT_PAUSE).await;
        match ask().await {
            Ok(verdict) => return verdict,
            Err(_) if Instant::now() >= deadline => return Verdict::Unknown,
            Err(_) => {}
        }
    }
}

fn encode(packets: &[Packet]) -> Option<Bytes> {
    let item = |it: Packet| (it.payload, it.headers, it.sender, it.reply_to.map(|to| (to.asker, to.request)));
    rmp_serde::to_vec(&packets.iter().cloned().map(item).collect::<Vec<Item>>()).ok().map(Bytes::from)
}

fn decode(name: &Name, bytes: &[u8]) -> Option<Vec<Packet>> {
    let packet = |(payload, headers, sender, asker): Item| {
        let reply_to = asker.map(|(asker, request)| ReplyTo { asker, request });
        Packet { headers, sender, reply_to, ..Packet::new(name, payload) }
    };
    Some(rmp_serde::from_slice::<Vec<Item>>(bytes).ok()?.into_iter().map(packet).collect())
}
