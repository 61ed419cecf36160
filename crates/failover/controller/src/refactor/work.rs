//! The steps that refactorings are made of: probing, waiting, and stopping threads for a while.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_topology::{Action, Channel, Gtids, Instance, InstanceKey, Picture, Position, Refused, Resume, Thread};
use tokio::time::{Instant, sleep};

use super::method::{Threads, is_drained, source_of};
use crate::Error;

/// How long one wait for a server may take. Replicas are stopped meanwhile, and an operator waits.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How often a server is probed during a wait.
const POLL: Duration = Duration::from_millis(100);

/// The way to the database servers.
pub(super) trait Access: Sync {
    /// The picture, with the results of all probes so far.
    fn picture(&self) -> Arc<Picture>;
    /// Probes a server now.
    fn probe(&self, key: &InstanceKey) -> impl Future<Output = Result<Arc<Instance>, Error>> + Send;
    /// Changes a server, and returns lines for the audit.
    fn act(&self, key: &InstanceKey, action: &Action) -> impl Future<Output = Result<Vec<String>, Error>> + Send;
    /// Has a channel started at the first chance.
    fn start_later(&self, key: &InstanceKey, channel: &str) -> impl Future<Output = Result<(), Error>> + Send;
    /// Keeps a server from being promoted or published, because its GTIDs will no longer show how it differs.
    fn note_hidden_differences(&self, key: &InstanceKey) -> impl Future<Output = Result<(), Error>> + Send;
}

/// A refactoring under way.
pub(super) struct Work<'a, A> {
    access: &'a A,
    lines: Mutex<Vec<String>>,
}

/// What a probe says about something that is waited for.
enum Progress {
    Done,
    Pending,
    /// It will not happen, for this reason.
    Stuck(String),
}

pub(super) fn refused(reason: String) -> Error {
    Error::Refused(Refused(reason))
}

/// No action starts only a receiver, and whoever has stopped the applier does not want it to apply anything.
pub(super) fn check_restorable(key: &InstanceKey, channel: &Channel) -> Result<(), Error> {
    if Threads::of(channel) == Threads::Receiver {
        return Err(refused(format!("only the receiver of {key} runs; start or stop its replication first")));
    }
    Ok(())
}

/// The place in its source's binary log up to which a stopped channel has applied.
pub(super) fn applied(key: &InstanceKey, channel: &Channel) -> Result<Resume, Error> {
    if channel.applied_position.file.is_empty() {
        return Err(refused(format!("{key} has no position in its source's binary log yet")));
    }
    Ok(Resume::At(channel.applied_position.clone()))
}

impl<'a, A: Access> Work<'a, A> {
    pub(super) fn new(access: &'a A) -> Self {
        Self { access, lines: Mutex::default() }
    }

    pub(super) fn into_lines(self) -> Vec<String> {
        self.lines.into_inner().or_abort()
    }

    pub(super) fn note(&self, line: String) {
        self.lines.lock().or_abort().push(line);
    }

    pub(super) fn picture(&self) -> Arc<Picture> {
        self.access.picture()
    }

    pub(super) fn canonical(&self, name: &InstanceKey) -> InstanceKey {
        self.picture().registry.canonical(name).clone()
    }

    pub(super) async fn probe(&self, key: &InstanceKey) -> Result<Arc<Instance>, Error> {
        self.access.probe(key).await
    }

    pub(super) async fn act(&self, key: &InstanceKey, action: Action) -> Result<(), Error> {
        self.access.act(key, &action).await?.into_iter().for_each(|line| self.note(line));
        Ok(())
    }

    /// Takes a server out of service before its differences from the primary are hidden.
    pub(super) async fn hide_differences(&self, key: &InstanceKey) -> Result<(), Error> {
        self.access.note_hidden_differences(key).await?;
        self.note(format!(
            "{key} is neither promoted nor published until you rebuild it. If its rows are right, run accept-data"
        ));
        Ok(())
    }

    /// Probes a server for its first channel.
    pub(super) async fn channel(&self, key: &InstanceKey) -> Result<Channel, Error> {
        self.probe(key).await?.channel().cloned().ok_or_else(|| refused(format!("{key} is no replica")))
    }

    /// Probes a server for its source.
    pub(super) async fn source(&self, key: &InstanceKey) -> Result<InstanceKey, Error> {
        self.probe(key).await?;
        self.last_source(key)
    }

    /// The source of a server that need not answer.
    pub(super) fn last_source(&self, key: &InstanceKey) -> Result<InstanceKey, Error> {
        source_of(&self.picture(), key).cloned().ok_or_else(|| refused(format!("{key} has no source")))
    }

    /// Probes a server for the end of its binary log.
    pub(super) async fn binlog_end(&self, key: &InstanceKey) -> Result<Position, Error> {
        let end = self.probe(key).await?.binlog.as_ref().map(|binlog| binlog.position.clone());
        match end {
            Some(end) if end.file.is_empty() => Err(refused(format!("the commits of {key} wait for a replica"))),
            end => end.ok_or_else(|| refused(format!("{key} writes no binary log"))),
        }
    }

    /// Does something that stops threads of a channel, and then starts them again, whatever came of it.
    pub(super) async fn restoring<T>(
        &self,
        key: &InstanceKey,
        before: &Channel,
        steps: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        check_restorable(key, before)?;
        match (steps.await, self.restore(key, before).await) {
            (result, Ok(())) => result,
            (result, Err(error)) => {
                let outcome = result.map_or_else(|error| error.to_string(), |_| "the change was made".to_owned());
                // Mostly a recovery has begun, which may know nothing of this server.
                let is_due =
                    Threads::of(before) == Threads::Both && self.access.start_later(key, &before.name).await.is_ok();
                let when = if is_due { "will be started again later" } else { "could not be started again" };
                let message = format!("{outcome}; replication {when}: {error}");
                Err(Error::Database { key: key.clone(), message })
            }
        }
    }

    /// Starts the threads that ran before.
    pub(super) async fn restore(&self, key: &InstanceKey, before: &Channel) -> Result<(), Error> {
        match Threads::of(before) {
            Threads::Both | Threads::Receiver => self.act(key, Action::Start(before.name.clone())).await,
            Threads::Applier => self.act(key, Action::StartApplier(before.name.clone())).await,
            Threads::Neither => Ok(()),
        }
    }

    /// Stops both threads, and returns the channel as it is then.
    pub(super) async fn stop(&self, key: &InstanceKey, channel: &str) -> Result<Channel, Error> {
        self.act(key, Action::Stop(channel.to_owned())).await?;
        self.channel(key).await
    }

    /// Stops both threads once the applier has finished the relay log, and returns the channel as it is then.
    pub(super) async fn drain(&self, key: &InstanceKey, channel: &str) -> Result<Channel, Error> {
        self.act(key, Action::StopReceiver(channel.to_owned())).await?;
        self.wait(key, "applied its relay log", |instance| match instance.channel() {
            Some(channel) if is_drained(instance, channel) => Progress::Done,
            channel => applier_progress(channel),
        })
        .await?;
        self.stop(key, channel).await
    }

    /// Lets a stopped replica apply its source's binary log up to a position, and stops it again.
    pub(super) async fn run_until(
        &self,
        key: &InstanceKey,
        channel: &str,
        position: &Position,
    ) -> Result<Channel, Error> {
        let steps = async {
            self.act(key, Action::StartUntil(channel.to_owned(), position.clone())).await?;
            self.wait_for_position(key, position).await
        };
        // Also after a failure: an applier that still runs would keep the position, and stop there later.
        steps.await.and(self.stop(key, channel).await)
    }

    /// Waits until a replica has received its source's binary log up to a position.
    pub(super) async fn wait_for_receipt(&self, key: &InstanceKey, position: &Position) -> Result<(), Error> {
        self.wait(key, "caught up with its source", |instance| match instance.channel() {
            Some(channel) if channel.received_position >= *position => Progress::Done,
            channel => replication_progress(instance, channel),
        })
        .await
    }

    /// Waits until a replica has applied its source's binary log up to a position.
    pub(super) async fn wait_for_position(&self, key: &InstanceKey, position: &Position) -> Result<(), Error> {
        self.wait(key, "caught up with its source", |instance| match instance.channel() {
            Some(channel) if channel.applied_position >= *position => Progress::Done,
            channel => replication_progress(instance, channel),
        })
        .await
    }

    /// Waits until a server has the transactions of another one.
    pub(super) async fn wait_for_gtids(&self, key: &InstanceKey, of: &InstanceKey, gtids: &Gtids) -> Result<(), Error> {
        self.wait(key, &format!("got all that {of} has"), |instance| match gtids.beyond(&instance.executed) {
            0 => Progress::Done,
            _ => replication_progress(instance, instance.channel()),
        })
        .await
    }

    /// Waits until a channel that was just started has a stream from its source, and applies it.
    pub(super) async fn wait_for_stream(&self, key: &InstanceKey) -> Result<(), Error> {
        // A receiver counts as running for a moment before the source refuses its position.
        let mut was_running = false;
        self.wait(key, "connected to its source", |instance| match instance.channel() {
            channel @ Some(Channel { applier: Thread::Stopped, .. }) => applier_progress(channel),
            Some(Channel { receiver: Thread::Running, .. }) if std::mem::replace(&mut was_running, true) => {
                Progress::Done
            }
            Some(Channel { receiver: Thread::Running, .. }) => Progress::Pending,
            Some(Channel { receiver_error: Some(error), .. }) => Progress::Stuck(error.text.clone()),
            _ => Progress::Pending,
        })
        .await
    }

    async fn wait(
        &self,
        key: &InstanceKey,
        aim: &str,
        mut progress: impl FnMut(&Instance) -> Progress,
    ) -> Result<(), Error> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match progress(&*self.probe(key).await?) {
                Progress::Done => return Ok(()),
                Progress::Stuck(reason) => return Err(refused(format!("{key} has not {aim}: {reason}"))),
                Progress::Pending if Instant::now() >= deadline => {
                    return Err(refused(format!("{key} has not {aim} within {TIMEOUT:?}")));
                }
                Progress::Pending => sleep(POLL).await,
            }
        }
    }
}

/// Whether an applier will go on.
fn applier_progress(channel: Option<&Channel>) -> Progress {
    let Some(channel) = channel else { return Progress::Stuck("it is no replica".to_owned()) };
    match (channel.applier, &channel.applier_error) {
        (Thread::Stopped, Some(error)) => Progress::Stuck(format!("its applier has failed: {}", error.text)),
        (Thread::Stopped, None) => Progress::Stuck("its applier is stopped".to_owned()),
        _ if channel.delay_s > TIMEOUT.as_secs() => Progress::Stuck(format!("it is delayed by {}s", channel.delay_s)),
        _ => Progress::Pending,
    }
}

/// Whether a replica will get more than it has.
fn replication_progress(instance: &Instance, channel: Option<&Channel>) -> Progress {
    match channel {
        Some(channel) if channel.receiver == Thread::Stopped && is_drained(instance, channel) => {
            Progress::Stuck("its receiver is stopped".to_owned())
        }
        _ => applier_progress(channel),
    }
}
