//! Consumes all partitions of one topic, and knows how far each has been read.

use std::time::Duration;

use bytes::Bytes;
use rdkafka::Message as _;
use rdkafka::consumer::Consumer as _;
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::message::BorrowedMessage;

use super::client::Outcome;
use super::ends::Ends;
use super::errors::{Refusals, is_refusal, is_transient};
use super::fetcher::{Fetcher, NO_EPOCH};
use super::headers::headers;
use super::{Message, Record};

const BATCH_BYTES: usize = 1 << 20;
/// So many offsets of 11 digits and epochs of two fit into a feeder's position.
const PARTITIONS_MAX: usize = 4_000;

pub(super) struct Partitions {
    pub(super) fetcher: Fetcher,
    pub(super) next: Next,
    /// Where each ended at the start.
    first_ends: Vec<FirstEnd>,
    /// Where each ended at the last refresh. Empty if that is not known.
    ends: Vec<i64>,
    watched: Ends,
    refusals: Refusals,
}

/// Where each partition goes on.
#[derive(Clone)]
pub(super) struct Next {
    pub(super) offsets: Vec<i64>,
    /// The leader epoch of the record before each offset.
    pub(super) epochs: Vec<i32>,
}

impl Next {
    /// New partitions start at their beginning.
    pub(super) fn resize(&mut self, count: usize) {
        self.offsets.resize(count, 0);
        self.epochs.resize(count, NO_EPOCH);
    }
}

struct FirstEnd {
    offset: i64,
    /// The client has said so. Offsets alone can't tell, because compaction may have removed the last records.
    is_reached: bool,
}

impl Partitions {
    pub(super) fn new(fetcher: Fetcher, next: Next, ends: &[i64], watched: Ends, refusals: Refusals) -> Outcome<Self> {
        let first_ends = ends.iter().map(|&offset| FirstEnd { offset, is_reached: false }).collect();
        let mut partitions = Self { fetcher, next, first_ends, ends: Vec::new(), watched, refusals };
        partitions.restart()?;
        Ok(partitions)
    }

    /// Drops what the client has fetched, and continues at `next`.
    pub(super) fn restart(&mut self) -> Outcome<()> {
        let Next { offsets, epochs } = &self.next;
        if offsets.len() > PARTITIONS_MAX {
            return Err(format!("it has {} partitions, and the limit is {PARTITIONS_MAX}", offsets.len()).into());
        }
        let positions = (0..).zip(offsets).zip(epochs).map(|((partition, offset), epoch)| (partition, *offset, *epoch));
        Ok(self.fetcher.start(positions)?)
    }

    pub(super) fn refresh(&mut self) -> Outcome<()> {
        self.ends = self.watched.current();
        if self.ends.len() > self.next.offsets.len() {
            self.fetcher.refresh_metadata();
            self.next.resize(self.ends.len());
            self.restart()?;
        }
        Ok(())
    }

    /// Adds the records that the client has fetched.
    pub(super) fn poll(&mut self, items: &mut Vec<(u16, Message)>) -> KafkaResult<()> {
        let mut size = 0;
        let mut outcome = Ok(());
        while size < BATCH_BYTES {
            match self.fetcher.consumer.poll(Duration::ZERO).map(|polled| polled.map(|it| owned(&it))) {
                None => break,
                Some(Ok(message)) => {
                    // The epoch comes with the client's position below.
                    self.next.offsets[usize::from(message.partition)] = message.offset + 1;
                    self.refusals.clear();
                    size += message.record.size();
                    items.push((message.partition, message));
                }
                Some(Err(KafkaError::PartitionEOF(partition))) => {
                    if let Some(end) = self.first_ends.get_mut(partition as usize) {
                        end.is_reached = true;
                    }
                }
                Some(Err(error)) if is_transient(&error) => self.ends.clear(),
                Some(Err(error)) if is_refusal(&error) => {
                    self.refusals.note(&error, self.fetcher.consumer.context().explain(&error));
                }
                Some(Err(error)) => {
                    outcome = Err(error);
                    break;
                }
            }
        }
        // The client's position is also past the markers of transactions, which are no loss when they are deleted.
        for (partition, found) in self.fetcher.positions(self.next.offsets.len())?.into_iter().enumerate() {
            if let Some(found) = found.filter(|(offset, _)| *offset >= self.next.offsets[partition]) {
                (self.next.offsets[partition], self.next.epochs[partition]) = found;
            }
        }
        outcome
    }

    /// Fails if the brokers have refused the client for too long, while there may be something to read.
    pub(super) fn check_refusals(&mut self) -> Result<(), String> {
        if self.caught_up().contains(&false) {
            return self.refusals.check();
        }
        self.refusals.pause();
        Ok(())
    }

    pub(super) fn caught_up(&self) -> Vec<bool> {
        (0..self.next.offsets.len()).map(|it| self.ends.get(it).is_some_and(|end| self.has_read(it, *end))).collect()
    }

    /// How many offsets come after these. `None` while the ends are not known.
    pub(super) fn unread(&self, offsets: &[i64]) -> Option<u64> {
        let unread = self.ends.iter().enumerate().map(|(partition, end)| {
            let next = offsets.get(partition).copied().unwrap_or_default();
            let is_compacted = self.has_read(partition, *end) && next == self.next.offsets[partition];
            if is_compacted { 0 } else { (end - next).max(0) as u64 }
        });
        (!self.ends.is_empty()).then(|| unread.sum())
    }

    pub(super) fn has_read_first_ends(&self) -> bool {
        self.first_ends.iter().enumerate().all(|(partition, end)| self.has_read(partition, end.offset))
    }

    fn has_read(&self, partition: usize, end: i64) -> bool {
        self.next.offsets[partition] >= end
            || self.first_ends.get(partition).is_some_and(|it| it.is_reached && it.offset >= end)
    }
}

fn owned(message: &BorrowedMessage<'_>) -> Message {
    let copy = |bytes: Option<&[u8]>| bytes.map(Bytes::copy_from_slice);
    let record = Record {
        key: copy(message.key()),
        value: copy(message.payload()),
        headers: headers(message),
        timestamp: message.timestamp().to_millis(),
    };
    Message { partition: message.partition() as u16, offset: message.offset(), record }
}
