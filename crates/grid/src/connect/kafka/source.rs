//! Reads a topic from a position, and notices when the records there are gone.

use std::fmt;
use std::time::Duration;

use rdkafka::Offset;
use rdkafka::consumer::Consumer as _;
use rdkafka::error::RDKafkaErrorCode as Code;
use serde::{Deserialize, Serialize};

use super::client::{Consumer, Outcome, TIMEOUT};
use super::ends::Ends;
use super::errors::{Refusals, retry};
use super::fetcher::{Fetcher, NO_EPOCH};
use super::fingerprint::Fingerprint;
use super::identity::{Identity, RECREATED};
use super::offsets::{offsets, offsets_with_epochs};
use super::partitions::{Next, Partitions};
use super::topic_id::TopicId;
use super::{Kafka, Message};
use crate::connect::{Batch, ConnectError, Lag, Source};

/// Enough for a rolling restart with new certificates, or for an identity provider to come back.
const RETRY_FOR: Duration = Duration::from_secs(300);

/// Reads the committed records of all partitions of a topic, each partition in order. There can be 4,000.
///
/// It has no consumer group and commits no offsets: the feeder has its position. With ACLs, it only needs `Read` on the
/// topic. Once open, it waits for brokers that are down. It stops if the topic is deleted, also if a new one takes its
/// name, and if an unclean election has removed records that it has read.
pub struct KafkaSource {
    kafka: Kafka,
    topic: String,
    start: Offset,
    follows: bool,
    skips_lost: bool,
    retry_for: Duration,
    open: Option<Open>,
}

struct Open {
    partitions: Partitions,
    identity: Identity,
    /// After the last batch that was handed out.
    position: KafkaPosition,
    /// A batch that waits for the brokers to confirm the topic.
    unconfirmed: Option<Batch<Message>>,
}

/// How far a [`KafkaSource`] has read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KafkaPosition {
    topic: String,
    id: Option<TopicId>,
    next: Vec<i64>,
    /// The leader epoch of the record before each offset. The first version of a position has none.
    #[serde(default)]
    epochs: Vec<i32>,
    last: Option<Fingerprint>,
}

impl KafkaSource {
    /// Reads at least what the topic has when it is opened, and ends.
    pub fn new(kafka: &Kafka, topic: &str) -> Self {
        Self {
            kafka: kafka.clone(),
            topic: topic.to_owned(),
            start: Offset::Beginning,
            follows: false,
            skips_lost: false,
            retry_for: RETRY_FOR,
            open: None,
        }
    }

    /// Also reads the records and partitions that are added. It never ends.
    pub fn follow(kafka: &Kafka, topic: &str) -> Self {
        Self { follows: true, ..Self::new(kafka, topic) }
    }

    /// Leaves out the records from before the feeder's first start.
    #[must_use]
    pub fn start_at_end(self) -> Self {
        Self { start: Offset::End, ..self }
    }

    /// If retention has deleted unread records, logs a warning and goes on with the oldest that remain. By default,
    /// that is the error [`Lost`](ConnectError::Lost).
    #[must_use]
    pub fn skip_lost(self) -> Self {
        Self { skips_lost: true, ..self }
    }

    /// How long an open source tries again when the brokers refuse it: after a failed login or TLS handshake, without
    /// its ACL, or with an error of their own. The default is five minutes. Each error is logged as a warning.
    #[must_use]
    pub fn retry_for(self, timeout: Duration) -> Self {
        Self { retry_for: timeout, ..self }
    }

    fn connect(&self, position: Option<KafkaPosition>) -> Outcome<Open> {
        // First, so that no offset is from an earlier topic than the ID.
        let identity = Identity::of(&self.kafka, &self.topic, Refusals::new(self.retry_for))?;
        let (id, last) = position.as_ref().map_or((None, None), |position| (position.id, position.last));
        let (consumer, count) = self.kafka.connect(&self.topic, &[])?;
        let mut next = match position {
            None => {
                let (offsets, epochs) =
                    retry(|| offsets_with_epochs(&consumer, &self.topic, count, self.start, TIMEOUT))?;
                // A truncation can't make it skip records at the beginning.
                Next { offsets, epochs: if self.start == Offset::End { epochs } else { Vec::new() } }
            }
            Some(KafkaPosition { topic, next, epochs, .. }) if topic == self.topic && next.len() <= count => {
                Next { offsets: next, epochs }
            }
            Some(KafkaPosition { topic, next, .. }) => {
                return Err(
                    format!("the feeder has read {} partitions of {topic:?}; use a new feeder", next.len()).into()
                );
            }
        };
        next.resize(count);
        let ends = retry(|| offsets(&consumer, &self.topic, count, Offset::End, TIMEOUT))?;
        if let Some(partition) = next.offsets.iter().zip(&ends).position(|(next, end)| next > end) {
            let next = next.offsets[partition];
            let end = ends[partition];
            return Err(format!("partition {partition} was read to offset {next}, but ends at {end}: {REWOUND}").into());
        }
        if last.map_or(Ok(false), |last| last.is_replaced(&self.kafka, &self.topic))? {
            return Err(format!("the last record that was read has changed: {REWOUND}").into());
        }
        if id.zip(identity.id).is_some_and(|(stored, found)| stored != found) {
            return Err(RECREATED.into());
        }
        self.pass_deleted(&consumer, &mut next)?;
        let Next { offsets, epochs } = next.clone();
        let position = KafkaPosition { topic: self.topic.clone(), id: identity.id.or(id), next: offsets, epochs, last };
        let fetcher = Fetcher::new(consumer, &self.topic);
        let watched = Ends::watch(&self.kafka, &self.topic)?;
        let partitions = Partitions::new(fetcher, next, &ends, watched, Refusals::new(self.retry_for))?;
        Ok(Open { partitions, identity, position, unconfirmed: None })
    }

    /// Moves offsets past deleted records, if that is allowed. Returns whether there were any.
    fn pass_deleted(&self, consumer: &Consumer, Next { offsets: next, epochs }: &mut Next) -> Outcome<bool> {
        let starts = retry(|| offsets(consumer, &self.topic, next.len(), Offset::Beginning, TIMEOUT))?;
        let mut has_moved = false;
        for (partition, (next, start)) in
            next.iter_mut().zip(starts).enumerate().filter(|(_, (next, start))| **next < *start)
        {
            let problem = format!("offsets {next} to {} of partition {partition} were deleted unread", start - 1);
            if !self.skips_lost {
                return Err(ConnectError::Lost { name: self.topic.clone(), problem }.into());
            }
            tracing::warn!(topic = self.topic, problem, "records have been lost");
            (*next, epochs[partition], has_moved) = (start, NO_EPOCH, true);
        }
        Ok(has_moved)
    }

    fn fetch(&self, partitions: &mut Partitions) -> Outcome<Batch<Message>> {
        let mut items = Vec::new();
        partitions.refresh()?;
        if let Err(error) = partitions.poll(&mut items) {
            let cause = partitions.fetcher.consumer.context().explain(&error);
            match error.rdkafka_error_code() {
                Some(Code::AutoOffsetReset)
                    if self.pass_deleted(&partitions.fetcher.consumer, &mut partitions.next)? =>
                {
                    partitions.restart()?;
                }
                Some(Code::AutoOffsetReset) => return Err(format!("{cause}: {REWOUND}").into()),
                Some(Code::NotImplemented) => {
                    return Err(format!("{cause}; zstd needs the feature `kafka-zstd`").into());
                }
                _ => return Err(cause.into()),
            }
        }
        partitions.check_refusals()?;
        Ok(Batch {
            items,
            caught_up: partitions.caught_up(),
            is_last: !self.follows && partitions.has_read_first_ends(),
        })
    }

    /// The next batch, once it is known to be from the right topic.
    fn advance(&self, Open { partitions, identity, position, unconfirmed }: &mut Open) -> Outcome<Batch<Message>> {
        let batch = match unconfirmed.take().map_or_else(|| self.fetch(partitions), Ok) {
            Ok(batch) => batch,
            Err(error) => return identity.confirm().and(Err(error)),
        };
        let needs_check = !batch.items.is_empty() || batch.is_last || identity.is_due();
        if needs_check && !identity.confirm()? {
            let caught_up = vec![false; batch.caught_up.len()];
            *unconfirmed = Some(Batch { caught_up: caught_up.clone(), ..batch });
            return Ok(Batch { items: Vec::new(), caught_up, is_last: false });
        }
        position.next.clone_from(&partitions.next.offsets);
        position.epochs.clone_from(&partitions.next.epochs);
        position.last = batch.items.last().map(|(_, message)| Fingerprint::of(message)).or(position.last);
        Ok(batch)
    }

    fn error(&self, error: Box<dyn std::error::Error>) -> ConnectError {
        error.downcast().map_or_else(|error| ConnectError::new(&self.topic, error), |error| *error)
    }
}

const REWOUND: &str = "the topic was truncated or created anew; use a new feeder";

impl Source for KafkaSource {
    type Item = Message;
    type Position = KafkaPosition;

    fn open(&mut self, position: Option<KafkaPosition>) -> Result<KafkaPosition, ConnectError> {
        let open = self.connect(position).map_err(|error| self.error(error))?;
        Ok(self.open.insert(open).position.clone())
    }

    fn read(&mut self) -> Result<(Batch<Message>, KafkaPosition), ConnectError> {
        let mut open = self.open.take().ok_or_else(|| ConnectError::new(&self.topic, "it is not open"))?;
        let batch = self.advance(&mut open).map_err(|error| self.error(error))?;
        Ok((batch, self.open.insert(open).position.clone()))
    }

    /// It counts offsets, so the markers of transactions and records that compaction has removed are included.
    fn lag(&self) -> Option<Lag> {
        self.open.as_ref().and_then(|it| it.partitions.unread(&it.position.next)).map(Lag::records)
    }
}

impl fmt::Debug for KafkaSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("KafkaSource").field(&self.topic).finish()
    }
}
