//! Ways to break a cluster on purpose. The property that each one violates must notice it.

use crate::cluster::Cluster;

/// How a cluster is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Sabotage {
    /// Disks claim to have synced but didn't. So writes are acknowledged before their sync, and votes are forgotten.
    LyingDisks,
    /// Every server grants every vote.
    GenerousVoters,
    /// Servers run for leader without asking whether they could win.
    NoPreVote,
    /// Entries of older terms count as committed as soon as there is a new leader.
    OldTermCommits,
    /// Servers wait long before they replace a leader.
    PatientVoters,
    /// Leaders remove a failed voter without waiting for a replacement.
    HastyAutopilot,
    /// Leaders trust in a lease that never ends, and one of them steps down late.
    LongLease,
    /// One server receives different values from those that were written.
    AlteredEntries,
    /// The leader activates a format that not all servers can read.
    HastyFormat,
    /// Watchers are notified of only some changes.
    ForgottenWatchers,
    /// Anyone who asks for a lock gets it.
    SharedLocks,
    /// The state's clock jumps ahead, so that lock delays end too early.
    HurriedClock,
    /// Sessions get only a part of the time that their clients count on.
    ShortSessions,
    /// Client agents trust their cache of tokens for much longer than the TTL.
    OldRights,
    /// Subscribers miss the removals in their patches. This needs `--feed`.
    LostRemovals,
}

/// How many times longer an election takes when servers are too patient.
const SLOWDOWN: u64 = 14;

impl Sabotage {
    /// Breaks a cluster that has not started yet. Two of the ways are up to the clients.
    pub fn begin(self, cluster: &mut Cluster) {
        match self {
            Self::LyingDisks => cluster.servers().for_each(|server| server.disk.ignore_syncs()),
            Self::PatientVoters => cluster.machines.iter_mut().for_each(|machine| machine.timeout_factor = SLOWDOWN),
            Self::LongLease => cluster.machines[0].timeout_factor = SLOWDOWN,
            Self::OldRights => cluster.acl_ttl *= 100,
            _ => {}
        }
        let of_nodes = quorate_node::Sabotage {
            forgets_watchers: self == Self::ForgottenWatchers,
            shares_locks: self == Self::SharedLocks,
            hurries: self == Self::HurriedClock,
            grants_votes: self == Self::GenerousVoters,
            skips_pre_vote: self == Self::NoPreVote,
            commits_old_terms: self == Self::OldTermCommits,
            trusts_leaders: self == Self::LongLease,
            removes_failed_voters: self == Self::HastyAutopilot,
            assumes_newest_format: self == Self::HastyFormat,
            alters_entries_at: (self == Self::AlteredEntries).then_some(cluster.machines[0].id),
            ..Default::default()
        };
        of_nodes.begin();
    }
}
