//! The filters of the binary log. A commit that is not logged reaches no replica, and waits for none.

use mysql_common::Value;

use super::wire::Wire;
use crate::driver::SqlError;

/// What the filters do with the journal's database. Only a restart changes them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Filters {
    Include,
    Exclude,
    /// The user may not see them.
    Unknown,
}

impl Filters {
    pub(super) async fn read(wire: &mut Wire) -> Result<Self, SqlError> {
        let database = wire.database().await?;
        let is_in =
            |list: &[u8]| list.split(|byte| *byte == b',').any(|it| it.eq_ignore_ascii_case(database.as_bytes()));
        // MySQL 8.4 knows only the second.
        for show in ["SHOW MASTER STATUS", "SHOW BINARY LOG STATUS"] {
            let status = match wire.run(show).await {
                Err(error) if error.is_permanent => continue,
                rows => rows?.pop(),
            };
            if let Some([_, _, Value::Bytes(only), Value::Bytes(ignored), ..]) = status.as_deref() {
                let is_logged = if only.is_empty() { !is_in(ignored) } else { is_in(only) };
                return Ok(if is_logged { Self::Include } else { Self::Exclude });
            }
        }
        Ok(Self::Unknown)
    }
}
