//! Sends a reminder that is due, and waits for its answer while the actor works on it.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep};

use super::table::Key;
use crate::cluster::{Cluster, name_of};
use crate::remote::stored::STORED;
use crate::remote::{CodecError, Encoded, Incoming, MessageType, Payload, Protocol};
use crate::{Ask, AskError, Envelope, Reply};

/// How long the first wait for an answer lasts. Each further one is twice as long, so few requests ever pile up.
const FIRST_WAIT: Duration = Duration::from_secs(20);
/// How long a busy actor holds off a repetition. It may be busy with something else for ever.
const BUSY_TIME_MAX: Duration = Duration::from_secs(600);

/// Sends it now, so that reminders go out in order. The future ends with the first answer or error.
pub(super) fn fire(cluster: Cluster, key: Key, message: Payload) -> impl Future<Output = Result<(), AskError>> {
    let actor = cluster.address(&key.kind, &key.identity);
    let ask = move || {
        let request = |reply| Envelope::new(Request(message.clone(), reply)).with_header(STORED, "");
        actor.ask_with(request).timeout(Duration::MAX)
    };
    let first = ask();
    async move { await_answer(&cluster, &key, first, ask).await }
}

/// Silence alone is no reason to repeat it, since a request that is lost fails.
async fn await_answer(
    cluster: &Cluster,
    Key { kind, identity, name }: &Key,
    first: Ask<Payload>,
    ask: impl Fn() -> Ask<Payload>,
) -> Result<(), AskError> {
    let began = Instant::now();
    let mut wait = FIRST_WAIT;
    let mut asks = FuturesUnordered::from_iter([first]);
    loop {
        let look = async {
            sleep(wait).await;
            began.elapsed() < BUSY_TIME_MAX && cluster.0.host.is_busy(&name_of(kind, identity)).await
        };
        let is_busy = tokio::select! {
            biased;
            Some(outcome) = asks.next() => return outcome.map(drop),
            is_busy = look => is_busy,
        };
        if let Some(suppressed) = cluster.system().0.wait_log.admit() {
            let next = if is_busy { "its actor is still busy" } else { "it is sent again" };
            let seconds = began.elapsed().as_secs();
            tracing::warn!(kind, identity, name, suppressed, "a reminder has had no answer for {seconds} s; {next}");
        }
        if !is_busy {
            asks.push(ask());
        }
        wait = wait.saturating_mul(2);
    }
}

/// A stored request of any protocol, with a reply that takes any answer.
struct Request(Payload, Reply<Payload>);

impl Protocol for Request {
    fn message_types() -> Vec<MessageType> {
        Vec::new()
    }

    fn encode(self) -> Result<Encoded, CodecError> {
        Ok(Encoded::from(self.0).awaiting_payload(self.1))
    }

    fn decode(incoming: &Incoming<'_>) -> Result<Self, CodecError> {
        Err(incoming.unexpected::<Self>())
    }
}
