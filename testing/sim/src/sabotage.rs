//! Ways to break a cluster on purpose. The property that each one violates must notice it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_consensus::{
    AppendEntries, Generations, Membership, NodeId, Payload, Position, Rpc, RpcError, RpcReply, VoteReply,
};
use quorate_node::hooks::{self, Hooks, PendingReply, Receiver, Safeguard};
use quorate_protocol::codec;
use quorate_state::{Changes, Command, Index, KeyOperation, KeyVerb, Operation, SessionReference, State, Topic};
use tokio::time::Instant;

use crate::cluster::Cluster;
use crate::properties::note_new_leader;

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
    /// Servers remember nothing about each other, so one on an old disk votes.
    NoWitnesses,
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

/// How far the state's clock jumps: longer than any lock delay in the simulator.
const JUMP_MS: u64 = 5_000;

/// One in this many values is altered.
const ALTERED_EVERY: u64 = 20;

/// Longer than a step of the simulator, which then sees a fault before openraft stumbles over it.
const STEP: Duration = Duration::from_millis(100);

/// Hooks into the nodes of a cluster that has not started yet, and breaks it. Two of the ways are up to the clients.
pub fn begin(sabotage: Option<Sabotage>, cluster: &mut Cluster) {
    match sabotage {
        Some(Sabotage::LyingDisks) => cluster.servers().for_each(|server| server.disk.ignore_syncs()),
        Some(Sabotage::PatientVoters) => cluster.machines.iter_mut().for_each(|it| it.timeout_factor = SLOWDOWN),
        Some(Sabotage::LongLease) => cluster.machines[0].timeout_factor = SLOWDOWN,
        Some(Sabotage::OldRights) => cluster.acl_ttl *= 100,
        _ => {}
    }
    hooks::install(Saboteur { sabotage, victim: cluster.machines[0].id, values_seen: AtomicU64::new(0) });
}

struct Saboteur {
    sabotage: Option<Sabotage>,
    /// The server whose entries may be altered.
    victim: NodeId,
    values_seen: AtomicU64,
}

impl Hooks for Saboteur {
    fn skips(&self, safeguard: Safeguard) -> bool {
        self.does(match safeguard {
            Safeguard::Lease => Sabotage::LongLease,
            Safeguard::Replacement => Sabotage::HastyAutopilot,
            Safeguard::FormatSupport => Sabotage::HastyFormat,
        })
    }

    fn leader_clock_started(&self, at: Instant) {
        note_new_leader(at);
    }

    fn before_apply(&self, state: &mut State, index: Index, mut command: Command, changes: &mut Changes) -> Command {
        command.now_ms = command.now_ms.max(state.clock_ms());
        let Operation::Key(KeyOperation { key, verb: KeyVerb::Lock(value, _) }) = &command.operation else {
            return command;
        };
        if self.does(Sabotage::HurriedClock) {
            command.now_ms += JUMP_MS;
        }
        if self.does(Sabotage::SharedLocks)
            && let Some(holder) = state.key(key.as_bytes()).and_then(|entry| entry.session)
        {
            let verb = KeyVerb::Unlock(value.clone(), SessionReference(holder.to_string()));
            let unlock = Operation::Key(KeyOperation { key: key.clone(), verb });
            state.apply(index, Command::new(command.now_ms, unlock), changes);
        }
        command
    }

    fn before_publish(&self, state: &State, changes: &mut Changes) {
        if self.does(Sabotage::ForgottenWatchers) && state.index().is_multiple_of(2) {
            changes.topics.retain(|topic| !matches!(topic, Topic::Key(_)));
        }
    }

    fn before_send(&self, rpc: &Rpc) -> Option<RpcReply> {
        match rpc {
            Rpc::PreVote(request) if self.does(Sabotage::NoPreVote) => {
                Some(RpcReply::PreVote(VoteReply { vote: request.vote, granted: true, last_log: None }))
            }
            Rpc::Compare { .. } if self.does(Sabotage::NoWitnesses) => {
                let position = Position { term: 0, last_log: None, members: Membership::default() };
                Some(RpcReply::Compare { generations: Generations::default(), position })
            }
            _ => None,
        }
    }

    fn receive<'a>(&'a self, server: Receiver<'a>, mut rpc: Rpc) -> PendingReply<'a> {
        match self.sabotage {
            Some(Sabotage::OldTermCommits) => Box::pin(commit_old_terms(server, rpc)),
            Some(Sabotage::GenerousVoters) => Box::pin(grant_votes(server, rpc)),
            Some(Sabotage::AlteredEntries) if server.id == self.victim => {
                self.alter(&mut rpc);
                (server.handle)(rpc)
            }
            _ => (server.handle)(rpc),
        }
    }
}

impl Saboteur {
    fn does(&self, sabotage: Sabotage) -> bool {
        self.sabotage == Some(sabotage)
    }

    /// Alters some of the values that arrive.
    fn alter(&self, rpc: &mut Rpc) {
        let Rpc::AppendEntries(append) = rpc else { return };
        for entry in &mut append.entries {
            let Payload::Command(carried) = &mut entry.payload else { continue };
            let Ok(mut command) = codec::decode_command(carried.bytes()) else { continue };
            let format = carried.bytes()[0];
            if let Operation::Key(KeyOperation { verb: KeyVerb::Set(value), .. }) = &mut command.operation
                && self.values_seen.fetch_add(1, Ordering::Relaxed).is_multiple_of(ALTERED_EVERY)
            {
                value.flags += 1;
                *carried = codec::encode_command(&command, format).expect("only a number changed").into();
            }
        }
    }
}

async fn commit_old_terms(Receiver { last_log, handle, .. }: Receiver<'_>, rpc: Rpc) -> Result<RpcReply, RpcError> {
    if let Rpc::AppendEntries(append) = &rpc
        && last_log.is_some_and(|last| last.term < append.vote.term)
    {
        let commit = AppendEntries { vote: append.vote, previous: last_log, entries: Vec::new(), committed: last_log };
        handle(Rpc::AppendEntries(commit)).await?;
        tokio::time::sleep(STEP).await;
    }
    handle(rpc).await
}

async fn grant_votes(server: Receiver<'_>, rpc: Rpc) -> Result<RpcReply, RpcError> {
    let asked = match &rpc {
        Rpc::Vote(request) | Rpc::PreVote(request) | Rpc::EarlyPreVote(request) => Some(request.vote),
        _ => None,
    };
    let mut reply = (server.handle)(rpc).await?;
    if let RpcReply::Vote(answer) | RpcReply::PreVote(answer) | RpcReply::EarlyPreVote(answer) = &mut reply
        && let Some(vote) = asked
    {
        *answer = VoteReply { vote, granted: true, last_log: None };
    }
    Ok(reply)
}
