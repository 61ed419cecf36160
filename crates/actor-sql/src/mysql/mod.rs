//! MySQL and MariaDB.
//!
//! The login is that of `quorate-mysql-wire`. Compression, prepared statements and rows are those of mysql_common. Its
//! drivers are not used, because their TLS installs a provider of rustls for the whole process, or panics if it can't
//! choose one.

mod binlog;
mod login;
mod options;
mod read_only;
mod semi_sync;
mod wire;

use std::collections::HashMap;
use std::time::Duration;

use mysql_common::Value;

use self::binlog::Filters;
use self::options::Options;
use self::semi_sync::SemiSync;
use self::wire::Wire;
use super::driver::{Connection, Dialect, Driver, Parameter, Pending, Row, SqlError, in_time};
use super::risk::{Incident, Risk};
use super::settings::Settings;

/// The largest append, with the longest name of a stream beside each event.
const PACKET_BYTES_MIN: usize = 300 << 10;

pub(super) struct MySql {
    options: Options,
    step: Duration,
    is_read_only: bool,
}

impl MySql {
    pub(super) fn new(settings: &Settings) -> Result<Self, SqlError> {
        Ok(Self { options: Options::new(settings)?, step: settings.limits.step(), is_read_only: settings.is_read_only })
    }

    /// The statement that sets the timeout of a connection without a transaction.
    fn set_idle_timeout(&self) -> String {
        let seconds = self.options.idle_seconds.map_or_else(|| "DEFAULT".to_owned(), |seconds| seconds.to_string());
        format!("SET SESSION wait_timeout = {seconds}")
    }

    async fn open(&self) -> Result<Box<dyn Connection>, SqlError> {
        let mut wire = login::connect(&self.options).await?;
        let seconds = self.step.as_secs();
        let set_idle_timeout = self.set_idle_timeout();
        // At the default level, locks on gaps would make neighbouring streams deadlock.
        let setup = format!(
            "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED; \
             SET SESSION autocommit = 1, completion_type = 0, sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION', \
             sql_select_limit = 18446744073709551615, innodb_lock_wait_timeout = {seconds}, \
             net_read_timeout = {seconds}, net_write_timeout = {seconds}; {set_idle_timeout}; \
             SHOW GLOBAL VARIABLES WHERE Variable_name IN \
             ('read_only', 'max_allowed_packet', 'rpl_semi_sync_master_enabled', 'rpl_semi_sync_source_enabled')"
        );
        let mut semi_sync = None;
        for [name, value] in wire.texts(&setup).await? {
            match &*name {
                "read_only" if value != "OFF" && !self.is_read_only => return Err(read_only::refusal()),
                "max_allowed_packet" if value.parse().is_ok_and(|bytes: usize| bytes < PACKET_BYTES_MIN) => {
                    return Err(SqlError::permanent(format_args!(
                        "the server's max_allowed_packet is {value}, but must be at least {PACKET_BYTES_MIN}"
                    )));
                }
                "rpl_semi_sync_master_enabled" | "rpl_semi_sync_source_enabled" => {
                    let prefix = name.trim_end_matches("_enabled").to_owned();
                    semi_sync = Some(SemiSync::new(prefix, value != "OFF"));
                }
                _ => {}
            }
        }
        Ok(Box::new(Connected {
            wire,
            prepared: HashMap::new(),
            prepared_max: self.options.prepared_max,
            semi_sync,
            filters: None,
            set_idle_timeout,
        }))
    }
}

impl Driver for MySql {
    fn dialect(&self) -> Dialect {
        // MySQL has no timeout for idle transactions, only this one for idle connections.
        let timeout = format!("SET SESSION wait_timeout = {}", self.step.as_secs());
        Dialect {
            name_type: "VARBINARY(512)",
            data_type: "MEDIUMBLOB",
            table_options: " ENGINE = InnoDB",
            unless_present: "ON DUPLICATE KEY UPDATE write_id = write_id",
            begin: format!("{}; {timeout}; START TRANSACTION", read_only::guard()),
            begin_reading: format!(
                "{timeout}; SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; START TRANSACTION READ ONLY"
            ),
            roll_back: format!("ROLLBACK; {}", self.set_idle_timeout()),
        }
    }

    fn connect(&self) -> Pending<'_, Box<dyn Connection>> {
        Box::pin(in_time(self.step, self.open()))
    }
}

struct Connected {
    wire: Wire,
    /// The server's ids of statements.
    prepared: HashMap<String, u32>,
    prepared_max: usize,
    /// `None` if the server lacks the plugin.
    semi_sync: Option<SemiSync>,
    /// `None` until semi-synchronous replication makes them matter.
    filters: Option<Filters>,
    set_idle_timeout: String,
}

impl Connected {
    /// Runs the statements of a commit, if any, and then finds the risks that the server's settings have at that moment.
    async fn risks_after(&mut self, commit: Option<&str>) -> Result<Vec<Risk>, SqlError> {
        if let Some(semi_sync) = &mut self.semi_sync {
            semi_sync.before_commit(&mut self.wire).await?;
        }
        let enabled = self.semi_sync.as_ref().map_or("0".to_owned(), |it| format!("@@{}_enabled + 0", it.prefix));
        // Only MariaDB has `last_gtid`, and only it runs what is in the comment.
        let script = format!(
            "{}SELECT @@innodb_flush_log_at_trx_commit, IF(@@log_bin, @@sync_binlog, 1), {enabled}, {}, \
             @@log_bin AND @@sql_log_bin, COALESCE(/*M! @@last_gtid, */ 'unknown')",
            commit.unwrap_or_default(),
            read_only::IS_OFF
        );
        let found = self.wire.texts(&script).await.map_err(read_only::explain)?.pop();
        // A session that is killed while it waits for a replica reports success, but skips the remaining statements.
        let Some([flush, sync_binlog, enabled, writable, logging, last_gtid]) = found else {
            return Err(SqlError::transient("the commit was interrupted, and may not have reached a replica"));
        };
        // It was demoted during the commit.
        if writable != "1" {
            return Err(read_only::refusal());
        }
        let mut risks = Vec::new();
        if !matches!(&*flush, "1" | "3") {
            let lost_in = if flush == "0" { Incident::Crash } else { Incident::PowerLoss };
            risks.push(Risk { cause: format!("the server has innodb_flush_log_at_trx_commit = {flush}"), lost_in });
        }
        if sync_binlog != "1" {
            let cause = format!("the server has sync_binlog = {sync_binlog}");
            risks.push(Risk { cause, lost_in: Incident::PowerLoss });
        }
        if enabled != "0" {
            let filters = self.filters().await?;
            // Each of our commits changes a row, so it has a GTID if it was logged.
            if logging == "0" {
                risks.push(unlogged("log_bin = 0 or sql_log_bin = 0"));
            } else if filters == Filters::Exclude || (commit.is_some() && last_gtid.is_empty()) {
                risks.push(unlogged("binlog_do_db or binlog_ignore_db"));
            } else if filters == Filters::Unknown && last_gtid == "unknown" && commit.is_none() {
                tracing::warn!("can't check that the binary log includes the journal; grant REPLICATION CLIENT");
            }
        }
        if let Some(semi_sync) = &mut self.semi_sync
            && let Some(cause) = semi_sync.failure(&mut self.wire, enabled != "0").await?
        {
            risks.push(Risk { cause: format!("semi-synchronous replication {cause}"), lost_in: Incident::Failover });
        }
        Ok(risks)
    }

    async fn filters(&mut self) -> Result<Filters, SqlError> {
        match self.filters {
            Some(filters) => Ok(filters),
            None => Ok(*self.filters.insert(Filters::read(&mut self.wire).await?)),
        }
    }
}

impl Connection for Connected {
    fn run<'a>(&'a mut self, script: &'a str) -> Pending<'a, ()> {
        Box::pin(async { self.wire.run(script).await.map(drop).map_err(read_only::explain) })
    }

    fn query<'a>(&'a mut self, statement: &'a str, parameters: &'a [Parameter<'a>]) -> Pending<'a, Vec<Row>> {
        let parameters = Vec::from_iter(parameters.iter().map(|parameter| match *parameter {
            Parameter::Number(number) => Value::Int(number),
            Parameter::Bytes(bytes) => Value::Bytes(bytes.to_vec()),
        }));
        Box::pin(async move {
            let known = self.prepared.get(statement).copied();
            let id = match known {
                Some(id) => id,
                None => self.wire.prepare(statement).await?,
            };
            let rows = self.wire.execute(id, &parameters).await?;
            match known {
                Some(_) => {}
                None if self.prepared.len() < self.prepared_max => _ = self.prepared.insert(statement.to_owned(), id),
                None => self.wire.close_statement(id).await?,
            }
            rows.into_iter().map(row).collect()
        })
    }

    fn commit(&mut self) -> Pending<'_, Vec<Risk>> {
        let commit = format!("{}; COMMIT; {}; ", read_only::guard(), self.set_idle_timeout);
        Box::pin(async move { self.risks_after(Some(&commit)).await })
    }

    fn review<'a>(&'a mut self, tables: &'a [String]) -> Pending<'a, Vec<Risk>> {
        Box::pin(async move {
            let select = format!(
                "SELECT table_name, engine FROM information_schema.tables \
                 WHERE table_schema = DATABASE() AND table_name IN ('{}') \
                 AND engine NOT IN (SELECT engine FROM information_schema.engines WHERE transactions = 'YES')",
                tables.join("', '")
            );
            if let Some([table, engine]) = self.wire.texts(&select).await?.pop() {
                return Err(SqlError::permanent(format_args!(
                    "{table} uses the engine {engine}, which has no transactions; convert it to InnoDB"
                )));
            }
            self.risks_after(None).await
        })
    }

    fn schema_for<'a>(&'a mut self, _: &'a str) -> Pending<'a, String> {
        Box::pin(self.wire.database())
    }
}

fn unlogged(setting: &str) -> Risk {
    let cause = format!("{setting} keeps the journal out of the binary log and of semi-synchronous replication");
    Risk { cause, lost_in: Incident::AnyFailover }
}

fn row(values: Vec<Value>) -> Result<Row, SqlError> {
    let mut row = Row::default();
    for value in values {
        match value {
            Value::Int(number) => row.numbers.push(number),
            Value::Bytes(data) => row.data = data,
            _ => return Err(SqlError::permanent("a column of the journal has an unexpected type")),
        }
    }
    Ok(row)
}
