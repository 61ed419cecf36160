//! Changes to a server. Each has a new connection, and looks at the server's state before it does anything.

mod batches;
mod binlogs;
mod channels;
mod clients;
mod clone;
mod events;
mod fence;
mod relay_log;
mod reviews;
mod saving;
mod semi_sync;

use std::time::Duration;

use quorate_topology::{Action, ActionError, InstanceKey};

use self::relay_log::Seen;
use crate::connection::{Connection, Connector};
use crate::dialect::{Dialect, Threads, literal};
use crate::failure::Failure;
use crate::probe::{self, Binlog};
use crate::{Answers, Settings};

/// How often an action looks whether what it waits for has happened.
const POLL: Duration = Duration::from_millis(20);
/// How long an action may take that copies all of a server's data or binary logs.
const COPY_TIMEOUT: Duration = Duration::from_secs(7 * 24 * 3_600);
/// The most lines for the audit from one action.
const NOTES_MAX: usize = 100;

/// An action under way.
struct Actor<'a> {
    settings: &'a Settings,
    connector: &'a Connector,
    key: &'a InstanceKey,
    connection: Connection,
    dialect: Dialect,
    notes: Vec<String>,
    /// Whether the connection holds a lock, and so must outlast the action.
    holds_lock: bool,
}

type Outcome<T = ()> = Result<T, Failure>;

/// Performs an action within its time-out.
pub(crate) async fn perform(
    settings: &Settings,
    connector: &Connector,
    reserved: Option<Connection>,
    key: &InstanceKey,
    action: &Action,
) -> Result<Vec<String>, ActionError> {
    let timeout = match *action {
        Action::SetReadOnly { grace_ms: Some(grace_ms) }
        | Action::Fence { grace_ms }
        | Action::VerifyNoBatch { grace_ms } => settings.action_timeout.saturating_add(Duration::from_millis(grace_ms)),
        Action::Clone(_) | Action::SaveBinlogs { .. } => COPY_TIMEOUT,
        _ => settings.action_timeout,
    };
    let work = async {
        let connection = match reserved {
            Some(connection) => connection,
            // The caller wants to know soon that the server is silent.
            None => tokio::time::timeout(settings.probe_timeout, connector.connect(key))
                .await
                .map_err(|_| format!("no answer within {:?}", settings.probe_timeout))??,
        };
        let mut actor = Actor {
            settings,
            connector,
            key,
            dialect: connection.dialect(),
            connection,
            notes: Vec::new(),
            holds_lock: false,
        };
        let result = actor.perform(action).await;
        match actor.holds_lock {
            true => connector.host.spawn(actor.connection.stay_open()),
            false => actor.connection.close().await,
        }
        result.map(|()| bounded(actor.notes))
    };
    match tokio::time::timeout(timeout, work).await {
        Ok(result) => result.map_err(|failure| ActionError(without_password(failure, settings))),
        Err(_) => Err(ActionError(format!("not done within {timeout:?}; it may still take effect"))),
    }
}

fn bounded(mut notes: Vec<String>) -> Vec<String> {
    if notes.len() > NOTES_MAX {
        let more = notes.split_off(NOTES_MAX - 1).len();
        notes.push(format!("and {more} more"));
    }
    notes
}

/// Two errors quote parts of the statement, which may have the password of a new channel.
fn without_password(failure: Failure, settings: &Settings) -> String {
    match failure.code.filter(|_| settings.replication_account.is_some()) {
        Some(1064) => "error 1064: the server does not understand the statement".to_owned(),
        Some(1470) => "error 1470: the host, the user or the password is too long for a channel".to_owned(),
        _ => failure.message,
    }
}

impl Actor<'_> {
    async fn perform(&mut self, action: &Action) -> Outcome {
        use Action::*;
        let starts_applier = matches!(
            action,
            Start(_) | StartUntil(..) | StartApplier(_) | PassHarmless(_) | Delay(..) | SkipTransaction(_)
        );
        let writes = starts_applier || matches!(action, Follow { .. } | Reset(_) | ForgetTransactions(_));
        if writes && self.refuses_privileged_writes().await? {
            self.release_fence_lock().await?;
            if starts_applier {
                return self.with_writable_applier(action).await;
            }
        }
        self.dispatch(action).await
    }

    async fn dispatch(&mut self, action: &Action) -> Outcome {
        match action {
            Action::StartApplier(channel) => self.start_applier(channel).await,
            Action::StartReceiver(channel) => self.start_receiver(channel).await,
            Action::InterruptApplier(channel) => self.interrupt_applier(channel).await,
            Action::StopReceiver(channel) => self.stop(channel, Threads::Receiver).await,
            Action::Reconnect(channel) => self.reconnect(channel).await,
            Action::Start(channel) => self.start(channel, self.dialect.start(channel, Threads::Both)).await,
            Action::StartUntil(channel, at) => self.start(channel, self.dialect.start_until(channel, at)).await,
            Action::Stop(channel) => self.stop(channel, Threads::Both).await,
            Action::PassHarmless(channel) => self.pass_harmless(channel).await,
            Action::KillBlockers(channel) => self.kill_blockers(channel).await,
            Action::Follow { channel, source, from, options } => self.follow(channel, source, from, options).await,
            Action::TryFollowing(source, options) => self.try_following(source, options).await,
            Action::Reset(channel) => self.reset(channel).await,
            Action::Detach(channel) => self.detach(channel).await,
            Action::Reattach(channel) => self.reattach(channel).await,
            Action::Delay(channel, seconds) => self.delay(channel, *seconds).await,
            Action::SkipTransaction(channel) => self.skip_transaction(channel).await,
            Action::SetReadOnly { grace_ms } => self.set_read_only(grace_ms.map(Duration::from_millis)).await,
            Action::SetWritable => self.set_writable().await,
            Action::Fence { grace_ms } => self.fence(Duration::from_millis(*grace_ms)).await,
            Action::ReleaseFenceLock => self.release_fence_lock().await,
            Action::AllowPrivilegedWrites => self.allow_privileged_writes().await,
            Action::StartEvents(events) => self.start_events(events).await,
            Action::StopEvents => self.stop_events().await,
            Action::DisableEvents => self.disable_events().await,
            Action::KillClients => self.kill_clients().await,
            Action::KillRemoteClients => self.kill_remote_clients().await,
            Action::DisconnectReplicas(hosts) => self.disconnect_replicas(hosts).await,
            Action::BreakGlobalLock => self.break_global_lock().await,
            Action::Kill(id) => self.connection.run(&format!("KILL QUERY {id}")).await,
            Action::ReviewRequirements => self.review_requirements().await,
            Action::ReviewReplicationAccount => self.review_replication_account().await,
            Action::ReviewSettings => self.review_settings().await,
            Action::ReleaseCommits => clients::release_commits(&mut self.connection).await,
            Action::VerifyRelayLogIsSpare(channel) => self.verify_relay_log_is_spare(channel).await,
            Action::VerifyNoBatch { grace_ms } => self.verify_no_batch(Duration::from_millis(*grace_ms)).await,
            Action::RequireSemiSync => self.require_semi_sync().await,
            Action::SetWaitRules(rules) => self.set_wait_rules(*rules).await,
            Action::SetSemiSyncSource(is_on) => self.set_semi_sync(["source", "master"], *is_on).await,
            Action::SetSemiSyncReplica(is_on) => self.set_semi_sync_replica(*is_on).await,
            Action::InjectEmpty(gtids) => self.inject_empty(gtids).await,
            Action::ForgetTransactions(gtids) => self.forget_transactions(gtids).await,
            Action::Locate(gtids) => self.locate(gtids).await,
            Action::RotateBinlog => self.connection.run("FLUSH LOCAL BINARY LOGS").await,
            Action::PurgeBinlogs(file) => self.connection.run(&format!("PURGE BINARY LOGS TO {}", literal(file))).await,
            Action::SaveBinlogs { file, shared } => self.save_binlogs(file, shared.as_ref()).await,
            Action::VerifyCounting => self.verify_counting().await,
            Action::VerifyTablesAreCloned => self.verify_tables_are_cloned().await,
            Action::VerifyClone => self.verify_clone().await,
            Action::Clone(donor) => self.clone_from(donor).await,
            Action::ReviewClone => self.review_clone().await,
        }
    }

    async fn answers(&mut self) -> Outcome<Answers> {
        let mut answers = probe::ask(&mut self.connection, Binlog::Skip).await?;
        if answers.has_waiting_workers() {
            answers.sessions = self.connection.sessions().await?;
        }
        Ok(answers)
    }

    /// The server's state, with a channel that must exist.
    async fn channel(&mut self, name: &str) -> Outcome<Seen> {
        let answers = self.answers().await?;
        let channel = answers.channels()?.into_iter().find(|channel| channel.name == name);
        let missing =
            || if name.is_empty() { "it is no replica".to_owned() } else { format!("it has no channel {name:?}") };
        Ok(Seen { channel: channel.ok_or_else(missing)?, answers })
    }
}
