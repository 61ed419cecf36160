//! The handle to a server of the replicated log.

use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ClientWriteError, Fatal, ForwardToLeader, InitializeError, RaftError};
use openraft::raft::ClientWriteResponse;
use openraft::rt::Instant as _;
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{RaftMetrics, ServerState};
use quorate_base::Host;
use quorate_base::panics::OrAbort as _;
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::Instant;

use crate::admission::{Admission, Gate, Transfer, reserve_room};
use crate::application::Application;
use crate::candidates::Candidates;
use crate::config::Config;
use crate::error::{BootstrapError, ChangeError, Outcome, ProposeError, RpcError, Stopped};
use crate::lag::Lag;
use crate::log::{Log, Room, command_bytes};
use crate::metrics::ServedMetrics;
use crate::others::Others;
use crate::promise::Promise;
use crate::protocol::{Command, LogId, Member, Membership, NodeId, Rpc, RpcReply};
use crate::raft::chores::{self, Raft};
use crate::raft::convert;
use crate::raft::erased::Response;
use crate::raft::network::LostLogs;
use crate::raft::receive::SnapshotReceiver;
use crate::raft::state_machine::Machine;
use crate::raft::type_config::{RaftId, RaftLogId, Reply, TypeConfig};
use crate::stall::Stalls;
use crate::status::{Follower, Progress, Removal, Role, Status};
use crate::syncs::RecentSyncs;
use crate::witnesses::Witnesses;

/// openraft's response to a write.
type Written = Result<ClientWriteResponse<TypeConfig>, ClientWriteError<TypeConfig>>;

/// The application's response to a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied<R> {
    /// The command's index in the log.
    pub index: u64,
    pub response: R,
}

/// A running server of the replicated log. Clones are cheap and share the server. When the last one is dropped, the
/// server ends as if its process had died; [`Consensus::shutdown`] ends it cleanly.
pub struct Consensus<A: Application>(pub(crate) Arc<Server>, pub(crate) PhantomData<fn() -> A>);

impl<A: Application> Clone for Consensus<A> {
    fn clone(&self) -> Self {
        Self(self.0.clone(), PhantomData)
    }
}

/// The server that all clones of the handle share.
pub(crate) struct Server {
    pub(crate) config: Config,
    pub(crate) host: Host,
    pub(crate) raft: Raft,
    pub(crate) log: Log,
    pub(crate) machine: Arc<Machine>,
    pub(crate) gate: Arc<Gate>,
    pub(crate) metrics: WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>,
    pub(crate) status: watch::Receiver<Status>,
    /// Wakes the task that reports the status.
    pub(crate) poke: Arc<Notify>,
    pub(crate) promise: Arc<Promise>,
    pub(crate) lag: Arc<Lag>,
    pub(crate) candidates: Candidates,
    pub(crate) transfer: Transfer,
    pub(crate) removal: Arc<Removal>,
    pub(crate) stalls: Arc<Stalls>,
    /// The last term whose leader lacks entries that are committed here; 0 if there was none.
    pub(crate) diverged_term: AtomicU64,
    pub(crate) others: Others,
    #[cfg(feature = "simulator")]
    pub(crate) intentions: crate::intentions::Intentions,
    pub(crate) lost_logs: Arc<LostLogs>,
    pub(crate) witnesses: Arc<Witnesses>,
    pub(crate) served: ServedMetrics,
    pub(crate) recent_syncs: RecentSyncs,
    pub(crate) snapshot_receiver: Arc<tokio::sync::Mutex<SnapshotReceiver>>,
    /// Ends the chores.
    pub(crate) stop: watch::Sender<bool>,
    /// The lock on the directory, held until the shutdown.
    pub(crate) lock: Mutex<Option<Box<dyn Send + Sync>>>,
}

impl<A: Application> Consensus<A> {
    /// Writes the first membership of a new cluster. Each of the first members may do so, as long as all name the same
    /// members. A server that already has exactly these voters returns `Ok`.
    pub async fn bootstrap(&self, members: BTreeMap<NodeId, Member>) -> Result<(), BootstrapError> {
        let server = &self.0;
        let voters: BTreeSet<NodeId> = members.keys().copied().collect();
        let first: BTreeMap<RaftId, Member> = members.into_iter().map(|(id, member)| (RaftId(id), member)).collect();
        match server.raft.initialize(first).await {
            Ok(()) => Ok(()),
            // All members vote, so only an empty list is invalid.
            Err(RaftError::APIError(InitializeError::NotInMembers(_) | InitializeError::InvalidMembership(_))) => {
                Err(BootstrapError::NotIncluded)
            }
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {
                let metrics = server.metrics.borrow_watched();
                let present = convert::membership(metrics.membership_config.membership());
                // A server without a membership has already voted: another initial member was faster.
                let is_same = present.voters.is_empty() || present.voters == [voters];
                if is_same { Ok(()) } else { Err(BootstrapError::AlreadyMember) }
            }
            Err(RaftError::Fatal(fatal)) => Err(BootstrapError::Stopped { reason: server.reason(&fatal) }),
        }
    }

    /// Commits and applies a command, and returns the application's response. Dropping the future does not withdraw the
    /// command.
    pub async fn propose(&self, command: impl Into<Command>) -> Result<Applied<A::Response>, ProposeError> {
        self.propose_as(command.into(), None).await
    }

    /// Commits and applies a command, but only if this server is the leader of `term`. Otherwise it fails with
    /// [`ProposeError::NotLeader`], even if this server leads in a later term.
    pub async fn propose_in_term(
        &self,
        command: impl Into<Command>,
        term: u64,
    ) -> Result<Applied<A::Response>, ProposeError> {
        self.propose_as(command.into(), Some(term)).await
    }

    /// Fails with [`ProposeError::DiskFull`] if the log has no room even for the smallest command.
    pub fn check_room(&self) -> Result<(), ProposeError> {
        match self.0.log.space().reserve(0) {
            Room::Full => Err(self.0.disk_full()),
            Room::Reserved(_) | Room::Pending => Ok(()),
        }
    }

    async fn propose_as(&self, command: Command, term: Option<u64>) -> Result<Applied<A::Response>, ProposeError> {
        let Applied { index, response } = self.0.propose(command, term).await?;
        let response = response.downcast().expect("it is this application's");
        Ok(Applied { index, response: *response })
    }

    /// Answers another server's request.
    pub async fn handle(&self, from: NodeId, rpc: Rpc) -> Result<RpcReply, RpcError> {
        self.0.serve(from, rpc).await
    }

    /// This server's view of its place in the cluster, now and on each change.
    pub fn status(&self) -> watch::Receiver<Status> {
        self.0.status.clone()
    }

    /// On a leader, the replication progress of the other members. Otherwise empty.
    pub fn followers(&self) -> BTreeMap<NodeId, Follower> {
        self.0.followers()
    }

    /// The exact positions in the log.
    pub fn progress(&self) -> Progress {
        chores::progress(&self.0.raft)
    }

    /// The last entry in the application's state.
    pub fn applied_now(&self) -> Option<LogId> {
        self.0.machine.last_applied()
    }

    /// The last membership that has been applied. It is as fresh as the application's state, and no leader can take it
    /// back. That of the [status](Self::status) is neither: it is published a moment later, and may be uncommitted.
    pub fn applied_membership(&self) -> Membership {
        self.0.machine.membership()
    }

    /// How long ago this server was last sure who leads. For a follower that is when it last heard from its leader; for
    /// a leader it is zero. `None` if it never was.
    pub fn since_contact(&self) -> Option<Duration> {
        if self.0.leading_term().is_some() {
            return Some(Duration::ZERO);
        }
        self.0.promise.contact().map(|at| at.elapsed())
    }

    /// The leader to report, and how long it has been silent. On a leader, that is the time since a majority confirmed
    /// it. [`Status::leader`] stays the same until a new term begins, and without a majority none does. So this names no
    /// leader that has been silent for an election time-out.
    pub fn live_leader(&self) -> (Option<NodeId>, Duration) {
        let (role, leader) = {
            let status = self.0.status.borrow();
            (status.role, status.leader)
        };
        let silence = match role {
            Role::Leader => self.unconfirmed_for(),
            _ => self.since_contact().unwrap_or(Duration::MAX),
        };
        (leader.filter(|_| silence < Duration::from_millis(self.0.config.election_ms_max)), silence)
    }

    /// How old a follower's state may be: the time since it last had all that its leader had committed.
    pub fn age(&self) -> Duration {
        self.0.lag.age(self.0.machine.last_applied())
    }

    /// Notes that the state has caught up with a position that the leader was asked for at this time.
    pub fn was_current(&self, asked: Instant) {
        self.0.lag.was_current(asked);
    }

    /// Its [age](Self::age) if it knows of committed entries that it has not applied, otherwise zero.
    pub fn lag(&self) -> Duration {
        self.0.lag.of(self.0.machine.last_applied())
    }

    /// Whether this server runs on an older copy of its directory, and has not caught up yet. Until then it may not
    /// vote.
    pub fn went_back(&self) -> bool {
        self.0.witnesses.went_back()
    }

    /// Whether this server has committed entries that the cluster lacks. It keeps them, and follows no leader.
    pub fn has_diverged(&self) -> bool {
        self.0.has_diverged()
    }

    /// The largest state with which this server keeps taking writes, if its directory may take so many bytes.
    pub fn state_bytes_max(&self, directory_bytes: u64) -> u64 {
        crate::log::snapshot_bytes_max(directory_bytes, self.0.config.segment_bytes)
    }

    /// The median time of the log's recent syncs; `None` if there were too few.
    pub fn sync_time(&self) -> Option<Duration> {
        self.0.recent_syncs.median()
    }

    /// Takes a snapshot of everything applied so far, and waits until it is durable. Returns the last entry that it
    /// covers.
    pub async fn snapshot_now(&self) -> Result<LogId, ChangeError> {
        let server = &self.0;
        let Some(applied) = server.machine.last_applied() else {
            return Err(ChangeError::Refused(
                "nothing has been applied yet, so there is nothing to take a snapshot of".to_owned(),
            ));
        };
        loop {
            let taken = server.machine.snapshot_taken.notified();
            if let Some(current) = server.machine.store().current()
                && current.meta.last.index >= applied.index
            {
                return Ok(current.meta.last);
            }
            server.check_running().map_err(|Stopped(reason)| ChangeError::Stopped { reason })?;
            let stopped = |fatal| ChangeError::Stopped { reason: server.reason(&fatal) };
            server.raft.trigger().snapshot().await.map_err(stopped)?;
            // One that was in progress already may cover less. Then the loop takes another.
            let waited_ms = server.config.proposal_timeout_ms;
            // If it takes longer, the loop waits for it again.
            let _ = tokio::time::timeout(Duration::from_millis(waited_ms), taken).await;
        }
    }

    /// Stops taking part, makes the log durable and releases the directory. Later calls fail with `Stopped`.
    pub async fn shutdown(&self) {
        let server = &self.0;
        let was_stopped = server.stop.send_replace(true);
        if server.check_running().is_ok() {
            server.renew_before_stop().await;
        }
        if let Err(ended) = server.raft.try_shutdown().await {
            tracing::warn!("consensus had already stopped: {ended}");
        }
        let (sender, closed) = oneshot::channel();
        server.log.close(Box::new(move |result| {
            // Nobody else waits for it.
            let _ = sender.send(result);
        }));
        if let Ok(Err(error)) = closed.await {
            tracing::warn!("closing the log failed: {error}");
        }
        if was_stopped {
            return;
        }
        // The next user of the directory must not find half-written or half-removed files.
        let quiet = server.machine.quiesce().await;
        *server.lock.lock().or_abort() = Some(Box::new(quiet));
    }
}

impl Server {
    async fn propose(&self, command: Command, term: Option<u64>) -> Result<Applied<Response>, ProposeError> {
        let waited_ms = self.config.proposal_timeout_ms;
        let deadline = Instant::now() + Duration::from_millis(waited_ms);
        let admission = self.admit(&command, deadline).await?;
        let (sender, receiver) = oneshot::channel::<Written>();
        let reply = Reply { sender, _admission: admission };
        let sent = match term {
            None => self.raft.client_write_ff(command, Some(reply)).await,
            Some(term) => self.raft.write(command).responder(reply).with_leader(term).await,
        };
        if let Err(fatal) = sent {
            return Err(ProposeError::Stopped { reason: self.reason(&fatal), outcome: Outcome::Unchanged });
        }
        tokio::select! {
            answered = tokio::time::timeout_at(deadline, receiver) => match answered {
                Ok(Ok(written)) => self.answer(written),
                Ok(Err(_)) => Err(self.stopped_unknown()),
                Err(_) => Err(ProposeError::Timeout { waited_ms }),
            },
            () = self.deposed() => Err(ProposeError::LeadershipLost),
        }
    }

    /// Admits a command after reserving everything it needs, or returns why not.
    async fn admit(&self, command: &Command, deadline: Instant) -> Result<Admission, ProposeError> {
        {
            let metrics = self.metrics.borrow_watched();
            if let Err(fatal) = &metrics.running_state {
                let reason = self.reason(fatal);
                return Err(ProposeError::Stopped { reason, outcome: Outcome::Unchanged });
            }
            if !self.leads(&metrics) {
                drop(metrics);
                return Err(ProposeError::NotLeader { leader: self.known_leader() });
            }
        }
        let admission = self.gate.enter(command.bytes().len())?;
        if self.transfer.is_under_way() {
            self.transfer.settled(deadline).await;
            if self.leading_term().is_none() {
                return Err(ProposeError::NotLeader { leader: self.known_leader() });
            }
        }
        let margin = if command.frees_room { 0 } else { self.log.space().margin() };
        tokio::select! {
            biased;
            room = reserve_room(&self.log, command_bytes(command), margin, deadline) => match room {
                Some(room) => Ok(admission.with_room(room)),
                None => Err(self.disk_full()),
            },
            () = self.deposed() => Err(ProposeError::NotLeader { leader: self.known_leader() }),
        }
    }

    /// Updates the status after room was refused, and returns the error for the proposer.
    fn disk_full(&self) -> ProposeError {
        self.poke.notify_one();
        let late = || "the next log file was not ready in time".to_owned();
        let reason = self.log.space().shortage().map_or_else(late, |shortage| shortage.to_string());
        ProposeError::DiskFull { reason }
    }

    /// Waits until this server has not led for as long as an election takes. By then the next leader has committed what
    /// this one left behind, or there is no telling when that will happen.
    pub(crate) async fn deposed(&self) {
        let election = Duration::from_millis(self.config.election_ms_max);
        let mut status = self.status.clone();
        // An error means that the server is stopping, and then the proposal is answered, too.
        while status.wait_for(|status| status.role != Role::Leader).await.is_ok() {
            let again = status.wait_for(|status| status.role == Role::Leader);
            match tokio::time::timeout(election, again).await {
                Ok(Ok(_)) => {}
                Ok(Err(_)) => break,
                Err(_) => return,
            }
        }
        std::future::pending().await
    }

    fn answer(&self, written: Written) -> Result<Applied<Response>, ProposeError> {
        match written {
            Ok(ClientWriteResponse { log_id, data: Some(response), .. }) => {
                Ok(Applied { index: log_id.index, response })
            }
            // Refused before it was written to the log.
            Err(ClientWriteError::ForwardToLeader(to)) => Err(ProposeError::NotLeader { leader: leader(to) }),
            Err(ClientWriteError::LogEntryDiscarded(_)) => Err(ProposeError::LeadershipLost),
            // Can't happen: a command always gets a response, and never changes the membership.
            Ok(_) | Err(ClientWriteError::ChangeMembershipError(_) | ClientWriteError::PreconditionFailed(_)) => {
                Err(self.stopped_unknown())
            }
        }
    }

    /// `Err` with the reason if the server has stopped.
    pub(crate) fn check_running(&self) -> Result<(), Stopped> {
        match &self.metrics.borrow_watched().running_state {
            Ok(()) => Ok(()),
            Err(fatal) => Err(Stopped(self.reason(fatal))),
        }
    }

    /// Why the server stopped. If the log or a command was the cause, this is its own error.
    pub(crate) fn reason(&self, fatal: &Fatal<TypeConfig>) -> String {
        match (self.log.failure(), self.machine.failure(), fatal) {
            (Some(failure), ..) => failure.to_string(),
            (None, Some(failure), _) => failure.to_owned(),
            (None, None, Fatal::Stopped) => "it was shut down".to_owned(),
            (None, None, fatal) => fatal.to_string(),
        }
    }

    fn stopped_unknown(&self) -> ProposeError {
        let reason = self.check_running().err().map_or_else(|| "it is shutting down".to_owned(), |stopped| stopped.0);
        ProposeError::Stopped { reason, outcome: Outcome::Unknown }
    }

    pub(crate) fn followers(&self) -> BTreeMap<NodeId, Follower> {
        let metrics = self.metrics.borrow_watched();
        let (Some(matched), Some(answered)) = (&metrics.replication, &metrics.heartbeat) else {
            return BTreeMap::new();
        };
        let next = |index: Option<u64>| index.map_or(0, |index| index + 1);
        let follower = |(id, matched): (&RaftId, &Option<RaftLogId>)| {
            let last_contact = answered.get(id).copied().flatten().map(|at| Instant::now() - at.elapsed());
            let lag = next(metrics.last_log_index).saturating_sub(next(matched.map(|id| id.index)));
            let matched = matched.as_ref().map(convert::log_id);
            let has_lost_log = self.lost_logs.contains(id.0);
            (id.0, Follower { matched, lag, last_contact, has_lost_log, is_stalled: self.stalls.has_follower(id.0) })
        };
        matched.iter().filter(|(id, _)| id.0 != self.config.id).map(follower).collect()
    }

    /// Whether this server leads. openraft alone can't say: while its disk hangs, it records no end of a term.
    pub(crate) fn leads(&self, metrics: &RaftMetrics<TypeConfig>) -> bool {
        metrics.state == ServerState::Leader && !self.stalls.has_ended(metrics.current_term)
    }

    /// The term in which this server leads, if it does.
    pub(crate) fn leading_term(&self) -> Option<u64> {
        let metrics = self.metrics.borrow_watched();
        self.leads(&metrics).then_some(metrics.current_term)
    }

    pub(crate) fn known_leader(&self) -> Option<(NodeId, Member)> {
        let metrics = self.metrics.borrow_watched();
        let id = self.stalls.leader(self.config.id, metrics.current_term, metrics.current_leader.map(|id| id.0)).1?;
        Some((id, convert::member(&metrics.membership_config, id)?))
    }
}

pub(crate) fn leader(to: ForwardToLeader<TypeConfig>) -> Option<(NodeId, Member)> {
    Some((to.leader_id?.0, to.leader_node?))
}
