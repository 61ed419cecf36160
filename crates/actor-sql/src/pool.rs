//! Connections, their timeouts, and the pauses between attempts.
//!
//! **Invariant:** an idle connection has no transaction and no statement under way. A session that fails or is dropped
//! closes its connection.

use std::sync::Mutex;
use std::time::Duration;

use quorate_actor::persistence::PersistenceError;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep, timeout};

use super::driver::{Connection, Dialect, Driver, Parameter, Pending, Row, SqlError, in_time};
use super::durability::Durability;
use super::settings::Limits;
use crate::lock;

/// The first failure is usually just a connection that the server has closed.
const PAUSE_MIN: Duration = Duration::from_millis(10);
/// How late a call may notice that the server is back.
const PAUSE_MAX: Duration = Duration::from_millis(500);

pub(super) struct Pool {
    driver: Box<dyn Driver>,
    dialect: Dialect,
    limits: Limits,
    durability: Durability,
    permits: Semaphore,
    idle: Mutex<Vec<Box<dyn Connection>>>,
}

impl Pool {
    pub(super) fn new(driver: Box<dyn Driver>, limits: Limits, durability: Durability) -> Self {
        let dialect = driver.dialect();
        let permits = Semaphore::new(limits.connections);
        Self { driver, dialect, limits, durability, permits, idle: Mutex::default() }
    }

    pub(super) async fn session(&self) -> Result<Session<'_>, SqlError> {
        let Limits { connections, call } = self.limits;
        let Ok(Ok(_permit)) = timeout(call, self.permits.acquire()).await else {
            return Err(SqlError::transient(format_args!("all {connections} connections were busy for {call:?}")));
        };
        let idle = lock(&self.idle).pop();
        let connection = match idle {
            Some(connection) => connection,
            None => self.driver.connect().await?,
        };
        Ok(Session { pool: self, connection, _permit })
    }

    pub(super) fn retries(&self) -> Retries {
        Retries { deadline: Instant::now() + self.limits.call, pause: PAUSE_MIN }
    }

    async fn statement<T>(&self, step: Pending<'_, T>) -> Result<T, SqlError> {
        // After a restart or a failover the other connections are stale too, and each would cost an attempt.
        in_time(self.limits.step(), step).await.inspect_err(|_| lock(&self.idle).clear())
    }
}

/// A connection that is in use.
pub(super) struct Session<'p> {
    pool: &'p Pool,
    connection: Box<dyn Connection>,
    _permit: SemaphorePermit<'p>,
}

impl<'p> Session<'p> {
    pub(super) fn dialect(&self) -> &'p Dialect {
        &self.pool.dialect
    }

    pub(super) async fn run(&mut self, script: &str) -> Result<(), SqlError> {
        self.pool.statement(self.connection.run(script)).await
    }

    pub(super) async fn query(&mut self, statement: &str, parameters: &[Parameter<'_>]) -> Result<Vec<Row>, SqlError> {
        self.pool.statement(self.connection.query(statement, parameters)).await
    }

    /// Succeeds only if the transaction is durable. If it has changed a row, so is all that it has read.
    pub(super) async fn commit(mut self) -> Result<(), SqlError> {
        let pool = self.pool;
        let risks = pool.statement(self.connection.commit()).await?;
        self.release();
        pool.durability.check(&risks)
    }

    /// Fails if commits to these tables would not be durable.
    pub(super) async fn review(&mut self, tables: &[String]) -> Result<(), SqlError> {
        let risks = self.pool.statement(self.connection.review(tables)).await?;
        for risk in &risks {
            tracing::warn!("{risk}");
        }
        match self.pool.durability.check(&risks) {
            // A replica is away. Each commit checks that again.
            Err(error) if !error.is_permanent => Ok(()),
            outcome => outcome,
        }
    }

    pub(super) async fn schema_for(&mut self, table: &str) -> Result<String, SqlError> {
        self.pool.statement(self.connection.schema_for(table)).await
    }

    pub(super) async fn roll_back(mut self) -> Result<(), SqlError> {
        self.run(&self.dialect().roll_back).await.map(|()| self.release())
    }

    pub(super) fn release(self) {
        lock(&self.pool.idle).push(self.connection);
    }
}

/// The attempts of one call.
pub(super) struct Retries {
    deadline: Instant,
    pause: Duration,
}

impl Retries {
    /// Waits for the next attempt, or gives up.
    pub(super) async fn back_off(&mut self, error: SqlError) -> Result<(), PersistenceError> {
        let pause = self.pause;
        self.pause = (2 * pause).min(PAUSE_MAX);
        if error.is_permanent || Instant::now() + pause >= self.deadline {
            return Err(PersistenceError::Storage(error.message));
        }
        tracing::debug!(error = error.message, "a call to the journal's database failed; trying again");
        sleep(pause).await;
        Ok(())
    }
}
