//! Keeps what is only in a relay log, and has it applied exactly once.
//!
//! MariaDB with GTIDs discards the relay log when a thread starts while both are stopped, and expects to fetch it
//! again. If the source is dead, those transactions are lost. A channel that goes by file and position keeps its relay
//! log, and still records the GTIDs that it applies. So a channel makes a *detour* by position to apply it.
//!
//! **Invariants**
//! - No receiver is started on a detour. One that connects by position sets `gtid_slave_pos` to what it has *received*,
//!   so a return to GTIDs would skip the rest of the relay log.
//! - A detour is marked in the channel itself, so whoever next starts, stops or changes the channel can end it.

use quorate_topology::{Channel, Flavor, Gtids, Position, Thread};
use tokio::time::{Instant, sleep, timeout};

use super::{Actor, Outcome, POLL};
use crate::Answers;
use crate::dialect::{ChannelOption, Threads, literal};
use crate::options::{MARKS, id_list, ids};

/// A channel, with all else that its server has said at the same time.
pub(super) struct Seen {
    pub(super) answers: Answers,
    pub(super) channel: Channel,
}

impl Seen {
    fn column(&self, name: &str) -> &str {
        self.answers.channel_row(&self.channel.name).get(name)
    }

    fn gtids(&self, name: &str) -> Outcome<Gtids> {
        Ok(Gtids::parse(self.answers.gtids.first().get(name)).map_err(|error| error.to_string())?)
    }

    fn is_mariadb(&self) -> bool {
        self.answers.version.flavor == Flavor::Mariadb
    }

    /// Whether it goes on after the server's own transactions too, and not only after those that it has applied.
    pub(super) fn uses_current_position(&self) -> bool {
        self.column("using_gtid").eq_ignore_ascii_case("current_pos")
    }

    fn ignored_ids(&self) -> &str {
        self.column("replicate_ignore_server_ids")
    }

    fn mark(&self) -> Option<(u32, &'static str)> {
        MARKS.into_iter().find(|(mark, _)| self.is_mariadb() && ids(self.ignored_ids()).any(|id| id == *mark))
    }

    /// The option that keeps the operator's ids, and has this mark.
    fn marked(&self, mark: Option<u32>) -> ChannelOption {
        ("IGNORE_SERVER_IDS", id_list(self.ignored_ids(), mark))
    }

    /// The option that removes the mark, if there is one.
    pub(super) fn unmarked(&self) -> Option<ChannelOption> {
        self.mark().map(|_| self.marked(None))
    }

    /// The options that end a detour, and discard the relay log. `None` if it is on none.
    pub(super) fn way_back(&self) -> Option<Vec<ChannelOption>> {
        // If somebody has run its receiver meanwhile, it is an ordinary channel by position until that stops.
        let (_, mode) = self.mark().filter(|_| !self.channel.uses_gtids && self.channel.receiver == Thread::Stopped)?;
        Some(vec![("USE_GTID", mode.to_owned()), self.marked(None)])
    }

    /// Whether MariaDB has received transactions by GTID that it has not applied. After a restart, the position in the
    /// relay log can't be trusted; but then the server does not claim to have received any.
    fn has_unapplied_gtids(&self) -> Outcome<bool> {
        // Errant transactions in the binary log would hide them.
        let has_more = self.channel.received.beyond(&self.gtids("applied")?) > 0;
        Ok(self.is_mariadb() && has_more && !self.channel.received_position.file.is_empty())
    }

    /// Whether the whole relay log is applied.
    pub(super) fn is_drained(&self) -> Outcome<bool> {
        Ok(self.channel.is_applier_idle && !self.has_unapplied_gtids()?)
    }

    /// Whether starting a thread would discard transactions, once the receiver is stopped.
    pub(super) fn is_relay_log_at_risk(&self) -> Outcome<bool> {
        Ok(self.channel.uses_gtids && self.channel.applier == Thread::Stopped && self.has_unapplied_gtids()?)
    }

    /// Whether `gtid_slave_pos` may be where a receiver has connected by position, and so beyond what is applied.
    pub(super) fn may_overstate_gtids(&self) -> Outcome<bool> {
        let is_unlogged = self.gtids("applied")?.beyond(&self.gtids("executed")?) > 0;
        Ok(!self.channel.uses_gtids && is_unlogged && !self.channel.is_applier_idle && !self.has_unapplied_gtids()?)
    }

    /// With workers and several domains, a stopped applier goes back in its relay log, and relies on GTIDs to skip what
    /// it has applied.
    fn would_repeat_by_position(&self) -> bool {
        let domains = self.answers.gtids.first().get("applied").split(',').count();
        self.answers.workers() > 0 && domains > 1
    }
}

impl Actor<'_> {
    pub(super) async fn start_applier(&mut self, name: &str) -> Outcome {
        let seen = self.channel(name).await?;
        if seen.channel.applier != Thread::Stopped {
            return Ok(());
        }
        if seen.channel.receiver == Thread::Stopped && seen.is_relay_log_at_risk()? {
            self.begin_detour(&seen).await?;
        }
        self.connection.run(&self.dialect.start(name, Threads::Applier)).await
    }

    /// Turns strict mode off until the applier is past the numbers that the server has used itself. The statements
    /// go out together, so that the mode returns even if we die.
    pub(super) async fn pass_harmless(&mut self, name: &str) -> Outcome {
        let seen = self.channel(name).await?;
        let is_strict = seen.answers.variables.first().is_on("gtid_strict_mode");
        if seen.channel.applier != Thread::Stopped || !is_strict {
            return self.start_applier(name).await;
        }
        if seen.channel.receiver == Thread::Stopped && seen.is_relay_log_at_risk()? {
            self.begin_detour(&seen).await?;
        }
        let start = self.dialect.start(name, Threads::Applier);
        let applied = seen.gtids("applied")?;
        let executed = seen.answers.executed()?;
        // A position has one entry for each domain, and this waits only for its number.
        let overtaken = executed
            .select_entries(|domain, _, last| last == executed.last_in(domain) && last > applied.last_in(domain));
        let statements = format!(
            "SET GLOBAL gtid_strict_mode = OFF; {start}; DO MASTER_GTID_WAIT({}, 1); SET GLOBAL gtid_strict_mode = ON",
            literal(&overtaken.to_string())
        );
        if let Err(failure) = self.connection.run(&statements).await {
            self.connection.run("SET GLOBAL gtid_strict_mode = ON").await?;
            return Err(failure);
        }
        Ok(())
    }

    pub(super) async fn start_receiver(&mut self, name: &str) -> Outcome {
        let seen = self.channel(name).await?;
        if seen.channel.receiver != Thread::Stopped {
            return Ok(());
        }
        if seen.way_back().is_some() || (seen.is_relay_log_at_risk()? && !self.can_spare_relay_log(&seen).await?) {
            return Err("the receiver stays stopped, as its source can't replace the relay log".into());
        }
        self.connection.run(&self.dialect.start(name, Threads::Receiver)).await
    }

    /// Runs the statement `start`, which starts both threads.
    pub(super) async fn start(&mut self, name: &str, start: String) -> Outcome {
        let mut seen = self.channel(name).await?;
        let is_at_risk = seen.channel.receiver == Thread::Stopped && seen.is_relay_log_at_risk()?;
        if (is_at_risk || seen.way_back().is_some()) && !self.can_spare_relay_log(&seen).await? {
            self.start_applier(name).await?;
            let stays =
                |why: String| format!("the receiver stays stopped, as its source can't replace the relay log: {why}");
            seen = self.drain(name).await.map_err(|failure| stays(failure.message))?;
        }
        let Some(options) = seen.way_back() else { return self.connection.run(&start).await };
        self.stop_and(&seen.answers, name, Threads::Both, &[self.dialect.change(name, &options), start]).await?;
        self.notes.push("the channel goes by GTID again".to_owned());
        Ok(())
    }

    async fn begin_detour(&mut self, seen: &Seen) -> Outcome {
        if seen.would_repeat_by_position() {
            let reason = "with parallel workers and several GTID domains, starting the applier would discard the relay \
                log or repeat a part of it";
            return Err(reason.into());
        }
        let at = &seen.channel.relay_position;
        let options = [
            ("USE_GTID", "no".to_owned()),
            ("RELAY_LOG_FILE", literal(&at.file)),
            ("RELAY_LOG_POS", at.offset.to_string()),
            seen.marked(Some(MARKS[usize::from(seen.uses_current_position())].0)),
        ];
        // Naming a relay log turns their purging off for the whole server.
        let change = self.dialect.change(&seen.channel.name, &options);
        let statements =
            format!("SET @purge = @@global.relay_log_purge; {change}; SET GLOBAL relay_log_purge = @purge");
        self.connection.run(&statements).await?;
        self.notes.push("the channel goes by file and position for now, which keeps its relay log".to_owned());
        Ok(())
    }

    /// Waits until a channel whose receiver is stopped has applied its relay log.
    pub(super) async fn drain(&mut self, name: &str) -> Outcome<Seen> {
        let deadline = Instant::now() + self.settings.action_timeout / 2;
        loop {
            let seen = self.channel(name).await?;
            let why = match (seen.channel.applier, &seen.channel.applier_error) {
                _ if seen.is_drained()? => return Ok(seen),
                (Thread::Stopped, Some(error)) => format!("the applier has failed: {}", error.text),
                (Thread::Stopped, None) => "the applier is stopped".to_owned(),
                _ if Instant::now() >= deadline => "the applier has not finished yet".to_owned(),
                _ => {
                    sleep(POLL).await;
                    continue;
                }
            };
            return Err(why.into());
        }
    }

    pub(super) async fn verify_relay_log_is_spare(&mut self, name: &str) -> Outcome {
        let seen = self.channel(name).await?;
        if self.can_spare_relay_log(&seen).await? {
            return Ok(());
        }
        Err("it has transactions only in its relay log; run stop-replica-nice first".into())
    }

    /// Whether the relay log is applied, or the source says that it could send it again.
    pub(super) async fn can_spare_relay_log(&mut self, seen: &Seen) -> Outcome<bool> {
        if seen.is_drained()? {
            return Ok(true);
        }
        let Channel { source: Some(source), applied_position, received_position, .. } = &seen.channel else {
            return Ok(false);
        };
        let asking = async {
            let mut connection = self.connector.connect(source).await.ok()?;
            let answers = connection.query_all("SELECT @@global.server_id; SHOW BINARY LOGS").await;
            connection.close().await;
            <[_; 2]>::try_from(answers.ok()?).ok()
        };
        let Ok(Some([id, files])) = timeout(self.settings.probe_timeout / 2, asking).await else { return Ok(false) };
        let has = |at: &Position| {
            files.iter().any(|it| it.get("log_name") == at.file && it.number("file_size") >= Some(at.offset))
        };
        // The name may mean a different server to us.
        let is_same = id.first().at(0) == seen.column("source_server_id");
        // With MariaDB's InnoDB binary log, positions prove nothing.
        Ok(is_same && received_position.offset > 0 && has(applied_position) && has(received_position))
    }
}
