//! Keys that are not served: refused or warned about, as their table says.

use quorate_base::duration::GoDuration;
use serde_json::Value;

use super::Resolver;
use crate::entry::asks;
use crate::{Finding, Shape, Treatment};

impl Resolver<'_> {
    /// Refuses durations that can't be read, even where they would have no effect. Those in files were checked when
    /// they were read; only those from flags remain.
    pub(super) fn check_durations(&self) {
        for (path, entry) in self.merged {
            if let (Shape::Duration, Some(text)) = (entry.key.kind, entry.value.as_str())
                && let Err(problem) = GoDuration::parse(text)
            {
                self.report(path, problem);
            }
        }
    }

    /// Refuses unsupported settings, and warns about old names and keys that have no effect.
    pub(super) fn treat_unserved(&self) {
        for entry in self.merged.values() {
            let no_effect = match entry.key.treatment {
                Treatment::Refused(reason) if asks(&entry.value) => {
                    self.add_error(Finding::of(entry, reason));
                    continue;
                }
                Treatment::RefusedUnless(value, reason) if !is_json(&entry.value, value) && entry.value != "" => {
                    self.add_error(Finding::of(entry, reason));
                    continue;
                }
                Treatment::NoEffectIf(value, _) if is_json(&entry.value, value) => None,
                Treatment::NoEffectIf(_, why) | Treatment::WarnedThat(why) => Some(why),
                Treatment::Served | Treatment::NoEffect(_) | Treatment::Renamed(_) => None,
                Treatment::Refused(_) | Treatment::RefusedUnless(..) => None,
            };
            let now = entry.key.path;
            let problem = match (no_effect, entry.old_name()) {
                (None, None) => continue,
                (None, Some(_)) => format!("this is an old name; use {now:?}"),
                (Some(why), None) => format!("it has no effect: {why}"),
                (Some(why), Some(_)) => format!("this is an old name of {now:?}, which has no effect: {why}"),
            };
            self.add_warning(Finding::of(entry, problem));
        }
    }
}

/// Whether a value is the one of this JSON text.
fn is_json(value: &Value, text: &str) -> bool {
    quorate_json::from_str::<Value>(text).is_ok_and(|expected| expected == *value)
}
