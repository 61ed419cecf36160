//! A cluster in one process: an application that counts, a network in memory that can be cut, and disks that outlive
//! their servers.

pub(crate) mod load;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Poll, Waker};
use std::thread::ThreadId;
use std::time::Duration;

use bytes::Bytes;
use quorate_base::host::{Host, Spawn, Task};
use quorate_consensus::*;
use quorate_fakes::{FaultyDisk, Operation};

/// A command that [`Ledger`] can't read, as if a newer program had written it.
pub(crate) const UNREADABLE: &str = "unreadable";
/// A command that takes a long time: it is applied once the test opens [`Ledger`]'s gate.
pub(crate) const LONG: &str = "long";

/// Keeps every command by its index, and responds with how many there are.
#[derive(Clone, Default)]
pub(crate) struct Ledger(pub(crate) Arc<Mutex<BTreeMap<u64, Bytes>>>, pub(crate) Arc<Mutex<()>>);

impl Application for Ledger {
    type Command = Bytes;
    type Response = usize;

    fn decode(bytes: Bytes) -> Result<Bytes, UnreadableCommand> {
        if bytes.starts_with(UNREADABLE.as_bytes()) {
            return Err(UnreadableCommand("a command of version 2, and this program reads up to 1".to_owned()));
        }
        Ok(bytes)
    }

    fn is_long(&self, commands: &[(u64, Bytes)]) -> bool {
        commands.iter().any(|(_, command)| *command == LONG)
    }

    fn apply(&mut self, commands: Commands<'_, Bytes>, responses: &mut Vec<usize>) {
        let _gate = self.is_long(commands.as_slice()).then(|| self.1.lock().unwrap());
        let mut ledger = self.0.lock().unwrap();
        for (index, command) in commands {
            assert!(ledger.insert(index, command).is_none(), "entry {index} was applied twice");
            responses.push(ledger.len());
        }
    }

    fn snapshot(&self) -> Box<dyn SnapshotSource> {
        Box::new(Copied(self.0.lock().unwrap().clone()))
    }

    fn restore(&mut self, last_index: u64, records: &mut dyn SnapshotRecords) -> Result<(), RestoreError> {
        let mut ledger = BTreeMap::new();
        while let Some(record) = records.next()? {
            let (index, command) = record.split_first_chunk::<8>().unwrap();
            ledger.insert(u64::from_le_bytes(*index), Bytes::copy_from_slice(command));
        }
        assert!(ledger.keys().all(|index| *index <= last_index));
        *self.0.lock().unwrap() = ledger;
        Ok(())
    }
}

struct Copied(BTreeMap<u64, Bytes>);

impl SnapshotSource for Copied {
    fn write(self: Box<Self>, sink: &mut dyn SnapshotSink) -> std::io::Result<()> {
        self.0.iter().try_for_each(|(index, command)| sink.record(&[&index.to_le_bytes()[..], &command[..]].concat()))
    }
}

fn disk_failed() -> io::Error {
    io::Error::other("the disk failed")
}

/// From now on each sync of a file fails.
pub(crate) fn fail_syncs(disk: &FaultyDisk) {
    disk.set_hook(|operation, _| if operation == Operation::Sync { Err(disk_failed()) } else { Ok(()) });
}

/// From now on no log file can be prepared, because its sync fails. Returns the number of such failures.
pub(crate) fn fail_unnamed_syncs(disk: &FaultyDisk) -> Arc<AtomicUsize> {
    let failed = Arc::new(AtomicUsize::new(0));
    let counted = failed.clone();
    // A file keeps the name by which it was opened; files prepared earlier can still sync.
    let unnamed: Mutex<BTreeSet<PathBuf>> = Mutex::default();
    disk.set_hook(move |operation, path| {
        let mut unnamed = unnamed.lock().unwrap();
        if operation == Operation::Create && path.extension().is_some_and(|extension| extension == "new") {
            unnamed.insert(path.to_owned());
        }
        if operation == Operation::Sync && unnamed.contains(path) {
            counted.fetch_add(1, Ordering::SeqCst);
            return Err(disk_failed());
        }
        Ok(())
    });
    failed
}

/// Uses of a disk by a thread that must not touch it.
pub(crate) type Trespasses = Arc<Mutex<BTreeSet<Operation>>>;

/// From now on this thread must not touch the disk.
pub(crate) fn forbid(disk: &FaultyDisk, thread: ThreadId) -> Trespasses {
    let trespasses = Trespasses::default();
    let noted = trespasses.clone();
    disk.set_hook(move |operation, _| {
        if std::thread::current().id() == thread {
            noted.lock().unwrap().insert(operation);
        }
        Ok(())
    });
    trespasses
}

/// A network in memory. A server that isn't there refuses connections; a link that is cut stays silent.
#[derive(Clone, Default)]
pub(crate) struct Net(Arc<Mutex<NetInner>>);

#[derive(Default)]
struct NetInner {
    servers: BTreeMap<NodeId, (Consensus<Ledger>, Host)>,
    cut: HashSet<(NodeId, NodeId)>,
    duplicate: bool,
    /// How long a message takes.
    latency: Duration,
    snapshot_chunks: usize,
    /// A server that stands for release 0.1.3, which doesn't know [`Rpc::Compare`].
    old: Option<NodeId>,
    /// Where each server was last called.
    addresses: BTreeMap<NodeId, String>,
}

impl Net {
    fn inner(&self) -> MutexGuard<'_, NetInner> {
        self.0.lock().unwrap()
    }

    pub(crate) fn isolate(&self, id: NodeId, ids: &[NodeId]) {
        self.deafen(id, ids);
        self.silence(id, ids);
    }

    /// Lets nothing through to `id`, neither requests nor answers. What `id` sends still arrives.
    pub(crate) fn deafen(&self, id: NodeId, ids: &[NodeId]) {
        self.inner().cut.extend(ids.iter().filter(|other| **other != id).map(|other| (*other, id)));
    }

    /// Lets nothing through from `id`. What others send still arrives there.
    pub(crate) fn silence(&self, id: NodeId, ids: &[NodeId]) {
        self.inner().cut.extend(ids.iter().filter(|other| **other != id).map(|other| (id, *other)));
    }

    pub(crate) fn heal(&self) {
        self.inner().cut.clear();
    }

    pub(crate) fn duplicate(&self) {
        self.inner().duplicate = true;
    }

    pub(crate) fn forbid_comparing(&self, old: NodeId) {
        self.inner().old = Some(old);
    }

    pub(crate) fn set_latency(&self, latency: Duration) {
        self.inner().latency = latency;
    }

    pub(crate) fn snapshot_chunks(&self) -> usize {
        self.inner().snapshot_chunks
    }

    /// The address at which a server was last called.
    pub(crate) fn address(&self, id: NodeId) -> String {
        self.inner().addresses.get(&id).cloned().unwrap_or_default()
    }

    /// The servers that can be reached.
    pub(crate) fn servers(&self) -> Vec<(NodeId, Consensus<Ledger>)> {
        self.inner().servers.iter().map(|(id, (server, _))| (*id, server.clone())).collect()
    }

    /// Carries a message as far as the network does.
    async fn travel(&self, from: NodeId, to: NodeId) {
        let latency = self.inner().latency;
        tokio::time::sleep(latency).await;
        if self.inner().cut.contains(&(from, to)) {
            std::future::pending().await
        }
    }
}

struct Port {
    from: NodeId,
    net: Net,
}

impl Transport for Port {
    fn call(&self, to: NodeId, member: &Member, rpc: Rpc) -> BoxFuture<'static, Result<RpcReply, TransportError>> {
        let (net, from) = (self.net.clone(), self.from);
        net.inner().addresses.insert(to, member.address.clone());
        Box::pin(async move {
            net.travel(from, to).await;
            if matches!(rpc, Rpc::Compare { .. }) && [Some(from), Some(to)].contains(&net.inner().old) {
                return Err(TransportError::Refused(RpcError::Malformed("an unknown kind".to_owned())));
            }
            let (server, duplicate) = {
                let mut inner = net.inner();
                inner.snapshot_chunks += usize::from(matches!(rpc, Rpc::InstallSnapshot(_)));
                (inner.servers.get(&to).cloned(), inner.duplicate)
            };
            let Some((server, host)) = server else {
                return Err(TransportError::Unreachable("connection refused".to_owned()));
            };
            if duplicate {
                let (again, rpc) = (server.clone(), rpc.clone());
                host.spawn(async move {
                    tokio::time::sleep(Duration::from_millis(3)).await;
                    let _ = again.handle(from, rpc).await;
                });
            }
            let (sender, receiver) = tokio::sync::oneshot::channel();
            host.spawn(async move {
                let _ = sender.send(server.handle(from, rpc).await);
            });
            let reply = receiver.await.map_err(|_| TransportError::Failed("the connection broke".to_owned()))?;
            net.travel(to, from).await;
            reply.map_err(TransportError::Refused)
        })
    }
}

/// A server's process: its tasks can be frozen, and end together.
#[derive(Default)]
pub(crate) struct Process(Mutex<ProcessState>);

#[derive(Default)]
struct ProcessState {
    tasks: Vec<tokio::task::AbortHandle>,
    /// Set while it is frozen: the tasks that wait to continue.
    frozen: Option<Vec<Waker>>,
}

impl Process {
    pub(crate) fn freeze(&self) {
        self.0.lock().unwrap().frozen.get_or_insert_default();
    }

    pub(crate) fn thaw(&self) {
        let waiting = self.0.lock().unwrap().frozen.take();
        waiting.into_iter().flatten().for_each(Waker::wake);
    }

    fn kill(&self) {
        self.0.lock().unwrap().tasks.drain(..).for_each(|task| task.abort());
    }
}

/// The process as the seam through which a server starts tasks.
struct Tasks(Arc<Process>);

impl Spawn for Tasks {
    fn spawn(&self, mut task: Task) {
        let process = self.0.clone();
        let running = std::future::poll_fn(move |context| {
            if let Some(waiting) = &mut process.0.lock().unwrap().frozen {
                waiting.push(context.waker().clone());
                return Poll::Pending;
            }
            task.as_mut().poll(context)
        });
        let mut state = self.0.0.lock().unwrap();
        state.tasks.retain(|task| !task.is_finished());
        state.tasks.push(tokio::spawn(running).abort_handle());
    }

    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send + 'static>) {
        Host::real().tasks.spawn_blocking(work);
    }
}

/// Servers, each on its own disk.
pub(crate) struct Cluster {
    pub(crate) ids: Vec<NodeId>,
    pub(crate) net: Net,
    pub(crate) disks: Vec<FaultyDisk>,
    pub(crate) servers: Vec<Option<(Consensus<Ledger>, Ledger)>>,
    pub(crate) processes: Vec<Arc<Process>>,
    pub(crate) adjust: fn(&mut Config),
}

pub(crate) fn member(id: NodeId) -> Member {
    Member { name: format!("server-{}", id.as_u128()), address: String::new() }
}

pub(crate) fn config(id: NodeId) -> Config {
    Config {
        log_writer: LogWriter::Inline,
        segment_bytes: 256 << 10,
        proposal_bytes_max: 16 << 10,
        proposals_bytes_max: 64 << 10,
        replication_bytes_max: 64 << 10,
        snapshot_after_log_bytes: 1 << 30,
        log_kept_entries: 10,
        snapshot_chunk_bytes: 4 << 10,
        proposal_timeout_ms: 3000,
        ..Config::new(id, "/data")
    }
}

impl Cluster {
    pub(crate) async fn start(count: usize, adjust: fn(&mut Config)) -> Self {
        let ids: Vec<NodeId> = (1..=count as u128).map(NodeId::from_u128).collect();
        let disks = ids.iter().map(|_| FaultyDisk::default()).collect();
        let servers = ids.iter().map(|_| None).collect();
        let processes = ids.iter().map(|_| Arc::default()).collect();
        let mut cluster = Self { ids, net: Net::default(), disks, servers, processes, adjust };
        for position in 0..count {
            cluster.restart(position).await;
        }
        cluster
    }

    /// A cluster whose servers know each other and have a leader.
    pub(crate) async fn formed(count: usize, adjust: fn(&mut Config)) -> Self {
        let cluster = Self::start(count, adjust).await;
        cluster.server(0).bootstrap(cluster.members()).await.unwrap();
        cluster.leader().await;
        cluster
    }

    pub(crate) fn members(&self) -> BTreeMap<NodeId, Member> {
        self.ids.iter().map(|id| (*id, member(*id))).collect()
    }

    pub(crate) fn server(&self, position: usize) -> &Consensus<Ledger> {
        &self.servers[position].as_ref().expect("running").0
    }

    pub(crate) fn ledger(&self, position: usize) -> BTreeMap<u64, Bytes> {
        self.servers[position].as_ref().expect("running").1.0.lock().unwrap().clone()
    }

    pub(crate) fn host(&self, position: usize) -> Host {
        Host { tasks: Arc::new(Tasks(self.processes[position].clone())), ..self.disks[position].host() }
    }

    pub(crate) async fn try_start(&self, position: usize) -> Result<(Consensus<Ledger>, Ledger), StartError> {
        let id = self.ids[position];
        let mut config = config(id);
        (self.adjust)(&mut config);
        let ledger = Ledger::default();
        let port = Arc::new(Port { from: id, net: self.net.clone() });
        let server = Consensus::start(config, self.host(position), port, ledger.clone()).await?;
        Ok((server, ledger))
    }

    pub(crate) async fn restart(&mut self, position: usize) {
        let started = self.try_start(position).await.unwrap();
        let reachable = (started.0.clone(), self.host(position));
        self.net.inner().servers.insert(self.ids[position], reachable);
        self.servers[position] = Some(started);
    }

    pub(crate) async fn stop(&mut self, position: usize) {
        self.net.inner().servers.remove(&self.ids[position]);
        if let Some((server, _)) = self.servers[position].take() {
            server.shutdown().await;
        }
    }

    /// Ends a server's process, whatever it is doing.
    pub(crate) async fn kill(&mut self, position: usize) {
        self.net.inner().servers.remove(&self.ids[position]);
        self.servers[position] = None;
        std::mem::take(&mut self.processes[position]).kill();
        // The runtime drops aborted tasks when their turn comes.
        tokio::task::yield_now().await;
        self.disks[position].crash();
    }

    /// Reports the end of `gone` to the servers at these positions, as their nodes would.
    pub(crate) fn notify(&self, positions: impl IntoIterator<Item = usize>, gone: usize) {
        positions.into_iter().for_each(|position| self.server(position).leader_gone(self.ids[gone]));
    }

    /// The positions of the others.
    pub(crate) fn others(&self, than: usize) -> impl Iterator<Item = usize> + use<> {
        (0..self.ids.len()).filter(move |position| *position != than)
    }

    /// Waits until `look` finds something.
    pub(crate) async fn until<T>(&self, look: impl Fn() -> Option<T>) -> T {
        let wait = async {
            loop {
                if let Some(found) = look() {
                    return found;
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), wait).await.expect("it appears in time")
    }

    /// The position of the leader, once a running server leads and may answer reads.
    pub(crate) async fn leader(&self) -> usize {
        let leads = |server: &Option<(Consensus<Ledger>, Ledger)>| {
            server.as_ref().is_some_and(|(server, _)| server.check_lease().is_ok())
        };
        self.until(|| self.servers.iter().position(leads)).await
    }

    /// Waits until a server has applied `index`.
    pub(crate) async fn applied(&self, position: usize, index: u64) {
        let server = self.server(position);
        self.until(|| server.progress().applied.filter(|applied| applied.index >= index)).await;
    }

    /// Proposes until a leader accepts.
    pub(crate) async fn write(&self, command: &str) -> u64 {
        let wait = async {
            loop {
                let leader = self.leader().await;
                match self.server(leader).propose(Bytes::from(command.to_owned())).await {
                    Ok(applied) => return applied.index,
                    Err(error) if error.outcome() == Outcome::Unchanged => {
                        tokio::time::sleep(Duration::from_millis(20)).await;
                    }
                    Err(error) => panic!("{error}"),
                }
            }
        };
        tokio::time::timeout(Duration::from_secs(30), wait).await.expect("written")
    }
}
