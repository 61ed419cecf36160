//! The tables of applications, and how many rows they have. A rebuild compares those of the copy with the donor's.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_topology::{ActionError, InstanceKey, Table};
use tokio::time::timeout;

use crate::Settings;
use crate::connection::{Connection, Connector};
use crate::dialect::{identifier, literal};
use crate::failure::Failure;

/// How long counting the rows of all tables may take.
const COUNT_TIMEOUT: Duration = Duration::from_secs(24 * 3_600);

/// A table that can't be opened has no engine. The other engines here keep no rows on the server's disk.
const STORED: &str = "TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') \
    AND TABLE_SCHEMA NOT IN ('mysql', 'sys', 'performance_schema', 'information_schema') \
    AND COALESCE(ENGINE, '') NOT IN ('MEMORY', 'BLACKHOLE', 'FEDERATED', 'SPIDER', 'CONNECT', 'MRG_MyISAM')";

/// The tables that a copy must have, and that meet a further condition in SQL.
pub(crate) async fn list(
    connection: &mut Connection,
    settings: &Settings,
    condition: &str,
) -> Result<Vec<Table>, Failure> {
    // Heartbeat writes are not replicated.
    let heartbeats = literal(settings.heartbeat_table.as_deref().unwrap_or_default());
    let query = format!(
        "SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES \
         WHERE {STORED} AND CONCAT(TABLE_SCHEMA, '.', TABLE_NAME) <> {heartbeats} AND {condition}"
    );
    let tables = connection.query(&query).await?;
    Ok(tables.iter().map(|it| Table { database: it.at(0).to_owned(), name: it.at(1).to_owned() }).collect())
}

pub(crate) async fn count_rows(
    connector: &Connector,
    key: &InstanceKey,
    only: Option<&[Table]>,
) -> Result<BTreeMap<Table, u64>, ActionError> {
    let settings = connector.credentials.settings_for(key);
    let counting = async {
        let connecting = timeout(settings.action_timeout, connector.connect(key)).await;
        let mut connection = connecting.map_err(|_| format!("no answer within {:?}", settings.action_timeout))??;
        let tables = match only {
            Some(tables) => tables.to_vec(),
            None => list(&mut connection, &settings, "TRUE").await?,
        };
        let mut counts = BTreeMap::new();
        for table in tables {
            counts.extend(count(&mut connection, &table).await?.map(|rows| (table, rows)));
        }
        connection.close().await;
        Ok::<_, Failure>(counts)
    };
    let counted = timeout(COUNT_TIMEOUT, counting).await.unwrap_or_else(|_| Err("counting takes too long".into()));
    counted.map_err(|failure| ActionError(failure.message))
}

/// `None` if it has just been dropped.
async fn count(connection: &mut Connection, table: &Table) -> Result<Option<u64>, Failure> {
    const NO_SUCH_DATABASE: u16 = 1049;
    const NO_SUCH_TABLE: u16 = 1146;
    let query = format!("SELECT COUNT(*) AS count FROM {}.{}", identifier(&table.database), identifier(&table.name));
    match connection.query(&query).await {
        Ok(rows) => Ok(rows.first().number("count")),
        Err(Failure { code: Some(NO_SUCH_DATABASE | NO_SUCH_TABLE), .. }) => Ok(None),
        Err(failure) => Err(Failure { message: format!("{table}: {}", failure.message), ..failure }),
    }
}
