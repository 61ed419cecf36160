//! Samples the progress of this server and its followers after each heartbeat interval, and acts on
//! [stalls](crate::stall).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate_base::metrics::Gauge;
use tokio::time::Instant;

use crate::handle::Server;
use crate::protocol::{LogId, NodeId};
use crate::raft::chores::{self, Stop};
use crate::stall::{Findings, Sample, Stall, Timer};
use crate::status::Follower;

/// How long a write to the log may take. With the election that follows, a hung leader is replaced in about 3 s.
const LOG_LIMIT: Duration = Duration::from_secs(2);
/// How long writes may wait for the next log file, which is far larger than a batch.
const LOG_FILE_LIMIT: Duration = Duration::from_secs(4);
/// How long applying a batch may take. A large restore takes seconds, and would take as long on the next leader.
const APPLY_LIMIT: Duration = Duration::from_secs(10);
/// The most that counts between two samples, in heartbeats. If this task did not run, the disk's threads may not have
/// run either.
const GAP_BEATS_MAX: u32 = 4;

/// Runs until the server stops.
pub(crate) async fn watch(server: Weak<Server>, heartbeat: Duration, mut stop: Stop) {
    let Some(stalled) = server.upgrade().map(|server| server.config.metrics.gauge("quorate.raft.stalled")) else {
        return;
    };
    stalled.set(0.0);
    let mut watchdog = Watchdog::new(stalled);
    loop {
        let began = Instant::now();
        tokio::select! {
            _ = stop.changed() => return,
            () = tokio::time::sleep(heartbeat) => {}
        }
        let Some(server) = server.upgrade().filter(|server| server.check_running().is_ok()) else { return };
        watchdog.look(&server, began.elapsed().min(heartbeat * GAP_BEATS_MAX));
    }
}

struct Watchdog {
    log: Timer,
    log_file: Timer,
    apply: Timer,
    /// The term in which this server leads, which `followers` is about.
    term: Option<u64>,
    followers: BTreeMap<NodeId, Pace>,
    stalled: Gauge,
}

impl Watchdog {
    fn new(stalled: Gauge) -> Self {
        Self {
            log: Timer::new(LOG_LIMIT),
            log_file: Timer::new(LOG_FILE_LIMIT),
            apply: Timer::new(APPLY_LIMIT),
            term: None,
            followers: BTreeMap::new(),
            stalled,
        }
    }

    fn look(&mut self, server: &Arc<Server>, elapsed: Duration) {
        let applied = server.machine.last_applied();
        let is_waiting = chores::progress(&server.raft).committed > applied;
        self.apply.observe(Sample { is_waiting, position: position(applied) }, elapsed);
        self.log.observe(server.log.sample(), elapsed);
        self.log_file.observe(server.log.space().sample(), elapsed);
        self.observe_followers(server, elapsed);
        self.publish(server);
        if let Some(term) = self.term
            && let Some(stall) = self.first(Timer::is_blocked)
            && self.has_successors(server)
        {
            server.step_aside(term, stall);
        }
    }

    /// The first kind of work whose timer meets a condition.
    fn first(&self, is_so: fn(&Timer) -> bool) -> Option<Stall> {
        let timers = [(Stall::Log, &self.log), (Stall::LogFile, &self.log_file), (Stall::Apply, &self.apply)];
        timers.into_iter().find(|(_, timer)| is_so(timer)).map(|(stall, _)| stall)
    }

    fn observe_followers(&mut self, server: &Server, elapsed: Duration) {
        let term = server.leading_term();
        if std::mem::replace(&mut self.term, term) != term {
            self.followers.clear();
        }
        if term.is_none() {
            return;
        }
        let is_leader_waiting = self.first(|timer| !timer.waited.is_zero()).is_some();
        let vote_timeout = Duration::from_millis(server.config.election_ms_min);
        let followers = server.followers();
        self.followers.retain(|id, _| followers.contains_key(id));
        let mut unacknowledged = server.stalls.unacknowledged();
        unacknowledged.retain(|id| followers.contains_key(id));
        for (id, follower) in followers {
            let pace = self.followers.entry(id).or_insert_with(|| Pace::new(vote_timeout));
            pace.observe(&follower, unacknowledged.contains(&id), elapsed);
            pace.has_overtaken &= is_leader_waiting;
        }
    }

    fn publish(&self, server: &Server) {
        let own = self.first(Timer::is_stalled);
        let followers = self.followers.iter().filter(|(_, pace)| pace.timer.is_stalled()).map(|(id, _)| *id).collect();
        let findings = Findings { own, is_log_blocked: self.log.is_blocked(), followers };
        if server.stalls.replace(findings).own == own {
            return;
        }
        match own {
            Some(stall) => tracing::error!("this server is stalled: {stall}; it counts as failed until that ends"),
            None => tracing::info!("this server is no longer stalled"),
        }
        self.stalled.set(f64::from(u8::from(own.is_some())));
        server.poke.notify_one();
    }

    /// Whether the other voters can elect a leader and commit without this one.
    fn has_successors(&self, server: &Server) -> bool {
        let sound: BTreeSet<NodeId> =
            self.followers.iter().filter(|(_, pace)| pace.can_elect()).map(|(id, _)| *id).collect();
        server.status.borrow().members.is_majority(&sound)
    }
}

/// How quickly a follower stores entries, as its leader sees it.
struct Pace {
    timer: Timer,
    /// How long a candidate waits for a vote, which has to be synced first.
    vote_timeout: Duration,
    answers: bool,
    /// Whether it has stored something within that time since the leader began to wait.
    has_overtaken: bool,
    /// For how long no step has taken longer than is [tolerated](Self::tolerated).
    calm: Duration,
}

impl Pace {
    fn new(vote_timeout: Duration) -> Self {
        Self { timer: Timer::new(LOG_LIMIT), vote_timeout, answers: false, has_overtaken: false, calm: LOG_LIMIT }
    }

    fn observe(&mut self, follower: &Follower, was_sent_entries: bool, elapsed: Duration) {
        // Silence is a different failure, and it ends with the first answer.
        self.answers = follower.answers_within(2 * self.vote_timeout) && !follower.has_lost_log;
        let is_waiting = follower.lag > 0 && was_sent_entries && self.answers;
        let has_stepped = self.timer.observe(Sample { is_waiting, position: position(follower.matched) }, elapsed);
        self.calm = if self.timer.waited < self.tolerated() { self.calm + elapsed } else { Duration::ZERO };
        self.has_overtaken |= has_stepped && self.timer.last_step < self.vote_timeout;
    }

    /// How long a large batch may take on a disk that is otherwise quick.
    fn tolerated(&self) -> Duration {
        self.vote_timeout.max(LOG_LIMIT / 2)
    }

    /// Whether its disk is quick enough for an election, and not just by chance.
    fn can_elect(&self) -> bool {
        let step_max = if self.has_overtaken { self.tolerated() } else { self.vote_timeout };
        let is_quick = self.timer.waited < self.vote_timeout && self.timer.last_step < step_max;
        self.answers && is_quick && self.calm >= LOG_LIMIT && !self.timer.is_stalled()
    }
}

fn position(last: Option<LogId>) -> u64 {
    last.map_or(0, |id| id.index.saturating_add(1))
}
