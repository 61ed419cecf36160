//! `lock`: runs a command while it holds a lock or a slot of a semaphore, and ends the command if that is lost.
//!
//! The keys are those of Consul's own client, so that both programs can share locks:
//! - a lock is the key `PREFIX/.lock`, acquired with a session;
//! - a semaphore has a key `PREFIX/SESSION` for each contender, acquired with its session. The limit and the sessions
//!   that hold a slot are in `PREFIX/.lock`, which is changed only by check-and-set.
//!
//! The session has a TTL of 15 s and is renewed every 7.5 s. If this program is killed or frozen, the command is killed, and the lock
//! is free after two TTLs. In all other cases, including a signal at any time, it releases the lock and destroys the
//! session.

mod acquiring;
mod holding;
mod lease;
mod semaphore;

use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use quorate_agent::run::{Guard, Running};
use quorate_api::SessionCreate;
use quorate_api::client::Client;
use quorate_api::session::LockDelay;
use quorate_base::duration::GoDuration;
use rustix::process::Signal;
use tokio::signal::unix::{SignalKind, signal};

pub(super) use self::holding::Holding;
use self::holding::HoldingError;
use self::lease::{Lease, lock_delay};
use super::output::{Failure, note, print, require, text};
use super::session::{renew, ttl, while_it_lives};
use crate::exit;
use crate::flags::LockFlags;
use quorate_scripts::child::{Script, Shutdown, failure};
use quorate_scripts::key_path::cleaned;

/// Runs a command while a lock is held.
pub(super) async fn lock(flags: LockFlags) -> Result<(), Failure> {
    let mut shutdown = Shutdown::listen().map_err(Failure::of("Error listening to signals"))?;
    // Ctrl-Z would stop only this program. Its command would run on, and the lock would go to somebody else.
    let _never_suspended =
        signal(SignalKind::from_raw(Signal::TSTP.as_raw())).map_err(Failure::of("Error listening to signals"))?;
    let job = Job::new(flags).await?;
    let mut making = std::pin::pin!(job.session());
    let session = tokio::select! {
        session = &mut making => session?,
        () = shutdown.requested() => {
            // The server may have created it already.
            if let Some(Ok(session)) = while_it_lives(making).await {
                let _ = while_it_lives(job.client.session_destroy(&session)).await;
            }
            return Err(not_acquired());
        }
    };
    let outcome = tokio::select! {
        outcome = job.run(&session, &mut shutdown) => outcome,
        never = renew(&job.client, &session) => match never {},
    };
    // The session is no longer needed. If this fails, it expires by itself.
    let _ = while_it_lives(job.client.session_destroy(&session)).await;
    outcome
}

/// Consul's message for a lock that was not acquired because of a signal or a time-out.
fn not_acquired() -> Failure {
    Failure::new("Shutdown triggered or timeout during lock acquisition")
}

/// The command to run, and the lock to hold.
struct Job {
    flags: LockFlags,
    client: Client,
    prefix: String,
    script: Script,
    /// How long to wait for the lock; `None` waits forever.
    time_limit: Option<Duration>,
    retries: u32,
}

impl Job {
    async fn new(mut flags: LockFlags) -> Result<Self, Failure> {
        if flags.n <= 0 {
            return Err(Failure::new("Lock holder limit must be positive"));
        }
        if flags.arguments.iter().skip(1).all(|word| word.as_encoded_bytes().trim_ascii().is_empty()) {
            return Err(Failure::new("Key prefix and child command must be specified"));
        }
        let wait = flags.timeout.or(flags.old_timeout).unwrap_or_default();
        if wait.0 < 0 {
            return Err(Failure::new("Timeout must be positive"));
        }
        let retries = u32::try_from(flags.monitor_retry.min(u32::MAX.into()));
        let retries = retries.map_err(|_| Failure::new("Number for 'monitor-retry' must be >= 0"))?;
        let words = flags.arguments.split_off(1);
        let typed = text(flags.arguments.remove(0))?;
        let prefix = cleaned(&typed);
        if prefix.is_empty() && flags.n > 1 {
            return Err(Failure::new("Lock setup failed: a semaphore needs a prefix for its keys"));
        }
        // With an unset variable, the command would run under a different lock than its other copies.
        require(&typed, "Lock setup failed: the prefix is empty; for the key .lock, write /")?;
        let script = Script::new(words, flags.shell.unwrap_or(true));
        let client = flags.http.client().await?;
        let time_limit = (wait.0 > 0).then(|| wait.to_std());
        Ok(Self { flags, client, prefix, script, time_limit, retries })
    }

    fn say(&self, line: impl AsRef<str>) {
        if self.flags.verbose.unwrap_or(false) {
            // A closed output is not an error.
            let _ = print(line.as_ref());
        }
    }

    async fn session(&self) -> Result<String, Failure> {
        let name = match self.flags.name.as_str() {
            // Anybody who may read sessions sees this, and the command may contain secrets.
            "" => format!("Consul lock at '{}'", self.prefix),
            name => name.to_owned(),
        };
        let lock_delay = Some(LockDelay(GoDuration::from_ms(lock_delay(self.retries).as_millis() as u64)));
        let session = SessionCreate { name, ttl: ttl(), lock_delay, ..SessionCreate::default() };
        self.client
            .session_create(&session)
            .await
            .map_err(Failure::of("Lock acquisition failed: failed to create session"))
    }

    async fn run(&self, session: &str, shutdown: &mut Shutdown) -> Result<(), Failure> {
        let holding = Holding::new(&self.client, &self.prefix, session, self.flags.n);
        self.say(match self.flags.n {
            1 => format!("Setting up lock at path: {}", holding.key),
            limit => format!("Setting up semaphore (limit {limit}) at prefix: {}", self.prefix),
        });
        self.say("Attempting lock acquisition");
        let mut acquiring = std::pin::pin!(holding.acquire());
        let acquired = tokio::select! {
            acquired = &mut acquiring => acquired.map_err(Failure::of("Lock acquisition failed")),
            () = self.timed_out(shutdown) => {
                // A write that is under way may still acquire the lock.
                let settled = async { tokio::select! { _ = &mut acquiring => {}, () = holding.written() => {} } };
                let _ = while_it_lives(settled).await;
                Err(not_acquired())
            }
        };
        let lease = match acquired {
            Ok(lease) => lease,
            Err(failure) => {
                let _ = while_it_lives(holding.give_up()).await;
                return Err(failure);
            }
        };
        let ended = self.run_child(&holding, lease, shutdown).await;
        if let Some(problem) = &ended.problem {
            note(problem);
        }
        let given_back = while_it_lives(self.give_back(&holding)).await;
        let given_back =
            given_back.unwrap_or_else(|| Err(Failure::new("Lock release failed: the server does not answer")));
        let has_failed = ended.problem.is_some() && self.flags.child_exit_code.unwrap_or(true);
        match ended.cause {
            // It often can't be released then, and doesn't need to be.
            Cause::LockLost => {
                Err(Failure::with_code("The lock was lost, so the command was ended", exit::CHILD_FAILED))
            }
            Cause::Itself if has_failed => given_back.and(Err(Failure::silent(exit::CHILD_FAILED))),
            Cause::Itself | Cause::Signal => given_back,
        }
    }

    /// Resolves when it is time to stop waiting for the lock.
    async fn timed_out(&self, shutdown: &mut Shutdown) {
        match self.time_limit {
            None => shutdown.requested().await,
            Some(time_limit) => tokio::select! {
                () = tokio::time::sleep(time_limit) => {}
                () = shutdown.requested() => {}
            },
        }
    }

    async fn run_child(&self, holding: &Holding<'_>, lease: Lease, shutdown: &mut Shutdown) -> Ended {
        self.say("Starting handler");
        let stdin = if self.flags.pass_stdin.unwrap_or(false) { Stdio::inherit() } else { Stdio::null() };
        let mut command = self.script.command(stdin);
        command.env("CONSUL_LOCK_HELD", "true").env("QUORATE_FENCING_TOKEN", lease.fencing_token.to_string());
        let guard = Arc::new(Guard::with_daemons());
        let lost =
            holding.lost(lease, self.retries, |deadline| guard.kill_after(deadline - tokio::time::Instant::now()));
        match Running::start(command, Some(&guard)) {
            Ok(child) => self.supervise(child, lost, shutdown).await,
            Err(error) => Ended { cause: Cause::Itself, problem: Some(format!("Error starting handler: {error}")) },
        }
    }

    /// Waits until the command ends. Ends it if the lock is lost or this program is interrupted.
    async fn supervise(&self, mut child: Running, lost: impl Future<Output = ()>, shutdown: &mut Shutdown) -> Ended {
        let cause = tokio::select! {
            // After a pause of this program, the guard may have killed the command because the lease ran out.
            biased;
            () = lost => {
                self.say("Lock lost, killing child");
                Cause::LockLost
            }
            status = child.wait() => {
                self.say("Child terminated, releasing lock");
                return Ended::new(Cause::Itself, status.ok());
            }
            () = shutdown.requested() => {
                self.say("Shutdown triggered, killing child");
                Cause::Signal
            }
        };
        self.say(format!("Terminating child pid {}", child.id().unwrap_or_default()));
        let status = child.end().await;
        self.say("Child terminated");
        Ended::new(cause, status)
    }

    /// Releases the lock, and deletes its key if nobody else uses it.
    async fn give_back(&self, holding: &Holding<'_>) -> Result<(), Failure> {
        let released = holding.release().await;
        holding.withdraw().await;
        match released {
            // A lost lock needs no release.
            Ok(()) | Err(HoldingError::NotHeld) => {}
            Err(error) => return Err(Failure::of("Lock release failed")(error)),
        }
        match holding.clean_up().await.map_err(Failure::of("Lock cleanup failed"))? {
            true => self.say("Cleanup succeeded"),
            false => self.say("Cleanup aborted, lock in use"),
        }
        Ok(())
    }
}

/// How a command ended.
struct Ended {
    cause: Cause,
    problem: Option<String>,
}

enum Cause {
    Itself,
    LockLost,
    /// This program was told to stop.
    Signal,
}

impl Ended {
    fn new(cause: Cause, status: Option<ExitStatus>) -> Self {
        let problem = status.and_then(failure).map(|problem| format!("Error running handler: {problem}"));
        Self { cause, problem }
    }
}
