//! Who has lately said that it is alive, for the providers that keep that in memory.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::membership::{MEMBERS_MAX, Member};

/// How long an announcement counts. Members send one per second. Proto.Actor has the same times.
pub(super) const TIME_TO_LIVE: Duration = Duration::from_secs(3);

/// Leaves room for a whole cluster that has restarted within that time.
const ANNOUNCEMENTS_MAX: usize = 2 * MEMBERS_MAX;

/// Members by id, each with the time at which its announcement stops counting.
#[derive(Debug, Default)]
pub(super) struct Announcements(BTreeMap<String, (Member, Instant)>);

impl Announcements {
    pub(super) fn add(&mut self, now: Instant, member: Member) {
        self.0.retain(|id, (_, end)| now < *end && *id != member.id);
        if self.0.len() < ANNOUNCEMENTS_MAX {
            self.0.insert(member.id.clone(), (member, now + TIME_TO_LIVE));
        }
    }

    pub(super) fn remove(&mut self, id: &str) {
        self.0.remove(id);
    }

    pub(super) fn alive(&self, now: Instant) -> Vec<Member> {
        self.0.values().filter(|(_, end)| now < *end).map(|(member, _)| member.clone()).collect()
    }
}

/// The parts of `host:port`. An IPv6 address loses its brackets.
pub(super) fn host_and_port(node: &str) -> Result<(&str, u16), String> {
    let parts =
        node.rsplit_once(':').and_then(|(host, port)| Some((host.trim_matches(['[', ']']), port.parse().ok()?)));
    parts.filter(|(host, _)| !host.is_empty()).ok_or_else(|| format!("{node:?} is not of the form host:port"))
}

/// The opposite of [`host_and_port`].
pub(super) fn node_of(host: &str, port: impl std::fmt::Display) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
