//! Takes the stash and the mailbox of an activation that has ended to its successor, here or on a different member.
//!
//! It makes no difference why the activation has ended. Later messages wait until the backlog is in the new mailbox.

use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::homes::shown;
use super::inlet::{Inlet, Remains};
use super::messages::{Entry, Offer, Verdict};
use super::table::{Acceptance, Decision, Grant};
use super::trail::{Note, Trail};
use super::vitals::Phase;
use super::ways::Lane;
use super::{Host, Parcel, State};
use crate::remote::{Name, Packet};
use crate::{Reason, SendError, lock};

/// The first and the longest pause before a transfer is tried again.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_secs(1);

pub(super) struct Backlog {
    pub(super) name: Name,
    pub(super) packets: Vec<Packet>,
    last_host: Name,
    /// The sum of the pauses since an activation last handled one of its messages.
    pub(super) paused: Duration,
}

impl Host {
    /// Has a new activation removed from the table when it ends.
    pub(super) fn follow(self: &Arc<Self>, name: &Name, actor: &Arc<dyn Inlet>) {
        self.watch_for_hangs(actor);
        let host = self.clone();
        let name = name.clone();
        let ended = actor.clone();
        actor.pid().0.watch(Box::new(move |reason| host.handle_end(name, ended, reason)));
    }

    fn handle_end(self: Arc<Self>, name: Name, actor: Arc<dyn Inlet>, reason: Reason) {
        let remains = actor.remains(&name);
        let mut vitals = actor.vitals();
        vitals.phase = Phase::Ended;
        let has_failed = vitals.failure.is_some() || vitals.fence.is_some();
        let cancelled = vitals.cancelled;
        let lacks_journal = vitals.lacks_journal;
        drop(vitals);
        self.note_loss(remains.unencodable, format_args!("a message for {} can't be encoded", shown(&name)));
        self.note_loss(
            cancelled,
            format_args!("{} stopped before its futures or its children had finished", shown(&name)),
        );
        let mut state = lock(&self.state);
        if remains.packets.is_empty() && !has_failed {
            state.table.remove(&name);
            return self.announce_notices(&state);
        }
        let was_dismissed = state.table.hosted().get(&name).is_some_and(|it| it.is_going);
        state.table.leave_backlog(&name);
        if lacks_journal {
            state.lacking_journal.insert(name.clone());
        }
        drop(state);
        let Remains { packets, has_progressed, .. } = remains;
        let paused = if has_progressed { Duration::ZERO } else { actor.vitals().paused };
        let backlog = Backlog { name, packets, last_host: self.remote.node().clone(), paused };
        if was_dismissed || (has_progressed && !has_failed) {
            self.remote.system().spawn_task(self.clone().pass_on(backlog));
        } else {
            self.remote.system().spawn_task(self.clone().try_again(backlog, actor, reason));
        }
    }

    /// It tries for as long as this member hosts actors. A backlog takes the place of an activation, so they are bounded.
    pub(super) async fn pass_on(self: Arc<Self>, mut backlog: Backlog) {
        let mut changed = self.changed.subscribe();
        let mut pause = PAUSE_MIN;
        let name = backlog.name.clone();
        while !backlog.packets.is_empty() && !lock(&self.state).kinds.is_empty() {
            changed.mark_unchanged();
            let next = {
                let mut state = lock(&self.state);
                if state.table.was_evicted_with(&name) && backlog.packets.iter().any(|it| it.reply_to.is_some()) {
                    drop(state);
                    self.refuse_requests(&mut backlog);
                    continue;
                }
                match state.table.decide_backlog(&name, &backlog.last_host, Instant::now()) {
                    Decision::Activate(grant) => return self.resume(state, backlog, grant),
                    Decision::Forward(node, note) => backlog.offer(&state, &note).map(|offer| (node, note, offer)),
                    Decision::NoRoute => break,
                    _ => None,
                }
            };
            if let Some((node, note, offer)) = next {
                match self.transfer(&node, &offer, &backlog.packets).await {
                    Verdict::Taken => {
                        backlog.packets.iter().for_each(|packet| self.remote.track(&node, packet));
                        return self.end_backlog(&name);
                    }
                    Verdict::OneByOne => return self.send_one_by_one(backlog, &node, note).await,
                    Verdict::Unknown => return self.give_up(backlog, SendError::ConnectionLost),
                    Verdict::StaleGrant => lock(&self.state).table.release(&name, offer.entry.epoch()),
                    // After a partition there can be two, and each would wait for the other. The home's goes first.
                    Verdict::Occupied if offer.grantee.is_none() && pause == PAUSE_MAX => {
                        return self.send_one_by_one(backlog, &node, note).await;
                    }
                    Verdict::NotNow | Verdict::Occupied => {}
                }
            }
            drop(timeout(pause, changed.changed()).await);
            pause = PAUSE_MAX.min(pause + pause / 2);
        }
        self.give_up(backlog, SendError::NoRoute);
    }

    /// An eviction fails the asks that the member has. Their askers may have repeated them, or gone on without them.
    fn refuse_requests(&self, backlog: &mut Backlog) {
        for request in backlog.packets.extract_if(.., |packet| packet.reply_to.is_some()) {
            self.remote.refuse(request, SendError::NoRoute);
        }
    }

    /// Decides about a backlog that a different member has staged here.
    pub(super) fn take_backlog(self: &Arc<Self>, offer: &Offer, packets: Vec<Packet>) -> Verdict {
        let mut state = lock(&self.state);
        if offer.view > state.table.homes().view.epoch {
            self.is_behind.notify_one();
        }
        if state.kinds.is_empty() || !self.has_room(&state) {
            return Verdict::NotNow;
        }
        let name = offer.entry.0.clone();
        let backlog = Backlog { name, packets, last_host: offer.last_host.clone(), paused: offer.paused };
        match state.table.accept_backlog(offer, Instant::now()) {
            Ok(Acceptance::Activate(grant)) => self.resume(state, backlog, grant),
            Ok(Acceptance::Place) => drop(self.remote.system().spawn_task(self.clone().pass_on(backlog))),
            Err(verdict) => return verdict,
        }
        Verdict::Taken
    }

    pub(super) fn resume(self: &Arc<Self>, mut state: MutexGuard<'_, State>, backlog: Backlog, grant: Grant) {
        let spawned = self.spawn(&mut state, &backlog.name, grant);
        drop(state);
        match spawned {
            Ok(actor) => {
                actor.vitals().paused = backlog.paused;
                actor.refill(backlog.packets);
                self.end_backlog(&backlog.name);
                // Only now, since its end would make the next backlog.
                self.follow(&backlog.name, &actor);
            }
            Err(reason) => self.give_up(backlog, reason),
        }
    }

    async fn send_one_by_one(&self, Backlog { name, packets, last_host, .. }: Backlog, node: &Name, note: Note) {
        let lane = Lane { name: name.clone(), hops: 1 };
        // So that a leave waits for them, and notices a broken connection.
        lock(&self.state).ways.take(&lane, node);
        let send = |packet: Packet| {
            let type_name = packet.payload.type_name.clone();
            let parcel = Parcel { packet, trail: Trail::new(last_host.clone()), lane: lane.clone() };
            (type_name, self.forward(lock(&self.state), parcel, node, note.clone()))
        };
        let deliveries: Vec<_> = packets.into_iter().map(send).collect();
        self.end_backlog(&name);
        for (type_name, delivery) in deliveries {
            delivery.await.unwrap_or_else(|reason| self.note_dead_letter(&name, &type_name, reason));
        }
    }

    pub(super) fn give_up(&self, Backlog { name, packets, .. }: Backlog, reason: SendError) {
        for packet in packets {
            self.note_dead_letter(&name, &packet.payload.type_name, reason);
            self.remote.refuse(packet, reason);
        }
        self.end_backlog(&name);
    }

    fn end_backlog(&self, name: &Name) {
        let mut state = lock(&self.state);
        state.table.end_backlog(name);
        state.after_backlog.remove(name);
        state.lacking_journal.remove(name);
        self.announce_notices(&state);
    }
}

impl Backlog {
    fn offer(&self, state: &State, note: &Note) -> Option<Offer> {
        let (epoch, grantee) = match note {
            Note::Grant(epoch, host) => (*epoch, Some(host.clone())),
            Note::Released(epoch) => (*epoch, None),
            Note::None => return None,
        };
        let entry = Entry::new(self.name.clone(), epoch);
        let view = state.table.homes().view.epoch;
        Some(Offer { entry, grantee, view, last_host: self.last_host.clone(), paused: self.paused })
    }
}
