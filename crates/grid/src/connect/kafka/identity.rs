//! Confirms that a topic is still the one that a source has opened.
//!
//! librdkafka follows a name to a new topic, and goes on there at its old offsets. IDs are never reused, so records are
//! from the right topic if it has the same ID after they were fetched.

use std::time::Duration;

use rdkafka::consumer::Consumer as _;
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use tokio::time::Instant;

use super::Kafka;
use super::client::{Consumer, Outcome, TIMEOUT, partition_count};
use super::errors::{Refusals, is_refusal, is_transient, retry};
use super::topic_id::{TopicId, topic_id};

pub(super) const RECREATED: &str = "the topic was deleted or created anew; use a new feeder";

/// How often a quiet topic is checked.
const PERIOD: Duration = Duration::from_secs(1);
/// How long a check may hold up a read. It is then repeated in the next.
const CHECK_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct Identity {
    pub(super) id: Option<TopicId>,
    /// Not the source's consumer, whose requests wait for its fetches.
    consumer: Consumer,
    topic: String,
    checked: Instant,
    refusals: Refusals,
}

impl Identity {
    pub(super) fn of(kafka: &Kafka, topic: &str, refusals: Refusals) -> Outcome<Self> {
        let (consumer, _) = kafka.connect(topic, &[])?;
        let id = retry(|| topic_id(&consumer, topic, TIMEOUT))?;
        Ok(Self { id, consumer, topic: topic.to_owned(), checked: Instant::now(), refusals })
    }

    pub(super) fn is_due(&self) -> bool {
        self.checked.elapsed() >= PERIOD
    }

    /// False if the brokers can't say now.
    pub(super) fn confirm(&mut self) -> Outcome<bool> {
        while let Some(event) = self.consumer.poll(Duration::ZERO) {
            if let Some(error) = event.err().filter(|it| !is_transient(it)) {
                self.refusals.note(&error, self.consumer.context().explain(&error));
            }
        }
        let found = self.id.map_or(Ok(None), |_| topic_id(&self.consumer, &self.topic, CHECK_TIMEOUT));
        self.checked = Instant::now();
        match found {
            Ok(id) if id.is_none() || id == self.id => {
                self.refusals.clear();
                return Ok(true);
            }
            Ok(_) => return Err(RECREATED.into()),
            Err(error) if is_transient(&error) || is_unsent(&error) => {}
            // A broker that has just started may not know it yet.
            Err(error @ KafkaError::MetadataFetch(Code::UnknownTopicOrPartition)) => {
                self.refusals.note(&error, RECREATED.into());
            }
            Err(error) if is_refusal(&error) => self.refusals.note(&error, error.to_string()),
            Err(error) => return Err(error.into()),
        }
        // The request goes to one particular broker. Fresh metadata names one that is up.
        _ = partition_count(&self.consumer, &self.topic, CHECK_TIMEOUT);
        self.refusals.check()?;
        Ok(false)
    }
}

/// Whether the broker went away while the request was queued for it.
fn is_unsent(error: &KafkaError) -> bool {
    error.rdkafka_error_code() == Some(Code::UnsupportedFeature)
}
