//! Errors that say whom a message was for, and why it failed.

use std::error::Error;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout};

use crate::causes::{Cause, Step};
use crate::recipient::Recipient;
use crate::reply::AskError;
use crate::send_error::SendError;

/// How long the search for a cause may delay an error. It takes up to four round trips.
const SEARCH_TIME: Duration = Duration::from_millis(500);

/// A failing handler drops its `Reply` before its failure is known. The search is repeated after this pause.
const REPORT_TIME: Duration = Duration::from_millis(20);

/// A message is sent before it is awaited, so its cause can be older than the wait, by up to this much.
const HEAD_START: Duration = Duration::from_secs(1);

/// An error that names the type of the message, the actor, its kind, its node and the cause.
///
/// [`SendError`] and [`AskError`] are plain values, made for `match`. For an error
/// that a person will read, call `explained()` on the [ask](crate::Ask::explained) or the
/// [tell](crate::Delivery::explained):
///
/// ```
/// # use quorate_actor::{Address, Failure, Reply};
/// # enum Account { Deposit(u64), Balance(Reply<u64>) }
/// # async fn example(account: Address<Account>) -> Result<(), Failure> {
/// account.tell(Account::Deposit(5)).explained().await?;
/// let balance = account.ask(Account::Balance).explained().await?;
/// # Ok(()) }
/// ```
///
/// ```text
/// bank::Account for the actor "alice" of the kind "account", whose home is 10.0.0.7:8090: no answer came in time
/// bank::Account for the actor "bob": the actor dropped the request without an answer; last failure of the actor: disk full
/// ```
///
/// Without `explained()`, the names and causes are only in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Explained<E> {
    /// What went wrong.
    pub error: E,
    /// The name of the message's Rust type.
    pub message_type: &'static str,
    /// What and where the actor was, in words.
    pub target: String,
    /// What has last failed that would explain the error: the actor, a codec, or the connection and its certificates.
    ///
    /// If several messages fail within a second, it may belong to one of the others. Fetching it from the actor's node
    /// delays the error by 500 ms at most.
    pub cause: Option<String>,
}

impl<E> Explained<E> {
    fn new(error: E, recipient: Arc<dyn Recipient>) -> Self {
        let message_type = recipient.message_type_name();
        let pid = recipient.into_pid();
        let target = pid.0.as_distant().map_or_else(|| format!("the actor {:?}", pid.name()), |it| it.describe());
        Self { error, message_type, target, cause: None }
    }

    /// Explains the error of a wait that `began` then.
    pub(crate) async fn find(error: E, recipient: Arc<dyn Recipient>, began: Instant) -> Self
    where
        E: Clone + Into<AskError>,
    {
        let cause = search(error.clone().into(), &recipient, began).await;
        Self { cause, ..Self::new(error, recipient) }
    }

    /// For a delivery that has not passed through an address, such as a broadcast.
    pub(crate) fn without_recipient(error: E) -> Self {
        Self { error, message_type: "a message", target: "an actor".to_owned(), cause: None }
    }
}

impl<E: fmt::Display> fmt::Display for Explained<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} for {}: {}", self.message_type, self.target, self.error)?;
        self.cause.iter().try_for_each(|cause| write!(f, "; {cause}"))
    }
}

impl<E: Error> Error for Explained<E> {}

/// Logs a failed ask, unless it is a dead letter or its error has the names already.
#[cold]
pub(crate) fn log_failed_ask(error: &AskError, recipient: &Arc<dyn Recipient>) {
    // The libraries repeat their own requests, and report what matters.
    let is_own = ["quorate_actor::", "quorate_grid::"].iter().any(|it| recipient.message_type_name().starts_with(it));
    if matches!(error, AskError::Unanswered | AskError::TimedOut)
        && !is_own
        && let Some(suppressed) = recipient.system().0.ask_log.admit()
    {
        tracing::warn!(suppressed, "an ask failed: {}", Explained::new(error, recipient.clone()));
    }
}

/// The steps whose failure leads to this error.
fn suspects(error: &AskError) -> &'static [Step] {
    use SendError::{ConnectionLost, Stopped, Undecodable, Unencodable, Unreachable};
    match error {
        AskError::Unanswered => &[Step::Handler, Step::Answer],
        AskError::Undelivered(Stopped) => &[Step::Handler],
        AskError::Undelivered(Unencodable) => &[Step::Encoding],
        AskError::Undelivered(Undecodable) => &[Step::Decoding],
        AskError::Undelivered(Unreachable | ConnectionLost) | AskError::TimedOut => &[Step::Connection],
        AskError::Undelivered(_) | AskError::Cycle(_) | AskError::Activation(_) => &[],
    }
}

/// It is boxed, so that it adds nothing to the size of a handler's future.
fn search(error: AskError, recipient: &Arc<dyn Recipient>, began: Instant) -> BoxFuture<'_, Option<String>> {
    let searching = async move {
        let mut found = newest(&error, recipient).await;
        if error == AskError::Unanswered && found.as_ref().is_none_or(|(_, cause)| cause.age > began.elapsed()) {
            sleep(REPORT_TIME).await;
            found = newest(&error, recipient).await;
        }
        let (step, Cause { age, text }) = found?;
        let what = match step {
            Step::Handler => "the actor",
            Step::Encoding | Step::Decoding => "a message for it",
            Step::Answer => "an answer to this node",
            Step::Connection => "the connection",
        };
        // A connection stays broken until there is a new one, which clears the cause.
        let is_current = step == Step::Connection || age <= began.elapsed() + HEAD_START;
        is_current.then(|| format!("last failure of {what}: {text}"))
    };
    Box::pin(async { timeout(SEARCH_TIME, searching).await.ok()? })
}

async fn newest(error: &AskError, recipient: &Arc<dyn Recipient>) -> Option<(Step, Cause)> {
    let pid = recipient.clone().into_pid();
    let mut found = Vec::new();
    for &step in suspects(error) {
        let cause = match pid.0.as_distant() {
            Some(distant) => distant.cause(step).await,
            None => recipient.system().0.causes.last(step, &pid.name()),
        };
        found.extend(cause.map(|cause| (step, cause)));
    }
    found.into_iter().min_by_key(|(_, cause)| cause.age)
}
