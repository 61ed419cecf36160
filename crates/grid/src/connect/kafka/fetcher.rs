//! Fetches partitions of one topic without a consumer group, from offsets that the brokers validate.
//!
//! `assign` needs a group, whose coordinator the client looks up for ever, and that needs an ACL. librdkafka's simple
//! consumer does not. It needs `unsafe`, because the client has no wrapper for that, or for leader epochs.
#![allow(unsafe_code, reason = "see above")]

use std::ffi::CString;
use std::time::Duration;

use rdkafka::bindings as sys;
use rdkafka::consumer::Consumer as _;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::types::RDKafkaRespErr::RD_KAFKA_RESP_ERR_NO_ERROR as OK;
use rdkafka::{Offset, TopicPartitionList};

use super::client::{Consumer, TIMEOUT, partition_count};

/// The leader epoch of a position that has none, and so is not validated.
pub(super) const NO_EPOCH: i32 = -1;
/// How long a request for metadata may hold up a read.
const METADATA_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Fetcher {
    /// Its `poll` returns the records.
    pub(super) consumer: Consumer,
    topic: String,
    started: Vec<i32>,
}

impl Fetcher {
    /// The consumer must have no group.
    pub(super) fn new(consumer: Consumer, topic: &str) -> Self {
        Self { consumer, topic: topic.to_owned(), started: Vec::new() }
    }

    /// Drops what has been fetched, and continues each partition at an offset.
    ///
    /// The epoch is that of the record before the offset. If the leader's log has fewer records from that epoch, it was
    /// truncated, and `poll` returns the error `AutoOffsetReset`.
    pub(super) fn start(&mut self, positions: impl IntoIterator<Item = (i32, i64, i32)>) -> KafkaResult<()> {
        self.stop();
        let mut validated = TopicPartitionList::new();
        for (partition, offset, epoch) in positions {
            // SAFETY: The topic is alive during the call. The partition takes its own reference to the queue.
            self.with_topic(|client, topic| unsafe {
                let queue = sys::rd_kafka_queue_get_main(client);
                let has_failed = sys::rd_kafka_consume_start_queue(topic, partition, offset, queue) != 0;
                let error = sys::rd_kafka_last_error();
                sys::rd_kafka_queue_destroy(queue);
                if has_failed { Err(KafkaError::MessageConsumption(error.into())) } else { Ok(()) }
            })?;
            self.started.push(partition);
            if epoch != NO_EPOCH {
                validated.add_partition_offset(&self.topic, partition, Offset::Offset(offset))?;
                // SAFETY: The list has just got this element.
                unsafe {
                    let last = (*validated.ptr()).elems.add(validated.count() - 1);
                    sys::rd_kafka_topic_partition_set_leader_epoch(last, epoch);
                }
            }
        }
        if validated.count() == 0 {
            return Ok(());
        }
        // Only a seek makes the client validate. It also discards what was fetched before.
        self.consumer.seek_partitions(validated, TIMEOUT)?.elements().iter().try_for_each(|it| it.error())
    }

    /// For each of the first partitions the offset after what was polled last, and the epoch of that, if there was any.
    pub(super) fn positions(&self, count: usize) -> KafkaResult<Vec<Option<(i64, i32)>>> {
        let found = list(&self.topic, vec![Offset::Invalid; count])?;
        // SAFETY: The client and the list are alive, and nothing else uses the list.
        let error = unsafe { sys::rd_kafka_position(self.consumer.client().native_ptr(), found.ptr()) };
        if error != OK {
            return Err(KafkaError::MetadataFetch(error.into()));
        }
        let offsets = found.elements().into_iter().map(|it| it.offset().to_raw().filter(|it| *it >= 0));
        Ok(offsets.zip(epochs(&found)).map(|(offset, epoch)| Some((offset?, epoch))).collect())
    }

    /// Makes the client learn of new partitions. If that fails, it reports them as unknown and asks again.
    pub(super) fn refresh_metadata(&self) {
        _ = partition_count(&self.consumer, &self.topic, METADATA_TIMEOUT);
    }

    fn stop(&mut self) {
        for partition in std::mem::take(&mut self.started) {
            // SAFETY: The topic is alive during the call, which only fails for a partition that is not being fetched.
            _ = self.with_topic(|_, topic| Ok(unsafe { sys::rd_kafka_consume_stop(topic, partition) }));
        }
    }

    fn with_topic<T>(
        &self,
        call: impl FnOnce(*mut sys::rd_kafka_t, *mut sys::rd_kafka_topic_t) -> KafkaResult<T>,
    ) -> KafkaResult<T> {
        let client = self.consumer.client().native_ptr();
        let name = CString::new(&*self.topic)?;
        // SAFETY: The client and the name are alive.
        let topic = unsafe { sys::rd_kafka_topic_new(client, name.as_ptr(), std::ptr::null_mut()) };
        if topic.is_null() {
            return Err(KafkaError::MessageConsumption(Code::InvalidTopic));
        }
        let outcome = call(client, topic);
        // SAFETY: This gives up the reference from above. Partitions that are being fetched have their own.
        unsafe { sys::rd_kafka_topic_destroy(topic) };
        outcome
    }
}

impl Drop for Fetcher {
    fn drop(&mut self) {
        // Otherwise the client would wait for the partitions when it is destroyed.
        self.stop();
    }
}

/// The leader epoch of each element.
pub(super) fn epochs(list: &TopicPartitionList) -> impl Iterator<Item = i32> {
    // SAFETY: The list is borrowed, and has so many elements.
    (0..list.count()).map(|it| unsafe { sys::rd_kafka_topic_partition_get_leader_epoch((*list.ptr()).elems.add(it)) })
}

pub(super) fn list(topic: &str, offsets: impl IntoIterator<Item = Offset>) -> KafkaResult<TopicPartitionList> {
    let mut list = TopicPartitionList::new();
    (0..).zip(offsets).try_for_each(|(partition, offset)| list.add_partition_offset(topic, partition, offset))?;
    Ok(list)
}
