//! Asks a server what `check` needs to know about our accounts and its settings. Changes nothing.

use super::{Actor, Outcome};
use crate::dialect::literal;
use crate::failure::Failure;
use crate::{TlsMode, review};

/// The longest password that a channel of MySQL takes, in bytes, and one of MariaDB.
const MYSQL_PASSWORD_BYTES_MAX: usize = 32;
const MARIADB_PASSWORD_BYTES_MAX: usize = 96;

impl Actor<'_> {
    /// Tries to log in as a replica, unless the account is known to admit only other hosts or certificates.
    pub(super) async fn review_replication_account(&mut self) -> Outcome {
        const ACCESS_DENIED: u16 = 1045;
        let Some(account) = self.settings.replication_account.clone() else { return Ok(()) };
        let bytes_max = if self.dialect.is_mariadb() { MARIADB_PASSWORD_BYTES_MAX } else { MYSQL_PASSWORD_BYTES_MAX };
        if account.password.len() > bytes_max {
            self.notes.push(format!(
                "no channel takes a replication_password of more than {bytes_max} bytes. Remedy: choose a shorter one"
            ));
            return Ok(());
        }
        let user = literal(&account.user);
        let tls = if self.settings.tls.mode == TlsMode::Off { "''" } else { "'', 'ANY'" };
        let query = format!(
            "SELECT COUNT(User) FROM mysql.user WHERE User = {user} AND ssl_type IN ({tls}) \
             AND CONVERT(SUBSTRING_INDEX(USER(), '@', -1) USING binary) LIKE CONVERT(Host USING binary)"
        );
        let doubt = match self.connection.query_if_allowed(&query).await?.first().at(0) {
            "0" => return Ok(()),
            "" => ". If the account only admits other hosts, grant us SELECT to see that",
            _ => "",
        };
        match self.connector.try_account(self.key, account).await {
            Err(Failure { code: Some(ACCESS_DENIED), .. }) => self.notes.push(format!(
                "it refuses the account {user}, so a former primary could not follow it. Remedy: correct \
                 replication_password{doubt}"
            )),
            Err(failure) => self.notes.push(format!("the account {user} can't log in: {}", failure.message)),
            Ok(()) => {}
        }
        Ok(())
    }

    pub(super) async fn verify_counting(&mut self) -> Outcome {
        if review::is_granted(&self.connection.query("SHOW GRANTS").await?, "SELECT", "*") {
            return Ok(());
        }
        let user = literal(&self.settings.account.user);
        Err(format!("the copy's tables could not be compared. On the primary: GRANT SELECT ON *.* TO {user}").into())
    }

    pub(super) async fn review_requirements(&mut self) -> Outcome {
        let account = self.connection.query("SELECT CURRENT_USER() AS account").await?.first().text("account");
        let grants = self.connection.query("SHOW GRANTS").await?;
        self.notes = review::privileges(&grants, &account, self.dialect, self.settings);
        let variables = self.connection.query(review::VARIABLES).await?.transposed();
        let status = self.connection.query(review::STATUS).await?.transposed();
        self.notes.extend(review::hazards(variables.first(), status.first(), self.dialect));
        if let Some(user) = self.settings.replication_account.as_ref().map(|account| literal(&account.user)) {
            let query = format!("SELECT COUNT(User) FROM mysql.user WHERE User = {user}");
            if self.connection.query_if_allowed(&query).await?.first().at(0) == "0" {
                self.notes.push(format!("no replica could follow it. Remedy: create the account {user} there"));
            }
        }
        Ok(())
    }

    pub(super) async fn review_settings(&mut self) -> Outcome {
        let instance = self.answers().await?.instance(self.settings.naming, self.settings.replica_search)?;
        let variables = self.connection.query(review::VARIABLES).await?.transposed();
        let sync = &instance.semi_sync;
        let is_held = sync.is_source_active && sync.clients < sync.wait_count;
        let binlog = if is_held { Default::default() } else { self.connection.query(self.dialect.binlog()).await? };
        let start = self.connection.query_if_allowed(self.dialect.has_started_writable()).await?;
        let shown = review::Shown { variables: variables.first(), binlog: binlog.first(), start: start.first() };
        self.notes = review::settings(&instance, shown, self.dialect, self.settings);
        Ok(())
    }
}
