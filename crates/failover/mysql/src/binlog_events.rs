//! Reads the answer to `SHOW BINLOG EVENTS`.

use quorate_topology::Gtids;

use crate::rows::Rows;

/// What a binary log itself lists as having come before it, if anything.
pub(crate) fn listed(events: &Rows) -> Option<Gtids> {
    Gtids::parse(info(events, "Gtid_list")?.trim_matches(['[', ']'])).ok().filter(|listed| !listed.is_empty())
}

/// The text of the first event of this kind.
pub(crate) fn info<'a>(events: &'a Rows, kind: &str) -> Option<&'a str> {
    events.iter().find(|event| event.get("event_type") == kind).map(|event| event.get("info"))
}
