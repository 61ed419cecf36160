//! What changes seldom and costs more to read: purged transactions, filters, events and harmless transactions.
//!
//! Like labels, they use what is left of a probe's time, and never fail it.

use std::time::Duration;

use quorate_topology::Instance;
use tokio::time::Instant;

use crate::connection::Connection;
use crate::dialect::PROBE_MARK;
use crate::failure::Failure;
use crate::harmless::Harmless;
use crate::options;
use crate::purged::Purged;
use crate::reading::Answers;

/// How long they count as fresh.
const FRESH: Duration = Duration::from_secs(5);
/// The most events of a server. A recovery's record has them all.
const EVENTS_MAX: usize = 1_000;

/// The details of one server.
#[derive(Clone, Default)]
pub(crate) struct Details {
    /// When they were last asked for.
    asked: Option<Instant>,
    are_read: bool,
    /// Only for MariaDB.
    purged: Purged,
    filters: Option<String>,
    events: Vec<(String, String)>,
    events_listed_s: Option<u64>,
    harmless: Harmless,
}

impl Details {
    /// Whether they are to be read now. If so, they won't be for a while, whatever comes of it.
    pub(crate) fn take_turn(&mut self, instance: &Instance) -> bool {
        let is_due = self.asked.is_none_or(|asked| asked.elapsed() >= FRESH) || self.harmless.take_turn(instance);
        self.asked = if is_due { Some(Instant::now()) } else { self.asked };
        is_due
    }

    pub(crate) fn add_to(&self, instance: &mut Instance) {
        instance.has_details = self.are_read;
        instance.events.enabled.clone_from(&self.events);
        instance.events.listed_s = self.events_listed_s;
        (instance.harmless, instance.before_harmless) = (self.harmless.among(instance), self.harmless.before.clone());
        instance.filters = instance.filters.take().or_else(|| self.filters.clone());
        if let Some(purged) = &self.purged.all {
            instance.purged = purged.clone();
        }
    }

    pub(crate) async fn read(
        &mut self,
        connection: &mut Connection,
        answers: &Answers,
        instance: &Instance,
    ) -> Result<(), Failure> {
        if instance.is_read_only && !instance.channels.is_empty() {
            self.events.clear();
        } else {
            let query = format!(
                "{PROBE_MARK} SELECT EVENT_SCHEMA, EVENT_NAME, UNIX_TIMESTAMP() AS now FROM information_schema.EVENTS \
                 WHERE STATUS = 'ENABLED' LIMIT {EVENTS_MAX}"
            );
            let events = connection.query_if_allowed(&query).await?;
            self.events_listed_s = events.first().number("now");
            self.events =
                events.iter().take(EVENTS_MAX).map(|it| (it.text("event_schema"), it.text("event_name"))).collect();
        }
        if connection.dialect().is_mysql_since((8, 0, 2)) {
            let query = "SELECT FILTER_NAME, FILTER_RULE FROM performance_schema.replication_applier_global_filters";
            let rules = connection.query_if_allowed(query).await?;
            let by_name = rules.transposed();
            self.filters = (rules.width() > 0).then(|| options::filters(|name| by_name.first().get(name)));
        }
        if connection.dialect().is_mariadb() && instance.binlog.is_some() {
            self.purged.read(connection, answers, instance).await?;
        }
        self.are_read = true;
        self.harmless.read(connection, instance).await
    }
}
