//! Commits records in one transaction, and finds those that the brokers will never take.
//!
//! A broker rejects a whole batch, for one bad record or for its size, and the transaction with it. So the next attempt
//! sends smaller groups of records, each after the previous one is acknowledged, until a record fails alone.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use rdkafka::consumer::ConsumerGroupMetadata;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseRecord, Producer as _, PurgeConfig};
use rdkafka::{Offset, TopicPartitionList};
use tokio::time::Instant;

use super::Record;
use super::client::{Outcome, Producer, TIMEOUT};
use super::errors::{ATTEMPTS_MAX, is_rejection, is_too_large, retry};

/// How long it waits for acknowledgements at a time. The client's own `flush` takes steps of 100 ms.
const STEP: Duration = Duration::from_millis(2);

/// A record that Kafka does not take, however often it is sent.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Rejected {
    /// The record.
    pub record: Record,
    /// Why: it is too large, a compacted topic needs a key, or its timestamp is outside the topic's range.
    pub reason: String,
}

impl fmt::Display for Rejected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Record { key, value, .. } = &self.record;
        let key = key.as_ref().map_or("no key".into(), |it| format!("the key {:?}", it.slice(..it.len().min(80))));
        let len = value.as_ref().map_or(0, |it| it.len());
        write!(f, "a record with {key} and a value of {len} bytes was rejected: {}", self.reason)
    }
}

pub(super) type OnRejected = Box<dyn FnMut(Rejected) -> Option<Record> + Send>;

pub(super) struct Transactions {
    producer: Producer,
    group: ConsumerGroupMetadata,
    topic: String,
    /// When the brokers abort a transaction.
    timeout: Duration,
    /// The size of a group of records. It is lowered when the topic takes less than the client puts into a batch.
    group_bytes_max: usize,
}

/// The records of a commit.
struct Plan {
    /// `None` for one that is left out.
    records: Vec<Option<Record>>,
    /// The records that start a group.
    cuts: BTreeSet<usize>,
    replaced: BTreeSet<usize>,
}

enum Failure {
    /// The first rejected record, and the group that it was sent in.
    Rejected {
        index: usize,
        code: Code,
        group: Range<usize>,
    },
    Other(KafkaError),
}

impl From<KafkaError> for Failure {
    fn from(error: KafkaError) -> Self {
        Self::Other(error)
    }
}

impl Transactions {
    pub(super) fn new(producer: Producer, group: ConsumerGroupMetadata, topic: &str, timeout: Duration) -> Self {
        Self { producer, group, topic: topic.to_owned(), timeout, group_bytes_max: usize::MAX }
    }

    /// `reconnect` replaces a producer whose transaction has timed out. It must fail if that may have been committed.
    pub(super) fn commit(
        &mut self,
        records: Vec<Record>,
        checkpoint: Option<&str>,
        on_rejected: &mut Option<OnRejected>,
        reconnect: impl Fn() -> Outcome<Producer>,
    ) -> Outcome<()> {
        let mut started = Instant::now();
        let records = records.into_iter().map(Some).collect();
        let mut plan = Plan { records, cuts: BTreeSet::new(), replaced: BTreeSet::new() };
        let mut attempts = 1;
        while let Err(failure) = self.attempt(&plan, checkpoint) {
            // Also before giving up, because an open transaction holds up the topic's consumers. The client refuses to
            // abort one that may have been committed.
            self.producer.purge(PurgeConfig::default().queue());
            self.drain();
            let error = self.producer.context().explain(match &failure {
                Failure::Rejected { code, .. } => code,
                Failure::Other(error) => error,
            });
            if retry(|| self.producer.abort_transaction(TIMEOUT)).is_err() {
                if started.elapsed() < self.timeout {
                    return Err(error.into());
                }
                self.producer = reconnect().map_err(|cause| {
                    format!("a transaction has outlasted transaction.timeout.ms ({error}): {cause}")
                })?;
                started = Instant::now();
            }
            if matches!(failure, Failure::Rejected { .. }) {
                // It leaves a gap in the sequence numbers, for which the next attempt fails. Each narrows the search.
                attempts = 1;
            }
            match failure {
                Failure::Rejected { index, code, group } if group.len() == 1 => {
                    plan.reject(index, code, on_rejected)?
                }
                Failure::Rejected { code, group, .. } if is_too_large(code) => {
                    let bytes: usize = plan.records[group].iter().flatten().map(Record::size).sum();
                    self.group_bytes_max = bytes / 2;
                }
                Failure::Rejected { index, group, .. } => {
                    plan.cuts.extend([index, index + 1, group.start.midpoint(group.end)])
                }
                Failure::Other(_) if attempts == ATTEMPTS_MAX => return Err(error.into()),
                Failure::Other(_) => {
                    tracing::warn!(topic = self.topic, error, "a transaction was aborted, and is tried again");
                    attempts += 1;
                }
            }
        }
        Ok(())
    }

    fn attempt(&self, plan: &Plan, checkpoint: Option<&str>) -> Result<(), Failure> {
        self.producer.context().take_rejection();
        self.producer.begin_transaction()?;
        let mut groups = plan.groups(self.group_bytes_max).into_iter().peekable();
        while let Some(group) = groups.next() {
            let mut outcome = group.clone().try_for_each(|index| self.send(index, plan));
            if let (Some(checkpoint), None) = (checkpoint, groups.peek()) {
                outcome = outcome.and_then(|()| Ok(self.send_checkpoint(checkpoint)?));
            }
            if outcome.is_err() {
                self.producer.purge(PurgeConfig::default().queue());
            }
            self.drain();
            // It is the cause of any other error.
            if let Some((index, code)) = self.producer.context().take_rejection() {
                return Err(Failure::Rejected { index, code, group });
            }
            outcome?;
        }
        Ok(retry(|| self.producer.commit_transaction(TIMEOUT))?)
    }

    fn send_checkpoint(&self, checkpoint: &str) -> KafkaResult<()> {
        let mut offsets = TopicPartitionList::new();
        let mut first = offsets.add_partition(&self.topic, 0);
        first.set_offset(Offset::Offset(0))?;
        first.set_metadata(checkpoint);
        retry(|| self.producer.send_offsets_to_transaction(&offsets, &self.group, TIMEOUT))
    }

    fn send(&self, index: usize, plan: &Plan) -> Result<(), Failure> {
        let Some(record) = &plan.records[index] else { return Ok(()) };
        let mut sent = BaseRecord::<[u8], [u8], usize>::with_opaque_to(&self.topic, index);
        (sent.key, sent.payload, sent.timestamp) = (record.key.as_deref(), record.value.as_deref(), record.timestamp);
        let headers = record.headers.iter().map(|(key, value)| Header { key, value: value.as_deref() });
        sent.headers = (headers.len() > 0).then(|| headers.fold(OwnedHeaders::new(), OwnedHeaders::insert));
        let outcome = match self.producer.send(sent) {
            Err((KafkaError::MessageProduction(Code::QueueFull), sent)) => {
                self.drain();
                self.producer.send(sent)
            }
            outcome => outcome,
        };
        outcome.map_err(|(error, _)| match error.rdkafka_error_code().filter(|it| is_rejection(*it)) {
            // The client has checked this one alone.
            Some(code) => Failure::Rejected { index, code, group: index..index + 1 },
            None => Failure::Other(error),
        })
    }

    /// Waits until each record is acknowledged or has failed, which it does after the transaction's timeout.
    fn drain(&self) {
        while self.producer.in_flight_count() > 0 {
            self.producer.poll(STEP);
        }
    }
}

impl Plan {
    /// There is at least one. Only a group of one record can be larger than `bytes_max`.
    fn groups(&self, bytes_max: usize) -> Vec<Range<usize>> {
        let mut groups = Vec::new();
        let mut start = 0;
        let mut bytes = 0;
        for (index, record) in self.records.iter().enumerate() {
            let size = record.as_ref().map_or(0, Record::size);
            if index > start && (bytes + size > bytes_max || self.cuts.contains(&index)) {
                groups.push(start..index);
                (start, bytes) = (index, 0);
            }
            bytes += size;
        }
        groups.push(start..self.records.len());
        groups
    }

    fn reject(&mut self, index: usize, code: Code, on_rejected: &mut Option<OnRejected>) -> Result<(), String> {
        let rejected = Rejected { record: self.records[index].take().unwrap_or_default(), reason: code.to_string() };
        let Some(on_rejected) = on_rejected else {
            return Err(format!("{rejected}; to go on, change the limit or use `on_rejected` on the sink"));
        };
        if !self.replaced.insert(index) {
            return Err(format!("{rejected}; it is the replacement that `on_rejected` has returned"));
        }
        tracing::warn!(%rejected, "a record is replaced or left out");
        self.records[index] = on_rejected(rejected);
        Ok(())
    }
}
