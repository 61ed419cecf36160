//! Disks that take long to sync hold up writes, but neither heartbeats nor reads. This needs the real clock, because the
//! log has its own thread.

use std::time::{Duration, Instant};

use crate::support::*;
use quorate_consensus::*;
use quorate_fakes::Operation;

/// Longer than the leader's lease, and several heartbeats.
const SYNC: Duration = Duration::from_millis(400);

#[tokio::test]
async fn a_leader_keeps_its_lease_while_all_disks_are_slow() {
    let cluster = Cluster::formed(3, |config| config.log_writer = LogWriter::Thread).await;
    cluster.write("before").await;
    let leader = cluster.leader().await;
    let server = cluster.server(leader).clone();
    let term = server.status().borrow().term;
    for disk in &cluster.disks {
        disk.set_hook(|operation, _| {
            if operation == Operation::Sync {
                std::thread::sleep(SYNC);
            }
            Ok(())
        });
    }
    let writing = tokio::spawn({
        let server = server.clone();
        async move {
            let mut writes = 0;
            while server.propose(bytes::Bytes::from_static(b"slow")).await.is_ok() {
                writes += 1;
            }
            writes
        }
    });
    let (started, mut unconfirmed) = (Instant::now(), 0);
    while started.elapsed() < Duration::from_secs(4) {
        unconfirmed += u32::from(server.check_lease().is_err());
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert_eq!(server.status().borrow().term, term);
    assert!(unconfirmed < 20, "reads were refused {unconfirmed} times in 4 s");
    cluster.disks.iter().for_each(quorate_fakes::FaultyDisk::mend);
    server.shutdown().await;
    assert!(writing.await.unwrap() > 2);
}
