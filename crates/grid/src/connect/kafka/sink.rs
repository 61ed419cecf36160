//! Writes to a topic in transactions.
//!
//! The checkpoint is part of each transaction, as the metadata of an offset that a consumer group commits for the
//! topic's first partition. No transaction stays open between commits, so none is lost when it times out in a crash.

use std::fmt;
use std::time::Duration;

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
/// How long a sink that has just taken over gets for its first commit, which is a few requests.
const TAKEOVER: Duration = Duration::from_secs(5);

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
    /// The checkpoint that it has found or committed last.
    committed: Option<Checkpoint>,
}

impl<T> KafkaSink<T> {
    /// `id` is its transactional id, and the name of the consumer group that holds its checkpoint. Keep it across
    /// restarts, and use it for nothing else: a sink fences the earlier ones with its id.
    pub fn new(kafka: &Kafka, topic: &str, id: &str, record: impl Fn(T) -> Record + Send + 'static) -> Self {
        Self {
            kafka: kafka.clone(),
            topic: topic.to_owned(),
            id: id.to_owned(),
            record: Box::new(record),
            allows_repeats: false,
            on_rejected: None,
            transactions: None,
            committed: None,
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
        let timeout = self.kafka.transaction_timeout();
        self.transactions = Some(Transactions::new(self.producer()?, group, &self.topic, timeout));
        self.committed = self.checkpoint(&consumer)?;
        Ok(self.committed)
    }

    /// Fences earlier producers and ends their transaction. Only then is the checkpoint final.
    fn producer(&self) -> Outcome<Producer> {
        let producer: Producer = self.kafka.client(&[("transactional.id", &self.id), KEEP_BROKERS])?;
        retry(|| producer.init_transactions(TIMEOUT))?;
        Ok(producer)
    }

    /// A new producer, if the transaction with the checkpoint `pending` was not committed.
    ///
    /// The brokers report a timeout in the same way as a successor, which should not be fenced. A successor starts by
    /// writing the pending outputs, so it shows in the checkpoint.
    fn reconnect(&self, pending: Option<Checkpoint>) -> Outcome<Producer> {
        if pending.is_none() || pending == self.committed {
            return Err("no checkpoint shows whether it was committed".into());
        }
        let (consumer, _) = self.kafka.connect(&self.topic, &[("group.id", &self.id)])?;
        std::thread::sleep(TAKEOVER);
        if self.checkpoint(&consumer)? == self.committed {
            let producer = self.producer()?;
            if self.checkpoint(&consumer)? == self.committed {
                return Ok(producer);
            }
        }
        Err("the checkpoint has changed; unless a different process has taken over, run the pipeline again".into())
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
        let records = Vec::from_iter(items.into_iter().map(&self.record));
        let text = checkpoint.as_ref().map(serde_json::to_string).transpose();
        let text = text.map_err(|error| ConnectError::new(&self.topic, error))?;
        let mut transactions =
            self.transactions.take().ok_or_else(|| ConnectError::new(&self.topic, "it is not open"))?;
        let mut on_rejected = self.on_rejected.take();
        let outcome = transactions.commit(records, text.as_deref(), &mut on_rejected, || self.reconnect(checkpoint));
        self.transactions = Some(transactions);
        self.on_rejected = on_rejected;
        outcome.map_err(|error| ConnectError::new(&self.topic, error))?;
        self.committed = checkpoint.or(self.committed);
        Ok(())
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
