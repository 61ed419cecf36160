//! Finds or creates the [tables](super::tables) when a journal connects.
//!
//! **Invariant:** a table is created only if the server says that there is none, and the others are missing or empty. An
//! empty table in place of a hidden or lost one would make stored streams look new.

use super::driver::{Dialect, SqlError};
use super::pool::{Pool, Session};
use super::tables::{self, HEAD_COLUMNS};

#[derive(PartialEq, Eq)]
enum Table {
    Missing,
    Empty,
    InUse,
}

/// Creates the tables of a new journal, and makes sure that the journal can work with them and with the server.
pub(super) async fn set_up(pool: &Pool, prefix: &str) -> Result<(), SqlError> {
    let mut session = pool.session().await?;
    let names = names(prefix);
    create(&mut session, &names).await?;
    session.review(&names).await?;
    tables::rehearse(&mut session, prefix).await?;
    session.roll_back().await
}

pub(super) async fn check_readable(pool: &Pool, prefix: &str) -> Result<(), SqlError> {
    let mut session = pool.session().await?;
    for name in names(prefix) {
        has_rows(&mut session, &name).await?;
    }
    session.release();
    Ok(())
}

fn names(prefix: &str) -> [String; 3] {
    ["heads", "events", "snapshots"].map(|table| format!("{prefix}_{table}_v1"))
}

async fn create(session: &mut Session<'_>, names: &[String; 3]) -> Result<(), SqlError> {
    let Dialect { name_type, data_type, table_options, .. } = session.dialect();
    let head = HEAD_COLUMNS.map(|name| format!("{name} BIGINT NOT NULL DEFAULT 0, ")).concat() + "PRIMARY KEY (stream)";
    let numbered = format!("number BIGINT NOT NULL, data {data_type} NOT NULL, PRIMARY KEY (stream, number)");
    let mut missing = Vec::new();
    let mut in_use = None;
    for (table, columns) in names.iter().zip([&head, &numbered, &numbered]) {
        match find(session, table).await? {
            Table::Missing => missing.push((table, columns)),
            Table::Empty => {}
            Table::InUse => in_use = Some(table),
        }
    }
    for (table, columns) in missing {
        let schema = session.schema_for(table).await?;
        let create = format!("CREATE TABLE {table} (stream {name_type} NOT NULL, {columns}){table_options}");
        let outcome = match in_use {
            None => session.run(&create).await,
            Some(other) => Err(SqlError::permanent(format_args!(
                "{table} is missing, but {other} has rows; restore it, or drop the other tables to start empty"
            ))),
        };
        match outcome {
            Ok(()) => tracing::info!(table, schema, "created a table for the journal"),
            // A different member was faster. In PostgreSQL, even `IF NOT EXISTS` fails in that race.
            Err(error) if error.is_permanent && find(session, table).await? != Table::Missing => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

async fn find(session: &mut Session<'_>, table: &str) -> Result<Table, SqlError> {
    match has_rows(session, table).await {
        Ok(true) => Ok(Table::InUse),
        Ok(false) => Ok(Table::Empty),
        Err(error) if error.is_missing_table => Ok(Table::Missing),
        Err(error) => Err(error),
    }
}

async fn has_rows(session: &mut Session<'_>, table: &str) -> Result<bool, SqlError> {
    // The order makes it use the key. A scan could meet any number of deleted rows first.
    let select = format!("SELECT stream FROM {table} ORDER BY stream LIMIT 1");
    Ok(!session.query(&select, &[]).await?.is_empty())
}
