//! Moving scheduled events to a new primary.

use quorate_topology::Events;

use super::{Actor, Outcome};
use crate::dialect::{VARIABLES, identifier, literal};

impl Actor<'_> {
    pub(super) async fn start_events(&mut self, events: &Events) -> Outcome {
        if events.is_scheduler_on {
            self.connection.run("SET GLOBAL event_scheduler = ON").await?;
        }
        let unknown = self.events_altered_after(events.listed_s).await?;
        let names: Vec<_> = unknown.iter().map(|(database, name)| format!("{database}.{name}")).collect();
        let mut refusal = (!names.is_empty())
            .then(|| format!("these were altered after the last probe, and stay disabled: {}", names.join(", ")));
        for (database, name) in events.enabled.iter().filter(|event| !unknown.contains(event)) {
            // The statement is logged, so the replicas and the old primary disable the event.
            match self.alter_event(database, name, "%SIDE_DISABLED", "ENABLE").await {
                // One that can't be enabled must not hold up the others.
                Err(failure) if failure.code.is_some() => {
                    refusal = Some(format!("{database}.{name}: {}", failure.message))
                }
                result => result?,
            }
        }
        refusal.map_or(Ok(()), |refusal| Err(refusal.into()))
    }

    /// A replica can't tell whether such a change has enabled or disabled them.
    async fn events_altered_after(&mut self, time_s: Option<u64>) -> Outcome<Vec<(String, String)>> {
        let Some(time_s) = time_s else { return Ok(Vec::new()) };
        let query = format!(
            "SELECT EVENT_SCHEMA, EVENT_NAME FROM information_schema.EVENTS \
             WHERE STATUS LIKE '%SIDE_DISABLED' AND UNIX_TIMESTAMP(LAST_ALTERED) > {time_s}"
        );
        let events = self.connection.query(&query).await?;
        Ok(events.iter().map(|it| (it.text("event_schema"), it.text("event_name"))).collect())
    }

    pub(super) async fn disable_events(&mut self) -> Outcome {
        const ENABLED: &str = "SELECT EVENT_SCHEMA, EVENT_NAME FROM information_schema.EVENTS WHERE STATUS = 'ENABLED'";
        let change = if self.dialect.is_mysql_since((8, 2, 0)) { "DISABLE ON REPLICA" } else { "DISABLE ON SLAVE" };
        for event in self.connection.query(ENABLED).await?.iter() {
            if !self.dialect.is_mariadb() {
                self.connection.run("SET GLOBAL super_read_only = OFF").await?;
            }
            self.connection.run("SET SESSION sql_log_bin = 0; SET SESSION TRANSACTION READ WRITE").await?;
            self.alter_event(event.at(0), event.at(1), "ENABLED", change).await?;
        }
        Ok(())
    }

    /// Changes an event whose status is like this pattern.
    async fn alter_event(&mut self, database: &str, name: &str, status: &str, change: &str) -> Outcome {
        let query = format!(
            "SELECT DEFINER, CHARACTER_SET_CLIENT, COLLATION_CONNECTION FROM information_schema.EVENTS \
             WHERE EVENT_SCHEMA = {} AND EVENT_NAME = {} AND STATUS LIKE '{status}'",
            literal(database),
            literal(name)
        );
        self.connection.run("SET NAMES utf8mb4").await?;
        let found = self.connection.query(&query).await?;
        let Some(event) = found.iter().next() else { return Ok(()) };
        // Without these, the event would get our account and our character set.
        let (user, host) = event.at(0).rsplit_once('@').unwrap_or((event.at(0), ""));
        let definer =
            if host.is_empty() { identifier(user) } else { format!("{}@{}", identifier(user), identifier(host)) };
        let statements = format!(
            "USE {0}; ALTER DEFINER = {definer} EVENT {0}.{1} {change}",
            identifier(database),
            identifier(name)
        );
        if statements.is_ascii() || event.at(1).starts_with("utf8") {
            self.connection
                .run(&format!("SET NAMES {} COLLATE {}", literal(event.at(1)), literal(event.at(2))))
                .await?;
        }
        self.connection.run(&statements).await?;
        let verb = if change == "ENABLE" { "enabled" } else { "disabled" };
        self.notes.push(format!("{verb} the event {database}.{name}"));
        Ok(())
    }

    pub(super) async fn stop_events(&mut self) -> Outcome {
        let variables = self.connection.query(VARIABLES).await?.transposed();
        // `super_read_only` stops them anyway.
        if variables.first().is_on("event_scheduler") && !variables.first().has("super_read_only") {
            self.connection.run("SET GLOBAL event_scheduler = OFF").await?;
            self.notes.push("stopped the event scheduler".to_owned());
        }
        Ok(())
    }
}
