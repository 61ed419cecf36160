//! Bringing a copy of a subsystem up to date, by running the calls that the original has run since.
//!
//! The copy must write exactly what the original has written. Otherwise it is thrown away, so a link that is not
//! deterministic makes a move slower but never wrong.

use super::Part;
use crate::deployment::Layout;
use crate::hosts::callee::Callee;
use crate::hosts::channel::Track;
use crate::hosts::transfer::Tracks;
use crate::system::StaticSystem;

/// A recording that grows beyond this is given up. The copy would take long to catch up, or its host is gone.
const RECORDING_BYTES_MAX: usize = 64 << 20;

/// Whether a subsystem has links that exist for their side effects.
pub(super) fn has_side_effects(system: &StaticSystem, layout: &Layout, subsystem: usize) -> bool {
    system.0.code.systems_with_effects.iter().any(|it| layout.around(*it) == subsystem)
}

impl Part {
    /// Side effects must not happen twice, and calls to several instances have no fixed way.
    pub(in crate::hosts) fn can_be_replayed(&self) -> bool {
        !has_side_effects(self.stage.machine.system(), &self.layout, self.subsystem)
            && !self.callees.iter().any(Callee::is_spread)
    }

    /// Begins a new recording. Returns the last one, if that is complete. It must be idle.
    pub(in crate::hosts) fn cut_recording(&mut self) -> Option<Tracks> {
        let tracks = Tracks::from_iter(self.channels().filter_map(|it| Some((it.theirs.clone(), it.cut_track()?))));
        (tracks.len() == 1 + self.callees.len()).then_some(tracks)
    }

    pub(super) fn bound_recording(&mut self) {
        if self.channels().flat_map(|it| &it.track).map(Track::bytes).sum::<usize>() > RECORDING_BYTES_MAX {
            self.stop_recording();
        }
    }

    pub(in crate::hosts) fn stop_recording(&mut self) {
        self.channels().for_each(|channel| channel.track = None);
    }

    /// Returns whether it has done the same as the original.
    pub(in crate::hosts) fn replay(&mut self, tracks: &Tracks) -> bool {
        for channel in self.channels() {
            let Some(track) = tracks.get(&channel.theirs) else { return false };
            channel.play(track);
        }
        while self.has_backlog() {
            self.turn(|| false);
            self.channels().for_each(|channel| channel.discard_written());
            self.saves.bytes = 0;
        }
        self.is_idle() && self.cut_recording().as_ref() == Some(tracks)
    }
}
