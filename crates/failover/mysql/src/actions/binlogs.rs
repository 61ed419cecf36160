//! Finding errant transactions, and the two ways to be rid of them.

use quorate_topology::{Gtids, Thread};

use super::{Actor, Outcome};
use crate::binlog_events::earlier;
use crate::dialect::literal;

/// The most empty transactions in one action. Each is a commit, and all must fit into the time-out.
const INJECTED_MAX: usize = 10_000;

impl Actor<'_> {
    pub(super) async fn inject_empty(&mut self, gtids: &Gtids) -> Outcome {
        self.require_mysql("commit empty transactions for given GTIDs")?;
        let missing = gtids.without(&self.answers().await?.executed()?);
        let missing: Vec<String> = missing.each().take(INJECTED_MAX + 1).collect();
        if missing.len() > INJECTED_MAX {
            return Err(format!("these are more than {INJECTED_MAX} transactions; nothing was committed").into());
        }
        for gtid in missing {
            let statements = format!("SET gtid_next = {}; BEGIN; COMMIT; SET gtid_next = AUTOMATIC", literal(&gtid));
            self.connection.run(&statements).await?;
        }
        Ok(())
    }

    pub(super) async fn forget_transactions(&mut self, gtids: &Gtids) -> Outcome {
        let answers = self.answers().await?;
        if answers.channels()?.iter().any(|it| it.receiver != Thread::Stopped || it.applier != Thread::Stopped) {
            return Err("replication must be stopped first".into());
        }
        // For MariaDB, this is the state of the binary log alone.
        let logged = Gtids::parse(answers.gtids.first().get("executed")).map_err(|error| error.to_string())?;
        let mut kept: Vec<String> = logged.without(gtids).to_string().split(',').map(str::to_owned).collect();
        let variable = if self.dialect.is_mariadb() { "gtid_binlog_state" } else { "gtid_purged" };
        if self.dialect.is_mariadb() {
            // It takes the last entry of a domain for the newest.
            kept.sort_by_key(|gtid| gtid.rsplit('-').next().and_then(|number| number.parse::<u64>().ok()));
        }
        let restore = format!("SET GLOBAL {variable} = {}", literal(&kept.join(",")));
        let result = self.connection.run(&format!("{}; {restore}", self.dialect.reset_binlogs())).await;
        result.map_err(|it| format!("{}; if the binary logs are gone, finish with: {restore}", it.message).into())
    }

    pub(super) async fn locate(&mut self, gtids: &Gtids) -> Outcome {
        self.require_mysql("say which transactions a binary log has")?;
        let files = self.connection.query("SHOW BINARY LOGS").await?;
        let files: Vec<String> = files.iter().map(|file| file.text("log_name")).collect();
        // Each file begins with the set of all earlier transactions.
        let executed = self.answers().await?.executed()?;
        let mut wanted = gtids.without(&gtids.without(&executed));
        for file in files.into_iter().rev() {
            if wanted.is_empty() {
                break;
            }
            let before = self.before_log(&file).await?;
            let here = wanted.without(&before.ok_or_else(|| format!("{file} does not list earlier transactions"))?);
            if !here.is_empty() {
                self.notes.insert(0, file);
                wanted = wanted.without(&here);
            }
        }
        Ok(())
    }

    /// The transactions that came before a binary log, if it says so.
    pub(super) async fn before_log(&mut self, name: &str) -> Outcome<Option<Gtids>> {
        let events = self.connection.query(&format!("SHOW BINLOG EVENTS IN {} LIMIT 3", literal(name))).await?;
        Ok(earlier(&events))
    }

    fn require_mysql(&self, what: &str) -> Outcome {
        if self.dialect.is_mariadb() { Err(format!("only MySQL can {what}").into()) } else { Ok(()) }
    }
}
