//! The settings, each with its unit, its limits and the cost of a bad value.

use std::path::PathBuf;

use quorate_base::metrics::Registry;

use crate::error::StartError;
use crate::protocol::NodeId;

/// Who writes the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogWriter {
    /// The task that appends also writes and syncs. This needs no thread, so the simulator uses it. Nothing else on the
    /// runtime runs while the disk syncs, so a slow disk delays heartbeats: not for servers with followers.
    Inline,
    /// A separate thread writes and syncs. Whatever arrives during one sync shares the next one, and a disk that hangs
    /// blocks only writes.
    Thread,
    /// Like `Thread`, but the host runs each batch as offloaded work. The simulator's host can delay that work to model
    /// a slow disk.
    Offload,
}

/// The settings. Times are in milliseconds, sizes in bytes.
#[derive(Clone, Debug)]
pub struct Config {
    /// This server's identity. There is no sensible default, so [`Config::new`] asks for it.
    pub id: NodeId,

    /// Whether the identity outlives the directory, as one in a configuration file does. An empty directory may then be
    /// one that was lost with entries that the cluster counts on. So without a log, the server votes only in a newly
    /// bootstrapped cluster.
    pub is_id_fixed: bool,

    /// Where the log and the snapshots are kept. Created if absent, locked while in use. [`Config::new`] asks for it.
    pub directory: PathBuf,

    /// How often a leader sends heartbeats.
    /// At most a quarter of `election_ms_min`, typically a fifth. Too short wakes idle machines; too long, and one lost
    /// message costs the leader its lease.
    pub heartbeat_ms: u64,

    /// How long a follower refuses to help replace its leader after last hearing from it. This is roughly the outage
    /// that clients see when the leader's process dies. Above `heartbeat_ms` and below `election_ms_max`; typically ten
    /// round trips or more. Too short, and a busy leader is replaced; too long, and clients wait for a new one. Below
    /// [`PROMISE_MS_MIN`](crate::PROMISE_MS_MIN) it must be the same on all servers, or reads may be stale.
    pub election_ms_min: u64,

    /// A follower starts an election by itself after a silence of this plus a wait drawn from `election_ms_min` to
    /// `election_ms_max`. This replaces a leader that is cut off or frozen. A leader that no majority answers steps
    /// down after `election_ms_max`. At least a few round trips above `election_ms_min`, typically twice that, or two
    /// candidates keep splitting the vote.
    pub election_ms_max: u64,

    /// The size of a log file, which is preallocated. 64 KiB to 2 GiB, typically 64 MiB. The log frees space one file
    /// at a time. Small files cost frequent switches; large ones hold on to space and slow down the check at startup.
    /// The very first file has 4 MiB at most, and a disk that is nearly full gets smaller ones.
    pub segment_bytes: u64,

    /// How much log may accumulate after a snapshot before the next one is taken. At least 64 KiB; typically two log
    /// files. Small values write the whole state often; large ones slow down startup and take up disk space.
    pub snapshot_after_log_bytes: u64,

    /// How many entries from before a snapshot stay in the log, so that a follower that is slightly behind needn't be
    /// sent the whole snapshot. May be 0. A server that is alone keeps none, and neither does one whose disk is full.
    pub log_kept_entries: u64,

    /// How many bytes of log from before a snapshot to keep, for the same followers. May be 0; typically a quarter of
    /// `snapshot_after_log_bytes`. Large values take up disk space, small ones mean more snapshots to send.
    pub log_kept_bytes: u64,

    /// See [`LogWriter`].
    pub log_writer: LogWriter,

    /// How much memory the newest entries may take. Followers and the application are fed from there without reading
    /// the disk. The newest entry is kept even if it is larger than this. Small values cost a disk read for each batch
    /// applied; large ones cost only memory.
    pub tail_bytes_max: usize,

    /// The maximum number of proposals in progress at once; at least 1. Any more are refused as overloaded. Small
    /// values refuse bursts; large ones make clients wait long for an answer.
    pub proposals_max: usize,

    /// The maximum number of bytes of proposals in progress at once. At least `proposal_bytes_max`, and at most a
    /// quarter of `segment_bytes`, because that much log space is reserved. Any more are refused as overloaded.
    pub proposals_bytes_max: usize,

    /// The largest command. At most an eighth of `segment_bytes`, because an entry never spans two log files.
    pub proposal_bytes_max: usize,

    /// How long a proposal waits for its response before the proposer gets an error that says the outcome is unknown.
    /// Above `election_ms_max`; typically a few elections. A leader that lost its majority holds proposals for this
    /// long.
    pub proposal_timeout_ms: u64,

    /// How long one request to another server may take, including one with a chunk of a snapshot. Above a round trip
    /// plus a slow sync. Too short, and a slow connection never gets a chunk across; too long, and a follower whose
    /// answer got lost falls behind. Heartbeats don't wait for it.
    pub rpc_timeout_ms: u64,

    /// The maximum number of entries in one request to a follower; at least 1.
    pub replication_entries_max: u64,

    /// Roughly the most bytes of entries in one request to a follower. At most a quarter of `segment_bytes`, because
    /// the follower reserves that much log space. A single larger entry is still sent, alone.
    pub replication_bytes_max: usize,

    /// The size of the chunks in which a snapshot is sent to a follower. Each side holds one chunk in memory. 4 KiB to
    /// 16 MiB. Small chunks cost round trips; large ones delay heartbeats on a slow connection.
    pub snapshot_chunk_bytes: usize,

    /// Where metrics go. By default that is a registry that nobody reads.
    pub metrics: Registry,
}

impl Config {
    /// The defaults for a server.
    pub fn new(id: NodeId, directory: impl Into<PathBuf>) -> Self {
        Self { id, directory: directory.into(), ..Self::default() }
    }

    /// Sets the size of log files, and adjusts the settings that depend on it. For small disks and simulations.
    pub fn with_segment_bytes(mut self, segment_bytes: u64) -> Self {
        self.segment_bytes = segment_bytes;
        self.snapshot_after_log_bytes = self.snapshot_after_log_bytes.min(2 * segment_bytes);
        self.log_kept_bytes = self.log_kept_bytes.min(self.snapshot_after_log_bytes / 4);
        self.proposal_bytes_max = self.proposal_bytes_max.min(segment_bytes as usize / 8);
        self.proposals_bytes_max = self.proposals_bytes_max.min(segment_bytes as usize / 4);
        self.replication_bytes_max = self.replication_bytes_max.min(segment_bytes as usize / 4);
        self
    }

    /// Returns the rule that a setting breaks, if any.
    pub fn check(&self) -> Result<(), StartError> {
        let rules: [(bool, &str); 13] = [
            (!self.id.is_nil(), "id must be set"),
            (self.heartbeat_ms > 0, "heartbeat_ms must be above 0"),
            (
                self.heartbeat_ms <= self.election_ms_min / 4,
                "heartbeat_ms must be at most a quarter of election_ms_min",
            ),
            (self.election_ms_min < self.election_ms_max, "election_ms_min must be below election_ms_max"),
            ((64 << 10..=2 << 30).contains(&self.segment_bytes), "segment_bytes must be from 64 KiB to 2 GiB"),
            (self.snapshot_after_log_bytes >= 64 << 10, "snapshot_after_log_bytes must be at least 64 KiB"),
            (
                self.proposal_bytes_max as u64 <= self.segment_bytes / 8,
                "proposal_bytes_max must be at most an eighth of segment_bytes",
            ),
            (
                self.proposals_bytes_max as u64 <= self.segment_bytes / 4
                    && self.proposals_bytes_max >= self.proposal_bytes_max,
                "proposals_bytes_max must be from proposal_bytes_max to a quarter of segment_bytes",
            ),
            (
                self.replication_bytes_max as u64 <= self.segment_bytes / 4,
                "replication_bytes_max must be at most a quarter of segment_bytes",
            ),
            (self.proposals_max > 0, "proposals_max must be above 0"),
            (self.proposal_timeout_ms > self.election_ms_max, "proposal_timeout_ms must be above election_ms_max"),
            (
                self.rpc_timeout_ms > 0 && self.replication_entries_max > 0,
                "rpc_timeout_ms and replication_entries_max must be above 0",
            ),
            (
                (4 << 10..=16 << 20).contains(&self.snapshot_chunk_bytes),
                "snapshot_chunk_bytes must be from 4 KiB to 16 MiB",
            ),
        ];
        match rules.iter().find(|(holds, _)| !holds) {
            Some((_, rule)) => Err(StartError::Config((*rule).to_owned())),
            None => Ok(()),
        }
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            id: NodeId::nil(),
            is_id_fixed: false,
            directory: PathBuf::new(),
            heartbeat_ms: 60,
            election_ms_min: 300,
            election_ms_max: 600,
            segment_bytes: 64 << 20,
            snapshot_after_log_bytes: 128 << 20,
            log_kept_entries: 10_000,
            log_kept_bytes: 32 << 20,
            log_writer: LogWriter::Thread,
            tail_bytes_max: 4 << 20,
            proposals_max: 16_384,
            proposals_bytes_max: 16 << 20,
            proposal_bytes_max: 4 << 20,
            proposal_timeout_ms: 10_000,
            rpc_timeout_ms: 2_000,
            replication_entries_max: 1024,
            replication_bytes_max: 1 << 20,
            snapshot_chunk_bytes: 1 << 20,
            metrics: Registry::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_valid_with_log_files_of_any_size() {
        let config = Config::new(NodeId::from_u128(1), "/data");
        config.check().unwrap();
        for shift in 16..=31 {
            assert!(config.clone().with_segment_bytes(1 << shift).check().is_ok(), "{shift}");
        }
        assert!(config.with_segment_bytes(1 << 15).check().unwrap_err().to_string().contains("segment_bytes"));
        assert!(Config::default().check().unwrap_err().to_string().contains("id must be set"));
    }
}
