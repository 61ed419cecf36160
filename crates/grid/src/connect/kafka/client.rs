//! The settings of librdkafka's clients, their logs, and the causes of their errors.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Mutex;
use std::time::Duration;

use rdkafka::config::{FromClientConfigAndContext, RDKafkaLogLevel};
use rdkafka::consumer::{BaseConsumer, Consumer as _, ConsumerContext};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::producer::{DeliveryResult, ProducerContext};
use rdkafka::{ClientConfig, ClientContext};

use crate::lock;

/// How long a request may take. It is also the default timeout of a transaction, and enough for a broker to restart.
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);
/// The timeouts of the attempts at a first connection, in seconds. Only between them is a wrong password noticed.
const CONNECT_SECONDS: [u64; 6] = [1, 2, 4, 8, 15, 30];
/// How often a request or an aborted transaction is tried. Each attempt waits for brokers by itself.
pub(super) const ATTEMPTS_MAX: u32 = 6;

/// What exactly once depends on.
const FIXED: [(&str, &str); 6] = [
    ("auto.offset.reset", "error"),
    ("delivery.report.only.error", "false"),
    ("enable.auto.commit", "false"),
    ("enable.idempotence", "true"),
    ("enable.partition.eof", "true"),
    ("isolation.level", "read_committed"),
];
const DEFAULTS: [(&str, &str); 5] = [
    ("check.crcs", "true"),
    // The client's own default pauses for a second whenever its queue was full.
    ("fetch.queue.backoff.ms", "10"),
    // A consumer needs one, even though it joins no group.
    ("group.id", "quorate-grid"),
    ("partitioner", "murmur2_random"),
    ("socket.keepalive.enable", "true"),
];

pub(super) type Consumer = BaseConsumer<Events>;
pub(super) type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

/// How to reach a Kafka cluster. `Debug` leaves out the values of the settings.
#[derive(Clone)]
pub struct Kafka(BTreeMap<String, String>);

impl Kafka {
    /// `brokers` are one or more of `host:port`, with commas between them.
    pub fn new(brokers: &str) -> Self {
        Self(BTreeMap::new()).set("bootstrap.servers", brokers)
    }

    /// Adds one of [librdkafka's settings](https://github.com/confluentinc/librdkafka/blob/master/CONFIGURATION.md).
    ///
    /// A source or sink fails to open with an unknown one, or with one that could lose or double records, such as
    /// `auto.offset.reset`.
    #[must_use]
    pub fn set(mut self, name: &str, value: &str) -> Self {
        // librdkafka takes the settings of topics with this prefix too.
        let name = if name == "topic.auto.offset.reset" { "auto.offset.reset" } else { name };
        self.0.insert(name.to_owned(), value.to_owned());
        self
    }

    pub(super) fn client<C: FromClientConfigAndContext<Events>>(&self, own: &[(&str, &str)]) -> Outcome<C> {
        let changed = FIXED.iter().find(|(name, value)| self.0.get(*name).is_some_and(|it| it != value));
        if let Some((name, value)) = changed {
            return Err(format!("the setting {name} must stay {value:?}, or records could be lost or doubled").into());
        }
        if self.0.contains_key("transactional.id") {
            return Err("the setting transactional.id is an argument of `KafkaSink::new`".into());
        }
        let (mut config, given) = (ClientConfig::new(), self.0.iter().map(|(name, value)| (&**name, &**value)));
        for (name, value) in DEFAULTS.into_iter().chain(given).chain(FIXED).chain(own.iter().copied()) {
            config.set(name, value);
        }
        config.set_log_level(RDKafkaLogLevel::Debug).create_with_context(Events::default()).map_err(|error| match error
        {
            // Its own text has the value, which may be a password.
            KafkaError::ClientConfig(_, problem, ..) => problem.into(),
            error => error.into(),
        })
    }

    /// A consumer that has reached the cluster, and the number of the topic's partitions.
    pub(super) fn connect(&self, topic: &str, own: &[(&str, &str)]) -> Outcome<(Consumer, usize)> {
        let consumer: Consumer = self.client(own)?;
        for seconds in CONNECT_SECONDS {
            match partition_count(&consumer, topic, Duration::from_secs(seconds)) {
                Err(error) if is_transient(&error) => {}
                count => return Ok((consumer, count?)),
            }
            while let Some(Err(error)) = consumer.poll(Duration::from_millis(100)) {
                if !is_transient(&error) {
                    return Err(consumer.context().explain(&error).into());
                }
            }
        }
        Err(consumer.context().explain(&"no broker has answered for a minute").into())
    }
}

pub(super) fn partition_count(consumer: &Consumer, topic: &str, timeout: Duration) -> KafkaResult<usize> {
    let metadata = consumer.fetch_metadata(Some(topic), timeout)?;
    let topic = metadata.topics().first().ok_or(KafkaError::MetadataFetch(Code::UnknownTopic))?;
    topic.error().map_or(Ok(topic.partitions().len()), |code| Err(KafkaError::MetadataFetch(code.into())))
}

/// Repeats a request while leaders change. It backs off from 500 ms to 8 s.
pub(super) fn retry<T>(request: impl Fn() -> KafkaResult<T>) -> KafkaResult<T> {
    for attempt in 1..ATTEMPTS_MAX {
        match request() {
            Err(error) if is_transient(&error) => std::thread::sleep(Duration::from_millis(250 << attempt)),
            outcome => return outcome,
        }
    }
    request()
}

/// Whether the client recovers without skipping anything. It does skip a batch that it can't decompress, for example.
pub(super) fn is_transient(error: &KafkaError) -> bool {
    use Code::*;
    if let KafkaError::Transaction(error) = error {
        return error.is_retriable();
    }
    let network =
        [AllBrokersDown, BrokerTransportFailure, NetworkException, OperationTimedOut, RequestTimedOut, Resolve];
    let leaders =
        [CoordinatorLoadInProgress, CoordinatorNotAvailable, LeaderNotAvailable, NotCoordinator, NotLeaderForPartition];
    error.rdkafka_error_code().is_some_and(|code| network.contains(&code) || leaders.contains(&code))
}

/// Passes a client's logs on, and keeps the cause of its last error. The error itself has only a code.
#[derive(Default)]
pub(super) struct Events(Mutex<Option<String>>);

impl Events {
    pub(super) fn explain(&self, error: &dyn fmt::Display) -> String {
        lock(&self.0).take().map_or_else(|| error.to_string(), |cause| format!("{error}; last reported: {cause}"))
    }
}

impl ClientContext for Events {
    fn log(&self, _: RDKafkaLogLevel, facility: &str, text: &str) {
        tracing::debug!(facility, text, "Kafka's client logs");
    }

    fn error(&self, error: KafkaError, cause: &str) {
        if !matches!(error.rdkafka_error_code(), Some(Code::PartitionEOF | Code::AllBrokersDown)) {
            tracing::warn!(cause, "Kafka's client reports an error");
            *lock(&self.0) = Some(cause.to_owned());
        }
    }
}

impl ConsumerContext for Events {}

impl ProducerContext for Events {
    type DeliveryOpaque = ();

    // A record that fails makes its transaction fail, but often with the error "Erroneous state".
    fn delivery(&self, outcome: &DeliveryResult<'_>, (): ()) {
        if let Err((error, _)) = outcome
            && !matches!(error.rdkafka_error_code(), Some(Code::PurgeQueue | Code::PurgeInflight))
        {
            *lock(&self.0) = Some(error.to_string());
        }
    }
}

impl fmt::Debug for Kafka {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Kafka").field(&self.0.keys()).finish()
    }
}
