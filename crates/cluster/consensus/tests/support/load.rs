//! Clients that write all the time, and check that no acknowledged write is lost and no read is stale.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::{Cluster, Net};

/// How long a client waits for an answer before it asks somebody else.
const TIMEOUT: Duration = Duration::from_millis(100);

/// A running load.
pub(crate) struct Load {
    net: Net,
    acknowledged: Arc<Mutex<Acknowledged>>,
    task: tokio::task::JoinHandle<()>,
}

#[derive(Default)]
struct Acknowledged {
    writes: BTreeMap<u64, Bytes>,
    last: Option<Instant>,
    /// The longest time without an acknowledged write since the last look.
    gap: Duration,
}

impl Load {
    /// Starts writing to the cluster, whoever leads it.
    pub(crate) fn start(cluster: &Cluster) -> Self {
        let (net, acknowledged) = (cluster.net.clone(), Arc::<Mutex<Acknowledged>>::default());
        let task = tokio::spawn(write(net.clone(), acknowledged.clone()));
        Self { net, acknowledged, task }
    }

    /// Fails if a server would answer a read from a state that lacks an acknowledged write.
    fn check_reads(&self) {
        let newest = self.acknowledged.lock().unwrap().writes.keys().next_back().copied();
        let mut answering = Vec::new();
        for (id, server) in self.net.servers() {
            if let Ok(position) = server.lease_read_index() {
                assert!(Some(position) >= newest, "{id} allows reads at {position}, but {newest:?} was acknowledged");
                answering.push(id);
            }
            if server.check_lease().is_ok() {
                let applied = server.progress().applied.map(|id| id.index);
                assert!(applied >= newest, "{id} answers reads at {applied:?}, but {newest:?} was acknowledged");
            }
        }
        assert!(answering.len() <= 1, "several servers would answer: {answering:?}");
    }

    /// Lets time pass, and checks reads at each millisecond. Returns the longest time without an acknowledged write since
    /// the last call.
    pub(crate) async fn run(&self, duration: Duration) -> Duration {
        let end = Instant::now() + duration;
        while Instant::now() < end {
            self.check_reads();
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let mut acknowledged = self.acknowledged.lock().unwrap();
        let since = acknowledged.last.map_or(Duration::MAX, |last| last.elapsed());
        std::mem::take(&mut acknowledged.gap).max(since)
    }

    /// Ends the load, waits until all running servers agree, and checks that they have every acknowledged write.
    pub(crate) async fn end(self, cluster: &Cluster) {
        self.task.abort();
        let index = cluster.write("the last write").await;
        let acknowledged = self.acknowledged.lock().unwrap().writes.clone();
        assert!(!acknowledged.is_empty());
        for position in 0..cluster.ids.len() {
            if cluster.servers[position].is_none() || cluster.server(position).status().borrow().removed {
                continue;
            }
            cluster.applied(position, index).await;
            let ledger = cluster.ledger(position);
            for (index, command) in &acknowledged {
                assert_eq!(ledger.get(index), Some(command), "server {position} lacks an acknowledged write");
            }
        }
    }
}

async fn write(net: Net, acknowledged: Arc<Mutex<Acknowledged>>) {
    // The server to ask next: the one that answered, or else the one after it.
    let mut next = 0;
    for number in 0..u64::MAX {
        let servers = net.servers();
        let Some((_, server)) = servers.get(next % servers.len().max(1)) else {
            tokio::time::sleep(Duration::from_millis(1)).await;
            continue;
        };
        let command = Bytes::from(format!("write {number}"));
        match tokio::time::timeout(TIMEOUT, server.propose(command.clone())).await {
            Ok(Ok(applied)) => {
                let mut acknowledged = acknowledged.lock().unwrap();
                let now = Instant::now();
                let since = acknowledged.last.replace(now).map_or(Duration::ZERO, |last| now - last);
                acknowledged.gap = acknowledged.gap.max(since);
                acknowledged.writes.insert(applied.index, command);
            }
            // If the outcome is unknown, it may still take effect. The next one has a different number.
            Ok(Err(_)) | Err(_) => next += 1,
        }
        tokio::time::sleep(Duration::from_millis(3)).await;
    }
}
