//! Calls and streams over a network in memory, on a paused clock.

use std::time::Duration;

use crate::support::*;
use bytes::Bytes;
use futures_util::future::join_all;
use quorate_fakes::MemoryNetwork;
use quorate_peer::*;
use tokio::time::{Instant, sleep, timeout};

/// Two machines, of which the second is a server.
fn pair(limits: Limits) -> (MemoryNetwork, Endpoint, Target, Server, Answers) {
    let network = MemoryNetwork::new(1);
    let caller = machine(&network, 1);
    let callee = machine(&network, 2);
    let (server, answers) = serve(&callee, 2, limits);
    (network, endpoint(&caller, 1), target(2, port(2)), server, answers)
}

#[tokio::test(start_paused = true)]
async fn many_calls_share_a_connection() {
    // A second connection would be refused.
    let limits = Limits { connections_per_address_max: 1, ..Limits::default() };
    let (_network, endpoint, server, _server, answers) = pair(limits);
    let calls = (0..500).map(|number: u32| {
        let endpoint = endpoint.clone();
        let server = server.clone();
        async move {
            let request = Bytes::from(number.to_string().repeat(number as usize % 100 * 50));
            assert_eq!(endpoint.call(&server, call(ECHO, request.clone())).await, Ok(request));
        }
    });
    join_all(calls).await;
    assert!(answers.callers.lock().unwrap().iter().all(|caller| *caller == identity(1)));
}

#[tokio::test(start_paused = true)]
async fn a_heartbeat_never_waits_for_a_long_message() {
    let (_network, endpoint, server, _server, _) = pair(Limits::default());
    let long = endpoint.call(&server, call(ECHO, vec![0; 20 << 20]));
    let heartbeats = async {
        let mut slowest = Duration::ZERO;
        for _ in 0..100 {
            let sent_at = Instant::now();
            let heartbeat = Call { is_urgent: true, ..call(ECHO, "beat") };
            endpoint.call(&server, heartbeat).await.unwrap();
            slowest = slowest.max(sent_at.elapsed());
            sleep(Duration::from_millis(10)).await;
        }
        slowest
    };
    let started_at = Instant::now();
    let (long, slowest) = tokio::join!(async { (long.await.unwrap().len(), started_at.elapsed()) }, heartbeats);
    assert_eq!(long.0, 20 << 20);
    // This network carries 16 KiB in about 1.5 ms. Several buffers of 64 KiB are on the way.
    assert!(long.1 > Duration::from_secs(2) && slowest < Duration::from_millis(100), "{long:?} {slowest:?}");
}

#[tokio::test(start_paused = true)]
async fn a_slow_reader_holds_up_nobody_else() {
    let (_network, endpoint, server, _server, _) = pair(Limits::default());
    // The other side does not read this one.
    let mut unread = endpoint.stream(&server, call(NEVER_READ, "")).await.unwrap();
    unread.send(vec![0; 1 << 20].into()).await.unwrap();
    assert!(timeout(Duration::from_secs(5), unread.send("more".into())).await.is_err());
    // And this side does not read that one.
    let mut download = endpoint.stream(&server, call(DOWNLOAD, "5000000")).await.unwrap();
    sleep(Duration::from_secs(5)).await;
    assert_eq!(endpoint.call(&server, call(ECHO, vec![1; 1 << 20])).await.unwrap().len(), 1 << 20);
    let mut bytes = 0;
    while let Some(chunk) = download.next().await.unwrap() {
        assert!(chunk.len() <= 256 << 10);
        bytes += chunk.len();
    }
    assert_eq!(bytes, 5_000_000);
}

#[tokio::test(start_paused = true)]
async fn a_stream_arrives_complete_or_not_at_all() {
    let (_network, endpoint, server, _server, answers) = pair(Limits::default());
    let mut upload = endpoint.stream(&server, call(UPLOAD, "head")).await.unwrap();
    for _ in 0..20 {
        upload.send(vec![0; 100_000].into()).await.unwrap();
    }
    upload.finish();
    assert_eq!(upload.next().await, Ok(Some("4 + 2000000".into())));
    assert_eq!(upload.next().await, Ok(None));

    // One that is dropped halfway is never seen as complete: its handler is dropped.
    let mut upload = endpoint.stream(&server, call(UPLOAD, "")).await.unwrap();
    upload.send("half".into()).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    assert_eq!(answers.running(), 1);
    drop(upload);
    sleep(Duration::from_secs(1)).await;
    assert_eq!(answers.running(), 0);

    let mut refused = endpoint.stream(&server, call(99, "")).await.unwrap();
    let refusal = Refusal::Refused("streams of kind 99 are unknown here".to_owned());
    assert_eq!(refused.next().await, Err(refusal.into()));
}

#[tokio::test(start_paused = true)]
async fn what_a_stream_begins_with_is_kept_apart_from_what_follows() {
    let (_network, endpoint, server, _server, _) = pair(Limits::default());
    // The first one is sent while the connection is being opened, the second one on an open connection.
    for _ in 0..2 {
        let mut upload = endpoint.stream(&server, call(UPLOAD, "")).await.unwrap();
        upload.send("content".into()).await.unwrap();
        upload.finish();
        assert_eq!(upload.next().await, Ok(Some("0 + 7".into())));
    }
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_has_arrived_outlives_the_connection() {
    let (_network, endpoint, to, server, _) = pair(Limits::default());
    let mut download = endpoint.stream(&to, call(DOWNLOAD, "50000")).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    drop(server);
    sleep(Duration::from_secs(1)).await;
    let mut bytes = 0;
    while let Some(chunk) = download.next().await.unwrap() {
        bytes += chunk.len();
    }
    assert_eq!(bytes, 50_000);
}

#[tokio::test(start_paused = true)]
async fn nobody_works_on_a_call_that_was_given_up() {
    let (_network, endpoint, server, _server, answers) = pair(Limits::default());
    assert!(timeout(Duration::from_secs(1), endpoint.call(&server, call(SILENT, ""))).await.is_err());
    sleep(Duration::from_millis(100)).await;
    assert_eq!((answers.running(), answers.callers.lock().unwrap().len()), (0, 1));

    // The deadline travels with the call: even a caller that can't say so is not worked for any longer.
    let deadline = Instant::now() + Duration::from_secs(1);
    let late = endpoint.call(&server, Call { deadline, ..call(SILENT, "") }).await;
    assert_eq!(late, Err(CallError::TimedOut { outcome: Outcome::Unknown }));
    sleep(Duration::from_millis(100)).await;
    assert_eq!((answers.running(), answers.callers.lock().unwrap().len()), (0, 2));
}

#[tokio::test(start_paused = true)]
async fn calls_beyond_the_limit_are_refused_and_urgent_ones_are_not() {
    let limits = Limits { calls_per_connection_max: 10, ..Limits::default() };
    let (_network, endpoint, server, _server, answers) = pair(limits);
    let parked = join_all((0..10).map(|_| endpoint.call(&server, call(SILENT, ""))));
    assert!(
        timeout(Duration::from_secs(1), async {
            tokio::join!(parked, async {
                sleep(Duration::from_millis(500)).await;
                assert_eq!(answers.running(), 10);
                let refused = endpoint.call(&server, call(ECHO, "")).await.unwrap_err();
                let text = "10 calls to this node are in progress, which is the limit".to_owned();
                assert_eq!((&refused, refused.outcome()), (&CallError::Busy(text), Outcome::NotTaken));
                let heartbeat = Call { is_urgent: true, ..call(ECHO, "beat") };
                assert_eq!(endpoint.call(&server, heartbeat).await, Ok("beat".into()));
            })
        })
        .await
        .is_err()
    );
    sleep(Duration::from_millis(100)).await;
    assert_eq!(endpoint.call(&server, call(ECHO, "again")).await, Ok("again".into()));
}

#[tokio::test(start_paused = true)]
async fn a_server_that_stops_finishes_what_it_took() {
    let (_network, endpoint, to, server, _) = pair(Limits::default());
    let slow = endpoint.call(&to, call(SLOW, "taken"));
    let stop = async {
        sleep(Duration::from_millis(50)).await;
        let started_at = Instant::now();
        server.stop(Duration::from_secs(10)).await;
        assert!(started_at.elapsed() < Duration::from_millis(200), "{:?}", started_at.elapsed());
    };
    let late = async {
        // Sent before the caller can know that the server is stopping.
        sleep(Duration::from_millis(50)).await;
        endpoint.call(&to, call(ECHO, "late")).await
    };
    let (slow, late, ()) = tokio::join!(slow, late, stop);
    assert_eq!(slow, Ok("taken".into()));
    assert!(late.as_ref().is_ok_and(|answer| answer == "late") || late.unwrap_err().outcome() == Outcome::NotTaken);
    let refused = endpoint.call(&to, call(ECHO, "")).await.unwrap_err();
    let expected = "10.0.0.2:8300: nothing listens there (connection refused)";
    assert_eq!((refused.to_string().as_str(), refused.outcome()), (expected, Outcome::NotTaken));
}

#[tokio::test(start_paused = true)]
async fn bytes_may_arrive_one_by_one() {
    let host = Pipes::new(1).host();
    let (_server, _) = serve(&host, 1, Limits::default());
    let endpoint = endpoint(&host, 2);
    let to = target(1, port(1));
    let request = Bytes::from(vec![7; 100_000]);
    let (long, short) =
        tokio::join!(endpoint.call(&to, call(ECHO, request.clone())), endpoint.call(&to, call(ECHO, "short")),);
    assert_eq!((long, short), (Ok(request), Ok("short".into())));
}
