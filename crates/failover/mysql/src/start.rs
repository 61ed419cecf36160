//! Reads when a server started, and which transactions it had then.
//!
//! A server opens a new binary log when it starts, and lists at its head what came before. No connection outlasts a
//! restart, so each connection asks once.

use quorate_topology::{Instance, Position};

use crate::binlog_events::{earlier, head};
use crate::connection::{Connection, Start};
use crate::dialect::PROBE_MARK;
use crate::failure::Failure;
use crate::reading::Answers;

/// Fills in [`Connection::start`].
pub(crate) async fn read(connection: &mut Connection, answers: &Answers, instance: &Instance) -> Result<(), Failure> {
    let time = connection.query_if_allowed(&format!("{PROBE_MARK} {}", connection.dialect().start_time())).await?;
    let file = instance.binlog.as_ref().filter(|_| instance.has_gtids).map(|binlog| binlog.position.file.clone());
    // MariaDB's InnoDB binary log goes on in the same file, whose head says nothing about the start.
    let file = file.filter(|file| !file.ends_with(".ibb"));
    let logged = match &file {
        Some(file) => earlier(&head(connection, file).await?),
        None => None,
    };
    let binlog = file.filter(|_| logged.is_some()).map(|file| Position { file, offset: 0 });
    let executed = logged.map(|logged| logged.union(&answers.unlogged()));
    connection.start = Some(Start { at_s: time.first().number("started"), executed, binlog });
    Ok(())
}
