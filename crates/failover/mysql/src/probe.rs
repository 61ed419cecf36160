//! One probe: reading a server, and judging it if that fails.
//!
//! The first attempt uses the kept connection, and takes one round trip for most servers. If it fails, or is not back
//! after half of the time, a second attempt runs on a new connection. That one looks at the process list first, which a
//! server can show when it can do little else. So a broken connection is not taken for a broken server, and a server
//! whose statements hang is told from one that is silent, and from one whose commits only wait for a replica.

use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_topology::{Channel, GroupKind, Instance, InstanceKey, Labels, ProbeError, Symptom, Writes};
use tokio::time::{Instant, sleep, timeout_at};

use crate::connection::{Connection, Connector};
use crate::details::Details;
use crate::dialect::{self, PROBE_MARK};
use crate::failure::Failure;
use crate::heartbeat::{Beats, Writer};
use crate::reading::{Answers, has_caught_up};
use crate::rows::Rows;
use crate::sessions::{Session, are_commits_stuck, delay_of_write, sessions, waits_behind_replica};
use crate::{Settings, labels, start};

/// How long a thread that has been given work may take to wake up and show it.
const WAKING: Duration = Duration::from_millis(50);
/// How often the spare connection is replaced, so that no idle timeout ends it.
const SPARE_AGE_MAX: Duration = Duration::from_secs(60);

/// What is kept about a server between probes. A probe takes the connection out, so probes don't wait for each other.
#[derive(Default)]
pub(crate) struct Kept {
    pub(crate) connection: Option<Connection>,
    /// An idle connection to a primary whose commits wait without a timeout, and since when. They can block the other
    /// connection, and use up all that the server allows.
    spare: Option<(Instant, Connection)>,
    /// Whether the last probe has found commits that wait for a replica.
    pub(crate) has_waiting_commits: bool,
    /// Whether the last probe has left a statement behind that did not return.
    was_hung: bool,
    /// Whether it has found commits waiting for a replica, and the binary log locked by them.
    was_held: bool,
    /// What had been committed at the last probe that wrote.
    progress: String,
    /// How many semi-synchronous replicas the last probe has found.
    acknowledgers: u32,
    labels: Labels,
    pub(crate) details: Details,
    beats: Beats,
}

impl Kept {
    /// The ids of its connections.
    fn ids(&self) -> Vec<u64> {
        self.connection.iter().chain(self.spare.as_ref().map(|(_, spare)| spare)).map(|it| it.id).collect()
    }
}

/// What a probe works with.
pub(crate) struct Probe<'a> {
    pub(crate) settings: Arc<Settings>,
    pub(crate) connector: &'a Connector,
    /// `None` if the probe only reads.
    pub(crate) writer: Option<&'a Arc<Writer>>,
    pub(crate) key: &'a InstanceKey,
    pub(crate) kept: &'a Mutex<Kept>,
    /// Whether the connection is kept even on a full server.
    pub(crate) reserves_connection: bool,
    /// Whether the details are read even if they are cached.
    pub(crate) needs_fresh_details: bool,
}

/// The result of an attempt.
struct Reading {
    connection: Connection,
    answers: Answers,
    instance: Instance,
    binlog: Binlog,
}

/// Whether the end of the binary log is asked for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Binlog {
    Ask,
    Skip,
}

/// What the attempts have learnt so far: the verdict if the time runs out now.
struct Verdict(Mutex<Symptom>);

impl Verdict {
    fn set(&self, symptom: Symptom) {
        *self.0.lock().or_abort() = symptom;
    }

    fn failure(&self, timeout: Duration) -> Failure {
        let symptom = *self.0.lock().or_abort();
        let what = match symptom {
            Symptom::Untried => "the name was not resolved",
            Symptom::Hung => "the server accepts connections, but has not shown its state",
            Symptom::DiskFull => "the server waits for disk space, and has not shown its state",
            _ => "the server has not answered",
        };
        Failure::new(symptom, format!("{what} within {timeout:?}"))
    }
}

impl Probe<'_> {
    pub(crate) async fn run(&self) -> Result<Instance, ProbeError> {
        let timeout = self.settings.probe_timeout;
        let deadline = Instant::now() + timeout;
        let verdict = Verdict(Mutex::new(Symptom::Untried));
        let old_ids = self.kept().ids();
        let result = timeout_at(deadline, self.attempts(&verdict)).await;
        let result = result.unwrap_or_else(|_| Err(verdict.failure(timeout)));
        self.kept().was_hung = result.as_ref().is_err_and(|it| matches!(it.symptom, Symptom::Hung | Symptom::DiskFull));
        let Reading { connection, answers, mut instance, binlog } = result?;

        instance.writes = self.write(&answers, &instance);
        instance.labels = self.kept().labels.clone();
        instance.addresses = connection.addresses.clone();
        let mut connection = self.read_extras(connection, &answers, &mut instance, binlog, deadline).await;
        let has_waiting_commits = instance.semi_sync.is_required() && instance.semi_sync.waiting > 0;
        // Actions and operators need the reserved connection, and a new one may be that.
        let is_needed = |it: &Connection| self.reserves_connection || (has_waiting_commits && old_ids.contains(&it.id));
        if let Some(reserved) = connection.take_if(|it| answers.spare_connections() < 0 && !is_needed(it)) {
            reserved.close().await;
        }
        // A busy primary always has commits that wait.
        let is_calm = !has_waiting_commits || self.kept().spare.is_none();
        if answers.spare_connections() > 0 && is_calm && !self.reserves_connection {
            let _ = timeout_at(deadline, self.renew_spare(&mut connection, &instance)).await;
        }
        let mut kept = self.kept();
        kept.has_waiting_commits = has_waiting_commits;
        kept.details.add_to(&mut instance);
        kept.connection = connection;
        kept.labels = instance.labels.clone();
        kept.was_held = binlog == Binlog::Skip;
        Ok(instance)
    }

    /// Sets this connection aside if a spare one is due. The next probe makes a new one.
    async fn renew_spare(&self, connection: &mut Option<Connection>, instance: &Instance) {
        let is_wanted = instance.semi_sync.is_required() && !instance.is_read_only;
        let old = self.kept().spare.take_if(|(since, _)| !is_wanted || since.elapsed() > SPARE_AGE_MAX);
        if let Some((_, old)) = old {
            old.close().await;
        }
        let mut kept = self.kept();
        if is_wanted && kept.spare.is_none() {
            kept.spare = connection.take().map(|it| (Instant::now(), it));
        }
    }

    /// Reads what a probe can do without: the server's start, its labels and its details. Returns the connection if it is
    /// still usable.
    async fn read_extras(
        &self,
        mut connection: Connection,
        answers: &Answers,
        instance: &mut Instance,
        binlog: Binlog,
        deadline: Instant,
    ) -> Option<Connection> {
        if connection.start.is_none() && binlog == Binlog::Ask {
            timeout_at(deadline, start::read(&mut connection, answers, instance)).await.ok()?.ok()?;
        }
        let start = connection.start.clone().unwrap_or_default();
        instance.started_s = start.at_s;
        instance.executed_at_start = start.executed;
        instance.binlog_at_start = start.binlog;

        let mut connection = labels::read(&self.settings.labels, self.key, connection, instance, deadline).await?;
        if binlog == Binlog::Ask && (self.kept().details.take_turn(instance) || self.needs_fresh_details) {
            let mut details = self.kept().details.clone();
            let result = timeout_at(deadline, details.read(&mut connection, answers, instance)).await;
            self.kept().details = details;
            result.ok()?.ok()?;
        }
        Some(connection)
    }

    fn kept(&self) -> MutexGuard<'_, Kept> {
        self.kept.lock().or_abort()
    }

    async fn attempts(&self, verdict: &Verdict) -> Result<Reading, Failure> {
        let (connection, was_hung, was_held) = {
            let mut kept = self.kept();
            (kept.connection.take(), kept.was_hung, kept.was_held)
        };
        let Some(mut connection) = connection else {
            return match self.attempt_anew(verdict, was_hung).await {
                // Commits must be released even if our password has changed. The reviews report that.
                Err(failure) if matches!(failure.symptom, Symptom::Refusing | Symptom::TooManyConnections) => {
                    self.attempt_with_spare().await.ok_or(failure)
                }
                result => result,
            };
        };
        let mut first = pin!(async {
            let list = if was_held { connection.sessions().await? } else { Rows::default() };
            self.read(connection, &list).await
        });
        match tokio::time::timeout(self.settings.probe_timeout / 2, &mut first).await {
            Ok(Ok(reading)) => Ok(reading),
            // A new connection also gets the privileges that were granted in the meantime.
            Ok(Err(_)) => self.attempt_anew(verdict, false).await,
            Err(_) => tokio::select! {
                Ok(reading) = first => Ok(reading),
                Some(reading) = self.attempt_with_spare() => Ok(reading),
                second = self.attempt_anew(verdict, false) => second,
            },
        }
    }

    async fn attempt_with_spare(&self) -> Option<Reading> {
        let (_, mut connection) = self.kept().spare.take()?;
        let list = connection.sessions().await.ok()?;
        self.read(connection, &list).await.ok()
    }

    async fn attempt_anew(&self, verdict: &Verdict, was_hung: bool) -> Result<Reading, Failure> {
        let route = self.connector.route(self.key).await?;
        verdict.set(Symptom::Silent);
        let mut connection = self.connector.connect_by(&route, self.key).await?;
        verdict.set(Symptom::Hung);
        let list = connection.sessions().await?;
        if sessions(&list).any(Session::waits_for_disk) {
            verdict.set(Symptom::DiskFull);
        }
        // Each probe would leave one more thread behind, until the server has no connection left.
        let is_stuck = sessions(&list).any(|session| session.is_probe() && session.age_s() > 0);
        if was_hung && is_stuck && !waits_behind_replica(&list, connection.dialect()) {
            return Err(verdict.failure(self.settings.probe_timeout));
        }
        self.read(connection, &list).await
    }

    /// `list` is the process list, if there was a reason to look at it.
    async fn read(&self, mut connection: Connection, list: &Rows) -> Result<Reading, Failure> {
        let binlog = if waits_behind_replica(list, connection.dialect()) { Binlog::Skip } else { Binlog::Ask };
        let (mut answers, mut instance) = self.read_once(&mut connection, binlog).await?;
        // An applier that looks idle before the end of its relay log has half a transaction left, or is about to wake
        // up.
        if instance.channels.iter().any(|it| it.is_applier_idle && !has_caught_up(it, &instance.executed)) {
            let before = instance;
            sleep(WAKING).await;
            (answers, instance) = self.read_once(&mut connection, binlog).await?;
            for channel in &mut instance.channels {
                let is_same = |old: &Channel| old.is_applier_idle && old.received_position == channel.received_position;
                let has_stayed = before.channel_named(&channel.name).is_some_and(is_same);
                channel.is_applier_idle &= has_stayed || has_caught_up(channel, &instance.executed);
            }
        }
        Ok(Reading { connection, answers, instance, binlog })
    }

    async fn read_once(&self, connection: &mut Connection, binlog: Binlog) -> Result<(Answers, Instance), Failure> {
        let Settings { naming, replica_search, probe_timeout, .. } = *self.settings;
        let is_write_late = self.kept().beats.late_session(probe_timeout).is_some();
        let mut answers = ask(connection, binlog).await?;
        answers.stands_still = self.writer.is_some() && !connection.dialect().is_mariadb() && {
            let progress = answers.progress();
            std::mem::replace(&mut self.kept().progress, progress.clone()) == progress
        };
        if is_write_late || answers.stands_still || answers.needs_sessions(replica_search) {
            answers.sessions = connection.sessions().await?;
        }
        if answers.has_group() {
            answers.members = connection.query(dialect::MEMBERS).await?;
        }
        let mut instance = answers.instance(naming, replica_search)?;
        let listed = answers.replicas.iter().count();
        instance.semi_sync.clients = self.live_acknowledgers(connection, instance.semi_sync.clients, listed).await?;
        let ours = self.settings.replication_account.as_ref().map(|account| account.user.as_str());
        for channel in &mut instance.channels {
            channel.has_our_account = Some(answers.channel_row(&channel.name).get("source_user")) == ours;
        }
        Ok((answers, instance))
    }

    /// Corrects MySQL's count of semi-synchronous replicas, which includes the old connections of those that have
    /// reconnected. If that were a primary's last answer, a failover would wait for a replica that doesn't exist.
    async fn live_acknowledgers(
        &self,
        connection: &mut Connection,
        mut count: u32,
        listed: usize,
    ) -> Result<u32, Failure> {
        // The query visits every session, so it runs only when there is a reason to doubt.
        let is_doubtful = count > self.kept().acknowledgers || count as usize > listed;
        if is_doubtful && !connection.dialect().is_mariadb() {
            let replicas = connection.query_if_allowed(dialect::ACKNOWLEDGERS).await?.first().number("replicas");
            count = replicas.filter(|it| (1..count).contains(it)).unwrap_or(count);
        }
        self.kept().acknowledgers = count;
        Ok(count)
    }

    /// Says what became of the last heartbeat write, and starts the next.
    fn write(&self, answers: &Answers, instance: &Instance) -> Writes {
        let beats = &mut self.kept().beats;
        // The leader may not know yet that this is Galera, which passes even unlogged writes on.
        let is_galera = instance.group.as_ref().is_some_and(|group| group.kind == GroupKind::Galera);
        let Some(writer) = self.writer.filter(|_| !instance.is_read_only && answers.is_at_top() && !is_galera) else {
            // A probe that only reads may come between two that write.
            if instance.is_read_only {
                *beats = Beats::default();
            }
            return Writes::Untested;
        };
        let has_list = answers.sessions.iter().next().is_some();
        if let Some(id) = beats.late_session(self.settings.probe_timeout).filter(|_| has_list) {
            match delay_of_write(&answers.sessions, id) {
                Some(delay) => return delay,
                // It is the connection that hangs.
                None => *beats = Beats::default(),
            }
        }
        if answers.stands_still && are_commits_stuck(&answers.sessions, self.settings.probe_timeout.as_secs()) {
            return Writes::Stalled;
        }
        if answers.spare_connections() < 0 {
            beats.disconnect();
            return Writes::Untested;
        }
        writer.beat(beats, self.key)
    }
}

/// Asks for what every probe needs.
pub(crate) async fn ask(connection: &mut Connection, binlog: Binlog) -> Result<Answers, Failure> {
    let words = connection.dialect();
    // The order matters. What is executed must include what the channels have applied, and all that was written before
    // the server became read-only. A replica that leaves meanwhile must not be counted without being listed.
    let binlog = if binlog == Binlog::Ask { words.binlog() } else { "SELECT NULL" };
    let statements = [dialect::VARIABLES, words.replicas(), dialect::STATUS, words.channels(), words.gtids(), binlog];
    let answers = connection.query_all(&statements.map(|it| format!("{PROBE_MARK} {it}")).join("; ")).await?;
    let [variables, replicas, status, channels, gtids, binlog] =
        <[Rows; 6]>::try_from(answers).map_err(|_| "the server has not answered each statement".to_owned())?;
    let version = connection.version.clone();
    let variables = variables.transposed();
    let status = status.transposed();
    let mut answers = Answers { version, variables, status, channels, gtids, binlog, replicas, ..Answers::default() };
    if answers.has_mysql_channels() {
        answers.heartbeats = connection.query_if_allowed(dialect::HEARTBEATS).await?;
    }
    Ok(answers)
}
