//! Writes to a topic in transactions.
//!
//! The checkpoint is part of each transaction, as the metadata of an offset that a consumer group commits for the
//! topic's first partition. No transaction stays open between commits, so none is lost when it times out in a crash.

use std::fmt;
use std::time::Duration;

use rdkafka::consumer::{Consumer as _, ConsumerGroupMetadata};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _, PurgeConfig};
use rdkafka::{Offset, TopicPartitionList};

use super::client::{ATTEMPTS_MAX, Consumer, Events, Outcome, TIMEOUT, retry};
use super::{Kafka, Record};
use crate::Value;
use crate::connect::{Checkpoint, ConnectError, Sink};

/// How long it waits for acknowledgements at a time. The client's own `flush` takes steps of 100 ms.
const STEP: Duration = Duration::from_millis(2);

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
    transactions: Option<Transactions>,
}

struct Transactions {
    producer: BaseProducer<Events>,
    group: ConsumerGroupMetadata,
    topic: String,
}

impl<T> KafkaSink<T> {
    /// `id` is its transactional id, and the name of the consumer group that holds its checkpoint. Keep it across
    /// restarts, and use it for nothing else: a sink fences the earlier ones with its id.
    pub fn new(kafka: &Kafka, topic: &str, id: &str, record: impl Fn(T) -> Record + Send + 'static) -> Self {
        let (kafka, topic, id) = (kafka.clone(), topic.to_owned(), id.to_owned());
        Self { kafka, topic, id, record: Box::new(record), allows_repeats: false, transactions: None }
    }

    /// Goes on after [`InDoubt`](ConnectError::InDoubt). Nothing is lost, but the last transaction may be written twice.
    #[must_use]
    pub fn allow_repeats(self) -> Self {
        Self { allows_repeats: true, ..self }
    }

    fn connect(&mut self) -> Outcome<Option<Checkpoint>> {
        let (consumer, _) = self.kafka.connect(&self.topic, &[("group.id", &self.id)])?;
        let group = consumer.group_metadata().ok_or("the sink's id is empty")?;
        let producer: BaseProducer<Events> = self.kafka.client(&[("transactional.id", &self.id), KEEP_BROKERS])?;
        // This ends the transaction of an earlier process, so it must come before the checkpoint is read.
        producer.init_transactions(TIMEOUT)?;
        self.transactions = Some(Transactions { producer, group, topic: self.topic.clone() });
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

impl Transactions {
    fn commit(&self, records: &[Record], checkpoint: Option<Checkpoint>) -> Outcome<()> {
        let (checkpoint, mut attempts) = (checkpoint.as_ref().map(serde_json::to_string).transpose()?, 1);
        while let Err(error) = self.attempt(records, checkpoint.as_deref()) {
            // Also before giving up, because an open transaction holds up the topic's consumers. The client refuses to
            // abort one that may have been committed.
            self.producer.purge(PurgeConfig::default().queue());
            self.drain();
            let error = self.producer.context().explain(&error);
            if self.producer.abort_transaction(TIMEOUT).is_err() || attempts == ATTEMPTS_MAX {
                return Err(error.into());
            }
            tracing::warn!(topic = self.topic, error, "a transaction was aborted, and is tried again");
            attempts += 1;
        }
        Ok(())
    }

    fn attempt(&self, records: &[Record], checkpoint: Option<&str>) -> KafkaResult<()> {
        self.producer.begin_transaction()?;
        records.iter().try_for_each(|record| self.send(record))?;
        if let Some(checkpoint) = checkpoint {
            let mut offsets = TopicPartitionList::new();
            let mut first = offsets.add_partition(&self.topic, 0);
            first.set_offset(Offset::Offset(0))?;
            first.set_metadata(checkpoint);
            retry(|| self.producer.send_offsets_to_transaction(&offsets, &self.group, TIMEOUT))?;
        }
        self.drain();
        retry(|| self.producer.commit_transaction(TIMEOUT))
    }

    fn send(&self, record: &Record) -> KafkaResult<()> {
        let mut sent = BaseRecord::<[u8], [u8]>::to(&self.topic);
        (sent.key, sent.payload, sent.timestamp) = (record.key.as_deref(), record.value.as_deref(), record.timestamp);
        let headers = record.headers.iter().map(|(key, value)| Header { key, value: value.as_deref() });
        sent.headers = (headers.len() > 0).then(|| headers.fold(OwnedHeaders::new(), OwnedHeaders::insert));
        match self.producer.send(sent) {
            Err((KafkaError::MessageProduction(Code::QueueFull), sent)) => {
                self.drain();
                self.producer.send(sent)
            }
            outcome => outcome,
        }
        .map_err(|(error, _)| error)
    }

    /// Waits until each record is acknowledged or has failed, which it does after the transaction's timeout.
    fn drain(&self) {
        while self.producer.in_flight_count() > 0 {
            self.producer.poll(STEP);
        }
    }
}

impl<T: Value> Sink for KafkaSink<T> {
    type Item = T;

    fn open(&mut self) -> Result<Option<Checkpoint>, ConnectError> {
        self.connect().map_err(|error| ConnectError::new(&self.topic, error))
    }

    fn commit(&mut self, items: Vec<T>, checkpoint: Option<Checkpoint>) -> Result<(), ConnectError> {
        let transactions =
            self.transactions.as_ref().ok_or_else(|| ConnectError::new(&self.topic, "it is not open"))?;
        let records = Vec::from_iter(items.into_iter().map(&self.record));
        transactions.commit(&records, checkpoint).map_err(|error| ConnectError::new(&self.topic, error))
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
