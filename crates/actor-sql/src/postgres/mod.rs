//! PostgreSQL, through tokio-postgres.
//!
//! A pooler may give each transaction a different session. So settings last for one transaction, and statements are only
//! kept prepared if the server sees our own socket as its client.

mod channel_binding;
mod conninfo;
mod defaults;
mod dial;
mod options;
mod own_certificate;
mod passfile;
mod require_auth;
mod ssl;

use std::collections::HashMap;
use std::future::poll_fn;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;
use tokio_postgres::error::Severity;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{AsyncMessage, Client, SimpleQueryMessage, Statement};

use self::dial::Dialer;
use self::options::{Options, Target};
use super::driver::{Connection, Dialect, Driver, Parameter, Pending, Row, SqlError};
use super::risk::{Incident, Risk};
use super::settings::Settings;

/// Selects the names of the settings that are off, but must be on to survive a loss of power. A reload can change them.
const UNSAFE_SETTINGS: &str = "SELECT CASE current_setting('fsync') WHEN 'off' THEN 'fsync' END, \
                               CASE current_setting('full_page_writes') WHEN 'off' THEN 'full_page_writes' END";

/// Finds the table `$1` in the schemas of the search path that the server skips, because the user may not use them.
const HIDDEN_SCHEMAS: &str = "SELECT nspname FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace \
    WHERE relname = $1 AND NOT has_schema_privilege(n.oid, 'USAGE') AND lower(nspname) = ANY (regexp_split_to_array(\
    lower(replace(replace(current_setting('search_path'), '\"', ''), '$user', current_user)), ' *, *'))";

pub(super) struct Postgres {
    dialer: Dialer,
    step: Duration,
}

impl Postgres {
    pub(super) fn new(settings: &Settings) -> Result<Self, SqlError> {
        let mut conninfo = conninfo::parse(&settings.url)?;
        defaults::add(&mut conninfo)?;
        Ok(Self { dialer: Dialer::new(Options::new(&conninfo, settings)?), step: settings.limits.step() })
    }
}

impl Driver for Postgres {
    fn dialect(&self) -> Dialect {
        let ms = self.step.as_millis();
        let timeouts = format!(
            "SET LOCAL statement_timeout = {ms}; SET LOCAL idle_in_transaction_session_timeout = {ms}; \
             SET LOCAL tcp_user_timeout = {ms}"
        );
        Dialect {
            name_type: "BYTEA",
            data_type: "BYTEA",
            table_options: "",
            unless_present: "ON CONFLICT (stream) DO NOTHING",
            // Only `on` and `remote_apply` wait for the disks of both the primary and its synchronous standbys.
            begin: format!(
                "BEGIN ISOLATION LEVEL READ COMMITTED; {timeouts}; \
                 SET LOCAL client_min_messages = warning; SELECT set_config('synchronous_commit', 'on', true) \
                 WHERE current_setting('synchronous_commit') <> 'remote_apply'"
            ),
            begin_reading: format!("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; {timeouts}"),
            roll_back: "ROLLBACK".into(),
        }
    }

    fn connect(&self) -> Pending<'_, Box<dyn Connection>> {
        Box::pin(async { Ok(Box::new(self.dialer.connect().await?) as _) })
    }
}

struct Connected {
    client: Client,
    /// `None` if there may be a pooler. At most one for each number of events in an append, and a few others.
    prepared: Option<HashMap<String, Statement>>,
    /// Set before the answer to the statement that caused the warning.
    has_warning: Arc<AtomicBool>,
    /// Dropping it closes the socket, even if a statement hangs.
    _task: JoinSet<()>,
}

impl Connected {
    /// Fails unless the session fits `target`. `ends` are our address and the port that we have connected to.
    async fn new<S, T>(
        client: Client,
        mut socket: tokio_postgres::Connection<S, T>,
        ends: Option<(SocketAddr, u16)>,
        target: Target,
    ) -> Result<Self, SqlError>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
        T: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let has_warning = Arc::new(AtomicBool::new(false));
        let flag = has_warning.clone();
        let mut task = JoinSet::new();
        task.spawn(async move {
            // If it fails, so does the client's next statement.
            while let Some(Ok(message)) = poll_fn(|task| socket.poll_message(task)).await {
                if matches!(message, AsyncMessage::Notice(it) if it.parsed_severity() == Some(Severity::Warning)) {
                    flag.store(true, Ordering::SeqCst);
                }
            }
        });
        let select = "SELECT current_setting('transaction_read_only') = 'on', pg_is_in_recovery(), \
                      inet_client_addr(), inet_client_port(), inet_server_port()";
        let found = client.query_typed_one(select, &[]).await?;
        let is_unfit = match target {
            Target::Any => false,
            Target::Primary => found.try_get(1)?,
            Target::ReadWrite => found.try_get(0)?,
        };
        if is_unfit {
            return Err(SqlError::transient("the session is read-only; connect to the primary"));
        }
        let seen: (Option<IpAddr>, Option<i32>, Option<i32>) =
            (found.try_get(2)?, found.try_get(3)?, found.try_get(4)?);
        let is_direct =
            ends.is_some_and(|(ours, port)| seen == (Some(ours.ip()), Some(ours.port().into()), Some(port.into())));
        Ok(Self { client, prepared: is_direct.then(HashMap::new), has_warning, _task: task })
    }

    /// Finds the risks that the server's settings have at this moment, and runs a statement in the same round trip.
    async fn risks_before(&self, statement: &str) -> Result<Vec<Risk>, SqlError> {
        let mut risks = Vec::new();
        for message in self.client.simple_query(&format!("{UNSAFE_SETTINGS}; {statement}")).await? {
            let SimpleQueryMessage::Row(row) = message else { continue };
            for name in (0..row.len()).filter_map(|column| row.get(column)) {
                risks.push(Risk { cause: format!("the server has {name} = off"), lost_in: Incident::PowerLoss });
            }
        }
        Ok(risks)
    }
}

impl Connection for Connected {
    fn run<'a>(&'a mut self, script: &'a str) -> Pending<'a, ()> {
        Box::pin(async { Ok(self.client.batch_execute(script).await?) })
    }

    fn query<'a>(&'a mut self, statement: &'a str, parameters: &'a [Parameter<'a>]) -> Pending<'a, Vec<Row>> {
        Box::pin(async move {
            let parameters = parameters.iter().map(parameter);
            let Some(prepared) = &mut self.prepared else {
                let parameters = Vec::from_iter(parameters);
                return self.client.query_typed(&numbered(statement), &parameters).await?.iter().map(row).collect();
            };
            if !prepared.contains_key(statement) {
                prepared.insert(statement.to_owned(), self.client.prepare(&numbered(statement)).await?);
            }
            let parameters = Vec::from_iter(parameters.map(|(value, _)| value));
            self.client.query(&prepared[statement], &parameters).await?.iter().map(row).collect()
        })
    }

    fn commit(&mut self) -> Pending<'_, Vec<Risk>> {
        Box::pin(async {
            self.has_warning.store(false, Ordering::SeqCst);
            let risks = self.risks_before("COMMIT").await?;
            // A cancelled wait for a standby is a success with a warning. That has no code, and its text is translated.
            if self.has_warning.load(Ordering::SeqCst) {
                return Err(SqlError::transient("the commit ended with a warning, and may not have reached a standby"));
            }
            Ok(risks)
        })
    }

    fn review<'a>(&'a mut self, tables: &'a [String]) -> Pending<'a, Vec<Risk>> {
        Box::pin(async move {
            let tables = tables.join("'::regclass, '");
            let select =
                format!("SELECT relname FROM pg_class WHERE relpersistence <> 'p' AND oid IN ('{tables}'::regclass)");
            let mut risks = self.risks_before("").await?;
            for found in self.client.query_typed(&select, &[]).await? {
                let cause = format!("the table {} is unlogged", found.try_get::<_, &str>(0)?);
                risks.push(Risk { cause, lost_in: Incident::Crash });
            }
            Ok(risks)
        })
    }

    fn schema_for<'a>(&'a mut self, table: &'a str) -> Pending<'a, String> {
        Box::pin(async move {
            if let Some(found) = self.client.query_typed(HIDDEN_SCHEMAS, &[(&table, Type::NAME)]).await?.pop() {
                let schema: &str = found.try_get(0)?;
                return Err(SqlError::permanent(format_args!(
                    "permission denied for schema {schema}, which has {table}; grant USAGE on it"
                )));
            }
            Ok(self.client.query_typed_one("SELECT COALESCE(current_schema(), '')", &[]).await?.try_get(0)?)
        })
    }
}

/// Writes the parameters as `$1`, `$2` and so on.
fn numbered(statement: &str) -> String {
    (1..).zip(statement.split_inclusive('?')).map(|(number, part)| part.replace('?', &format!("${number}"))).collect()
}

fn parameter<'a>(parameter: &'a Parameter<'_>) -> (&'a (dyn ToSql + Sync), Type) {
    match parameter {
        Parameter::Number(number) => (number, Type::INT8),
        Parameter::Bytes(bytes) => (bytes, Type::BYTEA),
    }
}

fn row(found: &tokio_postgres::Row) -> Result<Row, SqlError> {
    let mut row = Row::default();
    for (index, column) in found.columns().iter().enumerate() {
        if *column.type_() == Type::BYTEA {
            row.data = found.try_get(index)?;
        } else {
            row.numbers.push(found.try_get(index)?);
        }
    }
    Ok(row)
}

impl From<tokio_postgres::Error> for SqlError {
    fn from(error: tokio_postgres::Error) -> Self {
        Self::of_server(super::driver::root_cause(&error), error.code().map_or("", |state| state.code()))
    }
}
