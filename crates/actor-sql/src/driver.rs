//! What the journal needs of a database and its driver.

use std::error::Error;
use std::time::Duration;
use std::{fmt, io};

use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};

use super::risk::Risk;

pub(super) type Pending<'a, T> = BoxFuture<'a, Result<T, SqlError>>;

pub(super) trait Driver: Send + Sync {
    fn dialect(&self) -> Dialect;

    /// Limits its own time, since it may have several hosts to try.
    fn connect(&self) -> Pending<'_, Box<dyn Connection>>;
}

/// Dropping it closes it, and so rolls back its transaction.
pub(super) trait Connection: Send {
    /// Runs statements that have no parameters.
    fn run<'a>(&'a mut self, script: &'a str) -> Pending<'a, ()>;

    /// Runs a statement with a `?` for each parameter.
    fn query<'a>(&'a mut self, statement: &'a str, parameters: &'a [Parameter<'a>]) -> Pending<'a, Vec<Row>>;

    /// Commits, and returns what could still lose the transaction. Fails if the wait for a replica was cut short.
    fn commit(&mut self) -> Pending<'_, Vec<Risk>>;

    /// What could lose a commit to these tables.
    fn review<'a>(&'a mut self, tables: &'a [String]) -> Pending<'a, Vec<Risk>>;

    /// The schema in which this table would be created. Fails if it only seems to be missing, for lack of a permission.
    fn schema_for<'a>(&'a mut self, table: &'a str) -> Pending<'a, String>;
}

/// The SQL that differs between databases.
pub(super) struct Dialect {
    pub(super) name_type: &'static str,
    pub(super) data_type: &'static str,
    pub(super) table_options: &'static str,
    /// Makes the insertion of a head do nothing if there is one.
    pub(super) unless_present: &'static str,
    /// Starts a transaction that the server ends if we fall silent, so that a frozen process can't keep its lock.
    pub(super) begin: String,
    /// Starts a transaction that only reads, and sees all tables as they were at one moment.
    pub(super) begin_reading: String,
    pub(super) roll_back: String,
}

#[derive(Clone, Copy)]
pub(super) enum Parameter<'a> {
    Number(i64),
    Bytes(&'a [u8]),
}

/// No statement selects more than one column of bytes.
#[derive(Default)]
pub(super) struct Row {
    pub(super) numbers: Vec<i64>,
    pub(super) data: Vec<u8>,
}

pub(super) struct SqlError {
    pub(super) message: String,
    /// Whether another attempt would fail in the same way.
    pub(super) is_permanent: bool,
    /// Whether the server has said that there is no such table.
    pub(super) is_missing_table: bool,
}

impl SqlError {
    pub(super) fn transient(message: impl fmt::Display) -> Self {
        Self { message: message.to_string(), is_permanent: false, is_missing_table: false }
    }

    pub(super) fn permanent(message: impl fmt::Display) -> Self {
        Self { is_permanent: true, ..Self::transient(message) }
    }

    /// `state` is the server's SQLSTATE, or empty.
    pub(super) fn of_server(message: String, state: &str) -> Self {
        // Bad data, a violated constraint, a failed login, no such database, and no such table or no permission.
        let is_permanent = ["22", "23", "28", "3D", "42"].iter().any(|class| state.starts_with(class));
        Self { message, is_permanent, is_missing_table: matches!(state, "42P01" | "42S02") }
    }

    /// Says where it happened.
    pub(super) fn at(self, place: impl fmt::Display) -> Self {
        Self { message: format!("{place}: {}", self.message), ..self }
    }

    /// The failure of two ways to do one thing.
    #[cfg(feature = "postgres")]
    pub(super) fn and(self, other: Self) -> Self {
        let is_same = self.message == other.message;
        let message = if is_same { self.message } else { format!("{}; {}", self.message, other.message) };
        Self { is_permanent: self.is_permanent && other.is_permanent, ..Self::transient(message) }
    }
}

impl From<io::Error> for SqlError {
    fn from(error: io::Error) -> Self {
        Self::transient(root_cause(&error))
    }
}

pub(super) fn root_cause(error: &(dyn Error + 'static)) -> String {
    let cause = std::iter::successors(Some(error), |&error| error.source()).last().unwrap_or(error);
    cause.downcast_ref().and_then(quorate_tls::tls_error).map_or_else(|| cause.to_string(), quorate_tls::describe)
}

pub(super) async fn in_time<T>(
    limit: Duration,
    step: impl Future<Output = Result<T, SqlError>>,
) -> Result<T, SqlError> {
    let late = |_| SqlError::transient(format_args!("the database did not answer within {limit:?}"));
    tokio::time::timeout(limit, step).await.map_err(late)?
}

pub(super) trait Socket: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Socket for T {}

/// A path that starts with `@` is in Linux's abstract namespace.
#[cfg(unix)]
pub(super) async fn unix_stream(path: &str) -> io::Result<tokio::net::UnixStream> {
    let path = path.strip_prefix('@').map_or_else(|| path.to_owned(), |name| format!("\0{name}"));
    tokio::net::UnixStream::connect(path).await
}

pub(super) async fn unix_socket(path: &str) -> Result<Box<dyn Socket>, SqlError> {
    #[cfg(unix)]
    return Ok(Box::new(unix_stream(path).await?));
    #[cfg(not(unix))]
    Err(SqlError::permanent(format_args!("can't connect to {path}: this system has no Unix sockets")))
}
