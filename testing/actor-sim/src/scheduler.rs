//! Decides when the tasks of one process run: in a random order, late while it is slow, not while it is frozen, and
//! never after its end.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::{Sleep, sleep};

use crate::lock;

/// One in this many times, a task that could run lets all others go first.
const OVERTAKEN_EVERY: u32 = 8;

/// That of one process. The simulation of grids uses it too.
pub struct Scheduler(Mutex<State>);

struct State {
    random: fastrand::Rng,
    has_ended: bool,
    /// While the process is frozen: the tasks to wake when it thaws.
    frozen: Option<Vec<Waker>>,
    /// The longest time that a woken task waits for the processor.
    delay_ms_max: u64,
}

impl Scheduler {
    /// Its process runs.
    pub fn new(seed: u64) -> Arc<Self> {
        let random = fastrand::Rng::with_seed(seed);
        Arc::new(Self(Mutex::new(State { random, has_ended: false, frozen: None, delay_ms_max: 0 })))
    }

    /// Makes a task one of this process.
    pub fn adopt(self: Arc<Self>, mut task: BoxFuture<'static, ()>) -> BoxFuture<'static, ()> {
        let mut delay = None;
        Box::pin(poll_fn(move |cx| {
            if self.has_ended() {
                return Poll::Ready(());
            }
            ready!(self.poll_turn(cx, &mut delay));
            task.as_mut().poll(cx)
        }))
    }

    /// Whether it is the turn of a task that was woken.
    fn poll_turn(&self, cx: &mut Context<'_>, delay: &mut Option<Pin<Box<Sleep>>>) -> Poll<()> {
        let state = &mut *lock(&self.0);
        if let Some(waiting) = &mut state.frozen {
            waiting.push(cx.waker().clone());
            return Poll::Pending;
        }
        if delay.is_none() && state.delay_ms_max > 0 {
            *delay = Some(Box::pin(sleep(Duration::from_millis(state.random.u64(..=state.delay_ms_max)))));
        }
        if let Some(sleep) = delay {
            ready!(sleep.as_mut().poll(cx));
            *delay = None;
        } else if state.random.u32(..OVERTAKEN_EVERY) == 0 {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        Poll::Ready(())
    }

    /// Returns false if it was frozen already.
    pub fn freeze(&self) -> bool {
        let frozen = &mut lock(&self.0).frozen;
        frozen.is_none() && frozen.replace(Vec::new()).is_none()
    }

    /// Ends a freeze, if there is one.
    pub fn thaw(&self) {
        let state = &mut *lock(&self.0);
        let mut waiting = state.frozen.take().unwrap_or_default();
        state.random.shuffle(&mut waiting);
        waiting.into_iter().for_each(Waker::wake);
    }

    /// Makes each task wait up to this long whenever it is woken; 0 for not at all.
    pub(crate) fn slow_down(&self, delay_ms_max: u64) {
        lock(&self.0).delay_ms_max = delay_ms_max;
    }

    /// No task runs again. Each is dropped when it is next woken.
    pub fn end(&self) {
        lock(&self.0).has_ended = true;
    }

    pub(crate) fn has_ended(&self) -> bool {
        lock(&self.0).has_ended
    }
}
