//! Notices that this server runs on an older copy of its directory, and keeps its vote from doing harm.
//! docs/internals/old-disks.md has the argument and its limits.
//!
//! A server keeps a *generation* for each of the others: a number that it raises from time to time. The other server,
//! its *witness*, remembers the highest that it has heard. If that is more than the directory has, the directory has
//! gone back in time. A directory that was copied file by file needs no witness: it can tell that it is a copy, and counts
//! as having gone back.
//!
//! **Invariant:** a generation is durable before it is sent. So no crash looks like going back.
//!
//! **Invariant:** a generation is raised only after its witness has reported what it remembers. So an old copy can't
//! outgrow the evidence, however long it runs and however often it restarts.

mod file;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use quorate_base::Disk;
use quorate_base::panics::OrAbort as _;

use self::file::Stored;
use crate::error::{RpcError, StartError, TransportError};
use crate::others::Others;
use crate::protocol::{Generations, LogId, Member, Membership, NodeId, Position, Rpc, RpcReply, VoteRequest};

/// How many servers are remembered. Beyond that, those that are no longer members are forgotten.
const WITNESSES_MAX: usize = 1_024;

/// What this server and its witnesses know about each other.
pub(crate) struct Witnesses {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    known: Mutex<Known>,
    /// What the file contains. It is locked while the file is written.
    saved: Arc<tokio::sync::Mutex<Record>>,
}

/// What is kept on disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Record {
    /// Whether this server went back in time, and has not caught up since.
    went_back: bool,
    generations: BTreeMap<NodeId, Generations>,
}

struct Known {
    record: Record,
    /// Only after going back, and once all other voters have answered.
    floor: Option<Floor>,
}

/// The most that this server can have forgotten: the newest term and the best log among all other voters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Floor {
    pub(crate) term: u64,
    pub(crate) last_log: Option<LogId>,
}

impl Witnesses {
    /// Reads what the last run knew. Blocking.
    pub(crate) fn open(disk: Arc<dyn Disk>, directory: &Path) -> Result<Self, StartError> {
        let Stored { mut record, is_copy } = file::read(&*disk, directory)?;
        let saved = Arc::new(tokio::sync::Mutex::new(record.clone()));
        if is_copy {
            record.went_back = true;
            tracing::warn!(
                "this server's data directory is a copy, so it may have gone back in time; \
                 it doesn't vote until it has caught up with all other voters"
            );
        } else if record.went_back {
            tracing::warn!("this server went back in time before its restart; it doesn't vote until it has caught up");
        }
        Ok(Self { disk, directory: directory.to_owned(), known: Mutex::new(Known { record, floor: None }), saved })
    }

    /// Whether this server went back in time, and has not caught up since.
    pub(crate) fn went_back(&self) -> bool {
        self.known().record.went_back
    }

    /// Whether a log that ends here has every committed entry that this server may have forgotten.
    pub(crate) fn accept_log(&self, last_log: Option<LogId>) -> bool {
        self.is_above_floor(|floor| last_log >= floor.last_log)
    }

    /// Whether this server's vote may count in this election, be it for another server or for itself. It may have voted
    /// in any term up to the floor's.
    pub(crate) fn accept_election(&self, request: &VoteRequest) -> bool {
        self.is_above_floor(|floor| request.last_log >= floor.last_log && request.vote.term > floor.term)
    }

    pub(crate) fn floor(&self) -> Option<Floor> {
        self.known().floor
    }

    pub(crate) fn set_floor(&self, floor: Floor) {
        self.known().floor = Some(floor);
    }

    /// Notes that the durable log has reached the floor.
    pub(crate) fn caught_up(&self) {
        let mut known = self.known();
        known.record.went_back = false;
        known.floor = None;
        tracing::info!("this server has caught up with all other voters, and votes again");
    }

    fn is_above_floor(&self, is_above: impl FnOnce(Floor) -> bool) -> bool {
        let known = self.known();
        !known.record.went_back || known.floor.is_some_and(is_above)
    }

    /// Compares generations with another server, which first raises and saves its own if `renew` is set. Returns its
    /// position, or `None` if its release keeps no generations.
    pub(crate) async fn compare(
        &self,
        others: &Others,
        (id, member): (NodeId, &Member),
        renew: bool,
    ) -> Result<Option<Position>, TransportError> {
        match others.call(id, member, Rpc::Compare { generations: self.generations(id), renew }).await {
            Ok(RpcReply::Compare { generations, position }) => {
                self.hear(id, generations);
                Ok(Some(position))
            }
            Ok(_) => Err(TransportError::Failed("the answer does not match the request".to_owned())),
            Err(TransportError::Refused(RpcError::Malformed(_))) => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(crate) fn generations(&self, witness: NodeId) -> Generations {
        self.known().record.generations.get(&witness).copied().unwrap_or_default()
    }

    /// Notes what a witness reports.
    pub(crate) fn hear(&self, witness: NodeId, theirs: Generations) {
        let mut known = self.known();
        let ours = known.record.generations.entry(witness).or_default();
        ours.heard = ours.heard.max(theirs.own);
        if theirs.heard <= ours.own {
            return;
        }
        // The evidence is used up. That reaches the disk only together with the verdict.
        ours.own = theirs.heard;
        if !std::mem::replace(&mut known.record.went_back, true) {
            tracing::error!(
                %witness,
                "this server went back in time: its data directory is older than another server remembers it; \
                 it may lack acknowledged writes, and doesn't vote until it has caught up with all other voters"
            );
        }
    }

    /// The blocking work that saves what has changed, and raises the generation for this witness. `None` if there is
    /// nothing to do. It holds the file's lock, since it continues if its caller gives up.
    pub(crate) async fn prepare_save(
        self: Arc<Self>,
        raised: Option<NodeId>,
        members: Arc<Membership>,
    ) -> Option<impl FnOnce() -> io::Result<()> + Send> {
        let mut saved = self.saved.clone().lock_owned().await;
        let is_due = raised.is_some() || *saved != self.known().record;
        is_due.then_some(move || self.save(&mut saved, raised, &members))
    }

    fn save(&self, saved: &mut Record, raised: Option<NodeId>, members: &Membership) -> io::Result<()> {
        let mut record = {
            let record = &mut self.known().record;
            if record.generations.len() > WITNESSES_MAX {
                record.generations.retain(|id, _| members.members.contains_key(id));
            }
            record.clone()
        };
        let raised = raised.map(|witness| {
            let generations = record.generations.entry(witness).or_default();
            generations.own = generations.own.saturating_add(1);
            (witness, generations.own)
        });
        file::write(&*self.disk, &self.directory, &record)?;
        *saved = record;
        if let Some((witness, own)) = raised {
            let mut known = self.known();
            let generations = known.record.generations.entry(witness).or_default();
            generations.own = generations.own.max(own);
        }
        Ok(())
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().or_abort()
    }
}
