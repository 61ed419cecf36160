//! Asks the brokers for the ID of a topic. A topic that is created again under its name gets a new one.
//!
//! It needs `unsafe`, because the client has no wrapper for librdkafka's `DescribeTopics`.
#![allow(unsafe_code, reason = "see above")]

use std::ffi::{CString, c_int};
use std::time::Duration;

use rdkafka::bindings as sys;
use rdkafka::consumer::Consumer as _;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::types::RDKafkaAdminOp::RD_KAFKA_ADMIN_OP_DESCRIBETOPICS as DESCRIBE_TOPICS;
use rdkafka::types::RDKafkaRespErr::RD_KAFKA_RESP_ERR_NO_ERROR as OK;

use super::client::Consumer;

/// The halves of a UUID.
pub(super) type TopicId = [i64; 2];

/// `None` if the brokers have no IDs, as before Kafka 2.8.
pub(super) fn topic_id(consumer: &Consumer, topic: &str, timeout: Duration) -> KafkaResult<Option<TopicId>> {
    let client = consumer.client().native_ptr();
    let name = CString::new(topic)?;
    let timeout_ms = timeout.as_millis() as c_int;
    let mut names = [name.as_ptr()];
    let mut problem = [0; 128];
    // SAFETY: The client and both arrays outlive the block. The request copies the topics and the options, and holds its
    // own reference to the queue. Each object is destroyed once, after its last use. Only the result enters the queue.
    let id = unsafe {
        let queue = sys::rd_kafka_queue_new(client);
        let topics = sys::rd_kafka_TopicCollection_of_topic_names(names.as_mut_ptr(), names.len());
        let options = sys::rd_kafka_AdminOptions_new(client, DESCRIBE_TOPICS);
        sys::rd_kafka_AdminOptions_set_request_timeout(options, timeout_ms, problem.as_mut_ptr(), problem.len());
        sys::rd_kafka_DescribeTopics(client, topics, options, queue);
        sys::rd_kafka_AdminOptions_destroy(options);
        sys::rd_kafka_TopicCollection_destroy(topics);
        // The request reports its own timeout first.
        let event = sys::rd_kafka_queue_poll(queue, 2 * timeout_ms);
        let mut id = Err(Code::OperationTimedOut);
        if !event.is_null() {
            id = read(event);
            sys::rd_kafka_event_destroy(event);
        }
        sys::rd_kafka_queue_destroy(queue);
        id
    };
    id.map(|id| (id != [0, 0]).then_some(id)).map_err(KafkaError::MetadataFetch)
}

/// # Safety
/// `event` must be the live result of `DescribeTopics`.
unsafe fn read(event: *mut sys::rd_kafka_event_t) -> Result<TopicId, Code> {
    // SAFETY: The event owns all that is read. The list is only read if it has an entry.
    unsafe {
        let code = sys::rd_kafka_event_error(event);
        let mut count = 0;
        if code != OK {
            return Err(code.into());
        }
        let result = sys::rd_kafka_event_DescribeTopics_result(event);
        let topics = sys::rd_kafka_DescribeTopics_result_topics(result, &raw mut count);
        if count == 0 {
            return Err(Code::UnknownTopicOrPartition);
        }
        let error = sys::rd_kafka_TopicDescription_error(*topics);
        if !error.is_null() {
            return Err(sys::rd_kafka_error_code(error).into());
        }
        let id = sys::rd_kafka_TopicDescription_topic_id(*topics);
        Ok([sys::rd_kafka_Uuid_most_significant_bits(id), sys::rd_kafka_Uuid_least_significant_bits(id)])
    }
}
