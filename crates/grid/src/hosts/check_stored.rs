//! Tries a build on the stored snapshots before it is deployed.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use quorate_actor::persistence::{Journal, PersistenceError};

use super::backlog::Backlog;
use super::feeders::check_log;
use super::image::Image;
use super::restore::{Outcome, restore};
use super::snapshots::Snapshots;
use crate::Descriptor;
use crate::deployment::{Layout, check};
use crate::system::StaticSystem;

/// What a build would do with each stored state. `Display` writes a line for each.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[must_use]
pub struct StoredStates {
    /// By the path of a state. A subsystem whose states can't be found or read is here under its own path, and so
    /// is a contact with stored signals that can't be read.
    pub outcomes: BTreeMap<String, Outcome>,
}

/// Why [`check_stored`] has no result.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CheckError {
    /// The system lacks marks, or the descriptor does not fit it. The text has a line for each reason.
    #[error("the system can't be deployed with this descriptor:\n{0}")]
    Unfit(String),
    /// The journal has no snapshot of the outermost system with this name.
    #[error("the journal has no snapshot of a system named {0:?}; is it the right journal, and the right name?")]
    NothingStored(String),
    /// The journal has failed.
    #[error(transparent)]
    Journal(#[from] PersistenceError),
}

/// Reads the last snapshots as hosts of this build would, with its migrations. It changes nothing, and the hosts may be
/// running. [The guide](crate::guide::states#checking-a-build) has an example.
///
/// It decodes one subsystem at a time on the caller's thread, and needs as much memory as that one does.
pub async fn check_stored(
    system: &StaticSystem,
    descriptor: &Descriptor,
    journal: Arc<dyn Journal>,
) -> Result<StoredStates, CheckError> {
    let layout = Layout::new(system.schema());
    check(&layout, descriptor).map_err(CheckError::Unfit)?;
    let name = &layout.schema().name;
    let discards = descriptor.discards();
    let mut outcomes = BTreeMap::new();
    let mut backlogs = Vec::new();
    for &subsystem in &layout.subsystems {
        let path = layout.path(subsystem);
        let mut image = match Snapshots::inspect(&journal, name, path).await?.map(Image::from_stored) {
            Some(Ok(image)) => image,
            Some(Err(problem)) => {
                outcomes.insert(path.to_owned(), Outcome::Refused(problem));
                continue;
            }
            None if path == "/" => return Err(CheckError::NothingStored(name.clone())),
            None => Image::default(),
        };
        backlogs.extend(Backlog::in_image(system, &layout, subsystem, &image));
        let (_, _, mut found) = restore(&mut image, (system, &layout), subsystem, &discards);
        // A state that has moved to a different subsystem is new there, and refused where it was.
        found.retain(|path, outcome| *outcome != Outcome::New || !outcomes.contains_key(path));
        outcomes.append(&mut found);
    }
    for backlog in backlogs {
        outcomes.append(&mut backlog.outcomes(&journal, system, &discards).await?);
    }
    outcomes.append(&mut check_log(&journal, system, &discards).await?);
    Ok(StoredStates { outcomes })
}

impl StoredStates {
    /// Whether all subsystems would start.
    pub fn can_start(&self) -> bool {
        !self.outcomes.values().any(|outcome| matches!(outcome, Outcome::Refused(_)))
    }
}

impl fmt::Display for StoredStates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.outcomes.iter().try_for_each(|(path, outcome)| writeln!(f, "{path}: {outcome}"))
    }
}
