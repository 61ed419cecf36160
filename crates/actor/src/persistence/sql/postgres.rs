//! PostgreSQL, through tokio-postgres.

use std::collections::HashMap;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use tokio::task::JoinSet;
use tokio_postgres::config::{LoadBalanceHosts, SslMode, TargetSessionAttrs};
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Config, Statement};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::driver::{Connection, Dialect, Driver, Parameter, Pending, Row, SqlError};
use super::settings::Settings;

pub(super) struct Postgres {
    config: Config,
    tls: MakeRustlsConnect,
    step: Duration,
}

impl Postgres {
    pub(super) fn new(settings: &Settings) -> Result<Self, SqlError> {
        let (mut config, step) = (settings.url.parse::<Config>()?, settings.limits.step());
        let mode = match (&settings.ca, config.get_ssl_mode()) {
            (Some(_), SslMode::Disable) => return Err(SqlError::permanent("`tls` conflicts with sslmode=disable")),
            (Some(_), _) => SslMode::Require,
            (None, SslMode::Disable | SslMode::Prefer) => SslMode::Disable,
            (None, _) => return Err(SqlError::permanent("the URL requires TLS; pass the server's CA to `tls`")),
        };
        // If the URL has several hosts, a standby or a dead one must not keep us from the primary.
        let per_host = config.get_connect_timeout().copied().unwrap_or(step / config.get_hosts().len().max(1) as u32);
        config.ssl_mode(mode).target_session_attrs(TargetSessionAttrs::ReadWrite).connect_timeout(per_host);
        // That timeout ends once TCP has connected, so a frozen host takes a whole attempt. It must not always be first.
        config.load_balance_hosts(LoadBalanceHosts::Random);
        let tls =
            tls(settings).map_err(|error| SqlError::permanent(format_args!("bad certificate or key: {error}")))?;
        Ok(Self { config, tls: MakeRustlsConnect::new(tls), step })
    }
}

fn tls(settings: &Settings) -> Result<ClientConfig, Box<dyn Error>> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(settings.ca.as_deref().unwrap_or_default()) {
        roots.add(certificate?)?;
    }
    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions()?.with_root_certificates(roots);
    let Some((chain, key)) = &settings.identity else { return Ok(builder.with_no_client_auth()) };
    let chain = CertificateDer::pem_slice_iter(chain).collect::<Result<_, _>>()?;
    Ok(builder.with_client_auth_cert(chain, PrivateKeyDer::from_pem_slice(key)?)?)
}

impl Driver for Postgres {
    fn dialect(&self) -> Dialect {
        let ms = self.step.as_millis();
        Dialect {
            name_type: "BYTEA",
            data_type: "BYTEA",
            table_options: "",
            unless_present: "ON CONFLICT DO NOTHING",
            // Each value of `synchronous_commit` but `off` waits for the disk.
            begin: format!(
                "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL statement_timeout = {ms}; \
                 SET LOCAL idle_in_transaction_session_timeout = {ms}; SET LOCAL tcp_user_timeout = {ms}; \
                 SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'"
            ),
            commit: "COMMIT",
            roll_back: "ROLLBACK",
        }
    }

    fn connect(&self) -> Pending<'_, Box<dyn Connection>> {
        Box::pin(async {
            let (client, socket) = self.config.connect(self.tls.clone()).await?;
            let mut task = JoinSet::new();
            // If it fails, so does the client's next statement.
            task.spawn(socket.map(drop));
            Ok(Box::new(Connected { client, prepared: HashMap::new(), _task: task }) as _)
        })
    }
}

struct Connected {
    client: Client,
    /// At most one for each number of events in an append, and a few others.
    prepared: HashMap<String, Statement>,
    /// Dropping it closes the socket, even if a statement hangs.
    _task: JoinSet<()>,
}

impl Connection for Connected {
    fn run<'a>(&'a mut self, script: &'a str) -> Pending<'a, ()> {
        Box::pin(async { Ok(self.client.batch_execute(script).await?) })
    }

    fn query<'a>(&'a mut self, statement: &'a str, parameters: &'a [Parameter<'a>]) -> Pending<'a, Vec<Row>> {
        Box::pin(async move {
            if !self.prepared.contains_key(statement) {
                self.prepared.insert(statement.to_owned(), self.client.prepare(&numbered(statement)).await?);
            }
            let parameters = Vec::from_iter(parameters.iter().map(parameter));
            self.client.query(&self.prepared[statement], &parameters).await?.iter().map(row).collect()
        })
    }
}

/// Writes the parameters as `$1`, `$2` and so on.
fn numbered(statement: &str) -> String {
    (1..).zip(statement.split_inclusive('?')).map(|(number, part)| part.replace('?', &format!("${number}"))).collect()
}

fn parameter<'a>(parameter: &'a Parameter<'_>) -> &'a (dyn ToSql + Sync) {
    match parameter {
        Parameter::Number(number) => number,
        Parameter::Bytes(bytes) => bytes,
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
        Self::of_driver(&error, error.code().map_or("", |state| state.code()))
    }
}
