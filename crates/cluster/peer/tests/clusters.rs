//! Servers of different clusters refuse each other, also if one of them joined its cluster only now.

use std::time::Duration;

use crate::support::*;
use quorate_fakes::MemoryNetwork;
use quorate_peer::*;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

fn cluster(number: u128) -> Option<Uuid> {
    Some(Uuid::from_u128(number))
}

#[tokio::test(start_paused = true)]
async fn a_server_without_a_cluster_can_talk_to_all_and_others_only_to_their_own() {
    let network = MemoryNetwork::new(1);
    let caller = machine(&network, 1);
    let callee = machine(&network, 2);
    let server = endpoint(&callee, 2);
    let (_listening, _) = listen(&server, 2, Limits::default());
    let try_call = async |here, there| {
        server.set_cluster(there);
        let caller = with_identity(&caller, Identity { cluster: here, ..identity(1) });
        caller.call(&target(2, port(2)), call(ECHO, "")).await.map_err(|error| error.to_string())
    };
    for (here, there) in [(None, None), (cluster(7), None), (None, cluster(7)), (cluster(7), cluster(7))] {
        assert!(try_call(here, there).await.is_ok(), "{here:?} {there:?}");
    }
    assert_eq!(
        try_call(cluster(7), cluster(8)).await.unwrap_err(),
        "10.0.0.2:8300: the connection was refused: the calling node belongs to a different cluster \
         (00000000-0000-0000-0000-000000000007) than this server (00000000-0000-0000-0000-000000000008); to move a \
         server from one to the other, stop it, move its data directory aside and start it again"
    );
}

#[tokio::test(start_paused = true)]
async fn connections_end_when_their_sides_join_different_clusters() {
    let network = MemoryNetwork::new(2);
    let one = endpoint(&machine(&network, 1), 1);
    let other = endpoint(&machine(&network, 2), 2);
    let (_listening, answers) = listen(&other, 2, Limits::default());
    let to = target(2, port(2));
    assert!(one.call(&to, call(ECHO, "")).await.is_ok());
    let slow = one.call(&to, call(SLOW, "taken"));
    let join = async {
        sleep(Duration::from_millis(50)).await;
        other.set_cluster(cluster(8));
        // The caller learns that it must connect again.
        sleep(Duration::from_millis(10)).await;
        assert_eq!(one.call(&to, call(ECHO, "new")).await, Ok("new".into()));
        one.set_cluster(cluster(7));
        let joined_at = Instant::now();
        while one.call(&to, call(ECHO, "")).await.is_ok() {
            sleep(Duration::from_millis(1)).await;
        }
        assert!(joined_at.elapsed() < Duration::from_millis(10), "{:?}", joined_at.elapsed());
    };
    // What was in progress continues.
    assert_eq!(tokio::join!(slow, join).0, Ok("taken".into()));
    let error = one.call(&to, call(ECHO, "")).await.unwrap_err().to_string();
    assert!(error.contains("belongs to a different cluster"), "{error}");
    assert_eq!(answers.running(), 0);
}
