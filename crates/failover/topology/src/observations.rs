//! Collects what observers report, and weighs it: each observer's last probe of a server is its vote.
//!
//! A server is down if a strict majority of the fresh observers say so, and they outnumber half of Quorate's voters.
//! Servers that don't vote observe, too.
//! An observer that has not voted counts against.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::sighting::{Sighting, Verdict};
use crate::{Instance, InstanceKey, ProbeError, Symptom, Writes};

/// An observer that has not reported for this long has no vote. They report ten times a second.
const FRESH_MS: u64 = 2_000;
/// The longest reason that is recorded with a vote.
const REASON_BYTES_MAX: usize = 200;

/// A server of Quorate, by its node id.
pub type ObserverId = u128;

/// The result of one probe. Times are ages, because the clocks of observers differ.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probed {
    pub key: InstanceKey,
    /// How long ago the probe began. What it found is no older.
    pub age_ms: u64,
    /// How long after its beginning it counts as a vote. By then the next is due.
    pub valid_ms: u64,
    /// What it found.
    pub result: Result<Arc<Instance>, ProbeError>,
}

/// What an observer has found since its last report.
#[derive(Debug, Serialize, Deserialize)]
pub struct Report {
    pub observer: ObserverId,
    /// The digest of the targets that it has.
    pub digest: u64,
    /// The term of its last orders.
    pub term: u64,
    /// When it was sent by the clock of that leader, or a little earlier. Without this, a report that is slow on its
    /// way would seem to describe a server as it is after the leader has changed it.
    pub sent_ms: u64,
    pub probes: Vec<Probed>,
}

// The registry stores instances too. With these here, no other crate compiles their reader and writer again.
impl Report {
    /// Writes it as JSON.
    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("all keys of maps are texts")
    }

    /// Reads JSON, and skips unknown fields.
    pub fn from_json(bytes: &[u8]) -> Option<Self> {
        quorate_json::from_slice(bytes).ok()
    }
}

/// One observer's vote, as a recovery keeps it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedVote {
    /// The observer's node name.
    pub observer: String,
    /// How it counted.
    pub opinion: Opinion,
    /// Why, for people.
    pub reason: String,
}

/// What one observer says about a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Opinion {
    /// It works.
    Up,
    /// It can't be reached, or commits nothing.
    Down,
    /// The probe has failed in a way that proves nothing.
    Unsure,
    /// The observer has no current probe of it.
    Absent,
}

#[derive(Debug)]
struct Vote {
    at_ms: u64,
    until_ms: u64,
    error: Option<Arc<ProbeError>>,
    /// The trouble, and since when this observer has had it.
    trouble: Option<(Symptom, u64)>,
}

#[derive(Debug, Default)]
struct Entry {
    sighting: Sighting,
    votes: BTreeMap<ObserverId, Vote>,
    /// When an observer that had lost the server reached it again. The failed probes that began earlier no longer count.
    regained_ms: u64,
    /// An answer, and when it arrived. No probe that begins later can be overtaken by it.
    baseline: Option<(u64, Arc<Instance>)>,
}

impl Entry {
    /// Notices `RESET MASTER`. The probe began at `at_ms`.
    fn check_for_reset(&mut self, new: &Arc<Instance>, at_ms: u64, now_ms: u64) {
        if self.baseline.as_ref().is_some_and(|(arrived_ms, _)| at_ms <= *arrived_ms) {
            return;
        }
        let Some((arrived_ms, old)) = self.baseline.replace((now_ms, new.clone())) else { return };
        let Some((before, after)) = old.binlog.as_ref().zip(new.binlog.as_ref()) else { return };
        let has_gone_back = !after.position.file.is_empty() && after.position < before.position;
        let is_same_process = old.identity == new.identity && new.uptime_s > (now_ms - arrived_ms).div_ceil(1_000);
        if !has_gone_back || !is_same_process || old.is_read_only {
            return;
        }
        if new.has_less_than(&old) {
            self.sighting.reset_ms = Some(at_ms);
        } else {
            // A probe reads the GTIDs first, and the reset may come in between.
            self.baseline = Some((arrived_ms, old));
        }
    }

    fn is_outdated(&self, vote: &Vote) -> bool {
        vote.error.is_some() && vote.at_ms < self.regained_ms
    }
}

/// The reports that a leader has received.
#[derive(Debug, Default)]
pub struct Observations {
    /// When each observer last reported.
    observers: BTreeMap<ObserverId, u64>,
    entries: BTreeMap<InstanceKey, Entry>,
}

impl Observations {
    /// Takes an observer's report, which may be empty. Returns whether a vote has changed.
    pub fn report(&mut self, observer: ObserverId, probes: Vec<Probed>, now_ms: u64) -> bool {
        self.observers.insert(observer, now_ms);
        let mut has_news = false;
        for Probed { key, age_ms, valid_ms, result } in probes {
            let entry = self.entries.entry(key).or_default();
            let at_ms = now_ms.saturating_sub(age_ms);
            entry.sighting.checked_ms = entry.sighting.checked_ms.max(at_ms);
            if let Some(instance) = result.as_ref().ok().filter(|_| at_ms >= entry.sighting.seen_ms) {
                entry.sighting.see(instance, at_ms, now_ms);
                entry.check_for_reset(instance, at_ms, now_ms);
            }
            if result.is_err() && at_ms > entry.sighting.seen_ms {
                entry.sighting.failed_ms.get_or_insert(at_ms);
            }
            let before = entry.votes.get(&observer).filter(|vote| vote.until_ms >= at_ms);
            if before.is_some_and(|vote| vote.at_ms > at_ms) {
                continue;
            }
            let old = before.and_then(|vote| vote.trouble);
            let since_ms = |new| old.filter(|(old, _)| kind(*old) == kind(new)).map_or(at_ms, |(_, since_ms)| since_ms);
            let trouble = symptom_of(&result).map(|symptom| (symptom, since_ms(symptom)));
            if result.is_ok() && old.is_some_and(|(old, _)| kind(old) == Trouble::Unreachable) {
                entry.regained_ms = now_ms;
            }
            has_news |= trouble != old || before.is_none();
            let error = result.err().map(Arc::new);
            entry.votes.insert(observer, Vote { at_ms, until_ms: at_ms.saturating_add(valid_ms), error, trouble });
        }
        has_news
    }

    /// The observers that have reported lately.
    pub fn fresh_observers(&self, now_ms: u64) -> Vec<ObserverId> {
        let fresh = self.observers.iter().filter(|(_, at_ms)| now_ms.saturating_sub(**at_ms) < FRESH_MS);
        fresh.map(|(observer, _)| *observer).collect()
    }

    /// Drops what is known about servers that are no longer wanted, and about observers that are gone.
    pub fn retain(&mut self, is_wanted: impl Fn(&InstanceKey) -> bool, now_ms: u64) {
        let fresh = self.fresh_observers(now_ms);
        self.observers.retain(|observer, _| fresh.contains(observer));
        self.entries.retain(|key, entry| {
            entry.votes.retain(|_, vote| vote.until_ms >= now_ms);
            is_wanted(key)
        });
    }

    /// The vote of the observer with this id and name, as [`sightings`](Self::sightings) counts it.
    pub fn vote(&self, key: &InstanceKey, observer: ObserverId, name: &str, now_ms: u64) -> RecordedVote {
        let vote = self.entries.get(key).and_then(|entry| {
            entry.votes.get(&observer).filter(|vote| vote.until_ms >= now_ms && !entry.is_outdated(vote))
        });
        let (opinion, reason) = match vote.map(|vote| (vote.trouble.map(|(symptom, _)| symptom), &vote.error)) {
            _ if !self.fresh_observers(now_ms).contains(&observer) => (Opinion::Absent, "the observer does not report"),
            None => (Opinion::Absent, "no recent probe"),
            Some((None, _)) => (Opinion::Up, "its last probe was answered"),
            Some((_, Some(error))) if kind(error.symptom) == Trouble::Harmless => (Opinion::Unsure, &*error.message),
            Some((_, Some(error))) => (Opinion::Down, &*error.message),
            Some((Some(Symptom::DiskFull), None)) => (Opinion::Down, "the disk is full"),
            Some((Some(_), None)) => (Opinion::Down, "commits hang"),
        };
        let reason = reason[..reason.floor_char_boundary(REASON_BYTES_MAX)].to_owned();
        RecordedVote { observer: name.to_owned(), opinion, reason }
    }

    /// Counts the votes. `voters` is the number of voters in Quorate's cluster.
    pub fn sightings(&self, voters: usize, now_ms: u64) -> BTreeMap<InstanceKey, Sighting> {
        let fresh = self.fresh_observers(now_ms);
        let needed = if fresh.len() > voters / 2 { fresh.len() / 2 + 1 } else { usize::MAX };
        let sighting = |entry: &Entry| {
            let counts = |(observer, vote): &(&ObserverId, &Vote)| vote.until_ms >= now_ms && fresh.contains(observer);
            let votes = || entry.votes.iter().filter(counts).map(|(_, vote)| vote);
            let troubles = votes().filter(|vote| !entry.is_outdated(vote)).filter_map(|vote| vote.trouble).collect();
            Sighting {
                is_up: votes().any(|vote| vote.error.is_none()),
                verdict: if votes().next().is_some() { verdict(troubles, needed) } else { Verdict::Unknown },
                error: votes()
                    .filter(|it| it.error.is_some())
                    .max_by_key(|it| it.at_ms)
                    .and_then(|it| it.error.clone()),
                ..entry.sighting.clone()
            }
        };
        self.entries.iter().map(|(key, entry)| (key.clone(), sighting(entry))).collect()
    }
}

/// Symptoms that observers must agree on.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Trouble {
    Unreachable,
    Stalled,
    /// It says nothing against the server.
    Harmless,
}

fn kind(symptom: Symptom) -> Trouble {
    match symptom {
        Symptom::Gone | Symptom::Silent => Trouble::Unreachable,
        Symptom::Hung | Symptom::DiskFull => Trouble::Stalled,
        Symptom::TooManyConnections | Symptom::Refusing | Symptom::Untried => Trouble::Harmless,
    }
}

fn symptom_of(result: &Result<Arc<Instance>, ProbeError>) -> Option<Symptom> {
    match result.as_ref().map(|instance| &instance.writes) {
        Ok(Writes::Stalled) => Some(Symptom::Hung),
        Ok(Writes::DiskFull) => Some(Symptom::DiskFull),
        Ok(_) => None,
        Err(error) => Some(error.symptom),
    }
}

fn verdict(mut troubles: Vec<(Symptom, u64)>, needed: usize) -> Verdict {
    troubles.sort_by_key(|(_, since_ms)| *since_ms);
    for wanted in [Trouble::Unreachable, Trouble::Stalled] {
        // The vote that completed the majority.
        if let Some((symptom, since_ms)) = troubles.iter().filter(|(it, _)| kind(*it) == wanted).nth(needed - 1) {
            return Verdict::Down(*symptom, *since_ms);
        }
    }
    troubles.last().map_or(Verdict::Fine, |(symptom, since_ms)| Verdict::Suspected(*symptom, *since_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vote_is_recorded_as_it_counts() {
        let key = "a".parse::<InstanceKey>().unwrap();
        let mut observations = Observations::default();
        for (observer, symptom) in [(1, None), (2, Some(Symptom::Gone)), (3, Some(Symptom::Refusing))] {
            let result =
                symptom.map_or(Ok(Arc::default()), |symptom| Err(ProbeError { symptom, message: "no".into() }));
            observations.report(observer, vec![Probed { key: key.clone(), age_ms: 0, valid_ms: 5_000, result }], 0);
        }
        let opinions = |now_ms| [1, 2, 3, 4].map(|observer| observations.vote(&key, observer, "", now_ms).opinion);
        assert_eq!(opinions(0), [Opinion::Up, Opinion::Down, Opinion::Unsure, Opinion::Absent]);
        assert_eq!(opinions(FRESH_MS), [Opinion::Absent; 4]);
    }

    #[test]
    fn a_server_that_answers_again_is_not_down_by_older_votes() {
        let key = "a".parse::<InstanceKey>().unwrap();
        let mut observations = Observations::default();
        let mut is_down_after = |observer, answers: bool, now_ms| {
            let silence = ProbeError { symptom: Symptom::Silent, message: String::new() };
            let result = answers.then(Arc::default).ok_or(silence);
            observations.report(
                observer,
                vec![Probed { key: key.clone(), age_ms: 0, valid_ms: 5_000, result }],
                now_ms,
            );
            matches!(observations.sightings(3, now_ms)[&key].verdict, Verdict::Down(..))
        };
        assert_eq!([1, 2, 3].map(|observer| is_down_after(observer, false, 100)), [false, true, true]);
        assert!(!is_down_after(1, true, 200));
        assert_eq!([2, 3].map(|observer| is_down_after(observer, false, 300)), [false, true]);
    }
}
