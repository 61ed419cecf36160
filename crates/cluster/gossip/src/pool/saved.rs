//! What a member persists across restarts: the others' addresses, so that it can rejoin on its own, and the Lamport
//! clocks, so that it receives what it missed, and nothing twice.
//!
//! ```text
//! Quorate gossip 1
//! times 12 7 3                 the next Lamport times of members, events and queries
//! member 10.0.0.2:8301
//! ```
//!
//! Version 1 is frozen in `fixtures/v1`.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::Backoff;

use super::Pool;
use super::report::Report;
use crate::swim::Random;
use crate::wire::serf::{LamportTime, Status};

/// Up to this many members are remembered: those that have been in the pool longest, as they will probably stay. One of
/// them must be alive after the restart.
pub const SAVED_MEMBERS_MAX: usize = 256;

/// The first line. The number is the version of the format.
const HEAD: &str = "Quorate gossip 1";

/// What a member remembers when it is restarted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SavedState {
    /// The next Lamport times of members, events and queries. That of events is 0 if the member has never been in a
    /// pool.
    pub times: [LamportTime; 3],
    /// Where other members were.
    pub members: Vec<SocketAddr>,
}

/// Why a saved state can't be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SavedStateError {
    /// It is from a later release, or something else.
    #[error("the first line is not {HEAD:?}")]
    Version,
    /// A line can't be read.
    #[error("line {0} can't be read")]
    Line(usize),
}

impl SavedState {
    /// The text of the file.
    pub fn to_text(&self) -> String {
        let [members, events, queries] = self.times;
        let mut text = format!("{HEAD}\ntimes {members} {events} {queries}\n");
        for address in &self.members {
            // Writing to a String can't fail.
            let _ = writeln!(text, "member {address}");
        }
        text
    }

    /// Reads the text of the file.
    pub fn from_text(text: &str) -> Result<Self, SavedStateError> {
        let mut lines = text.lines();
        if lines.next() != Some(HEAD) {
            return Err(SavedStateError::Version);
        }
        let mut saved = Self::default();
        for (number, line) in lines.enumerate() {
            saved.read_line(line).ok_or(SavedStateError::Line(number + 2))?;
        }
        saved.members.truncate(SAVED_MEMBERS_MAX);
        Ok(saved)
    }

    fn read_line(&mut self, line: &str) -> Option<()> {
        let (what, rest) = line.split_once(' ')?;
        match what {
            "times" => {
                let times: Vec<LamportTime> = rest.split(' ').map(str::parse).collect::<Result<_, _>>().ok()?;
                self.times = times.try_into().ok()?;
            }
            "member" => self.members.push(rest.parse().ok()?),
            _ => return None,
        }
        Some(())
    }
}

/// The pauses between tries to find the pool again.
const BACKOFF: Backoff = Backoff::from_millis(250, 30_000);
/// Those between calls to missing members. They may need some seconds to give up the old addresses.
const MISSING_BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), BACKOFF.max());
/// After that, the pause is this fraction of the time since the start.
const MISSING_PAUSE_PART: u32 = 16;
/// How long missing members are sought. Some are gone for good, and their addresses go to other machines.
const MISSING_SOUGHT_FOR: Duration = Duration::from_hours(1);

/// Finds the pool again, through one remembered address after the other.
pub(super) struct Search {
    addresses: Vec<SocketAddr>,
    started: Duration,
    next: Duration,
    backoff: Backoff,
}

impl Search {
    pub(super) fn new(mut addresses: Vec<SocketAddr>, random: &mut Random, now: Duration) -> Self {
        // Members that are restarted together should not all ask the same one first.
        let first = random.below(addresses.len());
        addresses.rotate_left(first);
        Self { addresses, started: now, next: now, backoff: BACKOFF }
    }

    pub(super) fn due(&self) -> Option<Duration> {
        (!self.addresses.is_empty()).then_some(self.next)
    }
}

impl Pool {
    /// What this member should remember when it is restarted.
    pub fn saved_state(&self) -> SavedState {
        // Without events, this member is still new to any pool.
        let event_time = if self.knows_events { self.event_clock.next() } else { 0 };
        let times = [self.clock.next(), event_time, self.query_clock.next()];
        if self.departure.is_some() && !self.config.rejoin_after_leave {
            return SavedState { times, members: Vec::new() };
        }
        let is_there = |status| matches!(status, Status::Alive | Status::Leaving);
        let others = self.members.values().map(|entry| &entry.member).filter(|member| *member.name() != self.name);
        let mut there: Vec<_> = others.filter(|member| is_there(member.status)).collect();
        there.sort_by_key(|member| member.since);
        let members = there.iter().map(|member| member.address());
        // Until a member is found, the old addresses are still the best.
        let sought = if there.is_empty() { self.search.addresses.clone() } else { self.missing_addresses() };
        SavedState { times, members: members.chain(sought).take(SAVED_MEMBERS_MAX).collect() }
    }

    /// The remembered addresses that are still sought although this member is no longer alone.
    fn missing_addresses(&self) -> Vec<SocketAddr> {
        if !self.config.seeks_all_saved || self.search.addresses.is_empty() {
            return Vec::new();
        }
        let known: BTreeSet<_> = self.members().map(|member| member.address()).collect();
        self.search.addresses.iter().copied().filter(|address| !known.contains(address)).collect()
    }

    /// Asks to join through the next remembered address, as long as this member is alone or others are missing.
    pub(super) fn search_if_due(&mut self, now: Duration) {
        if self.search.due().is_none_or(|due| now < due) {
            return;
        }
        let is_alone = self.swim.present() <= 1;
        let elapsed = now.saturating_sub(self.search.started);
        if self.departure.is_some() || !is_alone && elapsed >= MISSING_SOUGHT_FOR {
            self.search.addresses.clear();
        } else if !is_alone {
            self.search.addresses = self.missing_addresses();
            self.search.backoff = Backoff::new(MISSING_BACKOFF.after_time(elapsed / MISSING_PAUSE_PART), BACKOFF.max());
        }
        if self.search.addresses.is_empty() {
            return;
        }
        self.search.next = now + self.search.backoff.fail();
        self.search.addresses.rotate_left(1);
        self.report(Report::Rejoin(self.search.addresses[0]));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use quorate_transcript::{fixtures, frozen};

    use super::*;

    #[test]
    fn version_1_is_frozen() {
        let members = vec!["10.0.0.2:8301".parse().unwrap(), "[2001:db8::1]:8301".parse().unwrap()];
        let saved = SavedState { times: [12, 7, 3], members };
        let path = fixtures(env!("CARGO_MANIFEST_DIR"), 1).join("local.members");
        frozen(&path, saved.to_text().as_bytes());
        assert_eq!(SavedState::from_text(&std::fs::read_to_string(path).unwrap()), Ok(saved));
    }

    #[test]
    fn a_text_that_can_not_be_read_says_where() {
        let error = |text: &str| SavedState::from_text(text).unwrap_err().to_string();
        assert_eq!(error(""), "the first line is not \"Quorate gossip 1\"");
        assert_eq!(error("Quorate gossip 2\n"), "the first line is not \"Quorate gossip 1\"");
        for line in ["times 1 2", "times 1 2 3 4", "times 1 2 -3", "member 10.0.0.1", "friend 10.0.0.1:8301", ""] {
            assert_eq!(error(&format!("Quorate gossip 1\ntimes 1 2 3\n{line}\n")), "line 3 can't be read");
        }
    }

    proptest! {
        #[test]
        fn what_was_written_is_read(times: [u64; 3], members: Vec<(std::net::IpAddr, u16)>) {
            let saved = SavedState { times, members: members.into_iter().map(SocketAddr::from).collect() };
            prop_assert_eq!(SavedState::from_text(&saved.to_text()), Ok(saved));
        }

        #[test]
        fn any_text_is_read_or_refused(text: String) {
            let _ = SavedState::from_text(&format!("{HEAD}\n{text}"));
        }
    }
}
