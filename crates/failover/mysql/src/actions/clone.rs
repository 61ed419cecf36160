//! MySQL's `CLONE`, with which a server replaces its data by a donor's.

use quorate_topology::{InstanceKey, Symptom};

use super::{Actor, Outcome};
use crate::dialect::literal;
use crate::failure::Failure;
use crate::{TlsMode, tables};

impl Actor<'_> {
    pub(super) async fn verify_clone(&mut self) -> Outcome {
        const PLUGIN: &str =
            "SELECT 1 FROM information_schema.PLUGINS WHERE PLUGIN_NAME = 'clone' AND PLUGIN_STATUS = 'ACTIVE'";
        if !self.connector.credentials.is_trusted(self.key) {
            return Err("a clone would send it our password; if it is yours, discover it first".into());
        }
        if !self.dialect.is_mysql_since((8, 0, 17)) {
            return Err("only MySQL 8.0.17 and later can clone; configure a hook of the kind rebuild".into());
        }
        if self.connection.query(PLUGIN).await?.iter().next().is_none() {
            return Err("the clone plugin is not loaded; restart it with plugin_load_add = mysql_clone.so".into());
        }
        let grants = self.connection.query("SHOW GRANTS").await?;
        let is_granted = |privilege| grants.iter().any(|grant| grant.at(0).contains(privilege));
        match ["BACKUP_ADMIN", "CLONE_ADMIN"].into_iter().all(is_granted) {
            true => Ok(()),
            false => Err("our account needs BACKUP_ADMIN and CLONE_ADMIN".into()),
        }
    }

    pub(super) async fn verify_tables_are_cloned(&mut self) -> Outcome {
        let others = tables::list(&mut self.connection, self.settings, "ENGINE <> 'InnoDB'").await?;
        let Some(first) = others.first() else { return Ok(()) };
        Err(format!(
            "CLONE copies only the rows of InnoDB, and {} tables have a different engine, such as {first}. Convert \
             them, or configure a hook of the kind rebuild",
            others.len()
        )
        .into())
    }

    pub(super) async fn clone_from(&mut self, donor: &InstanceKey) -> Outcome {
        /// The data is copied, and the server shuts down, but nothing is known to start it again.
        const NO_SUPERVISOR: u16 = 3707;
        let account = &self.connector.credentials.settings_for(donor).account;
        let host = donor.host();
        let port = donor.port();
        let tls =
            if matches!(self.settings.tls.mode, TlsMode::Required | TlsMode::Verified) { " REQUIRE SSL" } else { "" };
        let allowed = literal(&format!("{host}:{port}"));
        let user = literal(&account.user);
        let password = literal(&account.password);
        let statements = format!(
            "SET GLOBAL super_read_only = OFF; SET GLOBAL clone_valid_donor_list = {allowed}; \
             CLONE INSTANCE FROM {user}@{}:{port} IDENTIFIED BY {password}{tls}",
            literal(host)
        );
        match self.connection.run(&statements).await {
            // It may restart before it answers. Its transactions will show whether the copy is whole.
            Err(Failure { code: Some(NO_SUPERVISOR), .. } | Failure { symptom: Symptom::Gone, .. }) => Ok(()),
            result => result,
        }
    }

    pub(super) async fn review_clone(&mut self) -> Outcome {
        const PROGRESS: &str =
            "SELECT SUM(DATA) AS done, SUM(ESTIMATE) AS total FROM performance_schema.clone_progress";
        let progress = self.connection.query(PROGRESS).await?;
        let [done, total] = ["done", "total"].map(|name| progress.first().number::<u64>(name).unwrap_or(0) / 1_000_000);
        self.notes.push(format!("{done} of {total} MB"));
        Ok(())
    }
}
