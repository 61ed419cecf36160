//! What the journal needs of a database and its driver.

use std::error::Error;
use std::fmt;

use futures_util::future::BoxFuture;

pub(super) type Pending<'a, T> = BoxFuture<'a, Result<T, SqlError>>;

pub(super) trait Driver: Send + Sync {
    fn dialect(&self) -> Dialect;
    fn connect(&self) -> Pending<'_, Box<dyn Connection>>;
}

/// Dropping it closes it, and so rolls back its transaction.
pub(super) trait Connection: Send {
    /// Runs statements that have no parameters.
    fn run<'a>(&'a mut self, script: &'a str) -> Pending<'a, ()>;

    /// Runs a statement with a `?` for each parameter.
    fn query<'a>(&'a mut self, statement: &'a str, parameters: &'a [Parameter<'a>]) -> Pending<'a, Vec<Row>>;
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
    pub(super) commit: &'static str,
    pub(super) roll_back: &'static str,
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
}

impl SqlError {
    pub(super) fn transient(message: impl fmt::Display) -> Self {
        Self { message: message.to_string(), is_permanent: false }
    }

    pub(super) fn permanent(message: impl fmt::Display) -> Self {
        Self { message: message.to_string(), is_permanent: true }
    }

    /// `state` is the server's SQLSTATE, or empty.
    pub(super) fn of_driver(error: &dyn Error, state: &str) -> Self {
        // Bad data, a violated constraint, a failed login, no such database, and no such table or no permission.
        let is_permanent = ["22", "23", "28", "3D", "42"].iter().any(|class| state.starts_with(class));
        let cause = std::iter::successors(Some(error), |&error| error.source()).last().unwrap_or(error);
        Self { message: cause.to_string(), is_permanent }
    }
}
