//! Activates a format. From then on, only servers that know the format can read what is written, so there is no way
//! back.

use crate::apply::Outcome;
use crate::effects::Effects;
use crate::history::{History, Horizon, Settings};
use crate::{
    FORMAT_FIRST, FORMAT_NEWEST, FORMAT_OF_HISTORY, FORMAT_OF_MESH, FORMAT_OF_VIRTUAL_IPS, Format, State, Topic,
};

impl State {
    /// Raises the active format; an older one changes nothing. A server that doesn't know the format never gets here,
    /// because the command is written in it and can't be decoded.
    pub(super) fn activate_format(&mut self, format: Format, effects: &mut Effects) -> Outcome {
        if format > FORMAT_NEWEST {
            return Err(format!(
                "format {format} can't be activated: this Quorate knows formats up to {FORMAT_NEWEST}"
            ));
        }
        let catalog_changed = self.last_change_of_catalog();
        if self.header.format < FORMAT_OF_MESH && format >= FORMAT_OF_MESH && catalog_changed > 1 {
            self.mark(&Topic::BeforeMesh, catalog_changed);
        }
        let before = self.header.format;
        self.header.format = before.max(format);
        if before < FORMAT_OF_VIRTUAL_IPS && format >= FORMAT_OF_VIRTUAL_IPS {
            // Queries about them were refused until now.
            effects.touch(Topic::VirtualIps);
            self.assign_all_virtual_ips(effects);
        }
        if before < FORMAT_OF_HISTORY && format >= FORMAT_OF_HISTORY {
            let horizon = Horizon { index: self.header.index, time_ms: effects.wall_ms };
            let mut history = History::starting_at(horizon);
            // Only a new cluster comes here straight from the first format. In any other, somebody may count on a
            // deleted secret being gone.
            let keeps_values = before == FORMAT_FIRST && self.header.restored == 0;
            history.configure(Settings { keeps_values, ..Settings::default() });
            self.history = Some(history.into());
        }
        Ok(())
    }
}
