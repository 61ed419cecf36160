//! What follows an activation that got nowhere: askers learn why, and other messages wait for the next try.
//!
//! If the journal is to blame, the requests of virtual actors wait too. An error would make each lose its own message.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Host;
use super::backlog::Backlog;
use super::homes::shown;
use super::inlet::Inlet;
use crate::remote::Packet;
use crate::{AskError, DeadLetter, Detail, Failure, Reason, SendError, lock};

/// The first and the longest pause between two activations.
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// A new message or a leave cuts a longer pause down to this, so that an ask does not time out in it.
const PAUSE_STEP: Duration = Duration::from_millis(500);
/// For how long an actor that fails is tried. That outlasts an outage of its database, and ends for a bad identity.
const FAILING_TIME_MAX: Duration = Duration::from_secs(60 * 60);
/// How long to retry an actor that stops without handling anything. If it does so again and again, it means to.
const STOPPING_TIME_MAX: Duration = Duration::from_millis(100);

impl Host {
    pub(super) async fn try_again(self: Arc<Self>, mut backlog: Backlog, actor: Arc<dyn Inlet>, reason: Reason) {
        let (mut failure, fence) = {
            let vitals = actor.vitals();
            (vitals.failure.clone(), vitals.fence)
        };
        if let Some(fence) = fence {
            failure = actor.cluster().membership().raise_epoch(fence).await.err().map(Into::into);
        } else if let Reason::Failed(last) = &reason {
            failure = Some(last.clone());
        }
        if let Some(failure) = &failure {
            self.fail_requests(&mut backlog, actor.actor_type(), failure);
        }
        let time_max = match (reason, failure) {
            (Reason::Stopped, None) => STOPPING_TIME_MAX,
            _ => FAILING_TIME_MAX.max(self.limits.hold_timeout),
        };
        if backlog.packets.is_empty() || backlog.paused >= time_max {
            return self.give_up(backlog, SendError::Stopped);
        }
        self.pause(&mut backlog).await;
        if fence.is_none() {
            // Each new grant takes the backlog to the home and back. Messages that follow it would run out of hops.
            let state = lock(&self.state);
            let grant = state.table.standing_grant(&backlog.name, Instant::now());
            if let Some(grant) = grant.filter(|_| state.held.has_far_travelled(&backlog.name)) {
                return self.resume(state, backlog, grant);
            }
        }
        self.pass_on(backlog).await;
    }

    fn fail_requests(&self, Backlog { name, packets, .. }: &mut Backlog, actor_type: &str, failure: &Failure) {
        let cause = Detail::new(format_args!("{} ({actor_type}) on {}: {failure}", shown(name), self.remote.node()));
        let mut state = lock(&self.state);
        let lacks_journal = state.lacking_journal.contains(name);
        let fails = |packet: &Packet| packet.reply_to.as_ref().is_some_and(|to| !(lacks_journal && to.is_virtual()));
        let held = state.held.take_if(name, fails);
        drop(state);
        for request in packets.extract_if(.., |packet| fails(packet)).chain(held) {
            let letter = DeadLetter::new(&request.target, request.payload.type_name.to_string(), SendError::Stopped);
            self.remote.system().dead_letter(letter);
            if let Some(asker) = request.reply_to {
                self.remote.answer(asker, Err(AskError::Activation(cause.clone())));
            }
        }
    }

    async fn pause(&self, Backlog { name, paused, .. }: &mut Backlog) {
        let pause = (*paused).clamp(PAUSE_MIN, PAUSE_MAX);
        let end = *paused + pause;
        let step = pause.min(PAUSE_STEP);
        while *paused < end {
            sleep(step).await;
            *paused += step;
            let state = lock(&self.state);
            if state.after_backlog.contains_key(name) || state.table.is_leaving() || state.kinds.is_empty() {
                return;
            }
        }
    }
}
