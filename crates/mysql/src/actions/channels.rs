//! Starting, stopping and changing channels, without losing what is only in their relay logs.
//!
//! MariaDB with GTIDs discards the relay log when a thread starts while both are stopped, and expects to fetch it
//! again. If the source is dead, those transactions are lost. A channel that goes by file and position keeps its relay
//! log, and still records the GTIDs that it applies.

use quorate_topology::{Channel, Flavor, Gtids, InstanceKey, Resume, Thread};
use tokio::time::{Instant, sleep};

use super::{Actor, Outcome, POLL};
use crate::Answers;
use crate::dialect::{ChannelOption, Threads, literal};

impl Actor<'_> {
    pub(super) async fn start_applier(&mut self, name: &str) -> Outcome {
        let (answers, channel) = self.channel(name).await?;
        if channel.applier != Thread::Stopped {
            return Ok(());
        }
        if would_lose_relay_log(&answers, &channel)? {
            self.leave_gtids(&channel).await?;
            self.notes.push("the channel now goes by file and position, which keeps its relay log".to_owned());
        }
        self.connection.run(&self.dialect.start(name, Threads::Applier)).await
    }

    pub(super) async fn start(&mut self, name: &str) -> Outcome {
        let (answers, channel) = self.channel(name).await?;
        let start = self.dialect.start(name, Threads::Both);
        if !would_lose_relay_log(&answers, &channel)? {
            return self.connection.run(&start).await;
        }
        self.leave_gtids(&channel).await?;
        self.connection.run(&start).await?;
        if self.wait_until_relay_log_is_dispensable(name).await? {
            let change = self.dialect.change(name, &self.dialect.resume(&Resume::Gtids));
            return self.stop_and(&answers, name, Threads::Both, &[change, start]).await;
        }
        self.notes.push("the channel now goes by file and position: its source can't replace its relay log".to_owned());
        Ok(())
    }

    async fn leave_gtids(&mut self, channel: &Channel) -> Outcome {
        let at = &channel.relay_position;
        let options = [
            ("USE_GTID", "no".to_owned()),
            ("RELAY_LOG_FILE", literal(&at.file)),
            ("RELAY_LOG_POS", at.offset.to_string()),
        ];
        // Naming a relay log turns their purging off for the whole server.
        let change = self.dialect.change(&channel.name, &options);
        let statements =
            format!("SET @purge = @@global.relay_log_purge; {change}; SET GLOBAL relay_log_purge = @purge");
        self.connection.run(&statements).await
    }

    /// Waits until the relay log is applied, or the source has sent something and so can send the rest again.
    async fn wait_until_relay_log_is_dispensable(&mut self, name: &str) -> Outcome<bool> {
        let deadline = Instant::now() + self.settings.action_timeout / 2;
        let (_, first) = self.channel(name).await?;
        while Instant::now() < deadline {
            let (answers, channel) = self.channel(name).await?;
            let has_news =
                channel.heartbeats != first.heartbeats || channel.received_position != first.received_position;
            let is_fed = channel.receiver == Thread::Running && (has_news || channel.delay_s > 0);
            if is_fed || channel.received.beyond(&answers.executed()?) == 0 {
                return Ok(true);
            }
            sleep(POLL).await;
        }
        Ok(false)
    }

    pub(super) async fn stop(&mut self, name: &str, threads: Threads) -> Outcome {
        let (answers, _) = self.channel(name).await?;
        self.stop_and(&answers, name, threads, &[]).await
    }

    /// Stops threads and runs more statements. They go out together, so that the server finishes them without us.
    async fn stop_and(&mut self, answers: &Answers, name: &str, threads: Threads, more: &[String]) -> Outcome {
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
        self.connection.run(&statements.join("; ")).await
    }

    pub(super) async fn reconnect(&mut self, name: &str) -> Outcome {
        let (answers, channel) = self.channel(name).await?;
        if channel.receiver == Thread::Running && channel.applier == Thread::Running {
            self.restart_receiver(&answers, name).await?;
        }
        Ok(())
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
            if would_lose_relay_log(&answers, &Channel { receiver: Thread::Stopped, ..channel.clone() })? {
                self.notes
                    .push("the receiver was not reconnected: the stopped applier would lose its relay log".into());
            } else {
                self.restart_receiver(&answers, &channel.name).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn follow(&mut self, name: &str, source: &InstanceKey, from: &Resume) -> Outcome {
        let answers = self.answers().await?;
        let channels = answers.channels()?;
        let old = channels.iter().find(|channel| channel.name == name);
        let mut options = [self.dialect.source(source, old), self.dialect.resume(from)].concat();
        if !old.is_some_and(|old| old.has_account) {
            let account = self.settings.replication_account.as_ref();
            let account =
                account.ok_or_else(|| "a new channel needs a replication account; none is configured".to_owned())?;
            options.extend(self.dialect.new_channel(account, self.settings.tls.mode));
        }
        if old.is_some() {
            return self.change(&answers, name, &options).await;
        }
        // What a primary has written is only in its binary log. On a replica, anything there beyond `gtid_slave_pos` is
        // errant, and no source could continue from it.
        if self.dialect.is_mariadb() && channels.is_empty() && *from == Resume::Gtids {
            self.connection.run("SET GLOBAL gtid_slave_pos = @@global.gtid_current_pos").await?;
        }
        self.connection.run(&self.dialect.change(name, &options)).await
    }

    async fn change(&mut self, answers: &Answers, name: &str, options: &[ChannelOption]) -> Outcome {
        self.stop_and(answers, name, Threads::Both, &[self.dialect.change(name, options)]).await
    }

    pub(super) async fn reset(&mut self, name: &str) -> Outcome {
        let answers = self.answers().await?;
        if answers.channels()?.iter().any(|channel| channel.name == name) {
            self.stop_and(&answers, name, Threads::Both, &[self.dialect.remove(name)]).await?;
        }
        Ok(())
    }

    pub(super) async fn detach(&mut self, name: &str) -> Outcome {
        match self.channel(name).await?.1 {
            Channel { detached_from: Some(_), .. } => self.stop(name, Threads::Both).await,
            Channel { source: Some(source), .. } => {
                self.rename(name, &format!("//{}", source.host()), source.port()).await
            }
            _ => Err("the channel has no valid source".to_owned().into()),
        }
    }

    pub(super) async fn reattach(&mut self, name: &str) -> Outcome {
        match self.channel(name).await?.1.detached_from {
            Some(source) => self.rename(name, source.host(), source.port()).await,
            None => Ok(()),
        }
    }

    /// Changes the host of a channel. That makes the server forget its position, so this sets it again.
    async fn rename(&mut self, name: &str, host: &str, port: u16) -> Outcome {
        self.stop(name, Threads::Both).await?;
        let (_, channel) = self.channel(name).await?;
        let mut options = self.dialect.host(host, port, Some(&channel));
        options.extend(self.continuation(&channel));
        self.connection.run(&self.dialect.change(name, &options)).await
    }

    /// The options that make a stopped channel go on where it is, although a change discards its relay log.
    fn continuation(&self, channel: &Channel) -> Vec<ChannelOption> {
        if channel.uses_gtids || channel.received_position.file.is_empty() {
            Vec::new()
        } else if !channel.applied_position.file.is_empty() {
            self.dialect.resume(&Resume::At(channel.applied_position.clone()))
        } else if self.dialect.is_mariadb() {
            // It has only just left GTIDs, and has no position yet.
            self.dialect.resume(&Resume::Gtids)
        } else {
            Vec::new()
        }
    }

    pub(super) async fn delay(&mut self, name: &str, seconds: u64) -> Outcome {
        let (answers, channel) = self.channel(name).await?;
        if channel.delay_s == seconds {
            return Ok(());
        }
        let mut options = vec![("DELAY", seconds.to_string())];
        if channel.applied_position.file.is_empty() {
            options.extend(self.continuation(&channel));
        }
        let mut statements = vec![self.dialect.change(name, &options)];
        // MySQL lets the receiver run, and then keeps the relay log. Otherwise it is discarded and fetched again.
        let keeps_relay_log = !self.dialect.is_mariadb() && channel.receiver != Thread::Stopped;
        if !keeps_relay_log && channel.receiver != Thread::Running && channel.received.beyond(&answers.executed()?) > 0
        {
            return Err("the change would discard the relay log, and the receiver is not connected".to_owned().into());
        }
        for (thread, threads) in [(channel.receiver, Threads::Receiver), (channel.applier, Threads::Applier)] {
            statements.extend((thread != Thread::Stopped).then(|| self.dialect.start(name, threads)));
        }
        let threads = if keeps_relay_log { Threads::Applier } else { Threads::Both };
        self.stop_and(&answers, name, threads, &statements).await
    }

    pub(super) async fn skip_transaction(&mut self, name: &str) -> Outcome {
        let (answers, channel) = self.channel(name).await?;
        if channel.applier != Thread::Stopped || channel.applier_error.is_none() {
            return Err("the applier has not stopped at an error".to_owned().into());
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
        if failed.is_empty() {
            Err("the server does not say which transaction failed".to_owned().into())
        } else {
            Ok(failed)
        }
    }
}

/// Whether starting a thread would discard transactions. After a restart, the position in the relay log can't be
/// trusted; but then the server does not claim to have received any.
fn would_lose_relay_log(answers: &Answers, channel: &Channel) -> Outcome<bool> {
    let is_stopped = channel.receiver == Thread::Stopped && channel.applier == Thread::Stopped;
    let applied = Gtids::parse(answers.gtids.first().get("applied")).map_err(|error| error.to_string())?;
    let has_more = channel.received.beyond(&applied) > 0 && !channel.received_position.file.is_empty();
    Ok(answers.version.flavor == Flavor::Mariadb && channel.uses_gtids && is_stopped && has_more)
}
