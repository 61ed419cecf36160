//! Consul's gossip snapshot: a log of who came and went, and of the last Lamport times.
//!
//! ```text
//! alive: web-2 10.0.0.2:8301
//! not-alive: web-3
//! event-clock: 7
//! leave
//! ```

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::saved::{SAVED_MEMBERS_MAX, SavedState};

/// In the order of [`SavedState::times`].
const CLOCKS: [&str; 3] = ["clock", "event-clock", "query-clock"];

/// A comment to Consul. It is the last line until Consul runs.
const HANDED_BACK: &str = "# handed back by Quorate\n";

/// We save no names, and Consul never forgets a member with a wrong one. So it gets only a few of those, and only if all
/// that it knew are gone.
const NAMELESS_MAX: usize = 3;

/// The text of the file. Lines that can't be read are skipped, as Consul skips them.
pub struct SerfSnapshot(pub String);

impl SerfSnapshot {
    /// Whether it was [continued](Self::continued), and Consul has not run since.
    pub fn is_handed_back(&self) -> bool {
        self.0.ends_with(HANDED_BACK)
    }

    /// Whether Consul's last run ended by leaving the pool.
    pub fn has_left(&self) -> bool {
        self.lines().rfind(|line| *line == "leave" || line.starts_with("alive: ")) == Some("leave")
    }

    /// What Consul would remember at its next start.
    pub fn saved_state(&self, node: &str, rejoin_after_leave: bool) -> SavedState {
        let mut lines: Vec<&str> = self.lines().collect();
        if !rejoin_after_leave && let Some(leave) = lines.iter().rposition(|line| *line == "leave") {
            lines.drain(..leave);
        }
        let next_time = |clock: &str| {
            let last = lines.iter().rev().find_map(|line| line.strip_prefix(clock)?.strip_prefix(": ")?.parse().ok());
            last.filter(|last| *last > 0).map_or(0, |last: u64| last.saturating_add(1))
        };
        let mut others = members(lines.iter().copied());
        others.remove(node);
        SavedState { times: CLOCKS.map(next_time), members: others.into_values().take(SAVED_MEMBERS_MAX).collect() }
    }

    /// The snapshot with which Consul continues where our agent has stopped.
    pub fn continued(&self, saved: &SavedState) -> Self {
        let staying = members(self.lines()).into_iter().filter(|(_, address)| saved.members.contains(address));
        let mut text: String = staying.map(|(name, address)| format!("alive: {name} {address}\n")).collect();
        if text.is_empty() {
            text.extend(saved.members.iter().take(NAMELESS_MAX).map(|address| format!("alive: {address} {address}\n")));
        }
        text.extend(
            CLOCKS.iter().zip(saved.times).map(|(clock, next)| format!("{clock}: {}\n", next.saturating_sub(1))),
        );
        Self(text + HANDED_BACK)
    }

    /// The complete lines. A kill may have cut off the last one.
    fn lines(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.0.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n'))
    }
}

fn members<'a>(lines: impl Iterator<Item = &'a str>) -> BTreeMap<&'a str, SocketAddr> {
    let mut alive = BTreeMap::new();
    for line in lines {
        if let Some((name, address)) = line.strip_prefix("alive: ").and_then(|member| member.rsplit_once(' ')) {
            alive.extend(address.parse::<SocketAddr>().map(|address| (name, address)));
        } else if let Some(name) = line.strip_prefix("not-alive: ") {
            alive.remove(name);
        }
    }
    alive
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG: &str =
        "alive: me 10.0.0.1:1\nalive: a b [::2]:2\nalive: c 10.0.0.3:3\nclock: 4\nnot-alive: c\nevent-clock: 7\n";

    fn state(member: &str) -> SavedState {
        SavedState { times: [5, 8, 0], members: vec![member.parse().unwrap()] }
    }

    #[test]
    fn the_log_is_replayed_without_its_torn_end() {
        assert_eq!(SerfSnapshot(format!("{LOG}alive: d 10.0.0.4:83")).saved_state("me", false), state("[::2]:2"));
    }

    #[test]
    fn a_member_that_left_rejoins_only_if_configured() {
        let left = SerfSnapshot(format!("{LOG}leave\n"));
        assert!(left.has_left() && !SerfSnapshot(format!("leave\n{LOG}")).has_left());
        assert_eq!(left.saved_state("me", false), SavedState::default());
        assert_eq!(left.saved_state("me", true), state("[::2]:2"));
    }

    #[test]
    fn consul_finds_the_pool_even_if_all_members_were_replaced() {
        for saved in [state("[::2]:2"), state("10.0.0.9:9")] {
            assert_eq!(SerfSnapshot(LOG.to_owned()).continued(&saved).saved_state("me", false), saved);
        }
    }
}
