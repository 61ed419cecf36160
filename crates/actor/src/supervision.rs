//! What follows when an actor fails.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::backoff::Backoff;
use crate::failure::{Failure, caught};
use crate::pid::Pid;

/// What to do with an actor that has failed. In no case is the message that it failed on handled again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Directive {
    /// Keep its state, and go on with the next message. An actor that failed while starting is restarted instead.
    Resume,
    /// Stop its children and replace its state with a new one. Its address, its mailbox and its stash stay.
    Restart,
    /// Stop it.
    Stop,
    /// Make the failure its parent's. If the parent is resumed, so is the actor. It waits for the parent
    /// [within limits](Strategy::decided_by_parent). An actor without a parent stops.
    Escalate,
}

/// Decides what follows a failure. The default restarts the actor alone, up to 10 times in 10 seconds, and then stops
/// it.
///
/// Give it to an actor with [`Props::supervised`](crate::Props::supervised), or to all children of one with
/// [`Props::supervising`](crate::Props::supervising).
///
/// ```
/// use std::time::Duration;
/// use quorate_actor::{Directive, Strategy};
///
/// let strategy = Strategy::one_for_one()
///     .decide(|failure| if failure.is_panic() { Directive::Restart } else { Directive::Resume })
///     .backoff(Duration::from_millis(100), Duration::from_secs(30))
///     .unlimited();
/// ```
#[derive(Clone)]
pub struct Strategy {
    pub(crate) includes_siblings: bool,
    decider: Decider,
    /// So many restarts within so much time.
    limit: Option<(usize, Duration)>,
    /// The first delay and the longest.
    backoff: Option<(Duration, Duration)>,
}

#[derive(Clone)]
enum Decider {
    Always(Directive),
    Function(Arc<dyn Fn(&Failure) -> Directive + Send + Sync>),
    Parent,
}

impl Strategy {
    /// Applies the directive to the failed actor alone.
    pub fn one_for_one() -> Self {
        let limit = Some((10, Duration::from_secs(10)));
        Self { includes_siblings: false, decider: Decider::Always(Directive::Restart), limit, backoff: None }
    }

    /// Restarts or stops the failed actor's siblings with it.
    pub fn all_for_one() -> Self {
        Self { includes_siblings: true, ..Self::one_for_one() }
    }

    /// Gives the same directive for every failure.
    pub fn always(self, directive: Directive) -> Self {
        Self { decider: Decider::Always(directive), ..self }
    }

    /// Chooses the directive by the failure. If `decider` panics, the actor stops.
    pub fn decide(self, decider: impl Fn(&Failure) -> Directive + Send + Sync + 'static) -> Self {
        Self { decider: Decider::Function(Arc::new(decider)), ..self }
    }

    /// Leaves the choice to the parent's [`Actor::supervise`](crate::Actor::supervise). The failed actor waits until
    /// the parent has finished its current message. If that takes 10 seconds while senders wait for room in its
    /// mailbox, it stops, since the parent may be one of them. An actor without a parent is restarted.
    pub fn decided_by_parent(self) -> Self {
        Self { decider: Decider::Parent, ..self }
    }

    /// Stops an actor instead of restarting it, if it was already restarted `restarts` times `within` this time.
    pub fn limit(self, restarts: usize, within: Duration) -> Self {
        Self { limit: Some((restarts, within)), ..self }
    }

    /// Restarts without a limit. Combine it with [`backoff`](Self::backoff).
    pub fn unlimited(self) -> Self {
        Self { limit: None, ..self }
    }

    /// Waits before each restart: `first` at first, then twice as long each time, up to `longest`. Up to a quarter of
    /// each delay is taken off at random, so that actors with a common cause don't return together. An actor that has
    /// run for `longest` without failing starts at `first` again. Messages wait in its mailbox meanwhile.
    pub fn backoff(self, first: Duration, longest: Duration) -> Self {
        Self { backoff: Some((first, longest.max(first))), ..self }
    }

    /// `None` if the parent decides.
    pub(crate) fn directive(&self, failure: &Failure) -> Option<Directive> {
        match &self.decider {
            Decider::Always(directive) => Some(*directive),
            Decider::Function(decide) => Some(caught(|| decide(failure)).unwrap_or(Directive::Stop)),
            Decider::Parent => None,
        }
    }

    /// Notes a restart, and returns the delay before it; `None` if the limit forbids it.
    pub(crate) fn admit(&self, restarts: &mut Restarts, now: Instant, random: u64) -> Option<Duration> {
        if let Some((count, within)) = self.limit {
            restarts.recent.retain(|at| now - *at < within);
            if restarts.recent.len() >= count {
                return None;
            }
            restarts.recent.push_back(now);
        }
        let Some((first, longest)) = self.backoff else { return Some(Duration::ZERO) };
        let in_a_row = restarts.last.filter(|(started, _)| now - *started < longest).map_or(0, |(_, count)| count);
        let full = Backoff::new(first, longest).after(in_a_row);
        let delay = full - full / 4_096 * (random % 1_024) as u32;
        restarts.last = now.checked_add(delay).map(|started| (started, in_a_row.saturating_add(1)));
        Some(delay)
    }
}

impl Default for Strategy {
    fn default() -> Self {
        Self::one_for_one()
    }
}

impl fmt::Debug for Strategy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Strategy").field("limit", &self.limit).field("backoff", &self.backoff).finish_non_exhaustive()
    }
}

/// One actor's past restarts.
#[derive(Default)]
pub(crate) struct Restarts {
    /// Those within the limit's time.
    recent: VecDeque<Instant>,
    /// When it last started after a backoff, and how many backoffs in a row that made.
    last: Option<(Instant, u32)>,
}

/// Published on the [event stream](crate::System::events) for each failure.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SupervisionEvent {
    /// The actor that has failed.
    pub actor: Pid,
    /// How it has failed.
    pub failure: Failure,
    /// What follows, after the limit on restarts was applied.
    pub directive: Directive,
}
