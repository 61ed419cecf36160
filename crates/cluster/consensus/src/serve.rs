//! Answers requests from other servers.

use std::pin::pin;
use std::sync::Arc;

use futures_util::future::{Either, select};
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{Fatal, RaftError};
use openraft::raft::TransferLeaderError;
use tokio::time::Instant;

use crate::admission::reserve_room;
use crate::error::{RpcError, Stopped};
use crate::handle::Server;
use crate::log::record_bytes;
use crate::protocol::{
    AppendEntries, AppendReply, Entry, NodeId, Rpc, RpcReply, SnapshotChunk, SnapshotReply, TransferLeader,
    TransferReply, Vote, VoteReply, VoteRequest,
};
use crate::raft::convert;
use crate::raft::receive::Received;
use crate::raft::state_machine::raft_snapshot;
use crate::raft::type_config::TypeConfig;
use crate::stall::Stall;
use crate::transport::BoxFuture;

impl Server {
    /// Answers a request from another server, and measures how long that takes. Boxed for the same reason as the start.
    pub(crate) fn serve(self: &Arc<Self>, from: NodeId, rpc: Rpc) -> BoxFuture<'_, Result<RpcReply, RpcError>> {
        Box::pin(async move {
            let times = self.served.times(&rpc);
            let started = Instant::now();
            let reply = self.answer_server(from, rpc).await;
            if let Some(times) = times {
                times.record_duration(started.elapsed());
            }
            reply
        })
    }

    async fn answer_server(self: &Arc<Self>, from: NodeId, rpc: Rpc) -> Result<RpcReply, RpcError> {
        self.check_running().map_err(|Stopped(reason)| RpcError::Stopped { reason })?;
        let sender = match &rpc {
            Rpc::Vote(request) | Rpc::PreVote(request) | Rpc::EarlyPreVote(request) => request.vote.node,
            Rpc::Heartbeat(request) | Rpc::AppendEntries(request) => request.vote.node,
            Rpc::InstallSnapshot(chunk) => chunk.vote.node,
            Rpc::TransferLeader(request) => request.from.node,
            Rpc::CheckMembership { .. } | Rpc::Compare { .. } => from,
        };
        if sender != from {
            return Err(malformed("the request names a different sender than the server that sent it"));
        }
        if let Rpc::Heartbeat(request) | Rpc::AppendEntries(request) = &rpc
            && request.vote.term >= self.current_vote().term
        {
            let ids = request.previous.into_iter().chain(request.entries.iter().map(|entry| entry.id));
            self.check_history(request.vote, ids)?;
            self.lag.hear(request.vote.term, request.committed, self.machine.last_applied());
        }
        if let Rpc::Vote(request) | Rpc::PreVote(request) | Rpc::EarlyPreVote(request) = &rpc {
            self.check_candidate(request)?;
        }
        if self.stalls.own().is_some() {
            self.check_while_stalled(&rpc)?;
        }
        match rpc {
            Rpc::Vote(request) if self.abstains(&request) || !self.witnesses.accept_election(&request) => {
                Ok(RpcReply::Vote(self.refusal()))
            }
            Rpc::PreVote(request) if self.abstains(&request) => Ok(RpcReply::PreVote(self.refusal())),
            Rpc::EarlyPreVote(request) if self.abstains(&request) => Ok(RpcReply::EarlyPreVote(self.refusal())),
            Rpc::Vote(request) => self.serve_vote(request).await.map(RpcReply::Vote),
            Rpc::PreVote(request) => self.serve_pre_vote(request).await.map(RpcReply::PreVote),
            Rpc::EarlyPreVote(request) => self.serve_early_pre_vote(request).await.map(RpcReply::EarlyPreVote),
            Rpc::Heartbeat(request) => {
                let vote = request.vote;
                self.answer_leader(vote, AppendReply::HigherVote, self.take_heartbeat(request))
                    .await
                    .map(RpcReply::Heartbeat)
            }
            Rpc::AppendEntries(request) => {
                let vote = request.vote;
                self.answer_leader(vote, AppendReply::HigherVote, self.serve_append(request))
                    .await
                    .map(RpcReply::AppendEntries)
            }
            Rpc::InstallSnapshot(chunk) => {
                let (vote, newer) = (chunk.vote, |vote| SnapshotReply::Done { vote });
                self.answer_leader(vote, newer, self.serve_snapshot(chunk)).await.map(RpcReply::InstallSnapshot)
            }
            Rpc::TransferLeader(request) => self.serve_transfer(request).await.map(RpcReply::TransferLeader),
            Rpc::CheckMembership { known } => {
                Ok(RpcReply::CheckMembership { removed_at: self.removed_at(from, known) })
            }
            Rpc::Compare { generations, renew } => Ok(self.serve_compare(from, generations, renew).await),
        }
    }

    /// Notes who leads, and refuses a request for which openraft would have to sync a vote first.
    fn check_while_stalled(&self, rpc: &Rpc) -> Result<(), RpcError> {
        let leader = match rpc {
            Rpc::Heartbeat(request) | Rpc::AppendEntries(request) => Some(request.vote),
            Rpc::InstallSnapshot(chunk) => Some(chunk.vote),
            Rpc::Vote(_) | Rpc::PreVote(_) | Rpc::EarlyPreVote(_) | Rpc::TransferLeader(_) => None,
            Rpc::CheckMembership { .. } | Rpc::Compare { .. } => return Ok(()),
        };
        if let Some(leader) = leader.filter(|leader| leader.committed && leader.term >= self.current_vote().term) {
            self.promise.renew(leader.node);
            if self.stalls.hear(leader) {
                self.poke.notify_one();
            }
        }
        let synced = convert::vote(&self.metrics.borrow_watched().vote);
        if self.stalls.is_log_blocked() && leader != Some(synced) {
            return Err(RpcError::Storage { reason: Stall::Log.to_string() });
        }
        Ok(())
    }

    /// Answers a leader, which may count on this server's promise from when it sent the request. If this server votes
    /// for another candidate in the meantime, the leader learns that instead.
    async fn answer_leader<T>(
        &self,
        leader: Vote,
        newer: impl FnOnce(Vote) -> T,
        answer: impl Future<Output = Result<T, RpcError>>,
    ) -> Result<T, RpcError> {
        if leader.committed && leader.term >= self.current_vote().term {
            self.promise.renew(leader.node);
        }
        let answer = answer.await?;
        drop(self.promise.casting().await);
        let vote = self.current_vote();
        Ok(if vote.term > leader.term { newer(vote) } else { answer })
    }

    async fn serve_vote(&self, mut request: VoteRequest) -> Result<VoteReply, RpcError> {
        let _casting = self.promise.casting().await;
        if !request.leadership_transfer && self.promise.bars(request.vote.node).is_some() {
            return Ok(self.refusal());
        }
        // openraft would still refuse, because its own lease is longer. It decides alone only for a leader.
        let vote = self.current_vote();
        request.leadership_transfer |= !(vote.committed && vote.node == self.config.id);
        let reply = self.raft.vote(convert::raft_vote_request(request, vote)).await;
        reply.map(convert::vote_reply).map_err(|error| self.rpc_error(error))
    }

    /// Answers whether this server would vote for the candidate. If the only obstacle is a promise from before it
    /// started, it waits until the promise expires.
    pub(crate) async fn serve_pre_vote(&self, request: VoteRequest) -> Result<VoteReply, RpcError> {
        let candidate = request.vote.node;
        let reply = self.raft.pre_vote(convert::raft_vote_request(request, self.current_vote())).await;
        let reply = reply.map(convert::vote_reply).map_err(|error| self.rpc_error(error))?;
        Ok(if reply.granted && !self.promise.run_out(candidate).await { self.refusal() } else { reply })
    }

    /// Whether this server may have lost entries that the candidate lacks. Its vote would let the candidate overwrite
    /// them.
    fn abstains(&self, request: &VoteRequest) -> bool {
        let is_bootstrap = request.last_log.is_none_or(|last| last.index == 0);
        let has_nothing = self.log.summary().last.is_none();
        let was_emptied = has_nothing && !is_bootstrap || request.last_log < self.lag.awaited();
        self.config.is_id_fixed && was_emptied || !self.witnesses.accept_log(request.last_log)
    }

    fn refusal(&self) -> VoteReply {
        VoteReply { vote: self.current_vote(), granted: false, last_log: self.log.summary().last }
    }

    /// The server's newest vote, which may not be durable yet.
    pub(crate) fn current_vote(&self) -> Vote {
        let nobody = Vote { term: 0, node: self.config.id, committed: false };
        self.log.summary().vote.unwrap_or(nobody)
    }

    /// Accepts a heartbeat. openraft's own answer would wait until everything before it is on the disk.
    async fn take_heartbeat(&self, request: AppendEntries) -> Result<AppendReply, RpcError> {
        let leader = request.vote;
        let taken = pin!(self.append(request));
        // openraft answers in order. So this shows that it has taken the heartbeat, unless it has refused it already.
        let vote = pin!(self.vote_in_order());
        match select(taken, vote).await {
            Either::Left((reply, _)) => reply,
            Either::Right((Some(vote), _)) if vote == leader => Ok(AppendReply::Success),
            Either::Right((_, taken)) => taken.await,
        }
    }

    /// openraft's vote once it has handled all earlier messages. Its `with_raft_state` logs an error if the caller gives up.
    async fn vote_in_order(&self) -> Option<Vote> {
        let (sender, receiver) = tokio::sync::oneshot::channel();
        let read = self.raft.external_request(|state| {
            let _ = sender.send(convert::vote(state.vote_ref()));
        });
        read.await.ok()?;
        receiver.await.ok()
    }

    async fn serve_append(self: &Arc<Self>, mut request: AppendEntries) -> Result<AppendReply, RpcError> {
        if request.entries.is_empty() {
            return self.append(request).await;
        }
        // Reserves room first: entries accepted into the log must not run into a full disk.
        let (taken, bytes) = self.fitting(&request.entries);
        let partial = taken < request.entries.len();
        request.entries.truncate(taken);
        let last = request.entries.last().map(|entry| entry.id);
        let deadline = Instant::now() + self.others.rpc_timeout;
        let Some(room) = reserve_room(&self.log, bytes, 0, deadline).await else {
            self.poke.notify_one();
            return Err(RpcError::DiskFull);
        };
        // The room must stay reserved until the entries are written, even if the caller gives up earlier.
        let (sender, receiver) = tokio::sync::oneshot::channel();
        let server = self.clone();
        self.host.spawn(async move {
            let reply = match server.append(request).await {
                Ok(AppendReply::Success) if partial => Ok(AppendReply::PartialSuccess(last)),
                other => other,
            };
            drop(room);
            // The caller may have given up.
            let _ = sender.send(reply);
        });
        receiver.await.unwrap_or_else(|_| Err(RpcError::Stopped { reason: "the server stopped".to_owned() }))
    }

    /// How many of the entries to accept now, at least one, and the room they need. A leader with larger log files than
    /// ours may send more than we can reserve room for.
    fn fitting(&self, entries: &[Entry]) -> (usize, u64) {
        // More than the largest entry, which takes an eighth, and less than a quarter even with overhead. So it fits
        // into the smallest file that is prepared on a disk that is nearly full.
        let limit = self.config.segment_bytes / 6;
        let mut room = 0;
        let fits = |entry: &&Entry| {
            let with_it = room + record_bytes(entry);
            let fits = room == 0 || with_it <= limit;
            room = if fits { with_it } else { room };
            fits
        };
        let taken = entries.iter().take_while(fits).count();
        (taken, room.min(limit))
    }

    async fn append(&self, request: AppendEntries) -> Result<AppendReply, RpcError> {
        let reply = self.raft.append_entries(convert::raft_append(request)).await;
        reply.map(convert::append_reply).map_err(|error| self.rpc_error(error))
    }

    async fn serve_snapshot(&self, chunk: SnapshotChunk) -> Result<SnapshotReply, RpcError> {
        let vote = chunk.vote;
        let identity = chunk.snapshot;
        if identity.last.term > vote.term {
            return Err(malformed("the snapshot is newer than its leader's term"));
        }
        self.check_history(vote, [identity.last])?;
        // openraft sees only the whole snapshot, but each chunk is a sign of life.
        let heartbeat = AppendEntries { vote, previous: None, entries: Vec::new(), committed: None };
        if let AppendReply::HigherVote(vote) = self.take_heartbeat(heartbeat).await? {
            return Ok(SnapshotReply::Done { vote });
        }
        let mut snapshot_receiver = self.snapshot_receiver.lock().await;
        match snapshot_receiver.take(&self.machine, chunk).await? {
            Received::Continue(offset) => Ok(SnapshotReply::Continue { offset }),
            Received::Installed => Ok(SnapshotReply::Done { vote: self.current_vote() }),
            Received::Whole(file) => {
                let path = file.path.clone();
                let installed = self.raft.install_full_snapshot(convert::raft_vote(vote), raft_snapshot(file)).await;
                let vote = installed.map_err(|fatal| self.stopped(&fatal))?.vote;
                snapshot_receiver.installed(identity);
                // A snapshot older than the state is accepted but not used.
                if self.machine.store().current().is_none_or(|current| current.identity != identity) {
                    self.machine.discard(path);
                }
                Ok(SnapshotReply::Done { vote: convert::vote(&vote) })
            }
        }
    }

    async fn serve_transfer(&self, request: TransferLeader) -> Result<TransferReply, RpcError> {
        let Some(to) = request.to else {
            if request.from == self.current_vote() {
                self.candidates.report(request.from);
            }
            return Ok(TransferReply::Accepted);
        };
        let accepted = self.raft.handle_transfer_leader(convert::raft_transfer(&request, to)).await;
        let refused = |error: TransferLeaderError<TypeConfig>| TransferReply::Refused(error.to_string());
        Ok(accepted.map_err(|fatal| self.stopped(&fatal))?.map_or_else(refused, |()| TransferReply::Accepted))
    }

    pub(crate) fn stopped(&self, fatal: &Fatal<TypeConfig>) -> RpcError {
        RpcError::Stopped { reason: self.reason(fatal) }
    }

    fn rpc_error(&self, error: RaftError<TypeConfig>) -> RpcError {
        self.stopped(&error.unwrap_fatal())
    }
}

fn malformed(what: &str) -> RpcError {
    RpcError::Malformed(what.to_owned())
}
