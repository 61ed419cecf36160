//! Following the descriptor, and making an image to move or to store.

use super::Part;
use crate::deployment::{Layout, Place, Spread};
use crate::hosts::image::Image;
use crate::hosts::messages::Routers;
use crate::schema::KeyGroup;

/// For how many ticks no image is taken after a state could not be encoded. Signals may repair the state meanwhile.
const ENCODING_PAUSE_TICKS: u32 = 10;

/// A different number of groups would find no states, and each key would silently begin again.
pub(super) fn check_key_groups(image: &Image, layout: &Layout, subsystem: usize) -> Result<(), String> {
    /// The partitioned system that a callee is in, or is a group of.
    fn group_of(path: &str) -> Option<KeyGroup<'_>> {
        let at = path.rfind('@')?;
        KeyGroup::at(&path[..path[at..].find('/').map_or(path.len(), |len| at + len)])
    }
    let before = Vec::from_iter(image.downstream.keys().filter_map(|path| group_of(path)));
    for KeyGroup { whole, count, .. } in layout.callees(subsystem).filter_map(|it| group_of(layout.path(it))) {
        if let Some(KeyGroup { count: old, .. }) = before.iter().find(|it| it.whole == whole && it.count != count) {
            return Err(format!(
                "{whole} has its states in {old} key groups, but this build has {count}; keep the number, or rename \
                 it to begin with initial states"
            ));
        }
    }
    Ok(())
}

impl Part {
    pub(in crate::hosts) fn configure<'a>(
        &mut self,
        routers: &Routers,
        place_of: impl Fn(&str) -> Option<&'a Place>,
        snapshot_every_ticks: Option<u64>,
    ) {
        for callee in &mut self.callees {
            // The descriptor may have been checked by a host of a different build.
            let place = place_of(self.layout.path(callee.subsystem));
            let place = place.filter(|it| it.hosts.len() > 1 && self.layout.why_single(callee.subsystem).is_none());
            let (instances, spread) = place.map_or((1, Spread::default()), |it| (it.hosts.len(), it.spread));
            // The last snapshot lacks this channel, and a later build may give the callee a state.
            self.saves.is_uncovered |= callee.is_spread() && instances == 1;
            callee.configure(routers, instances, spread);
        }
        self.routed_caller = routers.get(&self.upstream.theirs).map(|it| it.generation).unwrap_or_default();
        self.saves.every_ticks = snapshot_every_ticks;
    }

    /// It takes no more calls, and so becomes idle.
    pub(in crate::hosts) fn hold(&mut self) {
        self.is_leaving = true;
    }

    pub(in crate::hosts) fn resume(&mut self) {
        // A caller may have asked for a session meanwhile.
        self.is_cut_short |= std::mem::take(&mut self.is_leaving);
    }

    /// Its [image](Self::capture) as bytes.
    pub(in crate::hosts) fn image(&mut self) -> Result<Vec<u8>, String> {
        self.capture()?.encode()
    }

    /// It must be [idle](Self::is_idle).
    pub(in crate::hosts) fn capture(&mut self) -> Result<Image, String> {
        let mut image = self.positions();
        // The pause also follows a panic.
        self.pause_ticks = ENCODING_PAUSE_TICKS;
        image.keep(self.stage.machine.system(), self.layout.states(self.subsystem), &self.states)?;
        self.pause_ticks = 0;
        Ok(image)
    }

    /// Its image without the states.
    pub(in crate::hosts) fn positions(&mut self) -> Image {
        let mut image = Image::new(self.generation, self.shape);
        image.needs_storing = self.saves.is_required;
        image.author = self.recovery.author.or((self.shape == self.own_shape).then_some(self.recovery.own_build));
        image.is_recovering = self.recovery.is_recovering;
        image.caller = self.last_caller;
        image.upstream = self.upstream.sealed();
        image.downstream = self.channels().skip(1).map(|channel| (channel.theirs.clone(), channel.sealed())).collect();
        image
    }

    /// Shares its states with the part that is made from this image. It must not work afterwards.
    pub(in crate::hosts) fn lend_states(&self, mut positions: Image) -> Image {
        positions.live_states = Some(self.states.clone());
        positions
    }
}
