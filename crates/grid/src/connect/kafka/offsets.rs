//! Asks the brokers for the offsets of all partitions of a topic.

use std::time::Duration;

use rdkafka::Offset;
use rdkafka::consumer::Consumer as _;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::topic_partition_list::TopicPartitionListElem;

use super::client::Consumer;
use super::fetcher::{epochs, list};

/// Where each partition begins or ends. With `read_committed`, the end is before any open transaction.
pub(super) fn offsets(
    consumer: &Consumer,
    topic: &str,
    count: usize,
    at: Offset,
    timeout: Duration,
) -> KafkaResult<Vec<i64>> {
    Ok(offsets_with_epochs(consumer, topic, count, at, timeout)?.0)
}

/// The [offsets], and the leader epoch at each.
pub(super) fn offsets_with_epochs(
    consumer: &Consumer,
    topic: &str,
    count: usize,
    at: Offset,
    timeout: Duration,
) -> KafkaResult<(Vec<i64>, Vec<i32>)> {
    // The answer is written into this list, so it keeps its order.
    let found = consumer.offsets_for_times(list(topic, vec![at; count])?, timeout)?;
    let offset = |element: &TopicPartitionListElem<'_>| match element.error().map(|()| element.offset())? {
        Offset::Offset(offset) => Ok(offset),
        _ => Err(KafkaError::OffsetFetch(Code::LeaderNotAvailable)),
    };
    Ok((found.elements().iter().map(offset).collect::<KafkaResult<_>>()?, epochs(&found).collect()))
}
