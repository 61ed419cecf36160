//! Requests that are repeated until they are answered, and still take effect once.
//!
//! An ask that fails may or may not have been handled. A [`Sender`] gives each request an id and repeats it. The
//! receiver keeps [`Answers`], and answers a repetition from there.
//!
//! ```
//! use quorate_actor::at_least_once::{Answers, RequestId, Sender};
//! use quorate_actor::{Actor, Context, Failure, Props, Reply, System};
//!
//! struct Deposit(RequestId, u64, Reply<u64>);
//!
//! #[derive(Default)]
//! struct Account {
//!     balance: u64,
//!     answers: Answers<u64>,
//! }
//!
//! impl Actor for Account {
//!     type Message = Deposit;
//!
//!     async fn receive(&mut self, _: &mut Context<Self>, Deposit(id, amount, reply): Deposit) -> Result<(), Failure> {
//!         if self.answers.is_new(id) {
//!             self.balance += amount;
//!             self.answers.record(id, self.balance);
//!         }
//!         self.answers.reply(id, reply);
//!         Ok(())
//!     }
//! }
//!
//! # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let system = System::new();
//! let account = system.spawn(Props::new(Account::default))?;
//! let mut sender = Sender::new(&system);
//! assert_eq!(sender.ask(&account, |id, reply| Deposit(id, 5, reply)).await?, 5);
//! # Ok(()) }
//! ```
//!
//! The answers last as long as the state that they are part of. With persistence, put the id into the event, and record
//! the answer when the event is applied. Then the effect and the record are stored in one step.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::backoff::Backoff;
use crate::{ASK_TIMEOUT, Address, AskError, Reply, SendError, System};

/// How long a request is repeated by default. A virtual actor whose member has died is back well before that.
const PATIENCE: Duration = Duration::from_secs(30);
/// How many senders are remembered by default. With small answers they take less than a megabyte.
const SENDERS_MAX: usize = 10_000;

/// Names one request of one [`Sender`], and all its repetitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(any(feature = "persistence", feature = "remote"), derive(serde::Serialize, serde::Deserialize))]
pub struct RequestId {
    sender: u64,
    number: u64,
}

/// Asks until an answer comes. It has one request under way at a time; use several senders for more.
#[derive(Debug)]
pub struct Sender {
    last: RequestId,
    try_timeout: Duration,
    patience: Duration,
}

impl Sender {
    /// A sender with a random id. Keep it for many requests, because receivers remember each sender.
    pub fn new(system: &System) -> Self {
        Self { last: RequestId { sender: system.random(), number: 0 }, try_timeout: ASK_TIMEOUT, patience: PATIENCE }
    }

    /// Sets how long one try waits for its answer: [5 seconds](ASK_TIMEOUT) by default.
    #[must_use]
    pub fn try_timeout(self, try_timeout: Duration) -> Self {
        Self { try_timeout, ..self }
    }

    /// Sets how long all tries of one request may take: 30 seconds by default.
    #[must_use]
    pub fn patience(self, patience: Duration) -> Self {
        Self { patience, ..self }
    }

    /// Sends what `request` makes, again and again, until it is answered.
    ///
    /// # Errors
    /// That of the last try, if the patience has run out or the message can't be encoded or decoded or is too large. An
    /// earlier try may have been handled. None takes effect after the receiver has handled this sender's next request.
    pub async fn ask<M: Send + 'static, T>(
        &mut self,
        target: &Address<M>,
        mut request: impl FnMut(RequestId, Reply<T>) -> M,
    ) -> Result<T, AskError> {
        use SendError::{TooLarge, Undecodable, Unencodable};

        self.last.number += 1;
        let started = Instant::now();
        let mut backoff = Backoff::USUAL;
        let time_left = || self.patience.saturating_sub(started.elapsed());
        loop {
            let ask = target.ask(|reply| request(self.last, reply));
            let pause = backoff.fail();
            match ask.timeout(self.try_timeout.min(time_left())).await {
                Err(AskError::Undelivered(error @ (TooLarge | Undecodable | Unencodable))) => return Err(error.into()),
                Err(_) if pause < time_left() => {}
                outcome => return outcome,
            }
            sleep(pause).await;
        }
    }
}

/// The last request of each [`Sender`], and the answer to it. With the feature `persistence` or `remote` it can be
/// serialized, so it can be part of a snapshot.
#[derive(Clone, Debug)]
#[cfg_attr(any(feature = "persistence", feature = "remote"), derive(serde::Serialize, serde::Deserialize))]
pub struct Answers<T> {
    /// The senders since the last turnover, each with the number of its last request.
    recent: BTreeMap<u64, (u64, T)>,
    /// Those before it. They are forgotten at the next.
    earlier: BTreeMap<u64, (u64, T)>,
    senders_max: usize,
}

impl<T> Default for Answers<T> {
    /// It remembers the last 10,000 senders.
    fn default() -> Self {
        Self::remembering(SENDERS_MAX)
    }
}

impl<T> Answers<T> {
    /// It remembers at least this many of the most recent senders, and at most twice as many. The repetition of a
    /// forgotten sender looks new.
    pub fn remembering(senders: usize) -> Self {
        Self { recent: BTreeMap::new(), earlier: BTreeMap::new(), senders_max: senders }
    }

    /// Whether a request has to be handled: neither it nor a later one of its sender was recorded.
    pub fn is_new(&self, id: RequestId) -> bool {
        self.last_of(id).is_none_or(|(number, _)| *number < id.number)
    }

    /// Keeps the answer to a request. It does nothing if the request is not [new](Self::is_new).
    pub fn record(&mut self, id: RequestId, answer: T) {
        if !self.is_new(id) {
            return;
        }
        if self.recent.len() >= self.senders_max && !self.recent.contains_key(&id.sender) {
            self.earlier = std::mem::take(&mut self.recent);
        }
        self.recent.insert(id.sender, (id.number, answer));
    }

    /// Sends the recorded answer. If there is none, the request fails as [`Unanswered`](AskError::Unanswered).
    pub fn reply(&self, id: RequestId, reply: Reply<T>)
    where
        T: Clone,
    {
        if let Some((_, answer)) = self.last_of(id).filter(|(number, _)| *number == id.number) {
            reply.send(answer.clone());
        }
    }

    fn last_of(&self, id: RequestId) -> Option<&(u64, T)> {
        self.recent.get(&id.sender).or_else(|| self.earlier.get(&id.sender))
    }
}
