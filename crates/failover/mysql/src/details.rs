//! What changes seldom and costs more to read: purged transactions, filters, events and emptied tables.
//!
//! Like labels, they use what is left of a probe's time, and never fail it.

use std::time::Duration;

use quorate_topology::{Gtids, Instance};
use tokio::time::Instant;

use crate::binlog_events::{earlier, files, head, info};
use crate::connection::Connection;
use crate::dialect::PROBE_MARK;
use crate::failure::Failure;
use crate::memory_tables::Emptied;
use crate::options;
use crate::reading::Answers;
use crate::rows::Rows;

/// How long they count as fresh.
const FRESH: Duration = Duration::from_secs(5);
/// The most events of a server. A recovery's record has them all.
const EVENTS_MAX: usize = 1_000;
/// How many binary logs are searched for the first transaction. Each restart leaves one without any.
const FILES_MAX: usize = 16;

/// The details of one server.
#[derive(Clone, Default)]
pub(crate) struct Details {
    /// When they were last asked for.
    asked: Option<Instant>,
    are_read: bool,
    /// Only for MariaDB.
    purged: Option<Gtids>,
    /// If it was loaded without its GTID state: its oldest binary log, and what it had applied when that was first seen.
    loaded: Option<(String, Gtids)>,
    filters: Option<String>,
    events: Vec<(String, String)>,
    events_listed_s: Option<u64>,
    emptied: Emptied,
}

impl Details {
    /// Has them read with the next probe.
    pub(crate) fn expire(&mut self) {
        self.asked = None;
    }

    /// Whether they are to be read now. If so, they won't be for a while, whatever comes of it.
    pub(crate) fn take_turn(&mut self, instance: &Instance) -> bool {
        let is_due = self.asked.is_none_or(|asked| asked.elapsed() >= FRESH) || self.emptied.take_turn(instance);
        self.asked = if is_due { Some(Instant::now()) } else { self.asked };
        is_due
    }

    pub(crate) fn add_to(&self, instance: &mut Instance) {
        instance.has_details = self.are_read;
        instance.events.enabled.clone_from(&self.events);
        instance.events.listed_s = self.events_listed_s;
        (instance.emptied, instance.before_emptied) = (self.emptied.among(instance), self.emptied.before.clone());
        instance.filters = instance.filters.take().or_else(|| self.filters.clone());
        if let Some(purged) = &self.purged {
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
            self.purged = Some(purged(connection, answers, &mut self.loaded).await?);
        }
        self.are_read = true;
        self.emptied.read(connection, instance).await
    }
}

/// What a server of MariaDB had before its oldest binary log. One that was loaded from a dump does not say so, and
/// would send a replica that is further back only what it has.
async fn purged(
    connection: &mut Connection,
    answers: &Answers,
    loaded: &mut Option<(String, Gtids)>,
) -> Result<Gtids, Failure> {
    let parse = |name| Gtids::parse(answers.gtids.first().get(name)).unwrap_or_default();
    let mut before = Gtids::default();
    for file in files(connection).await?.iter().take(FILES_MAX) {
        let events = head(connection, file).await?;
        let Some(found) = before_log(&events) else { continue };
        before = found;
        if !before.is_empty() && listed(&events).is_none() {
            // Its first transaction only tells about one domain. In the others, anything may be missing that it had by now.
            let key = format!("{file} {before}");
            loaded.take_if(|(known, _)| *known != key);
            let (_, applied) = loaded.get_or_insert_with(|| (key, parse("applied")));
            before = applied.select_entries(|domain, _, _| before.last_in(domain) == 0).union(&before);
        }
        break;
    }
    // The domains in which it has applied something, and logged nothing.
    let logged = parse("executed");
    Ok(before.union(&parse("applied").select_entries(|domain, _, _| logged.last_in(domain) == 0)))
}

/// What a binary log itself lists as having come before it, if anything.
fn listed(events: &Rows) -> Option<Gtids> {
    earlier(events).filter(|listed| !listed.is_empty())
}

/// What came before a binary log with these first events; `None` if they don't say.
fn before_log(events: &Rows) -> Option<Gtids> {
    listed(events).or_else(|| {
        let (origin, number) = info(events, "Gtid")?.split_once("GTID ")?.1.split(' ').next()?.rsplit_once('-')?;
        let last = number.parse::<u64>().ok()?.saturating_sub(1);
        if last == 0 { Some(Gtids::default()) } else { Gtids::parse(&format!("{origin}-{last}")).ok() }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_of_a_binary_log_says_what_came_before() {
        let before = |rows: &str| {
            let events = Rows::from_batch(&format!("Event_type\tInfo\n{}", rows.replace('|', "\t")));
            before_log(&events).map(|gtids| gtids.to_string())
        };
        assert_eq!(before("Gtid_list|[0-1-7,1-2-3]\nGtid|BEGIN GTID 0-1-8").as_deref(), Some("0-1-7,1-2-3"));
        assert_eq!(before("Gtid_list|[]\nGtid|BEGIN GTID 0-1-500 cid=9").as_deref(), Some("0-1-499"));
        assert_eq!(before("Gtid_list|[]\nGtid|GTID 0-1-1").as_deref(), Some(""));
        assert_eq!(before("Gtid_list|[]\nStop|"), None);
    }
}
