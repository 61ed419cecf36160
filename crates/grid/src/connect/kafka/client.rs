//! The settings of librdkafka's clients, their logs, and the causes of their errors.

use std::collections::BTreeMap;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rdkafka::bindings::rd_kafka_t;
use rdkafka::config::{FromClientConfigAndContext, RDKafkaLogLevel};
use rdkafka::consumer::{BaseConsumer, Consumer as _, ConsumerContext};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::producer::{BaseProducer, DeliveryResult, Producer as _, ProducerContext};
use rdkafka::{ClientConfig, ClientContext};

use super::errors::{is_rejection, is_transient};
use super::oauth::{Failure, Native, OAuthToken, Renewed, Tokens};
use crate::lock;

/// How long a request may take. It is also the default timeout of a transaction, and enough for a broker to restart.
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);
/// The timeouts of the attempts at a first connection, in seconds. Only between them is a wrong password noticed.
const CONNECT_SECONDS: [u64; 6] = [1, 2, 4, 8, 15, 30];
/// The default of `reconnect.backoff.ms`. While all brokers are down, librdkafka bootstraps again after each failure, and
/// forgets how far it has backed off. It then connects twice in this time. A start can take half of it longer.
const RECONNECT_MS: u64 = 1_000;

/// What exactly once depends on.
const FIXED: [(&str, &str); 6] = [
    ("auto.offset.reset", "error"),
    ("delivery.report.only.error", "false"),
    ("enable.auto.commit", "false"),
    ("enable.idempotence", "true"),
    ("enable.partition.eof", "true"),
    ("isolation.level", "read_committed"),
];
const DEFAULTS: [(&str, &str); 4] = [
    ("check.crcs", "true"),
    // The client's own default pauses for a second whenever its queue was full.
    ("fetch.queue.backoff.ms", "10"),
    ("partitioner", "murmur2_random"),
    ("socket.keepalive.enable", "true"),
];

/// The settings with which librdkafka makes its own tokens.
const OWN_TOKENS: [&str; 2] = ["enable.sasl.oauthbearer.unsecure.jwt", "sasl.oauthbearer.method"];

pub(super) type Consumer = Renewed<BaseConsumer<Events>>;
pub(super) type Producer = Renewed<BaseProducer<Events>>;
pub(super) type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

/// How to reach a Kafka cluster. `Debug` leaves out the values of the settings.
#[derive(Clone)]
pub struct Kafka {
    settings: BTreeMap<String, String>,
    tokens: Option<Tokens>,
}

impl Kafka {
    /// `brokers` are one or more of `host:port`, with commas between them.
    pub fn new(brokers: &str) -> Self {
        Self { settings: BTreeMap::new(), tokens: None }.set("bootstrap.servers", brokers)
    }

    /// Adds one of [librdkafka's settings](https://github.com/confluentinc/librdkafka/blob/master/CONFIGURATION.md).
    ///
    /// A source or sink fails to open with an unknown one, or with one that could lose or double records, such as
    /// `auto.offset.reset`. A source has no group and a sink has its own, so neither uses `group.id`.
    #[must_use]
    pub fn set(mut self, name: &str, value: &str) -> Self {
        // librdkafka takes the settings of topics with this prefix too.
        let name = if name == "topic.auto.offset.reset" { "auto.offset.reset" } else { name };
        self.settings.insert(name.to_owned(), value.to_owned());
        self
    }

    /// Logs in with SASL OAUTHBEARER, which needs the feature `kafka-tls`. Set `security.protocol` as well.
    ///
    /// Each client calls `token` on a thread of its own, at its start and before its token expires. A source has three
    /// clients, and a sink has one, so cache tokens if they are costly. The call may block, but must time out. After an
    /// error it is repeated every ten seconds.
    ///
    /// ```
    /// # use std::time::{Duration, SystemTime};
    /// # use quorate_grid::connect::kafka::{Kafka, OAuthToken};
    /// let kafka = Kafka::new("kafka-1:9093").set("security.protocol", "SASL_SSL").oauth(|| {
    ///     let token = std::fs::read_to_string("/var/run/secrets/kafka/token")?;
    ///     Ok(OAuthToken::new(token.trim(), "grid", SystemTime::now() + Duration::from_secs(300)))
    /// });
    /// ```
    #[must_use]
    pub fn oauth(self, token: impl Fn() -> Result<OAuthToken, Failure> + Send + Sync + 'static) -> Self {
        Self { tokens: Some(Arc::new(AssertUnwindSafe(Box::new(token)))), ..self }
    }

    pub(super) fn transaction_timeout(&self) -> Duration {
        self.settings
            .get("transaction.timeout.ms")
            .and_then(|it| it.parse().ok())
            .map_or(TIMEOUT, Duration::from_millis)
    }

    /// librdkafka refuses a backoff above the user's maximum.
    fn reconnect_ms(&self) -> u64 {
        let max = self.settings.get("reconnect.backoff.max.ms").and_then(|it| it.parse().ok());
        RECONNECT_MS.min(max.unwrap_or(u64::MAX))
    }

    /// The settings that the way to log in adds.
    fn login(&self) -> Outcome<&'static [(&'static str, &'static str)]> {
        let mechanism = ["sasl.mechanism", "sasl.mechanisms"].into_iter().find_map(|it| self.settings.get(it));
        let has_own_tokens = OWN_TOKENS.iter().any(|it| self.settings.contains_key(*it));
        match (&self.tokens, mechanism.map(String::as_str)) {
            (Some(_), None | Some("OAUTHBEARER")) if !has_own_tokens => {
                Ok(&[("sasl.mechanism", "OAUTHBEARER"), ("enable_sasl_queue", "true")])
            }
            (Some(_), _) => Err("`oauth` can't be combined with a different SASL mechanism or source of tokens".into()),
            (None, Some("OAUTHBEARER")) if !has_own_tokens => {
                Err("OAUTHBEARER needs tokens; use `Kafka::oauth`".into())
            }
            (None, _) => Ok(&[]),
        }
    }

    pub(super) fn client<C>(&self, own: &[(&str, &str)]) -> Outcome<Renewed<C>>
    where
        C: FromClientConfigAndContext<Events> + Native,
    {
        let changed = FIXED.iter().find(|(name, value)| self.settings.get(*name).is_some_and(|it| it != value));
        if let Some((name, value)) = changed {
            return Err(format!("the setting {name} must stay {value:?}, or records could be lost or doubled").into());
        }
        if self.settings.contains_key("transactional.id") {
            return Err("the setting transactional.id is an argument of `KafkaSink::new`".into());
        }
        let given = self.settings.iter().map(|(name, value)| (&**name, &**value)).filter(|it| it.0 != "group.id");
        let mut config = ClientConfig::new();
        config.set("reconnect.backoff.ms", self.reconnect_ms().to_string());
        for (name, value) in DEFAULTS.into_iter().chain(given).chain(FIXED).chain([self.login()?, own].concat()) {
            config.set(name, value);
        }
        match config.set_log_level(RDKafkaLogLevel::Debug).create_with_context(Events::default()) {
            Ok(client) => Ok(Renewed::new(client, self.tokens.clone())?),
            // Its own text has the value, which may be a password.
            Err(KafkaError::ClientConfig(_, problem, ..)) => Err(problem.into()),
            Err(error) => Err(error.into()),
        }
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

impl Native for BaseConsumer<Events> {
    fn native(&self) -> *mut rd_kafka_t {
        self.client().native_ptr()
    }
}

impl Native for BaseProducer<Events> {
    fn native(&self) -> *mut rd_kafka_t {
        self.client().native_ptr()
    }
}

/// Passes a client's logs on, and keeps the cause of its last error. The error itself has only a code.
#[derive(Default)]
pub(super) struct Events {
    cause: Mutex<Option<String>>,
    /// The number of the first record that was rejected, and why.
    rejection: Mutex<Option<(usize, Code)>>,
}

impl Events {
    pub(super) fn explain(&self, error: &dyn fmt::Display) -> String {
        lock(&self.cause).take().map_or_else(|| error.to_string(), |cause| format!("{error}; last reported: {cause}"))
    }

    pub(super) fn take_rejection(&self) -> Option<(usize, Code)> {
        lock(&self.rejection).take()
    }
}

impl ClientContext for Events {
    fn log(&self, _: RDKafkaLogLevel, facility: &str, text: &str) {
        tracing::debug!(facility, text, "Kafka's client logs");
    }

    fn error(&self, error: KafkaError, cause: &str) {
        if !matches!(error.rdkafka_error_code(), Some(Code::PartitionEOF | Code::AllBrokersDown)) {
            tracing::warn!(cause, "Kafka's client reports an error");
            *lock(&self.cause) = Some(cause.to_owned());
        }
    }
}

impl ConsumerContext for Events {}

impl ProducerContext for Events {
    /// The number of the record in its commit.
    type DeliveryOpaque = usize;

    // A record that fails makes its transaction fail, but often with the error "Erroneous state".
    fn delivery(&self, outcome: &DeliveryResult<'_>, index: usize) {
        if let Err((error, _)) = outcome
            && !matches!(error.rdkafka_error_code(), Some(Code::PurgeQueue | Code::PurgeInflight))
        {
            *lock(&self.cause) = Some(error.to_string());
            if let Some(code) = error.rdkafka_error_code().filter(|it| is_rejection(*it)) {
                lock(&self.rejection).get_or_insert((index, code));
            }
        }
    }
}

impl fmt::Debug for Kafka {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Kafka").field(&self.settings.keys()).finish()
    }
}
