//! `operator hand-back`: returns a client agent's data directory to Consul.

use std::path::Path;

use super::output::{Failure, note, print};
use crate::agent::{Agent, HandedBack};
use crate::flags::HandBackFlags;

pub(super) fn hand_back(flags: &HandBackFlags, agent: &dyn Agent) -> Result<(), Failure> {
    let failed = "Error handing back to Consul";
    if flags.data_dir.is_empty() {
        return Err(Failure::of(failed)("-data-dir is missing: the agent's data directory"));
    }
    let HandedBack { services, checks, warnings } = agent
        .hand_back(Path::new(&flags.data_dir), flags.force.unwrap_or(false))
        .map_err(|error| Failure::new(format!("{failed}: {error:#}")))?;
    warnings.iter().for_each(note);
    print(format!("Handed back to Consul: services {services}, checks {checks}"))
}
