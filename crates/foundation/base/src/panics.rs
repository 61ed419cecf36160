//! What a panic ends: one request, or the process.
//!
//! A panic is a bug, and input that hits one on a server hits it on the next server too, where the client retries. So
//! a request runs inside [`contain`], and a panic in it fails only that request. Every other panic aborts the process.
//!
//! **Invariant:** nothing continues with data that a panic may have left half changed.
//! - Consensus, `apply` and the leader's duties have their own tasks, and a task is never contained by its creator.
//! - A request shares data only through locks. A panic poisons those that it holds, and [`OrAbort`] aborts the process
//!   when one of them is taken again.

use std::cell::{Cell, RefCell};
use std::future::{Future, poll_fn};
use std::panic::{self, AssertUnwindSafe};
use std::pin::Pin;
use std::sync::{LockResult, OnceLock};
use std::task::Poll;

thread_local! {
    static IS_CONTAINED: Cell<bool> = const { Cell::new(false) };
    /// The source location of the panic that is unwinding.
    static LOCATION: RefCell<String> = const { RefCell::new(String::new()) };
}

static BEFORE_ABORT: OnceLock<Box<dyn Fn() + Send + Sync>> = OnceLock::new();
static AFTER_CONTAINED: OnceLock<Box<dyn Fn() + Send + Sync>> = OnceLock::new();

/// A request has panicked. A write may or may not have been applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("internal error: the request hit a bug in Quorate, and may have taken effect; the agent's log has the details")]
pub struct Panicked;

/// Which panics abort the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Abort {
    /// All of them, so that no test can overlook one.
    Always,
    /// Those outside [`contain`].
    OutsideRequests,
}

/// Sets the panic hook. Without it, a panic ends only its thread or task.
pub fn install(abort: Abort) {
    let report = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        if abort == Abort::OutsideRequests && is_contained() {
            // The message is left out, because it may quote a secret.
            return LOCATION.set(panic.location().map(ToString::to_string).unwrap_or_default());
        }
        if let Some(before_abort) = BEFORE_ABORT.get() {
            before_abort();
        }
        report(panic);
        std::process::abort();
    }));
}

/// Sets what runs before a panic aborts the process. Only the first call counts.
pub fn before_abort(work: impl Fn() + Send + Sync + 'static) {
    BEFORE_ABORT.get_or_init(|| Box::new(work));
}

/// Sets what runs after a panic has failed a request. Only the first call counts.
pub fn after_contained(work: impl Fn() + Send + Sync + 'static) {
    AFTER_CONTAINED.get_or_init(|| Box::new(work));
}

/// Runs a request, and turns a panic into an error. That includes a panic in work that it
/// [offloads](crate::Host::offload).
///
/// The caller pins the future, so that it is not stored twice.
pub fn contain<F: Future + Unpin>(mut request: F) -> impl Future<Output = Result<F::Output, Panicked>> {
    poll_fn(move |context| match contain_call(|| Pin::new(&mut request).poll(context)) {
        Ok(poll) => poll.map(Ok),
        Err(panicked) => Poll::Ready(Err(panicked)),
    })
}

/// Runs a request that doesn't wait, and turns a panic into an error. The caller must discard whatever the request
/// had borrowed mutably.
pub fn contain_call<T>(request: impl FnOnce() -> T) -> Result<T, Panicked> {
    let was_contained = IS_CONTAINED.replace(true);
    let outcome = panic::catch_unwind(AssertUnwindSafe(request));
    IS_CONTAINED.set(was_contained);
    outcome.map_err(|payload| if payload.is::<Panicked>() { Panicked } else { report() })
}

#[cold]
fn report() -> Panicked {
    tracing::error!(location = %LOCATION.take(), "a request panicked; this is a bug, please report it");
    if let Some(after_contained) = AFTER_CONTAINED.get() {
        after_contained();
    }
    Panicked
}

/// Whether this thread is running a request.
pub fn is_contained() -> bool {
    IS_CONTAINED.get()
}

/// Wraps work for a different thread, so that it is contained if the caller is. Pass its result to [`resume`].
pub(crate) fn inherit<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> Result<T, Panicked> {
    let is_contained = is_contained();
    move || if is_contained { contain_call(work) } else { Ok(work()) }
}

/// Continues a panic from a different thread in this one, without reporting it again.
pub(crate) fn resume<T>(outcome: Result<T, Panicked>) -> T {
    outcome.unwrap_or_else(|panicked| panic::resume_unwind(Box::new(panicked)))
}

/// Takes a lock only if no panic has poisoned it.
pub trait OrAbort<T> {
    /// Returns the guard. If the lock is poisoned, panics in a way that [`contain`] does not survive.
    fn or_abort(self) -> T;
}

impl<T> OrAbort<T> for LockResult<T> {
    #[track_caller]
    fn or_abort(self) -> T {
        match self {
            Ok(guard) => guard,
            Err(_) => poisoned(),
        }
    }
}

#[cold]
#[track_caller]
fn poisoned() -> ! {
    IS_CONTAINED.set(false);
    panic!("an earlier panic may have left the data under this lock half changed");
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;
    use std::pin::pin;
    use std::process::Command;
    use std::sync::Mutex;

    use super::*;
    use crate::Host;

    #[derive(Debug, PartialEq, Eq)]
    enum End {
        Survives,
        Aborts,
    }

    /// Runs the calling test again in its own process, because the hook is global, and runs `story` there.
    fn end_of(abort: Abort, story: impl Future<Output = ()>) -> End {
        const IS_CHILD: &str = "QUORATE_PANICS_CHILD";
        const SURVIVED: i32 = 42;
        const SIGABRT: i32 = 6;
        if std::env::var_os(IS_CHILD).is_some() {
            install(abort);
            tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(story);
            std::process::exit(SURVIVED);
        }
        let mut child = Command::new(std::env::current_exe().unwrap());
        child.args(["--exact", "--nocapture", std::thread::current().name().unwrap()]).env(IS_CHILD, "1");
        let output = child.output().unwrap();
        if output.status.code() == Some(SURVIVED) {
            return End::Survives;
        }
        assert_eq!(output.status.signal(), Some(SIGABRT), "{output:?}");
        End::Aborts
    }

    fn bug() {
        panic!("on purpose");
    }

    #[test]
    fn a_panic_in_a_request_or_its_offloaded_work_fails_the_request_and_counts_once() {
        let story = async {
            static COUNT: Mutex<u32> = Mutex::new(0);
            after_contained(|| *COUNT.lock().unwrap() += 1);
            let late = async {
                tokio::task::yield_now().await;
                bug();
            };
            assert_eq!(contain(pin!(late)).await, Err(Panicked));
            assert_eq!(contain(pin!(Host::real().offload(bug))).await, Err(Panicked));
            assert_eq!(contain(pin!(Host::real().offload(|| 7))).await, Ok(Some(7)));
            assert_eq!(*COUNT.lock().unwrap(), 2);
        };
        assert_eq!(end_of(Abort::OutsideRequests, story), End::Survives);
    }

    #[test]
    fn a_panic_after_a_request_aborts() {
        let story = async {
            let _ = contain_call(bug);
            let _ = panic::catch_unwind(bug);
        };
        assert_eq!(end_of(Abort::OutsideRequests, story), End::Aborts);
    }

    #[test]
    fn a_panic_in_a_task_that_a_request_started_aborts() {
        let request = async {
            Host::real().spawn(async { bug() });
            tokio::task::yield_now().await;
        };
        let story = async { assert_eq!(contain(pin!(request)).await, Ok(())) };
        assert_eq!(end_of(Abort::OutsideRequests, story), End::Aborts);
    }

    #[test]
    fn a_lock_that_a_panic_has_poisoned_aborts_even_in_a_request() {
        let story = async {
            let lock = Mutex::new(());
            let _ = contain_call(|| {
                let _guard = lock.lock().or_abort();
                bug();
            });
            let _ = contain_call(|| drop(lock.lock().or_abort()));
        };
        assert_eq!(end_of(Abort::OutsideRequests, story), End::Aborts);
    }

    #[test]
    fn a_debug_build_survives_no_panic() {
        assert_eq!(end_of(Abort::Always, async { assert_eq!(contain_call(bug), Err(Panicked)) }), End::Aborts);
    }
}
