//! Consumes all partitions of one topic, and knows how far each has been read.

use std::time::Duration;

use bytes::Bytes;
use rdkafka::consumer::Consumer as _;
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::message::BorrowedMessage;
use rdkafka::{Message as _, Offset};

use super::client::{Consumer, Outcome, is_transient};
use super::ends::Ends;
use super::headers::headers;
use super::offsets::list;
use super::{Message, Record};

const BATCH_BYTES: usize = 1 << 20;
/// So many offsets of 14 digits fit into a feeder's position.
const PARTITIONS_MAX: usize = 4_000;

pub(super) struct Partitions {
    pub(super) consumer: Consumer,
    topic: String,
    /// The offset of each that is read next.
    pub(super) next: Vec<i64>,
    /// Where each ended at the start.
    first_ends: Vec<FirstEnd>,
    /// Where each ended at the last refresh. Empty if that is not known.
    ends: Vec<i64>,
    watched: Ends,
}

struct FirstEnd {
    offset: i64,
    /// The client has said so. Offsets alone can't tell, because compaction may have removed the last records.
    is_reached: bool,
}

impl Partitions {
    pub(super) fn new(consumer: Consumer, topic: &str, next: Vec<i64>, ends: &[i64], watched: Ends) -> Outcome<Self> {
        let first_ends = ends.iter().map(|&offset| FirstEnd { offset, is_reached: false }).collect();
        let partitions = Self { consumer, topic: topic.to_owned(), next, first_ends, ends: Vec::new(), watched };
        partitions.assign()?;
        Ok(partitions)
    }

    /// Drops what the client has fetched, and continues at `next`.
    pub(super) fn assign(&self) -> Outcome<()> {
        if self.next.len() > PARTITIONS_MAX {
            return Err(format!("it has {} partitions, and the limit is {PARTITIONS_MAX}", self.next.len()).into());
        }
        Ok(self.consumer.assign(&list(&self.topic, self.next.iter().copied().map(Offset::Offset))?)?)
    }

    pub(super) fn refresh(&mut self) -> Outcome<()> {
        self.ends = self.watched.current();
        if self.ends.len() > self.next.len() {
            self.next.resize(self.ends.len(), 0);
            self.assign()?;
        }
        Ok(())
    }

    /// Adds the records that the client has fetched.
    pub(super) fn poll(&mut self, items: &mut Vec<(u16, Message)>) -> KafkaResult<()> {
        let mut size = 0;
        while size < BATCH_BYTES {
            match self.consumer.poll(Duration::ZERO).map(|polled| polled.map(|it| owned(&it))) {
                None => break,
                Some(Ok(message)) => {
                    self.next[usize::from(message.partition)] = message.offset + 1;
                    size += message.record.size();
                    items.push((message.partition, message));
                }
                Some(Err(KafkaError::PartitionEOF(partition))) => {
                    if let Some(end) = self.first_ends.get_mut(partition as usize) {
                        end.is_reached = true;
                    }
                }
                Some(Err(error)) if is_transient(&error) => self.ends.clear(),
                Some(Err(error)) => return Err(error),
            }
        }
        // The client's position is also past the markers of transactions, which are no loss when they are deleted.
        for found in self.consumer.position()?.elements() {
            if let (Some(next), Offset::Offset(offset)) =
                (self.next.get_mut(found.partition() as usize), found.offset())
            {
                *next = offset.max(*next);
            }
        }
        Ok(())
    }

    pub(super) fn caught_up(&self) -> Vec<bool> {
        (0..self.next.len()).map(|it| self.ends.get(it).is_some_and(|end| self.has_read(it, *end))).collect()
    }

    pub(super) fn has_read_first_ends(&self) -> bool {
        self.first_ends.iter().enumerate().all(|(partition, end)| self.has_read(partition, end.offset))
    }

    fn has_read(&self, partition: usize, end: i64) -> bool {
        self.next[partition] >= end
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
