//! Breaks nodes on purpose, so that the simulator can prove that it would notice. Only built for the simulator.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_consensus::{AppendEntries, Application, Consensus, NodeId, Payload, Rpc, RpcError, RpcReply, VoteReply};
use quorate_protocol::{Update, codec};
use quorate_state::{Change, Changes, Command, KeyOperation, KeyVerb, Operation, SessionReference, State, Topic};

/// The ways in which nodes can be broken.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sabotage {
    /// Watchers are notified of only some changes.
    pub forgets_watchers: bool,
    /// Anyone who asks for a lock gets it.
    pub shares_locks: bool,
    /// The state's clock jumps ahead whenever somebody asks for a lock.
    pub hurries: bool,
    /// Every server grants every vote.
    pub grants_votes: bool,
    /// A server runs for leader without asking whether it could win.
    pub skips_pre_vote: bool,
    /// A server treats all its entries of older terms as committed when it hears of a new leader.
    pub commits_old_terms: bool,
    /// A leader answers reads alone for as long as it believes that it leads.
    pub trusts_leaders: bool,
    /// The leader removes a failed voter without waiting for a replacement.
    pub removes_failed_voters: bool,
    /// The leader activates a format without asking whether all servers read it.
    pub assumes_newest_format: bool,
    /// This server receives different values from those that were written.
    pub alters_entries_at: Option<NodeId>,
    /// Secondaries don't tell a new primary about the tokens that were deleted.
    pub hides_revocations: bool,
    /// Copies get only a part of what has changed.
    pub tears_copies: bool,
    /// Copies keep what their source has deleted.
    pub keeps_deleted: bool,
}

static HOW: OnceLock<Sabotage> = OnceLock::new();

impl Sabotage {
    /// Breaks all nodes of this process. Call this before the first one starts.
    pub fn begin(self) {
        HOW.get_or_init(|| self);
    }

    pub(crate) fn current() -> Self {
        HOW.get().copied().unwrap_or_default()
    }
}

/// The state of a node that may be broken.
pub(crate) struct Running {
    how: Sabotage,
    batches: u64,
}

impl Default for Running {
    fn default() -> Self {
        Self { how: Sabotage::current(), batches: 0 }
    }
}

/// How far the state's clock jumps, in milliseconds: longer than any lock delay in the simulator.
const JUMP_MS: u64 = 5_000;

impl Running {
    pub(crate) fn spoil_changes(&mut self, changes: &mut Changes) {
        self.batches += 1;
        if self.how.forgets_watchers && self.batches.is_multiple_of(2) {
            changes.topics.retain(|topic| !matches!(topic, Topic::Key(_)));
        }
    }

    pub(crate) fn spoil_command(&self, state: &State, command: Command) -> Command {
        let asks_for_lock = matches!(&command.operation, Operation::Key(KeyOperation { verb: KeyVerb::Lock(..), .. }));
        let jump_ms = if self.how.hurries && asks_for_lock { JUMP_MS } else { 0 };
        Command { now_ms: command.now_ms.max(state.clock_ms()) + jump_ms, ..command }
    }

    /// Takes a lock away from its holder just before somebody asks for it.
    pub(crate) fn spoil_state(&self, state: &mut State, index: u64, command: &Command, changes: &mut Changes) {
        let Operation::Key(KeyOperation { key, verb: KeyVerb::Lock(value, _) }) = &command.operation else { return };
        let holder = state.key(key.as_bytes()).and_then(|entry| entry.session);
        if let (true, Some(holder)) = (self.how.shares_locks, holder) {
            let verb = KeyVerb::Unlock(value.clone(), SessionReference(holder.to_string()));
            let operation = Operation::Key(KeyOperation { key: key.clone(), verb });
            state.apply(index, Command::new(command.now_ms, operation), changes);
        }
    }
}

/// One in this many values is altered.
const ALTERED_EVERY: u64 = 20;

/// Longer than a step of the simulator, which then sees a fault before openraft stumbles over it.
const STEP: Duration = Duration::from_millis(100);

/// The answer that a broken server makes up instead of asking.
pub(crate) fn made_up_reply(rpc: &Rpc) -> Option<RpcReply> {
    let Rpc::PreVote(request) = rpc else { return None };
    let granted = VoteReply { vote: request.vote, granted: true, last_log: None };
    Sabotage::current().skips_pre_vote.then_some(RpcReply::PreVote(granted))
}

/// Answers another server's request, with any configured faults.
pub(crate) async fn handle_rpc<A: Application>(
    consensus: &Consensus<A>,
    from: NodeId,
    mut rpc: Rpc,
) -> Result<RpcReply, RpcError> {
    let how = Sabotage::current();
    if how.alters_entries_at == Some(consensus.status().borrow().id) {
        alter(&mut rpc);
    }
    let last_log = consensus.status().borrow().progress.last_log;
    if let Rpc::AppendEntries(append) = &rpc
        && how.commits_old_terms
        && last_log.is_some_and(|last| last.term < append.vote.term)
    {
        let commit = AppendEntries { vote: append.vote, previous: last_log, entries: Vec::new(), committed: last_log };
        consensus.handle(from, Rpc::AppendEntries(commit)).await?;
        tokio::time::sleep(STEP).await;
    }
    let asked = match &rpc {
        Rpc::Vote(request) | Rpc::PreVote(request) | Rpc::EarlyPreVote(request) => Some(request.vote),
        _ => None,
    };
    let mut reply = consensus.handle(from, rpc).await?;
    if let RpcReply::Vote(answer) | RpcReply::PreVote(answer) | RpcReply::EarlyPreVote(answer) = &mut reply
        && let Some(vote) = asked.filter(|_| how.grants_votes)
    {
        *answer = VoteReply { vote, granted: true, last_log: None };
    }
    Ok(reply)
}

/// Alters some of the values that arrive.
fn alter(rpc: &mut Rpc) {
    static SEEN: AtomicU64 = AtomicU64::new(0);
    let Rpc::AppendEntries(append) = rpc else { return };
    for entry in &mut append.entries {
        let Payload::Command(carried) = &mut entry.payload else { continue };
        let Ok(mut command) = codec::decode_command(carried.bytes()) else { continue };
        let format = carried.bytes()[0];
        if let Operation::Key(KeyOperation { verb: KeyVerb::Set(value), .. }) = &mut command.operation
            && SEEN.fetch_add(1, Ordering::Relaxed).is_multiple_of(ALTERED_EVERY)
        {
            value.flags += 1;
            *carried = codec::encode_command(&command, format).expect("only a number changed").into();
        }
    }
}

/// What a broken replica does instead of an update.
pub(crate) fn spoil_update(mut update: Update) -> Update {
    let how = Sabotage::current();
    update.to_revoke.retain(|_| !how.hides_revocations);
    update.changes.retain(|change| !(how.keeps_deleted && matches!(change, Change::AclGone(_))));
    if how.tears_copies && matches!(update.changes[..], [_, .., Change::Key(..)]) {
        update.changes.pop();
    }
    update
}
