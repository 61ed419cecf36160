//! What a member publishes about itself, if its provider has a [`SummaryStore`].
//!
//! Nothing is counted for each message. Activations are counted as they start and end, and mailboxes are visited a few
//! at a time. `docs/operating/actors.md` documents the JSON: add fields, but don't change them.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::Serialize;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout};

use super::Shared;
use super::membership::SummaryStore;
use crate::{System, lock};

/// The pause between two summaries. Each one that differs is a write through Raft.
const PAUSE: Duration = Duration::from_secs(1);

/// How often the store gets an unchanged summary again, in case it has lost it.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// Covers the 7 s for which a server holds requests during an election.
const STORE_TIMEOUT: Duration = Duration::from_secs(10);

/// How many kinds are listed. Together with [`NAME_BYTES_MAX`], it keeps a summary to about 10 kB.
const KINDS_MAX: usize = 64;

/// Longer names of kinds and actors are cut.
const NAME_BYTES_MAX: usize = 128;

/// How many mailboxes are visited before other tasks get their turn.
const VISITS_PER_TURN: usize = 256;

/// A member with more actors than this visits their mailboxes less often, so the cost stays the same.
const VISITS_PER_SECOND: usize = 50_000;

#[derive(PartialEq, Serialize)]
struct Summary {
    id: String,
    node: String,
    status: &'static str,
    #[serde(flatten)]
    load: Load,
    activations: Activations,
    dead_letters: DeadLetters,
}

#[derive(Clone, Default, PartialEq, Serialize)]
struct Load {
    actors: usize,
    mailboxes: Mailboxes,
}

#[derive(Clone, Default, PartialEq, Serialize)]
struct Mailboxes {
    queued: usize,
    longest: usize,
    longest_actor: Option<String>,
}

#[derive(PartialEq, Serialize)]
struct Activations {
    total: usize,
    by_kind: BTreeMap<String, usize>,
}

#[derive(PartialEq, Serialize)]
struct DeadLetters {
    total: u64,
    by_reason: BTreeMap<&'static str, u64>,
}

/// Keeps the store up to date. The reference is weak, so that a member that is dropped still falls silent.
pub(super) async fn publish(system: System, member: Weak<Shared>, mut store: Box<dyn SummaryStore>) {
    let mut load = Load::default();
    let mut visit_at = Instant::now();
    let mut store_at = Instant::now();
    let mut last = None;
    let mut json = String::new();
    let mut is_failing = false;
    loop {
        if visit_at <= Instant::now() {
            load = Load::of(&system).await;
            visit_at = Instant::now() + Duration::from_secs((load.actors / VISITS_PER_SECOND) as u64);
        }
        let Some(summary) = member.upgrade().map(|member| Summary::of(&member, load.clone())) else { return };
        if last.as_ref() != Some(&summary) {
            (json, store_at) = (summary.json(), Instant::now());
        }
        if store_at <= Instant::now() {
            let outcome = timeout(STORE_TIMEOUT, store.store(&summary.id, &json)).await;
            match outcome.unwrap_or_else(|elapsed| Err(elapsed.into())) {
                Ok(()) => (store_at, is_failing) = (Instant::now() + REFRESH_INTERVAL, false),
                Err(_) if is_failing => {}
                Err(error) => {
                    is_failing = true;
                    tracing::info!(%error, "can't publish this member's summary; trying again");
                }
            }
        }
        last = Some(summary);
        sleep(PAUSE).await;
    }
}

impl Summary {
    fn of(member: &Shared, load: Load) -> Self {
        let standing = member.membership.standing().borrow().clone();
        let status = match (standing.me.is_leaving, standing.has_lease()) {
            (true, _) => "leaving",
            (false, true) => "up",
            (false, false) => "no_lease",
        };
        let counts = member.host.activations_by_kind();
        let kinds = standing.me.kinds.iter().map(|kind| (&**kind, counts.get(kind).copied().unwrap_or(0)));
        let activations = Activations::of(kinds.collect());
        let dead_letters = DeadLetters::of(member.membership.remote().system());
        Self { id: standing.me.id, node: standing.me.node, status, load, activations, dead_letters }
    }

    #[expect(clippy::disallowed_methods, reason = "the time is only shown, and no simulated provider has a store")]
    fn json(&self) -> String {
        let mut json = serde_json::json!(self);
        json["time_ms"] = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as u64).into();
        json.to_string()
    }
}

impl Load {
    async fn of(system: &System) -> Self {
        let mut load = Self::default();
        for page in system.0.directory.pages(VISITS_PER_TURN) {
            load.actors += page.len();
            for pid in page {
                let len = pid.status().map_or(0, |status| status.mailbox_len);
                load.mailboxes.queued += len;
                if len > load.mailboxes.longest {
                    (load.mailboxes.longest, load.mailboxes.longest_actor) = (len, Some(cut(&pid.name())));
                }
            }
            yield_now().await;
        }
        load
    }
}

impl Activations {
    fn of(mut kinds: Vec<(&str, usize)>) -> Self {
        kinds.sort_by_key(|(_, count)| Reverse(*count));
        let mut by_kind = BTreeMap::new();
        for (kind, count) in kinds.iter().take(KINDS_MAX) {
            *by_kind.entry(cut(kind)).or_default() += count;
        }
        Self { total: kinds.iter().map(|(_, count)| count).sum(), by_kind }
    }
}

impl DeadLetters {
    fn of(system: &System) -> Self {
        let counts = lock(&system.0.counters.dead_letters);
        let by_reason = counts.iter().map(|(reason, count)| (reason.name(), *count)).collect();
        Self { total: counts.values().sum(), by_reason }
    }
}

fn cut(name: &str) -> String {
    name[..name.floor_char_boundary(NAME_BYTES_MAX)].to_owned()
}
