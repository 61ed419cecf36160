//! How nodes reach the model of Consul.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use quorate_archive::{ArchiveReader, ArchiveWriter, Contents, Next};
use quorate_base::Host;
use quorate_base::panics::OrAbort as _;
use quorate_consul_interop::{ConsulTransport, SendError};
use quorate_protocol::migration::{Depth, Finding};
use quorate_protocol::{
    Answer, Answered, Archive, Ask, Body, BoxFuture, Caller, Consistency, ConsulServer, Execution, Freshness, Indexed,
    Query, ReadError, Refusal, Reply, Request,
};
use quorate_state::State;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use super::model::{Consul, Log, server_at};

/// The model, as all machines share it.
#[derive(Clone, Default)]
pub(super) struct Shared(Arc<Mutex<Consul>>);

impl Shared {
    pub(super) fn lock(&self) -> MutexGuard<'_, Consul> {
        self.0.lock().or_abort()
    }
}

/// One node's way there. It works even while that node is cut off from the pool, which is the harder case.
#[derive(Clone)]
pub(super) struct Seam {
    pub(super) consul: Shared,
    pub(super) host: Host,
    /// Whether a restore may take longer than a hold.
    pub(super) may_stall: bool,
}

impl Seam {
    async fn travel(&self) {
        sleep(Duration::from_millis(1 + self.host.random.below(20))).await;
    }

    fn is_running(&self, server: usize) -> bool {
        self.consul.lock().is_running[server]
    }
}

impl ConsulTransport for Seam {
    fn ask(&self, server: &ConsulServer, request: Request) -> BoxFuture<'static, Result<Reply, SendError>> {
        let seam = self.clone();
        let server = server_at(server.address);
        Box::pin(async move {
            seam.travel().await;
            if !seam.is_running(server) {
                return Err(SendError::NotSent("connection refused".to_owned()));
            }
            if request.body == Body::Resolve {
                return Err(Refusal::AclsDisabled.into());
            }
            let reply = answer(&mut seam.consul.lock(), server, request.body);
            seam.travel().await;
            match seam.is_running(server) {
                true => reply.ok_or_else(|| Refusal::from(ReadError::NoLeader).into()),
                false => Err(SendError::Lost("connection reset".to_owned())),
            }
        })
    }

    fn restore(
        &self,
        _: &ConsulServer,
        _: &str,
        _: &Caller,
        archive: mpsc::Receiver<Bytes>,
    ) -> BoxFuture<'static, Result<(), SendError>> {
        let seam = self.clone();
        Box::pin(async move {
            let state = read(&whole(archive).await);
            let stalls = seam.may_stall && seam.host.random.below(4) == 0;
            let due = Instant::now() + Duration::from_millis(if stalls { 10_000 } else { 200 });
            let generation = seam.consul.lock().generation;
            seam.consul.lock().uploads.push((due, state));
            sleep_until(due).await;
            let mut consul = seam.consul.lock();
            consul.settle();
            let is_done = consul.generation == generation && consul.uploads.iter().all(|(at, _)| *at != due);
            is_done.then_some(()).ok_or_else(|| SendError::Lost("connection reset".to_owned()))
        })
    }

    fn examine(&self, server: &ConsulServer, _: &Caller, depth: Depth) -> BoxFuture<'static, Finding> {
        let seam = self.clone();
        let server = server_at(server.address);
        Box::pin(async move {
            seam.travel().await;
            seam.consul.lock().examine(server, depth)
        })
    }

    fn last_index(&self, server: &ConsulServer) -> BoxFuture<'static, Option<u64>> {
        let server = server_at(server.address);
        Box::pin(std::future::ready(self.is_running(server).then(|| self.consul.lock().logs[server].index)))
    }

    /// No server of the model falls silent.
    fn probe(&self, _: &ConsulServer) {}
}

/// `None` if that takes a leader, and this server has none.
fn answer(consul: &mut Consul, server: usize, body: Body) -> Option<Reply> {
    let has_leader = consul.has_leader(server);
    let log = &consul.logs[server];
    match body {
        Body::Propose(proposal) => consul.commit(server, proposal.operation).map(Reply::Written),
        Body::Save(_) => Some(Reply::Archive(save(log))),
        Body::Ask(Ask { query: Query::Key(key), consistency, .. })
            if has_leader || consistency == Consistency::STALE =>
        {
            // Unlike Quorate, Consul doesn't raise this index after a restore.
            let entry = log.state.key(key.as_bytes()).cloned();
            let answer = Indexed::new(entry.as_ref().map_or(1, |entry| entry.stamp.modified), Answer::Key(entry));
            Some(Reply::Answered(Answered::new(
                answer.into(),
                Freshness { known_leader: has_leader, last_contact_ms: 0 },
            )))
        }
        Body::Ask(Ask { query: Query::Health(_), .. }) if has_leader => Some(answered(Answer::Health(Vec::new()))),
        Body::Ask(Ask { query: Query::AllPrepared, .. }) if has_leader => {
            Some(answered(Answer::Queries(log.state.queries().cloned().collect())))
        }
        Body::Execute(execute, _) if has_leader => {
            let query = log.state.queries().find(|query| query.name == *execute.name);
            let found =
                query.map(|query| Execution { service: query.selector.service.clone(), ..Execution::default() });
            Some(answered(Answer::Execution(found.map(Arc::new))))
        }
        Body::RenewSession(id) => has_leader.then(|| Reply::Session(log.state.session(id).cloned())),
        _ => has_leader.then_some(Reply::Done),
    }
}

fn answered(answer: Answer) -> Reply {
    Reply::Answered(Answered::new(Indexed::new(1, answer).into(), Freshness::LEADER))
}

fn save(Log { state, index, .. }: &Log) -> Archive {
    let records = Vec::from_iter(state.records());
    let mut contents = Contents::new("dc1", *index);
    contents.count(&records, state);
    let mut writer = ArchiveWriter::begin(contents, 1, 0).expect("memory takes it");
    writer.write(&records, state).expect("memory takes it");
    let (sender, pieces) = mpsc::channel(1);
    sender.try_send(writer.finish().expect("memory takes it").into()).expect("the channel is empty");
    Archive { index: *index, freshness: Freshness::LEADER, pieces }
}

fn read(archive: &[u8]) -> State {
    let mut reader = ArchiveReader::default();
    let mut records = Vec::new();
    let mut state = State::from_records();
    reader.feed(archive);
    reader.end_input();
    while reader.next(&mut records).expect("the archive is intact") != Next::End {}
    records.into_iter().for_each(|record| state.push(record));
    state.finish()
}

pub(super) async fn whole(mut pieces: mpsc::Receiver<Bytes>) -> Bytes {
    let mut bytes = Vec::new();
    while let Some(piece) = pieces.recv().await {
        bytes.extend_from_slice(&piece);
    }
    bytes.into()
}
