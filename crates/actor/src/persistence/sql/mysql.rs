//! MySQL and MariaDB, through mysql_async.

use std::time::Duration;

use mysql_async::prelude::Queryable;
use mysql_async::{ClientIdentity, Conn, Opts, OptsBuilder, PoolOpts, SslOpts, Value};

use super::driver::{Connection, Dialect, Driver, Parameter, Pending, Row, SqlError};
use super::settings::Settings;

pub(super) struct MySql {
    options: Opts,
    step_seconds: u64,
}

impl MySql {
    pub(super) fn new(settings: &Settings) -> Result<Self, SqlError> {
        let (url, step_seconds) =
            (Opts::from_url(&settings.url).map_err(SqlError::permanent)?, settings.limits.step().as_secs());
        if *url.pool_opts() != PoolOpts::default() || url.conn_ttl().is_some() {
            return Err(SqlError::permanent("the URL has settings for the driver's pool; use `connections_max`"));
        }
        let tls = tls(settings).or_else(|| url.ssl_opts().cloned());
        if tls.is_some() {
            // The driver takes the process's provider, and panics if two are compiled in and none is chosen. This
            // fails only if the program has chosen.
            let _ = rustls::crypto::ring::default_provider().install_default();
        }
        // The driver closes a connection politely, and would wait for a vanished server for ever.
        let keepalive = url.tcp_keepalive().or(Some(Duration::from_secs(step_seconds)));
        // By default it moves to the local socket whose path the server names, which may be that of a different server.
        let options = OptsBuilder::from_opts(url).prefer_socket(false).tcp_keepalive(keepalive).ssl_opts(tls);
        Ok(Self { options: options.into(), step_seconds })
    }
}

fn tls(settings: &Settings) -> Option<SslOpts> {
    let identity = settings.identity.clone().map(|(chain, key)| ClientIdentity::new(chain.into(), key.into()));
    let trust = SslOpts::default().with_disable_built_in_roots(true).with_root_certs(vec![settings.ca.clone()?.into()]);
    Some(trust.with_client_identity(identity))
}

impl Driver for MySql {
    fn dialect(&self) -> Dialect {
        Dialect {
            name_type: "VARBINARY(512)",
            data_type: "MEDIUMBLOB",
            table_options: " ENGINE = InnoDB",
            unless_present: "ON DUPLICATE KEY UPDATE write_id = write_id",
            // MySQL has no timeout for idle transactions, only this one for idle connections.
            begin: format!("SET SESSION wait_timeout = {}; START TRANSACTION", self.step_seconds),
            commit: "COMMIT; SET SESSION wait_timeout = DEFAULT",
            roll_back: "ROLLBACK; SET SESSION wait_timeout = DEFAULT",
        }
    }

    fn connect(&self) -> Pending<'_, Box<dyn Connection>> {
        Box::pin(async {
            let (mut connection, seconds) = (Conn::new(self.options.clone()).await?, self.step_seconds);
            // At the default level, locks on gaps would make neighbouring streams deadlock.
            let setup = format!(
                "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED; \
                 SET SESSION autocommit = 1, completion_type = 0, sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION', \
                 innodb_lock_wait_timeout = {seconds}, net_read_timeout = {seconds}, net_write_timeout = {seconds}"
            );
            connection.run(&setup).await?;
            Ok(Box::new(connection) as _)
        })
    }
}

impl Connection for Conn {
    fn run<'a>(&'a mut self, script: &'a str) -> Pending<'a, ()> {
        Box::pin(async move { Ok(self.query_drop(script).await?) })
    }

    fn query<'a>(&'a mut self, statement: &'a str, parameters: &'a [Parameter<'a>]) -> Pending<'a, Vec<Row>> {
        let parameters = Vec::from_iter(parameters.iter().map(|parameter| match *parameter {
            Parameter::Number(number) => Value::Int(number),
            Parameter::Bytes(bytes) => Value::Bytes(bytes.to_vec()),
        }));
        Box::pin(async move { self.exec(statement, parameters).await?.into_iter().map(row).collect() })
    }
}

fn row(found: mysql_async::Row) -> Result<Row, SqlError> {
    let mut row = Row::default();
    for value in found.unwrap() {
        match value {
            Value::Int(number) => row.numbers.push(number),
            Value::Bytes(data) => row.data = data,
            _ => return Err(SqlError::permanent("a column of the journal has an unexpected type")),
        }
    }
    Ok(row)
}

impl From<mysql_async::Error> for SqlError {
    fn from(error: mysql_async::Error) -> Self {
        /// The user has too many connections. That passes, though it has the SQLSTATE of a missing permission.
        const OVER_LIMIT: [u16; 2] = [1203, 1226];
        match &error {
            mysql_async::Error::Server(server) if !OVER_LIMIT.contains(&server.code) => {
                Self::of_driver(&error, &server.state)
            }
            _ => Self::of_driver(&error, ""),
        }
    }
}
