//! openraft's runtime: tokio's time and channels, and the host's tasks and randomness.
//!
//! openraft starts its tasks through a plain function. Ours starts them on the host of the running task, which
//! [`quorate_base::task`] knows. So a simulated crash ends openraft's tasks together with the host's others, and
//! election time-outs use the host's randomness.
//!
//! Very short sleeps let others run until the time has passed. openraft's task that forwards completed syncs waits for
//! a microsecond to collect more of them, and tokio's timer would turn that into a millisecond.

use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use openraft::AsyncRuntime;
use openraft::rt::Instant as _;
use openraft_rt_tokio::{TokioInstant, TokioMpsc, TokioMutex, TokioOneshot, TokioRuntime};
use quorate_base::task;
use tokio::sync::oneshot;

/// A shorter sleep bypasses tokio's timer, which rounds up to a millisecond.
const TIMER_FROM: Duration = Duration::from_micros(10);

/// See the module's description. Only openraft's tests create values of this, each of which is a separate runtime.
#[derive(Debug)]
pub(crate) struct HostRuntime(tokio::runtime::Runtime);

impl AsyncRuntime for HostRuntime {
    type JoinError = oneshot::error::RecvError;
    /// Dropping this does not end the task.
    type JoinHandle<T: Send + 'static> = oneshot::Receiver<T>;
    type Sleep = Sleep;
    type Instant = TokioInstant;
    type TimeoutError = tokio::time::error::Elapsed;
    type Timeout<R, T: Future<Output = R> + Send> = tokio::time::Timeout<T>;
    type ThreadLocalRng = HostRng;
    type Mpsc = TokioMpsc;
    type Watch = super::watch::Watch;
    type Oneshot = TokioOneshot;
    type Mutex<T: Send + 'static> = TokioMutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + Send + 'static,
        T::Output: Send + 'static,
    {
        let (sender, receiver) = oneshot::channel();
        let task = async move {
            // There may be no one waiting for the result.
            let _ = sender.send(future.await);
        };
        match task::current() {
            Some(host) => host.spawn(task),
            // Only calls from outside any host's tasks get here, and `Consensus` makes none.
            None => quorate_base::Host::real().spawn(task),
        }
        receiver
    }

    fn sleep(duration: Duration) -> Sleep {
        Self::sleep_until(TokioInstant::now() + duration)
    }

    fn sleep_until(deadline: TokioInstant) -> Sleep {
        if deadline.saturating_duration_since(TokioInstant::now()) < TIMER_FROM {
            Sleep::Yielding { deadline, looked: None }
        } else {
            Sleep::timer(deadline)
        }
    }

    fn timeout<R, F: Future<Output = R> + Send>(duration: Duration, future: F) -> Self::Timeout<R, F> {
        tokio::time::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + Send>(deadline: TokioInstant, future: F) -> Self::Timeout<R, F> {
        TokioRuntime::timeout_at(deadline, future)
    }

    fn is_panic(_: &Self::JoinError) -> bool {
        // A task of a stopped host ends the same way. Neither has a result.
        false
    }

    fn thread_rng() -> HostRng {
        HostRng
    }

    fn new(_threads: usize) -> Self {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        // openraft's tests measure their sleeps. On a busy machine they would fail with a real clock.
        #[cfg(test)]
        builder.start_paused(true);
        Self(builder.enable_all().build().expect("the operating system can provide a runtime"))
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(future)
    }
}

/// Ends at a deadline, never before it: openraft's ticks would fire repeatedly until then.
pub(crate) enum Sleep {
    /// Lets the other tasks run until then.
    Yielding {
        /// When it ends.
        deadline: TokioInstant,
        /// What time it was when they last ran.
        looked: Option<TokioInstant>,
    },
    /// Waits for a timer.
    Timer(Pin<Box<tokio::time::Sleep>>),
}

impl Sleep {
    fn timer(deadline: TokioInstant) -> Self {
        Self::Timer(Box::pin(TokioRuntime::sleep_until(deadline)))
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let (deadline, looked) = match &mut *self {
            Self::Timer(sleep) => return sleep.as_mut().poll(context),
            Self::Yielding { deadline, looked } => (*deadline, looked),
        };
        let now = TokioInstant::now();
        if now >= deadline {
            return Poll::Ready(());
        }
        if looked.replace(now) != Some(now) {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        // In the simulator, time passes only while everyone waits.
        *self = Self::timer(deadline);
        self.poll(context)
    }
}

/// The randomness of the host whose task is running.
pub(crate) struct HostRng;

impl rand::TryRng for HostRng {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        self.try_next_u64().map(|number| number as u32)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        let mut bytes = [0; 8];
        self.try_fill_bytes(&mut bytes)?;
        Ok(u64::from_le_bytes(bytes))
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        task::with_current(|host| match host {
            Some(host) => host.random.fill(bytes),
            None => quorate_base::Host::real().random.fill(bytes),
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn nobody_wakes_before_a_deadline() {
        let deadline = TokioInstant::now() + TIMER_FROM / 2;
        HostRuntime::sleep_until(deadline).await;
        assert!(TokioInstant::now() >= deadline);
    }

    /// openraft's own tests for runtimes.
    #[test]
    fn the_runtime_passes_openrafts_tests() {
        openraft::rt::testing::Suite::<HostRuntime>::test_all();
    }
}
