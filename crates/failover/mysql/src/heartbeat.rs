//! Heartbeat writes, which find a primary that answers but can't commit.
//!
//! They bypass the binary log. A logged one could stop a replica that filters, or that was loaded from a dump without
//! the table; and on the wrong server it would be an errant transaction. A binary log that can't be written holds up
//! the probe itself, and one that can't be synced shows in the process list.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_base::Host;
use quorate_topology::{InstanceKey, Writes};
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::Instant;

use crate::InvalidSettings;
use crate::connection::{Connection, Connector};
use crate::dialect::{HEARTBEAT_MARK, identifier};
use crate::failure::Failure;

/// Each observer draws one of this many rows, so that they don't wait for each other.
const OBSERVERS: u64 = 1 << 16;
/// The longest name of a database or a table.
const NAME_CHARACTERS_MAX: usize = 64;

/// Makes the writes of this observer.
pub(crate) struct Writer {
    connector: Arc<Connector>,
    host: Host,
    write: String,
    create: [String; 2],
}

/// The writes to one server. Dropping this abandons the one that is under way.
#[derive(Default)]
pub(crate) struct Beats {
    last: Writes,
    connection: Option<Connection>,
    pending: Option<Pending>,
}

struct Pending {
    since: Instant,
    /// Its session; 0 while it connects.
    id: Arc<AtomicU64>,
    end: oneshot::Receiver<(Writes, Option<Connection>)>,
}

impl Beats {
    /// The session of a write that has taken longer than `time_limit`.
    pub(crate) fn late_session(&mut self, time_limit: Duration) -> Option<u64> {
        self.collect();
        let late = self.pending.as_ref().filter(|pending| pending.since.elapsed() > time_limit);
        late.map(|pending| pending.id.load(Ordering::Relaxed))
    }

    /// Gives up its connection, unless a write is under way.
    pub(crate) fn disconnect(&mut self) {
        self.collect();
        self.connection = None;
    }

    fn collect(&mut self) {
        let Some(pending) = &mut self.pending else { return };
        (self.last, self.connection) = match pending.end.try_recv() {
            Ok(end) => end,
            Err(TryRecvError::Closed) => (Writes::Untested, None),
            Err(TryRecvError::Empty) => return,
        };
        self.pending = None;
    }
}

impl Writer {
    pub(crate) fn new(name: &str, connector: Arc<Connector>, host: Host) -> Result<Self, InvalidSettings> {
        let is_name = |name: &str| (1..=NAME_CHARACTERS_MAX).contains(&name.chars().count()) && !name.contains('.');
        let (database, table) = (name.split_once('.').filter(|(database, table)| is_name(database) && is_name(table)))
            .ok_or_else(|| InvalidSettings(format!("the heartbeat table must be DATABASE.TABLE, not {name:?}")))?;
        let database = identifier(database);
        let table = format!("{database}.{}", identifier(table));
        let observer = host.random.below(OBSERVERS);
        // Our account may be allowed to write on a read-only server.
        let write = format!(
            "{HEARTBEAT_MARK} INSERT INTO {table} (server_id, observer, written_at) \
             SELECT @@global.server_id, {observer}, UTC_TIMESTAMP(6) FROM DUAL WHERE {IS_WRITABLE} \
             ON DUPLICATE KEY UPDATE written_at = UTC_TIMESTAMP(6)"
        );
        let create = [
            format!("CREATE DATABASE IF NOT EXISTS {database}"),
            format!(
                "CREATE TABLE IF NOT EXISTS {table} (server_id INT UNSIGNED, observer SMALLINT UNSIGNED, \
                 written_at DATETIME(6) NOT NULL, PRIMARY KEY (server_id, observer)) ENGINE = InnoDB"
            ),
        ];
        Ok(Self { connector, host, write, create })
    }

    /// Starts a write unless one is under way. Returns what became of the last that has ended.
    pub(crate) fn beat(self: &Arc<Self>, beats: &mut Beats, key: &InstanceKey) -> Writes {
        beats.collect();
        if beats.pending.is_none() {
            let (mut sender, end) = oneshot::channel();
            let id = Arc::new(AtomicU64::new(0));
            beats.pending = Some(Pending { since: Instant::now(), id: id.clone(), end });
            let writer = self.clone();
            let key = key.clone();
            let mut connection = beats.connection.take();
            self.host.spawn(async move {
                let result = tokio::select! {
                    biased;
                    () = sender.closed() => return,
                    result = writer.write(&mut connection, &key, &id) => result,
                };
                let connection = connection.filter(|_| result.is_ok());
                let _ = sender.send((result.map_or_else(outcome_of, |()| Writes::Committed), connection));
            });
        }
        beats.last.clone()
    }

    async fn write(&self, kept: &mut Option<Connection>, key: &InstanceKey, id: &AtomicU64) -> Result<(), Failure> {
        const NO_SUCH_DATABASE: u16 = 1049;
        const NO_SUCH_TABLE: u16 = 1146;
        let connection = match kept {
            Some(connection) => connection,
            None => kept.insert(self.connect(key).await?),
        };
        id.store(connection.id, Ordering::Relaxed);
        match connection.run(&self.write).await {
            Err(Failure { code: Some(NO_SUCH_DATABASE | NO_SUCH_TABLE), .. }) => {
                self.create(connection).await?;
                connection.run(&self.write).await
            }
            result => result,
        }
    }

    async fn connect(&self, key: &InstanceKey) -> Result<Connection, Failure> {
        let mut connection = self.connector.connect(key).await?;
        // The process list does not show a wait for a row, so that must end with an error.
        connection.run("SET SESSION sql_log_bin = 0, innodb_lock_wait_timeout = 1").await?;
        Ok(connection)
    }

    async fn create(&self, connection: &mut Connection) -> Result<(), Failure> {
        connection.run(&format!("SET SESSION lock_wait_timeout = 0; {}", self.create.join("; "))).await?;
        connection.run("SET SESSION lock_wait_timeout = DEFAULT").await
    }
}

/// `read_only` is a number in most releases, and a word in MariaDB 12.
const IS_WRITABLE: &str = "CONCAT(@@global.read_only) IN ('0', 'OFF')";

fn outcome_of(failure: Failure) -> Writes {
    match failure.code {
        // A lock wait has timed out, or InnoDB is read-only or in forced recovery.
        Some(1205 | 1036 | 1874 | 1881) => Writes::Blocked,
        // The disk, or the table.
        Some(1021 | 1114) => Writes::DiskFull,
        Some(_) if failure.message.contains("No space left") => Writes::DiskFull,
        // No connection, no table or a refusal because it has just become read-only, or the write was killed.
        None | Some(1040 | 1203 | 1049 | 1146 | 1290 | 1317 | 1927) => Writes::Untested,
        Some(_) => Writes::Refused(failure.message),
    }
}
