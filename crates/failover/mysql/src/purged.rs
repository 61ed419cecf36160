//! Finds the transactions that a server of MariaDB has, and can't send to a replica. MySQL keeps that set itself.
//!
//! MariaDB refuses only a replica that is behind its oldest binary log. It skips in silence what a dump has brought, and what
//! a power cut has taken from the end of a log. All up to such a gap counts as purged.

use quorate_topology::{Gtids, Instance};

use crate::binlog_events::{HEAD_EVENTS, earlier, files, head, info};
use crate::connection::Connection;
use crate::failure::Failure;
use crate::reading::Answers;
use crate::rows::Rows;

/// How many of the oldest binary logs are searched for the first transaction, and how many of the newest for a gap. Each
/// restart leaves one without any.
const FILES_MAX: usize = 16;

/// What was found on one server.
#[derive(Clone, Default)]
pub(crate) struct Purged {
    /// `None` until it has been read.
    pub(crate) all: Option<Gtids>,
    /// If it was loaded without its GTID state: its oldest binary log, and what it had applied when that was first seen.
    loaded: Option<(String, Gtids)>,
    gap: Option<Gap>,
}

/// The result of a search for gaps. Only a restart makes one, so it holds while the process and the oldest log stay.
#[derive(Clone)]
struct Gap {
    started_s: Option<u64>,
    before_oldest: Gtids,
    /// Empty if there is none.
    end: Gtids,
}

impl Purged {
    pub(crate) async fn read(
        &mut self,
        connection: &mut Connection,
        answers: &Answers,
        instance: &Instance,
    ) -> Result<(), Failure> {
        let parse = |name| Gtids::parse(answers.gtids.first().get(name)).unwrap_or_default();
        let applied = parse("applied");
        let logged = parse("executed");
        let files = files(connection).await?;
        let before = self.before_oldest(&files, &applied, connection).await?;
        self.gap.take_if(|gap| gap.started_s != instance.started_s || gap.before_oldest != before);
        // A server with filters leaves gaps all the time.
        let logs_all = instance.relays()
            && instance.filters.as_ref().is_none_or(String::is_empty)
            && instance.channels.iter().all(|channel| !channel.has_filters)
            && instance.binlog.iter().filter_map(|binlog| binlog.filters.as_ref()).all(|filters| filters.is_empty());
        if self.gap.is_none() && logs_all {
            let end = last_gap(&files, &applied, connection).await?;
            self.gap = Some(Gap { started_s: instance.started_s, before_oldest: before.clone(), end });
        }
        let never_logged = applied.select_entries(|domain, _, _| logged.last_in(domain) == 0);
        self.all = Some(self.gap.iter().fold(before.union(&never_logged), |all, gap| all.union(&gap.end)));
        Ok(())
    }

    /// What it had before its oldest binary log. One that was loaded from a dump does not say so.
    async fn before_oldest(
        &mut self,
        files: &[String],
        applied: &Gtids,
        connection: &mut Connection,
    ) -> Result<Gtids, Failure> {
        for file in files.iter().take(FILES_MAX) {
            let events = head(connection, file).await?;
            let Some(before) = before_log(&events) else { continue };
            if before.is_empty() || listed(&events).is_some() {
                return Ok(before);
            }
            // Its first transaction only tells about one domain. In the others, anything may be missing that it had by now.
            let key = format!("{file} {before}");
            self.loaded.take_if(|(known, _)| *known != key);
            let (_, applied) = self.loaded.get_or_insert_with(|| (key, applied.clone()));
            return Ok(applied.select_entries(|domain, _, _| before.last_in(domain) == 0).union(&before));
        }
        Ok(Gtids::default())
    }
}

/// The last transactions that are missing between two binary logs. `applied` was read before this is called.
async fn last_gap(files: &[String], applied: &Gtids, connection: &mut Connection) -> Result<Gtids, Failure> {
    for (age, file) in files.iter().rev().take(FILES_MAX).enumerate() {
        let gap = gap_before(&head(connection, file).await?, (age == 0).then_some(applied));
        if !gap.is_empty() {
            return Ok(gap);
        }
    }
    Ok(Gtids::default())
}

/// What precedes the first transaction of a binary log, and is not listed at its head. While the newest log is empty, the
/// server's position stands in for that transaction.
fn gap_before(events: &Rows, applied: Option<&Gtids>) -> Gtids {
    let Some(listed) = listed(events) else { return Gtids::default() };
    let applied = applied.filter(|_| events.iter().count() < HEAD_EVENTS);
    let had = before_first_transaction(events).or_else(|| applied.cloned()).unwrap_or_default();
    had.select_entries(|domain, _, last| (1..last).contains(&listed.last_in(domain)))
}

/// What a binary log itself lists as having come before it, if anything.
fn listed(events: &Rows) -> Option<Gtids> {
    earlier(events).filter(|listed| !listed.is_empty())
}

/// What came before a binary log with these first events; `None` if they don't say.
fn before_log(events: &Rows) -> Option<Gtids> {
    listed(events).or_else(|| before_first_transaction(events))
}

fn before_first_transaction(events: &Rows) -> Option<Gtids> {
    let (origin, number) = info(events, "Gtid")?.split_once("GTID ")?.1.split(' ').next()?.rsplit_once('-')?;
    let last = number.parse::<u64>().ok()?.saturating_sub(1);
    if last == 0 { Some(Gtids::default()) } else { Gtids::parse(&format!("{origin}-{last}")).ok() }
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

    #[test]
    fn a_gap_shows_at_the_start_of_the_next_log() {
        let gap = |rows: &str, applied: &str| {
            let events = Rows::from_batch(&format!("Event_type\tInfo\n{}", rows.replace('|', "\t")));
            gap_before(&events, Some(&Gtids::parse(applied).unwrap())).to_string()
        };
        assert_eq!(gap("Gtid_list|[0-1-7]\nGtid|BEGIN GTID 0-2-8", "0-2-9"), "");
        assert_eq!(gap("Gtid_list|[0-1-7]\nGtid|BEGIN GTID 0-1-28", "0-1-30"), "0-1-27");
        assert_eq!(gap("Gtid_list|[0-1-7]", "0-1-27"), "0-1-27");
        assert_eq!(gap("Gtid_list|[0-1-7]", "0-1-7"), "");
    }
}
