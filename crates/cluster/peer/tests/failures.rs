//! Nodes that die, move, or are not who they should be.

use crate::support;
use std::io::Write;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::support::*;
use quorate_fakes::MemoryNetwork;
use quorate_peer::*;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, sleep, timeout};

#[tokio::test(start_paused = true)]
async fn a_lost_connection_says_what_may_have_happened_and_is_replaced() {
    let network = MemoryNetwork::new(2);
    let caller = machine(&network, 1);
    let callee = machine(&network, 2);
    let (_server, _) = serve(&callee, 2, Limits::default());
    let endpoint = endpoint(&caller, 1);
    let to = target(2, port(2));
    assert_eq!(endpoint.call(&to, call(ECHO, "")).await, Ok("".into()));

    network.cut(ip(2), ip(1));
    let started_at = Instant::now();
    let lost = endpoint.call(&to, call(ECHO, "")).await.unwrap_err();
    let text = "the connection was lost: the other side fell silent; the request may have been carried out";
    assert_eq!((lost.to_string().as_str(), lost.outcome()), (text, Outcome::Unknown));
    assert!(started_at.elapsed() <= Duration::from_secs(3));
    let unreachable = endpoint.call(&to, call(ECHO, "")).await.unwrap_err();
    assert_eq!(unreachable.to_string(), "no answer in time; the request was not sent");

    network.mend();
    sleep(Duration::from_secs(1)).await;
    assert_eq!(endpoint.call(&to, call(ECHO, "back")).await, Ok("back".into()));
}

#[tokio::test(start_paused = true)]
async fn a_node_that_moved_is_found_at_its_new_address() {
    let network = MemoryNetwork::new(5);
    let caller = machine(&network, 1);
    let old = machine(&network, 2);
    let new = machine(&network, 3);
    let endpoint = endpoint(&caller, 1);
    let (server, _) = serve(&old, 2, Limits::default());
    assert!(endpoint.call(&target(2, port(2)), call(ECHO, "")).await.is_ok());
    drop(server);
    sleep(Duration::from_millis(10)).await;
    // Its pause has grown by now.
    for _ in 0..20 {
        assert!(endpoint.call(&target(2, port(2)), call(ECHO, "")).await.is_err());
        sleep(Duration::from_millis(300)).await;
    }
    let moved = support::endpoint(&new, 2).listen(port(3), Limits::default(), Arc::new(Answers::default()));
    let _moved = moved.unwrap();
    assert!(endpoint.call(&target(2, port(2)), call(ECHO, "")).await.is_err());
    sleep(Duration::from_millis(30)).await;
    assert_eq!(endpoint.call(&target(2, port(3)), call(ECHO, "found")).await, Ok("found".into()));
}

#[tokio::test(start_paused = true)]
async fn errors_say_who_answered_and_why_not() {
    let network = MemoryNetwork::new(6);
    let caller = machine(&network, 1);
    let callee = machine(&network, 2);
    let (_server, answers) = serve(&callee, 2, Limits::default());
    let error = async |identity: Identity, to: Target| {
        let error = with_identity(&caller, identity).call(&to, call(ECHO, "")).await.unwrap_err();
        assert_eq!(error.outcome(), Outcome::NotTaken);
        error.to_string()
    };
    let server_2 = r#""server-2" (00000000-0000-0000-0000-000000000002)"#;
    assert_eq!(
        error(identity(1), target(3, port(2))).await,
        format!("10.0.0.2:8300: {server_2} answered instead of 00000000-0000-0000-0000-000000000003")
    );
    let renamed = Target { name: Some("old".to_owned()), ..target(2, port(2)) };
    assert_eq!(
        error(identity(1), renamed).await,
        format!(r#"10.0.0.2:8300: {server_2} answered instead of "old" (00000000-0000-0000-0000-000000000002)"#)
    );
    let foreigner = Identity { datacenter: "dc2".to_owned(), ..identity(1) };
    assert_eq!(
        error(foreigner, target(2, port(2))).await,
        r#"10.0.0.2:8300: the connection was refused: this server is in datacenter "dc1", and the calling node in "dc2""#
    );
    assert!(answers.callers.lock().unwrap().is_empty());
}

/// A log that a test can read.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl Write for Log {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().extend(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_consul_server_is_recognised_and_named_in_the_log() {
    let log = Log::default();
    let writer = log.clone();
    let subscriber =
        tracing_subscriber::fmt().with_writer(move || writer.clone()).without_time().with_ansi(false).finish();
    // With only one subscriber, an event that a different test's thread reaches first would count as one that nobody
    // hears.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::default());
    let _guard = tracing::subscriber::set_default(subscriber);
    let network = MemoryNetwork::new(7);
    let consul = machine(&network, 1);
    let callee = machine(&network, 2);
    let (_server, _) = serve(&callee, 2, Limits::default());
    for _ in 0..3 {
        let mut stream = consul.network.connect(port(2)).await.unwrap();
        stream.write_all(&[1, 0, 0]).await.unwrap();
        let closed = timeout(Duration::from_secs(1), stream.read(&mut [0])).await.unwrap();
        assert!(matches!(closed, Ok(0) | Err(_)));
    }
    let log = String::from_utf8(log.0.lock().unwrap().clone()).unwrap();
    assert_eq!(log.lines().count(), 1, "{log}");
    assert!(log.contains("refused a connection to the server port: it is a Consul server (Raft)"), "{log}");
}

#[tokio::test(start_paused = true)]
async fn a_caller_that_says_nothing_is_disconnected() {
    let network = MemoryNetwork::new(8);
    let caller = machine(&network, 1);
    let callee = machine(&network, 2);
    let (_server, _) = serve(&callee, 2, Limits::default());
    let mut stream = caller.network.connect(port(2)).await.unwrap();
    assert_eq!(timeout(Duration::from_secs(6), stream.read(&mut [0])).await.unwrap().unwrap(), 0);
}

#[tokio::test(start_paused = true)]
async fn an_idle_connection_is_closed_and_opened_again() {
    let network = MemoryNetwork::new(9);
    let caller = machine(&network, 1);
    let callee = machine(&network, 2);
    // So that a second one can only be opened once the first is closed.
    let (_server, _) = serve(&callee, 2, Limits { connections_per_address_max: 1, ..Limits::default() });
    let one = endpoint(&caller, 1);
    let other = endpoint(&caller, 3);
    let to = target(2, port(2));
    assert!(one.call(&to, call(ECHO, "")).await.is_ok());
    sleep(Duration::from_secs(290)).await;
    assert!(other.call(&to, call(ECHO, "")).await.is_err());
    sleep(Duration::from_secs(20)).await;
    assert!(other.call(&to, call(ECHO, "")).await.is_ok());
    sleep(Duration::from_secs(310)).await;
    assert!(one.call(&to, call(ECHO, "")).await.is_ok());
}
