//! Lists binary logs, and reads how they begin.

use quorate_topology::Gtids;

use crate::connection::Connection;
use crate::dialect::{PROBE_MARK, literal};
use crate::failure::Failure;
use crate::rows::Rows;

/// The events before a binary log's first transaction, and that one's GTID.
pub(crate) const HEAD_EVENTS: usize = 8;

/// The names of a server's binary logs, oldest first.
pub(crate) async fn files(connection: &mut Connection) -> Result<Vec<String>, Failure> {
    let files = connection.query_if_allowed(&format!("{PROBE_MARK} SHOW BINARY LOGS")).await?;
    Ok(files.iter().map(|file| file.at(0).to_owned()).collect())
}

/// The first events of a binary log.
pub(crate) async fn head(connection: &mut Connection, file: &str) -> Result<Rows, Failure> {
    let query = format!("{PROBE_MARK} SHOW BINLOG EVENTS IN {} LIMIT {HEAD_EVENTS}", literal(file));
    connection.query_if_allowed(&query).await
}

/// What a binary log lists as having been logged before it; `None` if these events have no such list.
pub(crate) fn earlier(events: &Rows) -> Option<Gtids> {
    let list = info(events, "Gtid_list").or_else(|| info(events, "Previous_gtids"))?;
    Gtids::parse(list.trim_matches(['[', ']'])).ok()
}

/// The text of the first event of this kind.
pub(crate) fn info<'a>(events: &'a Rows, kind: &str) -> Option<&'a str> {
    events.iter().find(|event| event.get("event_type") == kind).map(|event| event.get("info"))
}
