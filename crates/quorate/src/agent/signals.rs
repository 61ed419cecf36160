//! What the agent is asked to do while it runs: signals, and requests to reload the configuration.

use std::convert::Infallible;

use nix::sys::signal::{SigSet, Signal};
use tokio::signal::unix::{Signal as Stream, SignalKind, signal};
use tokio::sync::{mpsc, oneshot};
use tracing::{error, info};

use super::notify;
use super::reload::{Reloader, Trigger};

/// Those who want a reload and wait for its result.
pub(super) type Reloads = mpsc::Receiver<oneshot::Sender<Result<String, String>>>;

/// A signal to stop.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stop {
    pub(super) name: &'static str,
    /// Whether the agent waits for its clients.
    pub(super) is_in_order: bool,
    /// The exit code if it does not.
    pub(super) code_at_once: i32,
}

const INTERRUPT: Stop = Stop { name: "SIGINT", is_in_order: true, code_at_once: 1 };
const TERMINATE: Stop = Stop { name: "SIGTERM", is_in_order: true, code_at_once: 1 };
/// Ends the process immediately, with the exit code of Go's programs, and without a core file, which would contain the
/// data.
const QUIT: Stop = Stop { name: "SIGQUIT", is_in_order: false, code_at_once: 2 };

/// The signals that are held back and then handled.
const LISTENED: [Signal; 6] =
    [Signal::SIGHUP, Signal::SIGINT, Signal::SIGQUIT, Signal::SIGTERM, Signal::SIGUSR1, Signal::SIGUSR2];

/// Holds signals back until [`Signals::listen`]: before that, each of them would kill the process. Call this while the
/// process has only one thread.
pub(crate) fn hold() {
    // It can't fail for signals that exist.
    let _ = SigSet::from_iter(LISTENED).thread_block();
}

/// The signals that the agent handles, and the requests that mean the same as SIGHUP.
pub(super) struct Signals {
    stops: StopSignals,
    others: OtherSignals,
}

struct StopSignals {
    interrupt: Stream,
    terminate: Stream,
    quit: Stream,
}

/// Reload triggers, and signals that would otherwise kill the process.
struct OtherSignals {
    hangup: Stream,
    /// Consul prints its metrics at the first of these. The kernel ends processes that don't handle them.
    user: [Stream; 2],
    reloads: Reloads,
    /// Changes to files, with `auto_reload_config`.
    changes: mpsc::Receiver<()>,
}

impl Signals {
    /// Handles signals from now on, those that were held back included.
    pub(super) fn listen(reloads: Reloads, changes: mpsc::Receiver<()>) -> std::io::Result<Self> {
        let stops = StopSignals {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            quit: signal(SignalKind::quit())?,
        };
        let user = [signal(SignalKind::user_defined1())?, signal(SignalKind::user_defined2())?];
        let others = OtherSignals { hangup: signal(SignalKind::hangup())?, user, reloads, changes };
        SigSet::from_iter(LISTENED).thread_unblock()?;
        Ok(Self { stops, others })
    }

    /// Waits for a signal to stop, and reloads whenever it is asked to. A stop does not wait for a reload. Also says
    /// whether the agent leaves the cluster for good.
    pub(super) async fn stop(&mut self, reloader: &mut Reloader) -> (Stop, bool) {
        let stop = tokio::select! {
            stop = self.stops.next() => stop,
            never = self.others.reload_when_asked(reloader) => match never {},
        };
        let process = &reloader.current().process;
        let leaves = match stop.name {
            "SIGINT" => !process.skip_leave_on_interrupt,
            "SIGTERM" => process.leave_on_terminate,
            _ => false,
        };
        (stop, leaves)
    }

    /// Waits for a signal to stop, and handles nothing else.
    pub(super) async fn stop_at_once(&mut self) -> Stop {
        self.stops.next().await
    }
}

impl StopSignals {
    async fn next(&mut self) -> Stop {
        tokio::select! {
            _ = self.interrupt.recv() => INTERRUPT,
            _ = self.terminate.recv() => TERMINATE,
            _ = self.quit.recv() => QUIT,
        }
    }
}

impl OtherSignals {
    async fn reload_when_asked(&mut self, reloader: &mut Reloader) -> Infallible {
        loop {
            tokio::select! {
                _ = self.hangup.recv() => drop(reload(reloader, Trigger::Signal).await),
                Some(()) = self.changes.recv() => drop(reload(reloader, Trigger::FileChange).await),
                _ = self.user[0].recv() => info!("SIGUSR1: metrics are at /v1/agent/metrics"),
                Some(asker) = self.reloads.recv() => {
                    // The reload takes effect even if the caller has stopped waiting for the result.
                    let _ = asker.send(reload(reloader, Trigger::Request).await);
                }
            }
        }
    }
}

/// Reloads the configuration.
async fn reload(reloader: &mut Reloader, trigger: Trigger) -> Result<String, String> {
    let by = match trigger {
        Trigger::Signal => "SIGHUP",
        Trigger::Request => "a request",
        Trigger::FileChange => "auto_reload_config",
    };
    notify::report(notify::State::Reloading).await;
    let outcome = reloader.reload(trigger).await;
    // Each error on a line of its own, as at a start.
    for error in outcome.as_ref().err().into_iter().flat_map(|errors| errors.lines()) {
        error!(error, by, "the configuration was refused, and nothing has changed");
    }
    notify::report(notify::State::Ready).await;
    outcome
}
