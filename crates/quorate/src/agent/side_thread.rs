//! A thread with a runtime of its own, for work that must not delay consensus.
//!
//! Checks have one. Otherwise every write would wait when many checks are due together, or when a command is started,
//! which blocks the thread until the kernel has loaded it. HTTP has one if `performance.http_thread` says so.
//! Failover has one for its probes and hooks, and so have the lease of a database and the routes to databases.
//!
//! The thread starts with its first task, so that an agent without checks does not pay for its memory.
//! [`SideThread::stop`] ends it with all its tasks, the commands of scripts included.

use std::sync::{Mutex, OnceLock};
use std::thread::JoinHandle;
use std::{io, thread};

use quorate_base::Spawn;
use quorate_base::host::{RealSpawn, Task};
use quorate_base::panics::OrAbort as _;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

/// A thread with a runtime of its own, which starts when it is needed.
pub(super) struct SideThread {
    name: &'static str,
    runtime: OnceLock<Handle>,
    running: Mutex<Option<Running>>,
}

/// What it takes to end the thread.
struct Running {
    stop: oneshot::Sender<()>,
    thread: JoinHandle<()>,
}

impl SideThread {
    /// A thread that does not run yet.
    pub(super) fn new(name: &'static str) -> Self {
        Self { name, runtime: OnceLock::new(), running: Mutex::default() }
    }

    /// Its runtime. Sockets belong to the runtime in which they were opened.
    pub(super) fn runtime(&self) -> &Handle {
        self.runtime.get_or_init(|| match start(self.name) {
            Ok((runtime, running)) => {
                *self.running.lock().or_abort() = Some(running);
                runtime
            }
            Err(error) => {
                tracing::warn!(%error, "can't start a thread for {}; it shares the consensus thread", self.name);
                Handle::current()
            }
        })
    }

    /// Ends the thread and everything that runs on it.
    pub(super) fn stop(&self) {
        let running = self.running.lock().or_abort().take();
        if let Some(Running { stop, thread }) = running {
            drop(stop);
            // It can't have panicked: a panic ends the process.
            let _ = thread.join();
        }
    }
}

fn start(name: &str) -> io::Result<(Handle, Running)> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    let (stop, stopped) = oneshot::channel::<()>();
    let thread = thread::Builder::new().name(name.to_owned()).spawn(move || {
        // Nothing is ever sent: the sender is dropped.
        let _ = runtime.block_on(stopped);
        // This does not wait for host names that are being resolved.
        runtime.shutdown_background();
    })?;
    Ok((handle, Running { stop, thread }))
}

impl Spawn for SideThread {
    fn spawn(&self, task: Task) {
        let _within = self.runtime().enter();
        RealSpawn.spawn(task);
    }

    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send + 'static>) {
        let _within = self.runtime().enter();
        RealSpawn.spawn_blocking(work);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_run_on_the_thread_and_end_with_it() {
        let checks = SideThread::new("checks");
        checks.stop();
        let (name, named) = std::sync::mpsc::channel();
        checks.spawn(Box::pin(async move {
            name.send(thread::current().name().map(str::to_owned)).unwrap();
            // Held until the task is dropped.
            std::future::pending::<()>().await;
            drop(name);
        }));
        assert_eq!(named.recv().unwrap().as_deref(), Some("checks"));
        assert!(named.try_recv().is_err_and(|error| error == std::sync::mpsc::TryRecvError::Empty));
        checks.stop();
        assert!(named.recv().is_err());
    }
}
