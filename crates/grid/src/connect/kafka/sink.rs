//! Writes to a topic in transactions.
//!
//! The checkpoint is part of each transaction, as the metadata of an offset that a consumer group commits for the
//! topic's first partition. No transaction stays open between commits, so none is lost when it times out in a crash.

use std::fmt;

use rdkafka::consumer::Consumer as _;
use rdkafka::producer::Producer as _;
use rdkafka::{Offset, TopicPartitionList};

use super::client::{Consumer, Outcome, Producer, TIMEOUT};
use super::errors::retry;
use super::transactions::{OnRejected, Rejected, Transactions};
use super::{Kafka, Record};
use crate::Value;
use crate::connect::{Checkpoint, ConnectError, Sink};

/// By default, a client replaces its handles of all brokers when none answers. librdkafka 2.16 still keeps the old handle
/// of the group's coordinator, and `send_offsets_to_transaction` then waits in vain for it to connect.
const KEEP_BROKERS: (&str, &str) = ("metadata.recovery.strategy", "none");

/// Writes a record for each item to a topic, which must exist. Consumers with `isolation.level=read_committed` see each
/// once. It waits some minutes for brokers that are down, and then fails. Whatever `metadata.recovery.strategy` says, it
/// doesn't go back to the bootstrap servers: restart it if all brokers have new host names at once.
///
/// With ACLs, it needs `Write` and `Read` on the topic, `Write` on its transactional id, and `Read` on its group.
///
/// Kafka forgets the checkpoint after the brokers' `offsets.retention.minutes`, by default seven days. If a pipeline is
/// restarted later and had records under way, it stops with [`InDoubt`](ConnectError::InDoubt).
pub struct KafkaSink<T> {
    kafka: Kafka,
    topic: String,
    id: String,
    record: Box<dyn Fn(T) -> Record + Send>,
    allows_repeats: bool,
    on_rejected: Option<OnRejected>,
    transactions: Option<Transactions>,
}

impl<T> KafkaSink<T> {
    /// `id` is its transactional id, and the name of the consumer group that holds its checkpoint. Keep it across
    /// restarts, and use it for nothing else: a sink fences the earlier ones with its id.
    pub fn new(kafka: &Kafka, topic: &str, id: &str, record: impl Fn(T) -> Record + Send + 'static) -> Self {
        let (kafka, topic, id) = (kafka.clone(), topic.to_owned(), id.to_owned());
        Self {
            kafka,
            topic,
            id,
            record: Box::new(record),
            allows_repeats: false,
            on_rejected: None,
            transactions: None,
        }
    }

    /// Goes on after [`InDoubt`](ConnectError::InDoubt). Nothing is lost, but the last transaction may be written twice.
    #[must_use]
    pub fn allow_repeats(self) -> Self {
        Self { allows_repeats: true, ..self }
    }

    /// Decides about a record that Kafka never takes, such as one that is too large. By default, that stops the pipeline,
    /// and so does each restart. `replace` returns a record to write in its place, or `None` to leave it out.
    ///
    /// After a crash, it can be called for the same record again. If a replacement is rejected too, the pipeline stops.
    #[must_use]
    pub fn on_rejected(self, replace: impl FnMut(Rejected) -> Option<Record> + Send + 'static) -> Self {
        Self { on_rejected: Some(Box::new(replace)), ..self }
    }

    fn connect(&mut self) -> Outcome<Option<Checkpoint>> {
        let (consumer, _) = self.kafka.connect(&self.topic, &[("group.id", &self.id)])?;
        let group = consumer.group_metadata().ok_or("the sink's id is empty")?;
        let producer: Producer = self.kafka.client(&[("transactional.id", &self.id), KEEP_BROKERS])?;
        // This ends the transaction of an earlier process, so it must come before the checkpoint is read.
        retry(|| producer.init_transactions(TIMEOUT))?;
        self.transactions = Some(Transactions::new(producer, group, &self.topic));
        self.checkpoint(&consumer)
    }

    fn checkpoint(&self, consumer: &Consumer) -> Outcome<Option<Checkpoint>> {
        let mut first = TopicPartitionList::new();
        first.add_partition(&self.topic, 0);
        let offsets = retry(|| consumer.committed_offsets(first.clone(), TIMEOUT))?;
        let found = offsets.find_partition(&self.topic, 0).ok_or("the broker has left out the checkpoint")?;
        found.error()?;
        if found.offset() == Offset::Invalid {
            return Ok(None);
        }
        let foreign = |_| format!("consumers use the group {:?}; give the sink a different id", self.id);
        Ok(Some(quorate_json::from_str(found.metadata()).map_err(foreign)?))
    }
}

impl<T: Value> Sink for KafkaSink<T> {
    type Item = T;

    fn open(&mut self) -> Result<Option<Checkpoint>, ConnectError> {
        self.connect().map_err(|error| ConnectError::new(&self.topic, error))
    }

    fn commit(&mut self, items: Vec<T>, checkpoint: Option<Checkpoint>) -> Result<(), ConnectError> {
        let transactions =
            self.transactions.as_mut().ok_or_else(|| ConnectError::new(&self.topic, "it is not open"))?;
        let records = Vec::from_iter(items.into_iter().map(&self.record));
        let checkpoint = checkpoint.as_ref().map(serde_json::to_string).transpose();
        let checkpoint = checkpoint.map_err(|error| ConnectError::new(&self.topic, error))?;
        let outcome = transactions.commit(records, checkpoint.as_deref(), &mut self.on_rejected);
        outcome.map_err(|error| ConnectError::new(&self.topic, error))
    }

    fn can_forget(&self) -> bool {
        !self.allows_repeats
    }
}

impl<T> fmt::Debug for KafkaSink<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KafkaSink").field("topic", &self.topic).field("id", &self.id).finish_non_exhaustive()
    }
}
