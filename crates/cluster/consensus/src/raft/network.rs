//! How openraft reaches the other servers, and what the leader learns on the way.

use std::collections::BTreeSet;
use std::future::Future;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};
use quorate_base::Host;
use quorate_base::metrics::Registry;
use quorate_base::panics::OrAbort as _;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::error::TransportError;
use crate::metrics::FollowerMetrics;
use crate::others::Others;
use crate::protocol::{
    AppendEntries, AppendReply, LogId, Member, NodeId, Rpc, RpcReply, SnapshotChunk, SnapshotReply, TransferReply, Vote,
};
use crate::raft::convert;
use crate::raft::state_machine::{SnapshotData, blocking};
use crate::raft::type_config::{RaftId, RaftSnapshot, RaftVote, TypeConfig};
use crate::snapshot::SnapshotFile;
use crate::stall::Stalls;
use crate::status::Role;
use crate::witnesses::Witnesses;

/// How often one heartbeat is sent. That covers the silence after which a leader steps down.
const HEARTBEAT_COPIES_MAX: u32 = 4;

/// After this many failed chunks in a row, the transfer of a snapshot is given up for now.
const SNAPSHOT_FAILURES_MAX: u32 = 5;

/// How many times a receiver may ask to start over before the transfer is abandoned for now.
const SNAPSHOT_RESTARTS_MAX: u32 = 5;

/// How long a commit notification waits for this leader to apply the entry. Usually that takes microseconds. After a
/// long command the followers learn it with the next heartbeat.
const APPLYING: Duration = Duration::from_millis(5);

/// The followers that lack entries that they had acknowledged.
#[derive(Default)]
pub(crate) struct LostLogs(Mutex<BTreeSet<NodeId>>);

impl LostLogs {
    /// Whether this follower is one of them.
    pub(crate) fn contains(&self, id: NodeId) -> bool {
        self.lock().contains(&id)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<NodeId>> {
        self.0.lock().or_abort()
    }
}

/// What all connections share.
#[derive(Clone)]
pub(crate) struct NetworkFactory {
    /// For reading files.
    pub(crate) host: Host,
    pub(crate) others: Others,
    pub(crate) lost_logs: Arc<LostLogs>,
    pub(crate) stalls: Arc<Stalls>,
    pub(crate) witnesses: Arc<Witnesses>,
    /// The last entry that this server has applied.
    pub(crate) applied: watch::Receiver<Option<LogId>>,
    /// See `Config::snapshot_chunk_bytes`.
    pub(crate) snapshot_chunk_bytes: usize,
    /// Where metrics go.
    pub(crate) metrics: Registry,
}

/// The connection to one other server.
pub(crate) struct Network {
    shared: NetworkFactory,
    target: NodeId,
    member: Member,
    /// Whether it only carries heartbeats.
    heartbeats: bool,
    /// The last entry that the server acknowledged on this connection.
    acknowledged: Option<LogId>,
    metrics: FollowerMetrics,
}

impl NetworkFactory {
    fn client(&self, target: RaftId, node: &Member, heartbeats: bool) -> Network {
        let (target, metrics) = (target.0, FollowerMetrics::new(&self.metrics, target.0));
        Network { shared: self.clone(), target, member: node.clone(), heartbeats, acknowledged: None, metrics }
    }
}

impl RaftNetworkFactory<TypeConfig> for NetworkFactory {
    type Network = Network;

    async fn new_client(&mut self, target: RaftId, node: &Member) -> Network {
        self.client(target, node, false)
    }

    async fn new_heartbeat_client(&mut self, target: RaftId, node: &Member) -> Network {
        self.client(target, node, true)
    }
}

type CallError = RPCError<TypeConfig>;

impl Network {
    async fn call(&self, rpc: Rpc) -> Result<RpcReply, CallError> {
        let times = self.metrics.send(&rpc);
        let started = Instant::now();
        let has_data = match &rpc {
            Rpc::AppendEntries(request) => !request.entries.is_empty(),
            other => matches!(other, Rpc::InstallSnapshot(_)),
        };
        if has_data {
            self.shared.stalls.unacknowledged().insert(self.target);
        }
        let answer = self.shared.others.call(self.target, &self.member, rpc).await;
        if has_data && answer.is_ok() {
            self.shared.stalls.unacknowledged().remove(&self.target);
        }
        if let (Some(times), Ok(_)) = (times, &answer) {
            times.record_duration(started.elapsed());
        }
        answer.map_err(call_error)
    }

    /// Sends a heartbeat. openraft sends no further one until this ends, so one that may be lost is repeated before the
    /// lease runs out. It may also just be slow, so the first answer to any copy counts, from when the first was sent.
    async fn beat(&self, request: AppendEntries, interval: Duration) -> Result<RpcReply, CallError> {
        let mut copies = FuturesUnordered::new();
        for _ in 0..HEARTBEAT_COPIES_MAX {
            copies.push(self.call(Rpc::Heartbeat(request.clone())));
            if let Ok(Some(reply)) = tokio::time::timeout(interval, copies.next()).await {
                return reply;
            }
            // A former leader's heartbeats would delay the election.
            if self.shared.others.status.borrow().role != Role::Leader {
                break;
            }
        }
        Err(NetworkError::from_string("no answer to a heartbeat").into())
    }

    /// The commit index to send to the server: no more than this leader has applied. Otherwise a reader there could see
    /// what the leader's own readers don't see yet.
    async fn committed_to_tell(&self, request: &AppendEntries) -> Option<LogId> {
        let mut applied = self.shared.applied.clone();
        if request.entries.is_empty() && !self.heartbeats {
            // This request only carries the commit index. The wait may time out before that is applied.
            let _ = tokio::time::timeout(APPLYING, applied.wait_for(|applied| *applied >= request.committed)).await;
        }
        request.committed.min(*applied.borrow())
    }

    /// Checks an answer against what the server acknowledged before. openraft assumes that acknowledged entries are
    /// never lost, and would retry the same request forever.
    fn check_log(
        &mut self,
        previous: Option<LogId>,
        last: Option<LogId>,
        reply: &AppendReply,
    ) -> Result<(), CallError> {
        if self.heartbeats {
            // A heartbeat names the last entry that the server acknowledged.
            self.acknowledged = previous;
        }
        match reply {
            AppendReply::Conflict if previous.is_some() && previous <= self.acknowledged => {
                if self.shared.lost_logs.lock().insert(self.target) {
                    tracing::error!(
                        server = %self.target,
                        "a server has lost entries that it had acknowledged; remove it from the cluster and add it again"
                    );
                }
                return Err(Unreachable::from_string("it has lost its log").into());
            }
            AppendReply::Success => self.acknowledged = self.acknowledged.max(last),
            AppendReply::PartialSuccess(last) => self.acknowledged = self.acknowledged.max(*last),
            AppendReply::Conflict | AppendReply::HigherVote(_) => return Ok(()),
        }
        if !self.heartbeats {
            self.shared.lost_logs.lock().remove(&self.target);
        }
        Ok(())
    }

    /// Sends the chunk of a snapshot that begins at `offset`.
    async fn send_chunk(&self, vote: Vote, snapshot: &SnapshotFile, offset: u64) -> Result<SnapshotReply, ChunkError> {
        let left = snapshot.identity.length.saturating_sub(offset);
        let length = left.min(self.shared.snapshot_chunk_bytes as u64) as usize;
        let file = snapshot.file.clone();
        let read = blocking(&self.shared.host, move || {
            let mut bytes = vec![0; length];
            file.read_exact_at(&mut bytes, offset).map(|()| bytes)
        });
        let bytes = read.await.map_err(ChunkError::Disk)?;
        let chunk = SnapshotChunk { vote, snapshot: snapshot.identity, offset, bytes: Bytes::from(bytes) };
        match self.call(Rpc::InstallSnapshot(chunk)).await {
            Ok(RpcReply::InstallSnapshot(reply)) => Ok(reply),
            Ok(_) => Err(ChunkError::Call(wrong_reply())),
            Err(error) => Err(ChunkError::Call(error)),
        }
    }

    /// Sends a snapshot chunk by chunk, each from where the receiver wants to continue.
    async fn send_snapshot(&self, vote: Vote, snapshot: &SnapshotFile) -> Result<Vote, StreamingError<TypeConfig>> {
        let mut offset = 0;
        let mut failures = 0;
        let mut restarts = 0;
        loop {
            match self.send_chunk(vote, snapshot, offset).await {
                Ok(SnapshotReply::Done { vote }) => return Ok(vote),
                Ok(SnapshotReply::Continue { offset: next }) => {
                    restarts += u32::from(next < offset);
                    if restarts > SNAPSHOT_RESTARTS_MAX {
                        return Err(NetworkError::from_string("the receiver keeps starting over").into());
                    }
                    failures = 0;
                    offset = next;
                }
                Err(ChunkError::Disk(error)) => {
                    return Err(NetworkError::from_string(format!("reading the snapshot: {error}")).into());
                }
                Err(ChunkError::Call(error)) => {
                    failures += 1;
                    if failures > SNAPSHOT_FAILURES_MAX {
                        return Err(error.into());
                    }
                    tokio::time::sleep(self.shared.others.rpc_timeout / 8 * failures).await;
                }
            }
        }
    }
}

/// Why a chunk of a snapshot was not delivered.
enum ChunkError {
    /// Our own file could not be read.
    Disk(io::Error),
    /// The connection or the receiver failed.
    Call(CallError),
}

fn call_error(error: TransportError) -> CallError {
    match error {
        // A refusal does not answer the question. A server with a full disk is as good as unreachable for a while.
        TransportError::Unreachable(_) | TransportError::Refused(_) => Unreachable::new(&error).into(),
        TransportError::Failed(_) | TransportError::Unanswered(_) => NetworkError::new(&error).into(),
    }
}

fn wrong_reply() -> CallError {
    NetworkError::from_string("the answer does not match the request").into()
}

impl RaftNetworkV2<TypeConfig> for Network {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, CallError> {
        let mut request = convert::append(rpc);
        let previous = request.previous;
        let last = request.entries.last().map(|entry| entry.id).or(request.previous);
        request.committed = self.committed_to_tell(&request).await;
        let reply = if self.heartbeats {
            self.beat(request, option.hard_ttl()).await
        } else {
            self.call(Rpc::AppendEntries(request)).await
        };
        let reply = match reply? {
            RpcReply::Heartbeat(reply) if self.heartbeats => reply,
            RpcReply::AppendEntries(reply) if !self.heartbeats => reply,
            _ => return Err(wrong_reply()),
        };
        let result = convert::raft_append_reply(&reply, previous, last).ok_or_else(wrong_reply)?;
        self.check_log(previous, last, &reply)?;
        Ok(result)
    }

    /// The two servers first compare generations, so that each knows whether the other has seen it go further.
    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, CallError> {
        let NetworkFactory { witnesses, others, .. } = &self.shared;
        witnesses.compare(others, (self.target, &self.member), false).await.map_err(call_error)?;
        let request = convert::vote_request(rpc);
        match self.call(Rpc::Vote(request.clone())).await? {
            // openraft has counted this server's own vote, so no other may be added to it.
            RpcReply::Vote(reply) if reply.granted && !witnesses.accept_election(&request) => {
                Err(Unreachable::from_string("this server went back in time").into())
            }
            RpcReply::Vote(reply) => Ok(convert::raft_vote_reply(reply)),
            _ => Err(wrong_reply()),
        }
    }

    /// Unlike in openraft's default, a server that can't be reached grants nothing.
    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, CallError> {
        match self.call(Rpc::PreVote(convert::vote_request(rpc))).await? {
            RpcReply::PreVote(reply) => Ok(convert::raft_vote_reply(reply)),
            _ => Err(wrong_reply()),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: RaftVote,
        snapshot: RaftSnapshot<SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let no_file = || StreamingError::from(NetworkError::from_string("a snapshot without a file"));
        let file = snapshot.snapshot.ok_or_else(no_file)?;
        let sending = self.send_snapshot(convert::vote(&vote), &file);
        tokio::select! {
            biased;
            closed = cancel => Err(closed.into()),
            sent = sending => sent.map(|vote| SnapshotResponse::new(convert::raft_vote(vote))),
        }
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, CallError> {
        match self.call(Rpc::TransferLeader(convert::transfer(&req))).await? {
            RpcReply::TransferLeader(TransferReply::Accepted) => Ok(Ok(())),
            RpcReply::TransferLeader(TransferReply::Refused(why)) => Err(NetworkError::from_string(why).into()),
            _ => Err(wrong_reply()),
        }
    }
}
