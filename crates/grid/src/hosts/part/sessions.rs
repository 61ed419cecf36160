//! Frames from the neighbours, and when a caller is let in.

use super::Part;
use crate::hosts::callee::Callee;
use crate::hosts::caller::Caller;
use crate::hosts::channel::{FIRST_ITEM_MAX, Ledger};
use crate::hosts::messages::{Body, FEEDERS, Frame, GATEWAY, Generation, Open, Progress, Route, SessionId};
#[cfg(feature = "sabotage")]
use crate::hosts::sabotage::Sabotage;

impl Part {
    pub(in crate::hosts) fn receive(&mut self, node: String, frame: Frame) {
        let is_sender = |it: &&mut Caller| it.channel.theirs == frame.from;
        if let Some(caller) = self.callees.iter_mut().flat_map(Callee::callers_mut).find(is_sender) {
            return caller.receive(frame);
        }
        let caller = Route { generation: frame.session.caller, node };
        let session = frame.session;
        // There is no way back: a gateway would cut off the calls that the intake has promised to make.
        if frame.from == FEEDERS && self.upstream.theirs == GATEWAY {
            self.upstream.end_session();
            (self.upstream.theirs, self.newest_session, self.opening) = (FEEDERS.into(), SessionId::default(), None);
            (self.last_caller, self.routed_caller) = Default::default();
        }
        match frame.body {
            _ if frame.from != self.upstream.theirs || session < self.newest_session => {}
            Body::Open(open) if self.is_replaced(session.caller, &open) && !self.is_sequel(&open) => {}
            Body::Open(open) if session > self.newest_session && open.oldest <= FIRST_ITEM_MAX => {
                self.upstream.end_session();
                (self.newest_session, self.opening) = (session, Some((caller, open)));
            }
            Body::Data(data) if self.upstream.is_in(session) && self.upstream.receive(&data) => {
                self.upstream.drop_before(data.released);
                self.upstream.is_caller_recovering = data.is_recovering;
            }
            _ => self.outbox.push(self.upstream.frame(&caller, session, Body::Lost)),
        }
    }

    /// A caller that was frozen may not know that it was replaced. It must not pass for one that has lost its memory,
    /// or its calls would run twice. But generations can go back when all hosts restart, so an image does not keep out
    /// a caller that has only just begun.
    fn is_replaced(&self, caller: Generation, open: &Open) -> bool {
        let has_just_begun = open.lineage != self.upstream.ledger.lineage && open.read == 0;
        caller < self.routed_caller || (caller < self.last_caller && !has_just_begun)
    }

    /// Whether both ends still have all the items that the other wants.
    fn is_sequel(&self, open: &Open) -> bool {
        let ours = &self.upstream.ledger;
        #[cfg(feature = "sabotage")]
        if Sabotage::IgnoresLineage.is_on() && open.lineage != ours.lineage && ours.read > 0 {
            return true;
        }
        open.lineage == ours.lineage && open.oldest <= ours.read && ours.oldest <= open.read
    }

    pub(super) fn progress(&self) -> Progress {
        let Ledger { read, released, .. } = self.upstream.ledger;
        let is_saved = || read == released && !self.saves.is_required && self.callers().all(Caller::is_saved);
        Progress {
            read,
            is_settled: self.is_idle() && self.poison.panic.is_none() && self.callers().all(Caller::is_settled),
            is_replaying: self.callers().any(Caller::is_replaying),
            is_saved: self.saves.every_ticks.is_some() && is_saved(),
        }
    }

    /// A caller is let in only when all callees have been reached. So no signal enters before all subsystems exist.
    pub(super) fn answer_opening(&mut self) {
        if self.is_leaving || !self.has_met_all() || !self.reconcile() {
            return;
        }
        let is_ready = self.has_met_all() && (!self.saves.is_required || self.saves.every_ticks.is_none());
        let Some((caller, open)) = self.opening.take_if(|_| is_ready) else { return };
        let contacts = self.upstream.contacts();
        let digest = self.upstream.ledger.read_digest;
        let opened = Body::Opened { progress: self.progress(), contacts, digest, reads_pieces: true };
        self.outbox.push(self.upstream.frame(&caller, self.newest_session, opened));
        self.upstream.begin_session(self.newest_session, caller, open.read, &open.contacts, open.reads_pieces);
        self.upstream.expect(open.digest);
        self.upstream.is_caller_recovering = open.is_recovering;
    }

    fn has_met_all(&self) -> bool {
        self.callers().all(Caller::has_met)
    }

    /// Prepares for the caller that wants a session. Returns false if there is none, or it is too early.
    ///
    /// If one of the two ends has lost its memory, different calls come from now on. If the build has changed this
    /// subsystem, they have a different effect. Either way, its own calls won't repeat any earlier ones.
    fn reconcile(&mut self) -> bool {
        let Some((caller, open)) = &self.opening else { return false };
        let is_sequel = self.is_sequel(open);
        self.last_caller = self.last_caller.max(caller.generation);
        let is_same_build = self.shape == self.own_shape && !self.recovery.is_foreign();
        if is_sequel && (is_same_build || self.recovery.is_recovering) {
            return true;
        }
        // Until then a callee may seem to be ahead, though it only waits for calls that we still have.
        if !self.progress().is_settled {
            return false;
        }
        if !is_sequel {
            if self.upstream.ledger.read > 0 && self.upstream.theirs != GATEWAY && self.saves.every_ticks.is_none() {
                let caller = &self.upstream.theirs;
                tracing::warn!(%caller, "a subsystem has restarted without a snapshot, and may send signals twice");
            }
            self.last_caller = caller.generation;
            self.upstream.restart(open.lineage, open.oldest);
            self.upstream.digest_from(open.read);
        }
        self.shape = self.own_shape;
        (self.recovery.author, self.recovery.is_recovering) = (Some(self.recovery.own_build), false);
        self.saves.require();
        self.callees.iter_mut().for_each(Callee::give_up_replay);
        self.keep_digests();
        true
    }
}
