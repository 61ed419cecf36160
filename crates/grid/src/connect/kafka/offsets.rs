//! Asks the brokers for the offsets of all partitions of a topic.

use std::time::Duration;

use rdkafka::consumer::Consumer as _;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::{Offset, TopicPartitionList};

use super::client::Consumer;

/// Where each partition begins or ends. With `read_committed`, the end is before any open transaction.
pub(super) fn offsets(
    consumer: &Consumer,
    topic: &str,
    count: usize,
    at: Offset,
    timeout: Duration,
) -> KafkaResult<Vec<i64>> {
    let found = consumer.offsets_for_times(list(topic, vec![at; count])?, timeout)?;
    let offset = |partition| match found.find_partition(topic, partition).map(|it| it.error().map(|()| it.offset())) {
        Some(Ok(Offset::Offset(offset))) => Ok(offset),
        Some(Err(error)) => Err(error),
        _ => Err(KafkaError::OffsetFetch(Code::LeaderNotAvailable)),
    };
    (0..count as i32).map(offset).collect()
}

pub(super) fn list(topic: &str, offsets: impl IntoIterator<Item = Offset>) -> KafkaResult<TopicPartitionList> {
    let mut list = TopicPartitionList::new();
    (0..).zip(offsets).try_for_each(|(partition, offset)| list.add_partition_offset(topic, partition, offset))?;
    Ok(list)
}
