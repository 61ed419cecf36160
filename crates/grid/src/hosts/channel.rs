//! The calls and answers between two subsystems: numbered, kept until they are released, and sent with credit. It is
//! pure.
//!
//! Each end has a [`Ledger`], which lasts through moves and is part of snapshots, and at most one session. Any loss
//! ends the session. The caller then opens a new one, in which both ends go on from the item that the other wants.

mod replay;
mod session;
#[cfg(test)]
mod tests;
mod track;
mod unread;

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::ops::Range;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use self::session::Session;
pub(super) use self::track::Track;
use super::digest::{Digest, hash_paths};
use super::items::{Extent, ITEM_BYTES_MAX, Items, LENGTH_BYTES, Piece, as_items, each_item, first_len, split_signal};
use super::messages::{Body, Data, Frame, Lineage, Progress, Route, SessionId};
#[cfg(feature = "sabotage")]
use super::sabotage::Sabotage;
use crate::codec::packed::Packed;
use crate::engine::{BATCH_LEN, List, Machine};
use crate::lane::Lane;
use crate::schema::Schema;
use crate::slots::Signal;

/// How many bytes may be on their way, and how many may wait for credit before no more runs are admitted.
const WINDOW_BYTES: usize = 256 << 10;

/// How many bytes of one large item may be on their way, so that it does not fill the queues that channels share.
const LARGE_WINDOW_BYTES: usize = 16 * WINDOW_BYTES;

/// The highest number at which a series of calls may begin. No real one gets there, and none overflows from there.
pub(super) const FIRST_ITEM_MAX: u64 = 1 << 62;

/// Frames, each with the node that it goes to.
pub(super) type Outbox = Vec<(String, Frame)>;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Ledger {
    pub(super) lineage: Lineage,
    /// The paths that our numbers of contacts stand for. It only grows, because kept items use it.
    contacts: Vec<String>,
    /// Our items, at least from `oldest` to `written`.
    kept: VecDeque<Chunk>,
    pub(super) oldest: u64,
    pub(super) written: u64,
    /// How many of their items we have taken.
    pub(super) read: u64,
    /// How many of those we will never need again.
    pub(super) released: u64,
    /// Of our items in chunks, and of theirs that we have taken. There are none without snapshots.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) written_digest: Option<Digest>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) read_digest: Option<Digest>,
}

impl Ledger {
    pub(super) fn new(lineage: Lineage) -> Self {
        Self { lineage, ..Self::default() }
    }

    /// Visits the signals that it keeps: the number of the item, the path of the contact, and the value.
    pub(super) fn visit(&self, mut visit: impl FnMut(u64, &str, &[u8])) {
        for chunk in &self.kept {
            let bytes = chunk.piece.items();
            for (number, item) in (chunk.first..).zip(each_item(&bytes)).filter(|(number, _)| *number >= self.oldest) {
                let mut signals = &item[LENGTH_BYTES..];
                while let Some((contact, value, rest)) = split_signal(signals) {
                    visit(number, self.contacts.get(contact).map_or("", String::as_str), value);
                    signals = rest;
                }
            }
        }
    }

    /// Whether one that was decoded can be used: its numbers can grow, and each chunk has the items that it claims.
    pub(super) fn is_sound(&self) -> bool {
        let is_whole = |Chunk { first, end, piece }: &Chunk| {
            let bytes = piece.items();
            let rest = (*first..*end).try_fold(&bytes[..], |rest, _| rest.get(first_len(rest)?..));
            rest.is_some_and(<[u8]>::is_empty)
        };
        self.read.max(self.written) <= 2 * FIRST_ITEM_MAX && self.kept.iter().all(is_whole)
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct Chunk {
    first: u64,
    end: u64,
    #[serde(rename = "bytes", with = "as_items")]
    piece: Piece,
}

/// One end.
#[derive(Default)]
pub(super) struct Channel {
    pub(super) ledger: Ledger,
    ours: String,
    pub(super) theirs: String,
    /// Our number for each contact that we write.
    numbers: BTreeMap<u32, u16>,
    /// For each of those numbers.
    path_hashes: Vec<u64>,
    /// The contacts that we read, by path.
    readable: BTreeMap<String, u32>,
    /// The items since the last chunk.
    draft: Vec<u8>,
    draft_count: u64,
    /// What a caller says as [`Data::is_closing`].
    pub(super) is_closing: bool,
    /// What a caller says as [`Data::is_recovering`], or what a callee has heard last.
    pub(super) is_caller_recovering: bool,
    session: Option<Session>,
    /// Only while its subsystem is being copied.
    pub(super) track: Option<Track>,
}

impl Channel {
    /// `writes` and `reads` are the contacts of the two directions.
    pub(super) fn new(schema: &Schema, mut ledger: Ledger, ends: [&str; 2], writes: &[usize], reads: &[usize]) -> Self {
        let mut number = |path: &String| {
            let known = ledger.contacts.iter().position(|it| it == path);
            ledger.contacts.extend(known.is_none().then(|| path.clone()));
            known.unwrap_or(ledger.contacts.len() - 1) as u16
        };
        let numbers = writes.iter().map(|it| (*it as u32, number(&schema.contacts[*it].path))).collect();
        let readable = reads.iter().map(|it| (schema.contacts[*it].path.clone(), *it as u32)).collect();
        let [ours, theirs] = ends.map(str::to_owned);
        Self { path_hashes: hash_paths(&ledger.contacts), ledger, ours, theirs, numbers, readable, ..Self::default() }
    }

    /// An empty one to a different instance of the same subsystem. It has the same numbers of contacts.
    pub(super) fn sibling(&self, theirs: String, lineage: Lineage) -> Self {
        let ledger = Ledger { contacts: self.contacts(), ..Ledger::new(lineage) };
        let ours = self.ours.clone();
        let numbers = self.numbers.clone();
        let readable = self.readable.clone();
        Self { path_hashes: hash_paths(&ledger.contacts), ledger, ours, theirs, numbers, readable, ..Self::default() }
    }

    /// Forgets all items, and counts both directions from `first` on.
    pub(super) fn restart(&mut self, lineage: Lineage, first: u64) {
        let empty = Ledger { contacts: mem::take(&mut self.ledger.contacts), ..Ledger::new(lineage) };
        self.ledger = Ledger { oldest: first, written: first, read: first, released: first, ..empty };
        (self.draft, self.draft_count, self.session) = (Vec::new(), 0, None);
    }

    pub(super) fn contacts(&self) -> Vec<String> {
        self.ledger.contacts.clone()
    }

    pub(super) fn begin_session(
        &mut self,
        id: SessionId,
        to: Route,
        wanted: u64,
        contacts: &[String],
        reads_pieces: bool,
    ) {
        #[cfg(feature = "sabotage")]
        let wanted = match () {
            () if Sabotage::ResendsAll.is_on() => 0,
            () if Sabotage::ResendsNothing.is_on() => self.ledger.written,
            () => wanted,
        };
        self.seal();
        let paths = contacts.to_vec();
        let path_hashes = hash_paths(contacts);
        let contacts = contacts.iter().map(|path| self.readable.get(path).copied()).collect();
        let Route { node, generation: to } = to;
        let window = WINDOW_BYTES as u64;
        let mut session = Session {
            id,
            node,
            to,
            contacts,
            wanted,
            credit: window,
            granted: window,
            reads_pieces,
            ..Session::default()
        };
        (session.paths, session.path_hashes) = (paths, path_hashes);
        // The flag may have changed since the session was asked for.
        session.is_recovering = true;
        self.ledger.kept.iter().for_each(|chunk| session.queue(chunk));
        self.track.take_if(|track| track.contacts != session.contacts);
        self.session = Some(session);
    }

    pub(super) fn end_session(&mut self) {
        self.session = None;
    }

    pub(super) fn is_in(&self, id: SessionId) -> bool {
        self.session.as_ref().is_some_and(|session| session.id == id)
    }

    pub(super) fn is_caller_closing(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.is_caller_closing)
    }

    /// Whether more items would be sent soon.
    pub(super) fn has_room(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.unsent_bytes + self.draft.len() < WINDOW_BYTES)
    }

    /// Takes a frame of the session. Returns false, and ends the session, if one before it is missing.
    pub(super) fn receive(&mut self, data: &Data) -> bool {
        let Some(session) = &mut self.session else { return false };
        let received = session.bytes_read + (session.unread.size() + data.size()) as u64;
        if data.number != session.frames_received || received > session.granted {
            self.session = None;
            return false;
        }
        session.frames_received += 1;
        session.unread.extend(&data.bytes);
        data.pieces.iter().for_each(|piece| session.unread.push(piece));
        session.credit = session.credit.max(data.credit);
        session.is_due |= data.is_ping || (data.is_closing && !session.is_caller_closing);
        session.is_caller_closing = data.is_closing;
        self.follow_digest(data.digest_since);
        true
    }

    /// Drops our items before this one.
    pub(super) fn drop_before(&mut self, item: u64) {
        let Ledger { oldest, kept, .. } = &mut self.ledger;
        *oldest = item.max(*oldest);
        // The items of a replay are needed until it is checked.
        let is_checked = self.session.as_ref().is_none_or(|session| session.expected.is_none());
        while is_checked && kept.pop_front_if(|chunk| chunk.end <= *oldest).is_some() {}
    }

    /// Adds an item. Returns its size.
    pub(super) fn write(
        &mut self,
        items: &Items,
        machine: &mut Machine,
        signals: impl Iterator<Item = Signal>,
    ) -> usize {
        // An image can't hold a chunk with two of the largest items.
        if self.draft.len() > ITEM_BYTES_MAX / 2 {
            self.seal();
        }
        let before = self.draft.len();
        items.write(machine, &self.numbers, signals, &mut self.draft);
        self.draft_count += 1;
        self.ledger.written += 1;
        self.draft.len() - before
    }

    /// Adds an item for each of these tags of a sorted list. Returns their size.
    pub(super) fn write_list(
        &mut self,
        items: &Items,
        machine: &mut Machine,
        tags: Range<u32>,
        mut list: List,
    ) -> usize {
        let count = tags.len() as u64;
        if let Some(packed) = items.pack(&self.numbers, tags.clone(), &mut list) {
            list.recycle(machine);
            self.seal();
            self.ledger.written += count;
            return self.keep(count, Piece::Packed(packed));
        }
        let before = self.draft.len();
        items.write_list(machine, &self.numbers, (tags, list), &mut self.draft);
        self.draft_count += count;
        self.ledger.written += count;
        self.draft.len() - before
    }

    /// Adds an item that a [sibling](Self::sibling) has written.
    pub(super) fn write_again(&mut self, item: &[u8]) {
        self.draft.extend_from_slice(item);
        self.draft_count += 1;
        self.ledger.written += 1;
    }

    /// The calls whose answers have not been read.
    pub(super) fn unanswered(&mut self) -> Vec<Bytes> {
        self.seal();
        let mut items = Vec::new();
        for Chunk { first, end, piece } in &self.ledger.kept {
            let mut bytes = piece.items();
            let all = (*first..*end).map(|number| (number, bytes.split_to(first_len(&bytes).unwrap_or(0))));
            items.extend(all.filter(|(number, _)| *number >= self.ledger.read).map(|(_, item)| item));
        }
        items
    }

    /// Some of the items that were written last.
    pub(super) fn latest_items(&self) -> Cow<'_, [u8]> {
        match self.ledger.kept.back().map(|chunk| &chunk.piece).filter(|_| self.draft_count == 0) {
            Some(Piece::Items(bytes)) => Cow::Borrowed(bytes),
            Some(Piece::Packed(packed)) => packed.to_items().into(),
            None => Cow::Borrowed(&self.draft),
        }
    }

    /// The contact that a number in our items stands for.
    pub(super) fn our_contact(&self, number: usize) -> Option<usize> {
        self.numbers.iter().find(|(_, it)| usize::from(**it) == number).map(|(contact, _)| *contact as usize)
    }

    /// Whether a whole item has arrived.
    pub(super) fn has_item(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.unread.has_item())
    }

    /// How many whole items have arrived, and were not read.
    pub(super) fn items_len(&self) -> usize {
        self.session.as_ref().map_or(0, |session| session.unread.len())
    }

    /// Makes the signals of the next item, if there [is one](Self::has_item). Returns its size.
    pub(super) fn read(&mut self, items: &Items, machine: &mut Machine, made: &mut Vec<Signal>) -> usize {
        self.read_with(1, |item, contacts| items.read(machine, contacts, &item[LENGTH_BYTES..], made)).bytes
    }

    /// The paths that their numbers of contacts stand for in this session.
    pub(super) fn their_paths(&self) -> &[String] {
        self.session.as_ref().map_or(&[], |session| &session.paths)
    }

    /// Our contact for each of those numbers.
    pub(super) fn their_contacts(&self) -> &[Option<u32>] {
        self.session.as_ref().map_or(&[], |session| &session.contacts)
    }

    /// Passes some items to `take`, each with its length and [their contacts](Self::their_contacts). Returns how many,
    /// and their size.
    pub(super) fn read_with(&mut self, items_max: usize, mut take: impl FnMut(&[u8], &[Option<u32>])) -> Extent {
        let mut extent = Extent::default();
        for item in each_item(&self.unread(items_max)).take(items_max) {
            take(item, self.their_contacts());
            extent = Extent { items: extent.items + 1, bytes: extent.bytes + item.len() };
        }
        Extent { bytes: self.consume(extent), ..extent }
    }

    /// Makes the signals of some items, and of one at least if there [is one](Self::has_item).
    pub(super) fn read_list(&mut self, items: &Items, machine: &mut Machine, items_max: usize) -> (List, Extent) {
        let (list, extent) = match self.unpack(items, machine, items_max) {
            Some((lane, packed)) => (List::of(machine, lane), Extent { items: packed.len(), bytes: 0 }),
            None => items.read_list(machine, self.their_contacts(), &self.unread(items_max.min(BATCH_LEN)), items_max),
        };
        (list, Extent { bytes: self.consume(extent), ..extent })
    }

    /// The values of the next items, if those are a packed row. They stay unread.
    pub(super) fn unpack(&self, items: &Items, machine: &mut Machine, items_max: usize) -> Option<(Lane, Packed)> {
        let session = self.session.as_ref()?;
        let packed = session.unread.packed(items_max)?;
        Some((items.unpack(machine, &session.contacts, &packed)?, packed))
    }

    /// The next items that have arrived. The last may be incomplete, and there may be more than were wanted.
    pub(super) fn unread(&self, wanted: usize) -> Cow<'_, [u8]> {
        self.session.as_ref().map(|session| session.unread.items(wanted)).unwrap_or_default()
    }

    /// Notes that the first of those have been read. Returns their size.
    pub(super) fn consume(&mut self, extent: Extent) -> usize {
        let Some(session) = &mut self.session else { return 0 };
        if self.track.is_some() || self.ledger.read_digest.is_some() {
            let items = session.unread.items_in(extent);
            self.track.iter_mut().for_each(|track| track.read.extend_from_slice(&items));
            self.ledger.read_digest.iter_mut().for_each(|it| it.add(&session.path_hashes, self.ledger.read, &items));
        }
        let size = session.unread.advance(extent);
        session.bytes_read += size as u64;
        self.ledger.read += extent.items as u64;
        size
    }

    fn seal(&mut self) {
        if let count @ 1.. = mem::take(&mut self.draft_count) {
            let bytes = self.take_draft();
            self.keep(count, Piece::Items(bytes));
        }
    }

    /// Makes a chunk of the last items that were written. Returns its size.
    fn keep(&mut self, count: u64, piece: Piece) -> usize {
        let size = piece.size();
        let chunk = Chunk { first: self.ledger.written - count, end: self.ledger.written, piece };
        if self.track.is_some() || self.ledger.written_digest.is_some() {
            let items = chunk.piece.items();
            self.track.iter_mut().for_each(|track| track.written.extend_from_slice(&items));
            self.ledger.written_digest.iter_mut().for_each(|it| it.add(&self.path_hashes, chunk.first, &items));
        }
        self.session.iter_mut().for_each(|session| session.queue(&chunk));
        self.ledger.kept.push_back(chunk);
        size
    }

    /// Chunks can be kept for long, so a draft with much spare room is copied.
    fn take_draft(&mut self) -> Bytes {
        let capacity = self.draft.capacity();
        if 2 * self.draft.len() >= capacity {
            return mem::replace(&mut self.draft, Vec::with_capacity(capacity.min(WINDOW_BYTES))).into();
        }
        Bytes::copy_from_slice(self.draft.drain(..).as_slice())
    }

    /// Its ledger with all that was written.
    pub(super) fn sealed(&mut self) -> Ledger {
        self.seal();
        self.ledger.clone()
    }

    /// Sends what the credit allows. Credit and releases go along with that, or alone when they have grown enough.
    pub(super) fn flush(&mut self, progress: Progress, outbox: &mut Outbox) {
        self.seal();
        let (released, Some(session)) = (self.ledger.released, &mut self.session) else { return };
        let awaited = session.unread.next_size().unwrap_or(0).clamp(WINDOW_BYTES, ITEM_BYTES_MAX + LENGTH_BYTES);
        let awaited = awaited.min(session.unread.size() + LARGE_WINDOW_BYTES);
        let credit = session.granted.max(session.bytes_read + awaited as u64);
        let is_starved =
            awaited > WINDOW_BYTES / 2 && session.bytes_read + session.unread.size() as u64 == session.granted;
        session.is_due |= credit > session.granted + if is_starved { 0 } else { WINDOW_BYTES as u64 / 2 };
        let is_closing = self.is_closing;
        let is_recovering = self.is_caller_recovering;
        let digest_since = self.ledger.written_digest.map(|it| it.since);
        session.is_due |= mem::replace(&mut session.is_recovering, is_recovering) != is_recovering;
        session.is_due |=
            session.is_closing != is_closing || (session.is_caller_closing && session.progress != progress);
        loop {
            let Data { bytes, pieces, .. } = session.next_items();
            let is_ping = mem::take(&mut session.is_ping_due);
            if !(mem::take(&mut session.is_due) | is_ping) && bytes.is_empty() && pieces.is_empty() {
                return;
            }
            let number = session.frames_sent;
            let body = Body::Data(Data {
                number,
                bytes,
                pieces,
                credit,
                released,
                progress,
                is_closing,
                is_ping,
                is_recovering,
                digest_since,
            });
            (session.progress, session.is_closing) = (progress, is_closing);
            (session.frames_sent, session.granted, session.released) = (session.frames_sent + 1, credit, released);
            let from = self.ours.clone();
            let to = (self.theirs.clone(), session.to);
            outbox.push((session.node.clone(), Frame { from, to, session: session.id, body }));
        }
    }

    /// Has the next flush send a frame, if the last one has released less than the ledger does.
    pub(super) fn announce_release(&mut self) {
        self.session.iter_mut().for_each(|session| session.is_due |= session.released < self.ledger.released);
    }

    /// Has the next flush send a frame that asks for one in return.
    pub(super) fn ping(&mut self) {
        self.session.iter_mut().for_each(|session| session.is_ping_due = true);
    }

    pub(super) fn frame(&self, to: &Route, session: SessionId, body: Body) -> (String, Frame) {
        (to.node.clone(), Frame { from: self.ours.clone(), to: (self.theirs.clone(), to.generation), session, body })
    }
}
