//! Which errors of the client are worth waiting out, and for how long.
//!
//! librdkafka reports errors that it goes on to retry in the same way as those after which it skips records. Only codes
//! that are known to skip nothing are waited out.

use std::time::Duration;

use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use tokio::time::Instant;

/// How often a request or an aborted transaction is tried. Each attempt waits for brokers by itself.
pub(super) const ATTEMPTS_MAX: u32 = 6;
/// How long a broker may not know a topic, as in librdkafka's `topic.metadata.propagation.max.ms`.
const PROPAGATION_MAX: Duration = Duration::from_secs(30);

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

/// Whether it comes from a broker that is down, starting or handing over, and so ends by itself.
pub(super) fn is_transient(error: &KafkaError) -> bool {
    use Code::*;
    if let KafkaError::Transaction(error) = error {
        return error.is_retriable();
    }
    let network = [AllBrokersDown, BrokerTransportFailure, DestroyBroker, NetworkException, NodeUpdate, Resolve];
    let timeouts = [OperationTimedOut, RequestTimedOut, ThrottlingQuotaExceeded, TimedOutQueue, WaitCache];
    let brokers = [BrokerNotAvailable, KafkaStorageError, RebootstrapRequired, ReplicaNotAvailable];
    let leaders =
        [FencedLeaderEpoch, LeaderNotAvailable, NotLeaderForPartition, OffsetNotAvailable, UnknownLeaderEpoch];
    let groups = [
        CoordinatorLoadInProgress,
        CoordinatorNotAvailable,
        NotCoordinator,
        UnstableOffsetCommit,
        WaitingForCoordinator,
    ];
    let all = [&network[..], &timeouts, &brokers, &leaders, &groups];
    error.rdkafka_error_code().is_some_and(|code| all.iter().any(|codes| codes.contains(&code)))
}

/// Whether the client tries again at the same offset, though only an operator may be able to help.
pub(super) fn is_refusal(error: &KafkaError) -> bool {
    use Code::*;
    let local = [Authentication, CriticalSystemResource, Fail, SSL, UnknownPartition, UnknownTopic];
    // The brokers' codes start at -1. A fetch that they answer with an error has no records.
    let is_retried = |code: Code| local.contains(&code) || code as i32 >= Unknown as i32;
    !matches!(error, KafkaError::MessageConsumptionFatal(_)) && error.rdkafka_error_code().is_some_and(is_retried)
}

/// Ends the wait for a refusal that lasts.
pub(super) struct Refusals {
    timeout: Duration,
    /// The last one since the client has worked.
    last: Option<(Code, String)>,
    /// Since when it has been in the way.
    since: Option<Instant>,
}

impl Refusals {
    pub(super) fn new(timeout: Duration) -> Self {
        Self { timeout, last: None, since: None }
    }

    pub(super) fn note(&mut self, error: &KafkaError, cause: String) {
        self.last = Some((error.rdkafka_error_code().unwrap_or(Code::Unknown), cause));
    }

    /// Call it when a request has succeeded.
    pub(super) fn clear(&mut self) {
        (self.last, self.since) = (None, None);
    }

    /// Call it when there is nothing to fetch. A missing ACL is reported only once, so it may still be missing.
    pub(super) fn pause(&mut self) {
        self.last.take_if(|(code, _)| *code != Code::TopicAuthorizationFailed);
        self.since = None;
    }

    /// Call it when there is no progress.
    pub(super) fn check(&mut self) -> Result<(), String> {
        let Some((code, cause)) = &self.last else { return Ok(()) };
        let is_unknown = *code == Code::UnknownTopicOrPartition;
        let timeout = if is_unknown { self.timeout.min(PROPAGATION_MAX) } else { self.timeout };
        if self.since.get_or_insert_with(Instant::now).elapsed() < timeout {
            return Ok(());
        }
        Err(format!("gave up after {timeout:?}: {cause}"))
    }
}

/// Whether a record has failed because of what it or its batch holds.
pub(super) fn is_rejection(code: Code) -> bool {
    is_too_large(code) || matches!(code, Code::InvalidRecord | Code::InvalidTimestamp)
}

pub(super) fn is_too_large(code: Code) -> bool {
    matches!(code, Code::MessageSizeTooLarge | Code::MessageBatchTooLarge)
}
