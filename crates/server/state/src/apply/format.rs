//! Activates a format. From then on, only servers that know the format can read what is written, so there is no way
//! back.

use crate::apply::Outcome;
use crate::effects::Effects;
use crate::{FORMAT_NEWEST, Format, State};

impl State {
    /// Raises the active format; an older one changes nothing. A server that doesn't know the format never gets here,
    /// because the command is written in it and can't be decoded.
    pub(super) fn activate_format(&mut self, format: Format, effects: &mut Effects) -> Outcome {
        if format > FORMAT_NEWEST {
            return Err(format!(
                "format {format} can't be activated: this Quorate knows formats up to {FORMAT_NEWEST}"
            )
            .into());
        }
        self.upgrade_to(format, effects);
        Ok(())
    }
}
