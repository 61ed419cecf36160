//! Slow disks alone cause no election: a different leader would be no faster, and might not even get elected.

use super::{Property, View};

#[derive(Default)]
pub(super) struct QuietDisks {
    /// The newest term when all disks became slow.
    term: Option<u64>,
}

impl Property for QuietDisks {
    fn check(&mut self, view: &View<'_>) -> Result<(), String> {
        let newest = view.servers.iter().map(|server| server.status.term).max().filter(|_| view.are_only_disks_slow);
        match (std::mem::replace(&mut self.term, newest), newest) {
            (Some(before), Some(now)) if now > before => Err(format!("term {now} began because all disks were slow")),
            _ => Ok(()),
        }
    }
}
