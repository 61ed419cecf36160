//! Stopping and changing channels. Starting them is in [`super::relay_log`], since that is what may lose transactions.

use std::time::Duration;

use quorate_topology::{Channel, ChannelOptions, Gtids, InstanceKey, Position, Resume, Thread};
use tokio::time::{Instant, sleep, timeout};

use super::relay_log::Seen;
use super::{Actor, Outcome, POLL};
use crate::dialect::{ChannelOption, TRIAL_CHANNEL, Threads, literal};
use crate::failure::Failure;
use crate::{Answers, options};

/// How long a trial channel may take to log in.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(4);

impl Actor<'_> {
    pub(super) async fn stop(&mut self, name: &str, threads: Threads) -> Outcome {
        let seen = self.channel(name).await?;
        let is_detour_over = threads == Threads::Both && seen.is_drained()?;
        let way_back = seen.way_back().filter(|_| is_detour_over).map(|options| self.dialect.change(name, &options));
        self.stop_and(&seen.answers, name, threads, way_back.as_slice()).await
    }

    /// Stops threads and runs more statements. They go out together, so that no pause of ours comes between them.
    pub(super) async fn stop_and(
        &mut self,
        answers: &Answers,
        name: &str,
        threads: Threads,
        more: &[String],
    ) -> Outcome {
        // A semi-synchronous receiver of MariaDB says goodbye on a new connection. A frozen source lets it wait for
        // this many seconds: 5 by default, and 1 at least.
        const GOODBYE: &str = "rpl_semi_sync_slave_kill_conn_timeout";
        let mut statements = vec![self.dialect.stop(name, threads)];
        let goodbye_s = answers.variables.first().number::<u64>("rpl_semi_sync_replica_kill_conn_timeout");
        if let Some(seconds) = goodbye_s.filter(|_| answers.status.first().is_on("rpl_semi_sync_replica_status")) {
            statements.insert(0, format!("SET GLOBAL {GOODBYE} = 1"));
            statements.push(format!("SET GLOBAL {GOODBYE} = {seconds}"));
        }
        statements.extend_from_slice(more);
        let has_workers = !self.dialect.is_mariadb() && threads != Threads::Receiver && answers.workers() > 0;
        let is_cut_short = |it: &Channel| {
            it.receiver != Thread::Running
                && it.applier == Thread::Running
                && it.applied_position < it.received_position
        };
        // The process list does not say which channel a worker belongs to.
        if has_workers && matches!(&answers.channels()?[..], [only] if only.name == name && is_cut_short(only)) {
            self.roll_back_half_transaction(name).await?;
        }
        self.connection.run(&statements.join("; ")).await
    }

    pub(super) async fn reconnect(&mut self, name: &str) -> Outcome {
        let Seen { answers, channel } = self.channel(name).await?;
        if channel.receiver == Thread::Stopped || channel.applier != Thread::Running {
            return Ok(());
        }
        if !self.dialect.is_mariadb() && channel.receiver == Thread::Running {
            // MySQL takes 2 s to stop a receiver that is connecting, and none to stop one that has given up. So this one
            // gets a second. It has read the setting long before the pause ends.
            let timeout = self.dialect.word("slave_net_timeout", "replica_net_timeout");
            let start = self.dialect.start(name, Threads::Receiver);
            let statements =
                [format!("SET @timeout = @@global.{timeout}, GLOBAL {timeout} = 1"), start, "DO SLEEP(0.1)".to_owned()];
            let restore = format!("SET GLOBAL {timeout} = COALESCE(@timeout, @@global.{timeout})");
            let more = [&statements[..], std::slice::from_ref(&restore)].concat();
            if let Err(failure) = self.stop_and(&answers, name, Threads::Receiver, &more).await {
                self.connection.run(&restore).await?;
                return Err(failure);
            }
            // One that is connected would take each idle second for a failure.
            if self.channel(name).await?.channel.receiver != Thread::Running {
                return Ok(());
            }
        }
        self.restart_receiver(&answers, name).await
    }

    async fn restart_receiver(&mut self, answers: &Answers, name: &str) -> Outcome {
        self.stop_and(answers, name, Threads::Receiver, &[self.dialect.start(name, Threads::Receiver)]).await
    }

    pub(super) async fn set_semi_sync_replica(&mut self, is_on: bool) -> Outcome {
        let answers = self.answers().await?;
        self.set_semi_sync(["replica", "slave"], is_on).await?;
        let was_on = answers.variables.first().is_on("rpl_semi_sync_replica_enabled");
        if was_on == is_on && answers.status.first().is_on("rpl_semi_sync_replica_status") == is_on {
            return Ok(());
        }
        for channel in answers.channels()?.into_iter().filter(|channel| channel.receiver != Thread::Stopped) {
            let seen = self.channel(&channel.name).await?;
            // An applier that has failed gets nothing out of its relay log soon, and the source can send that again.
            let is_spare = channel.applier_error.is_some() && self.can_spare_relay_log(&seen).await?;
            if seen.is_relay_log_at_risk()? && !is_spare {
                self.notes
                    .push("the receiver was not reconnected: the stopped applier would lose its relay log".into());
            } else {
                self.restart_receiver(&answers, &channel.name).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn follow(
        &mut self,
        name: &str,
        source: &InstanceKey,
        from: &Resume,
        like: &ChannelOptions,
    ) -> Outcome {
        let answers = self.answers().await?;
        let channels = answers.channels()?;
        let old = channels.iter().find(|channel| channel.name == name);
        let mut options = match old.filter(|old| old.has_account) {
            Some(old) => [self.dialect.source(source, Some(old)), self.dialect.resume(from)].concat(),
            None => self.new_channel(source, from, like)?,
        };
        let old = old.map(|channel| Seen { answers, channel: channel.clone() });
        if let Some(old) = old.as_ref().filter(|old| old.channel.has_account) {
            options.extend(self.current_password(old, source).await);
        }
        options.extend(old.as_ref().and_then(Seen::unmarked));
        let mut statements = vec![self.dialect.change(name, &options)];
        // What a primary has written is only in its binary log. On a replica, anything there beyond `gtid_slave_pos` is
        // errant, and no source could continue from it; unless its channel has counted that so far.
        let counts_own =
            old.as_ref().map_or(channels.is_empty(), |it| channels.len() == 1 && it.uses_current_position());
        if self.dialect.is_mariadb() && *from == Resume::Gtids && counts_own {
            statements.insert(0, "SET GLOBAL gtid_slave_pos = @@global.gtid_current_pos".to_owned());
        }
        let Some(old) = old else { return self.connection.run(&statements.join("; ")).await };
        if *from == Resume::Gtids && !old.channel.uses_gtids {
            self.settle_gtid_position(name).await?;
        }
        let is_repeated =
            *from == Resume::Gtids && old.channel.uses_gtids && old.channel.source.as_ref() == Some(source);
        if is_repeated && !self.can_spare_relay_log(&old).await? {
            // The source may have died since the first time.
            statements.clear();
        }
        self.stop_and(&old.answers, name, Threads::Both, &statements).await
    }

    /// The configured password, for a channel of our account that may still have an earlier one. A password that works is
    /// replaced only by one that the source is seen to accept.
    async fn current_password(&mut self, seen: &Seen, source: &InstanceKey) -> Option<ChannelOption> {
        let Self { settings, connector, key, .. } = *self;
        let user = seen.answers.channel_row(&seen.channel.name).text("source_user");
        let account = settings.replication_account.as_ref().filter(|account| account.user == user)?;
        let is_accepted = async || {
            let trying = connector.try_account(source, account.clone());
            matches!(timeout(settings.probe_timeout / 4, trying).await, Ok(Ok(())))
        };
        let is_due = connector.credentials.is_trusted(key) && (seen.channel.is_denied() || is_accepted().await);
        is_due.then(|| ("PASSWORD", literal(&account.password)))
    }

    fn new_channel(&self, source: &InstanceKey, from: &Resume, like: &ChannelOptions) -> Outcome<Vec<ChannelOption>> {
        if !self.connector.credentials.is_trusted(self.key) {
            return Err(
                "a new channel would give it the replication password; list it in trusted_hosts, or discover it".into(),
            );
        }
        let account = self.settings.replication_account.as_ref();
        let account =
            account.ok_or_else(|| "a new channel needs a replication account; none is configured".to_owned())?;
        let mut like = options::in_sql(like);
        like.retain(|(name, _)| *from == Resume::Gtids || !options::NEED_GTIDS.contains(name));
        Ok([self.dialect.new_channel(source, account, self.settings.tls.mode, like), self.dialect.resume(from)]
            .concat())
    }

    /// Has a further channel ask for a binary log that does not exist. A source only says so to an account that may
    /// replicate.
    pub(super) async fn try_following(&mut self, source: &InstanceKey, like: &ChannelOptions) -> Outcome {
        const ONLY_ONE_CHANNEL: u16 = 3077;
        let nowhere = Resume::At(Position { file: format!("{TRIAL_CHANNEL}.000001"), offset: 4 });
        let options = self.new_channel(source, &nowhere, like)?;
        self.end_trial().await?;
        match self.connection.run(&self.dialect.change(TRIAL_CHANNEL, &options)).await {
            Err(Failure { code: Some(ONLY_ONE_CHANNEL), .. }) => {
                self.notes.push("the replication account can't be tried without master_info_repository = TABLE".into());
                return Ok(());
            }
            result => result?,
        }
        let result = self.run_trial().await;
        self.end_trial().await?;
        result
    }

    async fn run_trial(&mut self) -> Outcome {
        self.connection.run(&self.dialect.start(TRIAL_CHANNEL, Threads::Receiver)).await?;
        let deadline = Instant::now() + TRIAL_TIMEOUT;
        while Instant::now() < deadline {
            match self.answers().await?.trial().flatten() {
                Some(error) if error.text.contains("Could not find first log file") => return Ok(()),
                // The text of MySQL 5.7 does not say what is wrong.
                Some(error) => return Err(format!("error {}: {}", error.code, error.text).into()),
                None => sleep(POLL / 4).await,
            }
        }
        Err(format!("it has not been able to log in within {TRIAL_TIMEOUT:?}").into())
    }

    async fn end_trial(&mut self) -> Outcome {
        let answers = self.answers().await?;
        match answers.trial() {
            Some(_) => {
                self.stop_and(&answers, TRIAL_CHANNEL, Threads::Both, &[self.dialect.remove(TRIAL_CHANNEL)]).await
            }
            None => Ok(()),
        }
    }

    /// Makes sure that a channel by position would skip nothing if it went on by GTID.
    async fn settle_gtid_position(&mut self, name: &str) -> Outcome {
        self.stop(name, Threads::Receiver).await?;
        if self.channel(name).await?.may_overstate_gtids()? {
            let unknown = |why: String| format!("its GTID position is unknown until its relay log is applied: {why}");
            self.drain(name).await.map_err(|failure| unknown(failure.message))?;
        }
        Ok(())
    }

    pub(super) async fn reset(&mut self, name: &str) -> Outcome {
        let answers = self.answers().await?;
        if answers.channels()?.iter().any(|channel| channel.name == name) {
            self.stop_and(&answers, name, Threads::Both, &[self.dialect.remove(name)]).await?;
        }
        Ok(())
    }

    pub(super) async fn detach(&mut self, name: &str) -> Outcome {
        match self.channel(name).await?.channel {
            Channel { detached_from: Some(_), .. } => self.stop(name, Threads::Both).await,
            Channel { source: Some(source), .. } => {
                self.rename(name, &format!("//{}", source.host()), source.port()).await
            }
            _ => Err("the channel has no valid source".into()),
        }
    }

    pub(super) async fn reattach(&mut self, name: &str) -> Outcome {
        match self.channel(name).await?.channel.detached_from {
            Some(source) => self.rename(name, source.host(), source.port()).await,
            None => Ok(()),
        }
    }

    /// Changes the host of a channel. That makes the server forget its position, so this sets it again.
    async fn rename(&mut self, name: &str, host: &str, port: u16) -> Outcome {
        self.stop(name, Threads::Both).await?;
        let seen = self.channel(name).await?;
        let options = [self.dialect.host(host, port, Some(&seen.channel)), self.continuation(&seen)].concat();
        self.connection.run(&self.dialect.change(name, &options)).await
    }

    /// The options that make a stopped channel go on where it is, although a change discards its relay log.
    fn continuation(&self, seen: &Seen) -> Vec<ChannelOption> {
        let Channel { uses_gtids, applied_position, .. } = &seen.channel;
        match seen.way_back() {
            Some(options) => options,
            None if *uses_gtids || applied_position.file.is_empty() => Vec::new(),
            None => self.dialect.resume(&Resume::At(applied_position.clone())),
        }
    }

    pub(super) async fn delay(&mut self, name: &str, seconds: u64) -> Outcome {
        let seen = self.channel(name).await?;
        let channel = &seen.channel;
        if channel.delay_s == seconds {
            return Ok(());
        }
        // MySQL lets the receiver run, and then keeps the relay log. Otherwise it is discarded and fetched again.
        let keeps_relay_log = !self.dialect.is_mariadb() && channel.receiver != Thread::Stopped;
        if !keeps_relay_log && !self.can_spare_relay_log(&seen).await? {
            return Err("the change would discard the relay log, and the source can't replace it".into());
        }
        let options = [vec![("DELAY", seconds.to_string())], seen.way_back().unwrap_or_default()].concat();
        let mut statements = vec![self.dialect.change(name, &options)];
        for (thread, threads) in [(channel.receiver, Threads::Receiver), (channel.applier, Threads::Applier)] {
            statements.extend((thread != Thread::Stopped).then(|| self.dialect.start(name, threads)));
        }
        let threads = if keeps_relay_log { Threads::Applier } else { Threads::Both };
        self.stop_and(&seen.answers, name, threads, &statements).await
    }

    pub(super) async fn skip_transaction(&mut self, name: &str) -> Outcome {
        let Seen { answers, channel } = self.channel(name).await?;
        if channel.applier != Thread::Stopped || channel.applier_error.is_none() {
            return Err("the applier has not stopped at an error".into());
        }
        if answers.variables.first().is_on("gtid_mode") {
            let failed = self.failed_transaction(name).await?;
            self.inject_empty(&failed).await?;
            self.notes.push(format!("skipped {failed}"));
        } else {
            self.connection.run(&self.dialect.skip(name)).await?;
        }
        self.start_applier(name).await
    }

    /// The transaction at which an applier of MySQL has stopped. Workers with later ones fail because of it.
    async fn failed_transaction(&mut self, name: &str) -> Outcome<Gtids> {
        let column = if self.dialect.is_mysql_since((8, 0, 0)) { "APPLYING" } else { "LAST_SEEN" };
        let query = format!(
            "SELECT {column}_TRANSACTION FROM performance_schema.replication_applier_status_by_worker \
             WHERE CHANNEL_NAME = {} AND LAST_ERROR_NUMBER <> 0 ORDER BY LAST_ERROR_TIMESTAMP LIMIT 1",
            literal(name)
        );
        let failed = Gtids::parse(self.connection.query(&query).await?.first().at(0)).unwrap_or_default();
        if failed.is_empty() { Err("the server does not say which transaction failed".into()) } else { Ok(failed) }
    }
}
