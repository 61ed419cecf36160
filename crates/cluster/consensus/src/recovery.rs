//! Continues a cluster that has lost its majority for good, from the data directory of one stopped server.
//!
//! That server becomes the only member, and writes are possible again. It keeps its whole log, so nothing that it knows
//! to be committed is lost. If several servers are left, take the one whose log reaches furthest: it has every entry
//! that any of them knows to be committed. The others must lose their data directories before they start again; then
//! they join as new servers. So must the lost ones, should they come back: together, they would still be a majority of
//! the old cluster.
//!
//! [`plan`] changes nothing. [`apply`] adds a vote for a new term and an entry with the new membership, as a leader of
//! that term would have. After a crash between the two, there is just a vote, and both can be done again.
//!
//! [`reconfigure`] continues with several servers instead.

mod reconfigure;

use std::fmt;
use std::io;
use std::sync::mpsc;

use quorate_base::Host;

use crate::config::{Config, LogWriter};
use crate::error::StartError;
use crate::log::{Log, LogConfig, LogSummary, inspect};
use crate::metrics::LogMetrics;
use crate::protocol::{Entry, LogId, Member, Membership, NodeId, Payload, Vote};
use crate::snapshot::SnapshotStore;
use crate::start::{check_log_matches_snapshot, lock, log_config};

pub use reconfigure::{Peer, reconfigure};

/// What a recovery would do. Its text is for the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The server that continues alone.
    pub id: NodeId,
    /// How it is known to the cluster.
    pub member: Member,
    /// The last entry in its log.
    pub last: LogId,
    /// The last entry that it knows to be committed. The ones after it will be committed, too.
    pub committed: Option<LogId>,
    /// The newest term that it knows of.
    pub term: u64,
    pub dropped: Vec<(NodeId, Member)>,
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { id, member, last, committed, term, dropped } = self;
        writeln!(f, "{} ({id}) becomes the only member of its cluster.", member.name)?;
        writeln!(f, "Its log ends at entry {}, written in term {}; the newest term is {term}.", last.index, last.term)?;
        match committed {
            Some(committed) => {
                writeln!(f, "It knows entries up to {} to be committed, and keeps the rest.", committed.index)?
            }
            None => writeln!(f, "It knows of no committed entry, and keeps all it has.")?,
        }
        for (id, member) in dropped {
            writeln!(f, "Dropped: {} ({id}) at {}", member.name, member.address)?;
        }
        write!(
            f,
            "If other servers are left, use the one whose log has the highest last term, and of those the highest last \
             entry. Move the data directories of all others aside before they start again."
        )
    }
}

/// Why a cluster can't be recovered from a directory.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The directory can't be read, or a server is running on it.
    #[error(transparent)]
    Unreadable(#[from] StartError),
    /// There is nothing to recover.
    #[error("{0} contains no Raft log")]
    Empty(String),
    /// The directory belongs to a different server.
    #[error("{0} is not a member of the cluster that this data belongs to")]
    Stranger(NodeId),
    /// The directory has changed since the plan was made.
    #[error("the data has changed since the plan was made; look at a new plan first")]
    Changed,
    /// The log could not be written.
    #[error("writing the log: {0}")]
    Unwritable(io::Error),
}

/// Finds out what a recovery would do, and changes nothing. `config` is the stopped server's own. Blocking: it reads
/// the log and the snapshot.
pub fn plan(config: &Config, host: &Host) -> Result<Plan, RecoveryError> {
    let _lock = claim(config, host)?;
    read(config, host)
}

/// Does what the plan says. When this returns, the server can start. Blocking.
pub fn apply(plan: &Plan, config: &Config, host: &Host) -> Result<(), RecoveryError> {
    let _lock = claim(config, host)?;
    if read(config, host)? != *plan {
        return Err(RecoveryError::Changed);
    }
    let log = Log::open(host.clone(), settings(config), |_| Ok(()))?;
    let term = plan.term + 1;
    written(|done| log.save_vote(Vote { term, node: plan.id, committed: true }, done))?;
    let alone = Membership { voters: vec![[plan.id].into()], members: [(plan.id, plan.member.clone())].into() };
    let id = LogId { term, index: plan.last.index + 1 };
    let entry = Entry { id, payload: Payload::Membership(alone) };
    written(|done| {
        // If it fails, so does the callback, which is dropped.
        let _ = log.append(vec![entry], done);
    })?;
    written(|done| log.close(done))
}

/// Locks the directory, which must already exist.
fn claim(config: &Config, host: &Host) -> Result<Box<dyn Send + Sync>, RecoveryError> {
    let has_log = host.disk.list(&config.directory).is_ok_and(|names| names.iter().any(|name| name.ends_with(".log")));
    if !has_log {
        return Err(RecoveryError::Empty(config.directory.display().to_string()));
    }
    Ok(lock(host, &config.directory)?)
}

fn settings(config: &Config) -> LogConfig {
    LogConfig { writer: LogWriter::Inline, ..log_config(config, LogMetrics::default()) }
}

/// Waits until something is durable.
fn written(write: impl FnOnce(crate::log::Completion)) -> Result<(), RecoveryError> {
    let (sender, receiver) = mpsc::channel();
    write(Box::new(move |result| {
        // The receiver waits for it.
        let _ = sender.send(result);
    }));
    let result = receiver.recv().unwrap_or_else(|_| Err(io::Error::other("the log did not take it")));
    result.map_err(RecoveryError::Unwritable)
}

/// The log, and the newest membership in it or in the snapshot.
fn read_directory(config: &Config, host: &Host) -> Result<(LogSummary, Membership), RecoveryError> {
    let (store, snapshot) = SnapshotStore::open(host.clone(), &config.directory)?;
    let snapshot = snapshot.map(|snapshot| {
        let meta = snapshot.meta();
        store.set_current(snapshot).map(|()| meta)
    });
    let snapshot = snapshot.transpose().map_err(StartError::from)?;
    let (log, newest) = inspect(host, &settings(config))?;
    let covered = snapshot.as_ref().map(|meta| meta.last);
    check_log_matches_snapshot(&config.directory, covered, log).map_err(StartError::from)?;
    let newest = newest.map(|(_, membership)| membership).or(snapshot.map(|meta| meta.membership.clone()));
    Ok((log, newest.unwrap_or_default()))
}

fn read(config: &Config, host: &Host) -> Result<Plan, RecoveryError> {
    let (log, Membership { mut members, .. }) = read_directory(config, host)?;
    let LogSummary { last: Some(last), committed, vote, .. } = log else {
        return Err(RecoveryError::Empty(config.directory.display().to_string()));
    };
    let member = members.remove(&config.id).ok_or(RecoveryError::Stranger(config.id))?;
    let term = vote.map_or(0, |vote| vote.term).max(last.term);
    Ok(Plan { id: config.id, member, last, committed, term, dropped: members.into_iter().collect() })
}
