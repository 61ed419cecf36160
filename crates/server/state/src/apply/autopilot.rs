//! Sets how autopilot looks after the servers.

use std::sync::Arc;

use crate::effects::Effects;
use crate::{Autopilot, Index, Response, Stamp, State, Topic};

impl State {
    /// Sets the configuration, with `at` only if it was last changed at that index.
    pub(super) fn set_autopilot(&mut self, new: Autopilot, at: Option<Index>, effects: &mut Effects) -> Response {
        let old = self.autopilot.as_deref();
        let stamp = old.map_or(Stamp::default(), |old| old.stamp);
        if at.is_some_and(|at| at != stamp.modified) {
            return Response::Flag(false);
        }
        if old != Some(&Autopilot { stamp, ..new.clone() }) {
            let created = old.map_or(effects.index, |old| old.stamp.created);
            let stamp = Stamp { created, modified: effects.index };
            self.autopilot = Some(Arc::new(Autopilot { stamp, ..new }));
            effects.touch(Topic::Autopilot);
        }
        Response::Flag(true)
    }
}
