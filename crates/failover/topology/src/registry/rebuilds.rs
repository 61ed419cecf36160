//! The record of a rebuild. While one runs, and after it has failed, its server is deposed and in maintenance.

use serde::{Deserialize, Serialize};

use super::{Hold, Refused, Registry, Standing};
use crate::{ClusterId, InstanceKey, RecoveryError};

/// How long the maintenance of a rebuild lasts. Success ends it.
const MAINTENANCE_MS: u64 = 365 * 24 * 3_600_000;
/// The longest line.
const LINE_BYTES_MAX: usize = 600;

/// How far a rebuild has got.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Rebuild {
    /// The term of the leader that carries it out.
    pub epoch: u64,
    /// The steps that it has begun.
    pub steps: Vec<String>,
    /// How far the last of them has got.
    pub progress: String,
    /// `None` while it runs.
    pub outcome: Option<Result<(), String>>,
}

impl Rebuild {
    /// Notes that a step begins.
    pub fn say(&mut self, line: &str) {
        self.steps.push(shortened(line));
        self.progress.clear();
    }
}

fn shortened(line: &str) -> String {
    line[..line.floor_char_boundary(LINE_BYTES_MAX)].replace(char::is_control, " ")
}

impl Registry {
    /// Takes a server out of service, and into the cluster that it is to be a copy of.
    pub fn begin_rebuild(
        &mut self,
        key: &InstanceKey,
        into: ClusterId,
        who: &str,
        epoch: u64,
        now_ms: u64,
    ) -> Result<(), Refused> {
        let hold = self.new_hold(who, "rebuild", now_ms, MAINTENANCE_MS)?;
        self.clusters.retain(|id, cluster| cluster.primary != *key || *id == into);
        self.edit(key, |server| {
            (server.cluster, server.standing, server.maintenance) = (Some(into), Standing::Deposed, Some(hold));
            (server.left_stopped, server.before_rewind) = (None, None);
            server.rebuild = Some(Rebuild { epoch, ..Rebuild::default() });
        })
    }

    /// Whether a server of this cluster is being rebuilt.
    pub(crate) fn is_rebuilding(&self, cluster: ClusterId) -> bool {
        self.servers_of(cluster).any(|(_, server)| server.rebuild.as_ref().is_some_and(|it| it.outcome.is_none()))
    }

    /// Notes that a rebuild has made a primary read-only. Upkeep undoes that when the rebuild has ended.
    pub fn reopen_later(&mut self, cluster: ClusterId) {
        self.edit_cluster(cluster, |cluster| cluster.is_left_read_only = true);
    }

    /// Changes the record of a rebuild that runs.
    pub fn edit_rebuild(&mut self, key: &InstanceKey, change: impl FnOnce(&mut Rebuild)) -> Result<(), Refused> {
        let running = self.edit(key, |server| server.rebuild.as_mut().filter(|it| it.outcome.is_none()).map(change))?;
        running.ok_or_else(|| Refused(format!("the rebuild of {key} has ended")))
    }

    /// Ends a rebuild. After a failure the server stays in maintenance, since nobody knows what data it has.
    pub fn end_rebuild(&mut self, key: &InstanceKey, outcome: Result<(), RecoveryError>) -> Result<(), Refused> {
        let has_succeeded = outcome.is_ok();
        self.edit_rebuild(key, |rebuild| rebuild.outcome = Some(outcome.map_err(|reason| shortened(&reason.0))))?;
        if has_succeeded {
            self.readmit(key);
        }
        self.edit(key, |server| {
            server.is_rewound &= !has_succeeded;
            server.has_hidden_differences &= !has_succeeded;
            server.filtered_by.take_if(|_| has_succeeded);
            let failed = |hold| Hold { reason: "rebuild failed".to_owned(), ..hold };
            server.maintenance = server.maintenance.take().filter(|_| !has_succeeded).map(failed);
        })
    }

    /// Ends the rebuilds that an earlier leader has left unfinished.
    pub fn abandon_rebuilds(&mut self, epoch: u64) {
        let is_orphan = |it: &Rebuild| it.outcome.is_none() && it.epoch != epoch;
        let orphans = self.servers().filter(|(_, server)| server.rebuild.as_ref().is_some_and(is_orphan));
        for key in orphans.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            // It was just found running.
            let _ = self.end_rebuild(&key, Err("the leader has changed; run it again".into()));
        }
    }
}
