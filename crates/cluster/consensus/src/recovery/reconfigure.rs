//! Gives several stopped servers a new membership, each on its own: what Consul does with `peers.json`.
//!
//! Each keeps its whole log and appends the membership, numbered as [`crate::epoch`] explains. The first election then
//! picks the log that reaches furthest ([`crate::recovered`]). A crash at any step leaves a directory in which it can
//! be done again, with the same result. So can a second attempt with a corrected list.

use std::collections::BTreeMap;

use quorate_base::Host;

use super::{RecoveryError, claim, read_directory, settings, written};
use crate::config::Config;
use crate::epoch;
use crate::log::Log;
use crate::protocol::{Entry, LogId, Member, Membership, NodeId, Payload, Vote};

/// A server of the new membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Where the others reach it, as `host:port`.
    pub address: String,
    /// Whether it votes.
    pub is_voter: bool,
}

/// Makes these servers the members. `before_writing` is called once everything was checked, with the number of earlier
/// recoveries of this kind; that number is the same on all of the servers. Blocking.
pub fn reconfigure(
    peers: &BTreeMap<NodeId, Peer>,
    config: &Config,
    host: &Host,
    before_writing: impl FnOnce(u64) -> std::io::Result<()>,
) -> Result<(), RecoveryError> {
    let _lock = claim(config, host)?;
    let (summary, old) = read_directory(config, host)?;
    let last = summary.last.ok_or_else(|| RecoveryError::Empty(config.directory.display().to_string()))?;
    let log = Log::open(host.clone(), settings(config), |_| Ok(()))?;
    // The entry of an earlier attempt is replaced. Otherwise this log would seem longer than it is.
    let is_repeated = epoch::is_recovery(last) && summary.committed.max(summary.purged) < Some(last);
    let kept = if is_repeated { id_before(&log, last)? } else { last };
    let id = epoch::recovery_after(kept);
    before_writing(epoch::of(id.term) / 2).map_err(RecoveryError::Unwritable)?;

    let term = epoch::first_term_after(id);
    if summary.vote.is_none_or(|vote| vote.term < term) {
        written(|done| log.save_vote(Vote { term, node: config.id, committed: false }, done))?;
    }
    written(|done| log.truncate_after(Some(kept), done))?;
    let entry = Entry { id, payload: Payload::Membership(membership(peers, &old)) };
    written(|done| {
        // If it fails, so does the callback, which is dropped.
        let _ = log.append(vec![entry], done);
    })?;
    written(|done| log.close(done))
}

/// The id of the entry before the last one.
fn id_before(log: &Log, last: LogId) -> Result<LogId, RecoveryError> {
    let read = log.read(last.index - 1, last.index, 1).map_err(RecoveryError::Unwritable)?;
    let before = read.first().map(|entry| entry.id).or(log.summary().purged);
    before.ok_or_else(|| RecoveryError::Unwritable(std::io::Error::other("its last entry has none before it")))
}

/// A server that is new to this one is named after its address, until the leader learns its name.
fn membership(peers: &BTreeMap<NodeId, Peer>, old: &Membership) -> Membership {
    let member = |(id, peer): (&NodeId, &Peer)| {
        let name = old.members.get(id).map_or(&peer.address, |member| &member.name).clone();
        (*id, Member { name, address: peer.address.clone() })
    };
    let voters = peers.iter().filter(|(_, peer)| peer.is_voter).map(|(id, _)| *id).collect();
    Membership { voters: vec![voters], members: peers.iter().map(member).collect() }
}
