//! Reads when a server started, and which transactions it had then.
//!
//! A server opens a new binary log when it starts, and lists at its head what came before. No connection outlasts a
//! restart, so each connection asks once.

use quorate_topology::Instance;

use crate::binlog_events::{earlier, head};
use crate::connection::{Connection, Start};
use crate::dialect::PROBE_MARK;
use crate::failure::Failure;
use crate::reading::Answers;

/// Fills in [`Connection::start`].
pub(crate) async fn read(connection: &mut Connection, answers: &Answers, instance: &Instance) -> Result<(), Failure> {
    let time = connection.query_if_allowed(&format!("{PROBE_MARK} {}", connection.dialect().start_time())).await?;
    let logged = match instance.binlog.as_ref().filter(|_| instance.has_gtids) {
        Some(binlog) => earlier(&head(connection, &binlog.position.file).await?),
        None => None,
    };
    let executed = logged.map(|logged| logged.union(&answers.unlogged()));
    connection.start = Some(Start { at_s: time.first().number("started"), executed });
    Ok(())
}
