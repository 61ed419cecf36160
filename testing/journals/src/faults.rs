//! Connections that break or hang, and a server that crashes.

use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_actor::persistence::PersistenceError::Storage;
use quorate_actor::persistence::{Change, Head, Journal};

use crate::conformance::{EARLIER, LATER, ZERO, events, read_all};
use crate::proxy::Proxy;
use crate::{Database, LONG};

pub(crate) async fn lost_commits(database: Database<'_>) {
    let (proxy, other) = (Proxy::to(database.port).await, database.journal().await);
    let journal = database.through(proxy.port).connections_max(1).connect().await.unwrap();
    let append = |stream| journal.write(stream, EARLIER, 0, Change::Append(events([1])));
    let stored = Ok(Head { fence: EARLIER, last: 1, ..Head::default() });

    let mut write = append("lost");
    drop(proxy.catch(&mut write).await);
    assert_eq!(write.await, stored);

    let mut write = append("unanswered");
    proxy.catch(&mut write).await.lose_answer().await;
    assert_eq!(write.await, stored);

    let mut write = append("reopened");
    proxy.catch(&mut write).await.lose_answer().await;
    other.open("reopened", LATER).await.unwrap();
    assert_eq!(write.await, stored);

    // Identical bytes from a different writer are not mistaken for ours.
    let mut write = append("overtaken");
    drop(proxy.catch(&mut write).await);
    other.write("overtaken", EARLIER, 0, Change::Append(events([1]))).await.unwrap();
    assert!(matches!(write.await, Err(Storage(_))));

    // The caller gives up, and its commit is still on the way when it opens the stream again.
    let commit = proxy.catch(&mut append("cancelled")).await;
    let (opened, ()) = tokio::join!(journal.open("cancelled", EARLIER), commit.lose_answer());
    assert_eq!(opened.map(|opened| opened.head), stored);

    for stream in ["lost", "unanswered", "reopened", "overtaken", "cancelled"] {
        assert_eq!(read_all(&journal, stream, 0).await, events([1]), "{stream}");
    }
}

/// A writer falls silent while it holds a stream's lock, and its connection stays open.
pub(crate) async fn frozen_writer(database: Database<'_>) {
    let (proxy, successor) = (Proxy::to(database.port).await, database.journal().await);
    let journal = database.through(proxy.port).timeout(Duration::from_secs(10));
    let journal = journal.connect().await.unwrap();
    let mut write = journal.write("stream", EARLIER, 0, Change::Append(events([1])));
    let _held = proxy.catch(&mut write).await;
    assert_eq!(successor.open("stream", LATER).await.unwrap().head, Head { fence: LATER, ..Head::default() });

    // It wakes to a connection that hangs and a server that is out of reach, and gives up.
    drop(proxy);
    assert!(matches!(write.await, Err(Storage(_))));
    assert_eq!(read_all(&*successor, "stream", 0).await, events([]));
}

/// The first host in the URL accepts connections, and says nothing. Only PostgreSQL has such URLs.
pub(crate) async fn frozen_host(database: Database<'_>) {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let builder = database.at(&format!("shop:p%40ss@{},127.0.0.1", silent.local_addr().unwrap()));
    let connected = async { while builder.clone().timeout(Duration::from_secs(8)).connect().await.is_err() {} };
    tokio::time::timeout(LONG, connected).await.unwrap();
}

/// The caller of this program kills the server when it reads `writing`, and creates `restarted` when that is back.
pub(crate) async fn server_crash(database: Database<'_>) {
    let journal = database.journal().await;
    let writers = ["a", "b", "c", "d"].map(async |stream| {
        let (mut last, mut has_restarted) = (0, false);
        while !has_restarted {
            has_restarted = Path::new("restarted").exists();
            last = journal.write(stream, ZERO, last, Change::Append(events([last + 1]))).await.unwrap().last;
            if last == 20 {
                println!("writing");
            }
        }
        assert_eq!(read_all(&*journal, stream, 0).await, events(1..=last));
    });
    join_all(writers).await;
}
