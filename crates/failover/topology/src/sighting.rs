//! What the leader knows about one server: its last answer, and what has changed from one answer to the next.

use std::sync::Arc;

use crate::history::History;
use crate::{Channel, Gtids, Instance, ProbeError, Symptom, Thread, Writes};

/// What observers agree on about a server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verdict {
    /// Nobody has probed it lately.
    #[default]
    Unknown,
    /// Nobody has trouble with it.
    Fine,
    /// Somebody has had trouble with it since this time, but no majority finds it down.
    Suspected(Symptom, u64),
    /// A majority has found it down since this time.
    Down(Symptom, u64),
}

/// All that is known about a server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sighting {
    /// Its last answer, however old.
    pub instance: Option<Arc<Instance>>,
    /// When the probe with that answer began; 0 for never.
    pub seen_ms: u64,
    /// Takes the place of `instance` if a recovery has moved the server since. Only the settings in it still hold.
    pub(crate) superseded: Option<Arc<Instance>>,
    /// When the last probe began; 0 for never.
    pub checked_ms: u64,
    /// Whether it answers at least one observer.
    pub is_up: bool,
    /// What observers agree on.
    pub verdict: Verdict,
    /// The last failure among the current votes.
    pub error: Option<Arc<ProbeError>>,
    /// Since when no replica acknowledges its commits, although they wait for that.
    pub(crate) unacknowledged_since_ms: Option<u64>,
    /// What it had when a commit was last found to have ended its wait without a replica.
    pub(crate) released: Option<Gtids>,
    /// When the first probe began that has found it read-only, if it still is.
    pub(crate) read_only_since_ms: Option<u64>,
    /// When the first probe began that has found it writable, if it still is.
    pub(crate) writable_since_ms: Option<u64>,
    /// When a heartbeat write was last found waiting for a lock, unless one was committed since.
    pub(crate) blocked_ms: Option<u64>,
    /// What it had while it was writable.
    pub(crate) history: History,
    /// Its first answer after it was last out of reach, with the time.
    pub(crate) comeback: Option<(u64, Arc<Instance>)>,
    /// A recent restart that has ended its writes.
    pub(crate) restart: Option<Restart>,
    /// Its first answer after its receiver last ceased to run, and when that answer arrived.
    pub(crate) cut_off: Option<(u64, Arc<Instance>)>,
    /// When it was last found to have reset its binary log while it took writes.
    pub(crate) reset_ms: Option<u64>,
    /// What it had received before it discarded its relay log, until it has that again or gets a different source.
    pub(crate) discarded: Option<Gtids>,
    /// When the first probe began that has failed since its last answer.
    pub(crate) failed_ms: Option<u64>,
    /// One for each of its channels.
    pub(crate) streams: Arc<[Stream]>,
}

/// The two sides of a restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Restart {
    /// The last answer before it.
    pub(crate) before: Arc<Instance>,
    /// When the probe with that answer began.
    pub(crate) before_ms: u64,
    /// When the probe began that has found the restart.
    pub(crate) found_ms: u64,
    /// The new process has certainly not started before this time.
    pub(crate) earliest_ms: u64,
    /// The least that the server has had since.
    pub(crate) kept: Gtids,
}

impl Restart {
    pub(crate) fn new(before: Arc<Instance>, before_ms: u64, after: &Instance, found_ms: u64) -> Self {
        let earliest_ms = found_ms.saturating_sub(after.uptime_s.saturating_add(1).saturating_mul(1_000));
        Self { kept: after.least_since(&before).clone(), before, before_ms, found_ms, earliest_ms }
    }
}

/// What has lately arrived on a channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stream {
    /// Since when neither an event nor a heartbeat has arrived.
    pub(crate) silent_since_ms: u64,
    /// When an event was last seen to arrive.
    pub(crate) moved_ms: Option<u64>,
    /// Since when its receiver has been in the present state.
    pub(crate) state_since_ms: u64,
}

impl Sighting {
    /// Its last answer, if it still answers.
    pub fn current(&self) -> Option<&Instance> {
        self.instance.as_deref().filter(|_| self.is_up)
    }

    /// Whether it may have been started after this time. An uptime is the difference of two whole seconds, so it may be up
    /// to a second too long or too short.
    pub fn may_have_started_after(&self, time_ms: u64) -> bool {
        self.instance.as_ref().is_some_and(|it| {
            self.seen_ms.saturating_add(1_000) > time_ms.saturating_add(it.uptime_s.saturating_mul(1_000))
        })
    }

    /// Takes the answer to a probe that began at `at_ms`.
    pub(crate) fn see(&mut self, new: &Arc<Instance>, at_ms: u64, now_ms: u64) {
        let old = self.instance.replace(new.clone());
        if let Some(old) = &old {
            self.note_restart(old, new, at_ms);
        }
        let is_cut_off = |it: &Instance| it.channel().is_some_and(|channel| channel.receiver != Thread::Running);
        if is_cut_off(new) && old.as_ref().is_none_or(|old| !is_cut_off(old) || old.upstream() != new.upstream()) {
            self.cut_off = Some((now_ms, new.clone()));
        }
        let same_source = old.as_ref().filter(|old| old.upstream() == new.upstream() && new.channel().is_some());
        self.discarded = same_source.and_then(|old| {
            // While the receiver runs, answers that overtake each other would look like a loss.
            let had = self.discarded.take().or_else(|| is_cut_off(new).then(|| old.received()))?;
            (had.beyond(&new.received()) > 0).then_some(had)
        });
        let stream_of = |channel: &Channel| {
            let channels = old.iter().flat_map(|old| &old.channels).zip(self.streams.iter());
            let mut same = channels.filter(|(it, _)| it.name == channel.name && it.source == channel.source);
            match same.next() {
                Some((before, stream)) => stream.continued(before, channel, at_ms),
                None => Stream { silent_since_ms: at_ms, moved_ms: None, state_since_ms: at_ms },
            }
        };
        self.streams = new.channels.iter().map(stream_of).collect();
        // A new leader gets old answers after the failures that followed them.
        if self.failed_ms.take_if(|failed_ms| *failed_ms < at_ms).is_some() {
            self.comeback = Some((at_ms, new.clone()));
        }
        // The binary log says nothing: it grows while clients give up and try again.
        let sync = &new.semi_sync;
        let has_released =
            |old: &Instance| old.semi_sync.is_in_force() && old.semi_sync.unacknowledged < sync.unacknowledged;
        if sync.is_in_force() && new.has_gtids && old.as_deref().is_some_and(has_released) {
            self.released = Some(new.passable());
        }
        let is_stuck = sync.waiting > 0 && old.is_some_and(|old| old.semi_sync.acknowledged == sync.acknowledged);
        let waits = sync.is_source_enabled && sync.is_source_active && (sync.clients < sync.wait_count || is_stuck);
        self.unacknowledged_since_ms = self.unacknowledged_since_ms.or(Some(at_ms)).filter(|_| waits);
        match new.writes {
            Writes::Untested => {}
            _ => self.blocked_ms = (new.writes == Writes::Blocked).then_some(at_ms),
        }
        self.read_only_since_ms = self.read_only_since_ms.or(Some(at_ms)).filter(|_| new.is_read_only);
        self.writable_since_ms = self.writable_since_ms.or(Some(at_ms)).filter(|_| !new.is_read_only);
        if !new.is_read_only {
            self.history.add(&new.passable(), at_ms);
        }
        self.seen_ms = at_ms;
    }

    fn note_restart(&mut self, old: &Arc<Instance>, new: &Instance, at_ms: u64) {
        /// Long enough for the registry to take note.
        const KEPT_MS: u64 = 10_000;
        // A server that has been made writable was judged before that.
        let is_reopened = old.is_read_only && !new.is_read_only;
        self.restart.take_if(|restart| is_reopened || at_ms > restart.found_ms + KEPT_MS);
        if new.has_restarted_since(old) && !old.is_read_only {
            self.restart = Some(Restart::new(old.clone(), self.seen_ms, new, at_ms));
        }
        // The first probe may not have got to the binary log.
        if let Some(restart) = self.restart.as_mut().filter(|it| it.kept.beyond(new.least_since(&it.before)) > 0) {
            restart.kept = new.least_since(&restart.before).clone();
        }
    }
}

impl Stream {
    fn continued(self, before: &Channel, now: &Channel, at_ms: u64) -> Self {
        // With MariaDB's InnoDB binary log, only GTIDs move.
        let has_only_gtids = now.received_position.offset == 0 && now.receiver == Thread::Running;
        let has_moved =
            before.received_position != now.received_position || (has_only_gtids && before.received != now.received);
        let has_changed = before.receiver != now.receiver;
        let has_connected = has_changed && now.receiver == Thread::Running;
        let has_heard = has_moved || has_connected || before.heartbeats != now.heartbeats;
        Self {
            silent_since_ms: if has_heard { at_ms } else { self.silent_since_ms },
            moved_ms: if has_moved { Some(at_ms) } else { self.moved_ms },
            state_since_ms: if has_changed { at_ms } else { self.state_since_ms },
        }
    }
}
