//! Tries to reproduce issue 2116 of openraft: a panic under many writes with frequent snapshots, when a follower lags.
//!
//! `cargo run --release -p quorate-consensus --example lagging_follower -- [SECONDS]`
//!
//! Three servers in one process, on disks in memory that take a moment to sync, get as many writes of 1 KiB as they take.
//! One follower at a time is cut off until it needs a snapshot, and leadership moves in between. A panic ends the
//! process with its message.

#![allow(clippy::disallowed_methods, reason = "a measurement needs the real clock and its own tasks")]

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_consensus::*;
use quorate_fakes::{FaultyDisk, Operation};

/// How many different values the state has. Each snapshot has them all.
const VALUES: u64 = 2000;
const VALUE_BYTES: usize = 1024;
const CLIENTS: u64 = 256;

/// The last command for each of [`VALUES`] places.
#[derive(Clone, Default)]
struct Values(Arc<Mutex<BTreeMap<u64, Bytes>>>);

impl Application for Values {
    type Command = Bytes;
    type Response = ();

    fn decode(bytes: Bytes) -> Result<Bytes, UnreadableCommand> {
        Ok(bytes)
    }

    fn is_long(&self, _: &[(u64, Bytes)]) -> bool {
        false
    }

    fn apply(&mut self, commands: Commands<'_, Bytes>, responses: &mut Vec<()>) {
        let mut values = self.0.lock().expect("nothing panics");
        for (index, command) in commands {
            values.insert(index % VALUES, command);
            responses.push(());
        }
    }

    fn snapshot(&self) -> Box<dyn SnapshotSource> {
        Box::new(Copied(self.0.lock().expect("nothing panics").clone()))
    }

    fn restore(&mut self, _: u64, records: &mut dyn SnapshotRecords) -> Result<(), RestoreError> {
        let mut values = BTreeMap::new();
        while let Some(record) = records.next()? {
            values.insert(values.len() as u64, Bytes::copy_from_slice(record));
        }
        *self.0.lock().expect("nothing panics") = values;
        Ok(())
    }
}

struct Copied(BTreeMap<u64, Bytes>);

impl SnapshotSource for Copied {
    fn write(self: Box<Self>, sink: &mut dyn SnapshotSink) -> io::Result<()> {
        self.0.values().try_for_each(|value| sink.record(value))
    }
}

type Server = Consensus<Values>;

/// The network. One server at a time may be cut off.
#[derive(Clone, Default)]
struct Net {
    servers: Arc<Mutex<BTreeMap<NodeId, Server>>>,
    cut_off: Arc<Mutex<Option<NodeId>>>,
    snapshot_chunks: Arc<AtomicUsize>,
}

impl Net {
    fn passes(&self, one: NodeId, other: NodeId) -> bool {
        self.cut_off.lock().expect("nothing panics").is_none_or(|cut| cut != one && cut != other)
    }

    fn leader(&self) -> Option<Server> {
        let servers = self.servers.lock().expect("nothing panics");
        servers.values().find(|server| server.status().borrow().role == Role::Leader).cloned()
    }
}

struct Port(NodeId, Net);

impl Transport for Port {
    fn call(&self, to: NodeId, _: &Member, rpc: Rpc) -> BoxFuture<'static, Result<RpcReply, TransportError>> {
        let (from, net) = (self.0, self.1.clone());
        Box::pin(async move {
            let server = net.servers.lock().expect("nothing panics").get(&to).cloned();
            let server = server.filter(|_| net.passes(from, to));
            let server = server.ok_or_else(|| TransportError::Unreachable("cut off".to_owned()))?;
            if matches!(rpc, Rpc::InstallSnapshot(_)) {
                net.snapshot_chunks.fetch_add(1, Ordering::Relaxed);
            }
            let reply = tokio::spawn(async move { server.handle(from, rpc).await }).await;
            reply.map_err(|error| TransportError::Failed(error.to_string()))?.map_err(TransportError::Refused)
        })
    }
}

async fn start(net: &Net, id: NodeId) -> Server {
    let disk = FaultyDisk::default();
    disk.set_hook(|operation, _| {
        if operation == Operation::Sync {
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    });
    let config = Config {
        // A snapshot about every thousand writes, and next to no log for a follower that lags.
        snapshot_after_log_bytes: 1 << 20,
        log_kept_entries: 100,
        log_kept_bytes: 100 << 10,
        ..Config::new(id, "/data").with_segment_bytes(8 << 20)
    };
    let port = Arc::new(Port(id, net.clone()));
    Consensus::start(config, disk.host(), port, Values::default()).await.expect("the server starts")
}

async fn write(net: Net, written: Arc<AtomicU64>) {
    loop {
        let value = Bytes::from(vec![b'x'; VALUE_BYTES]);
        match net.leader() {
            Some(leader) if leader.propose(value).await.is_ok() => drop(written.fetch_add(1, Ordering::Relaxed)),
            _ => tokio::time::sleep(Duration::from_millis(5)).await,
        }
    }
}

/// Cuts a follower off for a moment, then moves leadership, again and again.
async fn disturb(net: Net, ids: Vec<NodeId>) {
    for round in 0..usize::MAX {
        let leader = net.leader().map(|leader| leader.status().borrow().id);
        let follower = ids.iter().copied().filter(|id| Some(*id) != leader).nth(round % 2);
        *net.cut_off.lock().expect("nothing panics") = follower;
        tokio::time::sleep(Duration::from_millis(400)).await;
        *net.cut_off.lock().expect("nothing panics") = None;
        tokio::time::sleep(Duration::from_millis(10 * (round as u64 % 20))).await;
        if let Some(leader) = net.leader() {
            // It may be refused, and then nothing moves this time.
            let _ = leader.transfer_leader(None).await;
        }
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
}

#[tokio::main]
async fn main() {
    let seconds: u64 = std::env::args().nth(1).map_or(60, |seconds| seconds.parse().expect("a number of seconds"));
    let (net, written) = (Net::default(), Arc::new(AtomicU64::new(0)));
    let ids: Vec<NodeId> = (1..=3).map(NodeId::from_u128).collect();
    for id in &ids {
        let server = start(&net, *id).await;
        net.servers.lock().expect("nothing panics").insert(*id, server);
    }
    let first = net.servers.lock().expect("nothing panics")[&ids[0]].clone();
    first.bootstrap(ids.iter().map(|id| (*id, Member::default())).collect()).await.expect("the cluster forms");
    for _ in 0..CLIENTS {
        tokio::spawn(write(net.clone(), written.clone()));
    }
    tokio::spawn(disturb(net.clone(), ids.clone()));
    let started = Instant::now();
    while started.elapsed() < Duration::from_secs(seconds) {
        tokio::time::sleep(Duration::from_secs(5)).await;
        let status = |server: &Server| {
            let status = server.status().borrow().clone();
            format!("{:?} {}", status.role, status.fatal.unwrap_or_default())
        };
        let servers: Vec<_> = net.servers.lock().expect("nothing panics").values().map(status).collect();
        println!(
            "{:3} s: {:6} writes/s, {} snapshot chunks sent, {servers:?}",
            started.elapsed().as_secs(),
            written.swap(0, Ordering::Relaxed) / 5,
            net.snapshot_chunks.load(Ordering::Relaxed),
        );
    }
}
