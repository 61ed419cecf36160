//! Notices records that were replaced, so that the stored offsets would skip some. It needs no topic IDs.

use rdkafka::Message as _;
use rdkafka::consumer::Consumer as _;
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::client::{Outcome, TIMEOUT};
use super::errors::is_transient;
use super::fetcher::{Fetcher, NO_EPOCH};
use super::{Kafka, Message};
use crate::time::Time;

/// That of the last record that was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Fingerprint {
    partition: u16,
    offset: i64,
    timestamp: Option<Time>,
    /// Of the value.
    crc: u32,
}

impl Fingerprint {
    pub(super) fn of(Message { partition, offset, record }: &Message) -> Self {
        Self { partition: *partition, offset: *offset, timestamp: record.timestamp, crc: crc(record.value.as_deref()) }
    }

    /// Whether a different record is in its place. If there is none, retention or compaction may have removed it.
    pub(super) fn is_replaced(self, kafka: &Kafka, topic: &str) -> Outcome<bool> {
        // Not the source's consumer, whose position must not move.
        let mut fetcher = Fetcher::new(kafka.connect(topic, &[])?.0, topic);
        fetcher.start([(self.partition.into(), self.offset, NO_EPOCH)])?;
        let consumer = &fetcher.consumer;
        let started = Instant::now();
        while let Some(left) = TIMEOUT.checked_sub(started.elapsed()) {
            let Some(polled) = consumer.poll(left) else { continue };
            match polled {
                Ok(found) => {
                    let is_same = found.timestamp().to_millis() == self.timestamp && crc(found.payload()) == self.crc;
                    return Ok(found.offset() == self.offset && !is_same);
                }
                Err(KafkaError::PartitionEOF(_) | KafkaError::MessageConsumption(Code::AutoOffsetReset)) => {
                    return Ok(false);
                }
                Err(error) if is_transient(&error) => {}
                Err(error) => return Err(consumer.context().explain(&error).into()),
            }
        }
        Err(consumer.context().explain(&"no broker has answered for a minute").into())
    }
}

fn crc(value: Option<&[u8]>) -> u32 {
    crc32fast::hash(value.unwrap_or_default())
}
