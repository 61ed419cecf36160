//! Heartbeats on real sockets, with the real clock and real threads.

#![allow(clippy::disallowed_methods, reason = "this is about the real clock and real threads")]

use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use crate::support::*;
use futures_util::future::join_all;
use quorate_base::Host;
use quorate_peer::*;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;
use tokio::time::sleep;

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

/// The thread that serves HTTP may be busy for a second. That must not delay a heartbeat, even if the connection was
/// opened for a request from there.
#[test]
fn a_connection_does_not_depend_on_the_thread_that_needed_it_first() {
    let consensus = runtime();
    let (server, caller) = consensus.block_on(async {
        let host = Host::real();
        let at = "127.0.0.1:0".parse().unwrap();
        let server = endpoint(&host, 2).listen(at, Limits::default(), Arc::new(Answers::default())).unwrap();
        (server, endpoint(&host, 1))
    });
    let to = target(2, server.address());
    let opened = caller.clone();
    let http = to.clone();
    let (said, opening) = tokio::sync::oneshot::channel();
    let (release, released) = mpsc::channel();
    let http = std::thread::spawn(move || {
        let runtime = runtime();
        runtime.block_on(async { opened.call(&http, call(ECHO, "")).await.unwrap() });
        said.send(()).unwrap();
        // The runtime is alive, but its thread does something else.
        released.recv().unwrap()
    });
    consensus.block_on(async {
        opening.await.unwrap();
        let answer = tokio::time::timeout(Duration::from_secs(30), caller.call(&to, call(ECHO, "beat"))).await;
        assert_eq!(answer, Ok(Ok("beat".into())));
    });
    release.send(()).unwrap();
    http.join().unwrap();
}

/// Set for the process that [`server_to_be_killed`] is about.
const IS_CHILD: &str = "QUORATE_PEER_TEST_CHILD";

/// Not a test, but what the next one starts in a process of its own.
#[test]
fn server_to_be_killed() {
    if std::env::var_os(IS_CHILD).is_some() {
        println!("\naddress {}", server());
        // Until it is killed, or the test that started it is.
        let _ = std::io::stdin().read_line(&mut String::new());
    }
}

#[test]
fn a_killed_process_is_noticed_within_milliseconds() {
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "sockets::server_to_be_killed", "--nocapture"])
        .env(IS_CHILD, "")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let address = lines.map_while(Result::ok).find_map(|line| Some(line.strip_prefix("address ")?.to_owned())).unwrap();
    runtime().block_on(async {
        let mut monitor = endpoint(&Host::real(), 1).monitor(&target(2, address), Duration::from_secs(5));
        assert_eq!(monitor.changed().await, Reach::Open);
        let killed_at = Instant::now();
        child.kill().unwrap();
        while monitor.changed().await != Reach::Gone {}
        // Usually 1 ms; this machine may be busy.
        assert!(killed_at.elapsed() < Duration::from_millis(500), "{:?}", killed_at.elapsed());
        println!("{:?}", killed_at.elapsed());
    });
    child.wait().unwrap();
}

/// Starts a server on a thread of its own.
fn server() -> SocketAddr {
    let (sender, address) = mpsc::channel();
    std::thread::spawn(move || {
        runtime().block_on(async {
            let at = "127.0.0.1:0".parse().unwrap();
            let server =
                endpoint(&Host::real(), 2).listen(at, Limits::default(), Arc::new(Answers::default())).unwrap();
            sender.send(server.address()).unwrap();
            std::future::pending::<()>().await
        })
    });
    address.recv().unwrap()
}

/// A way to `to` that carries at most 20 MB/s, and holds little itself. Also returns how many bytes it has relayed.
fn slow_way(to: SocketAddr) -> (SocketAddr, watch::Receiver<usize>) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(64 << 10).unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let listener = socket.listen(1).unwrap();
    let address = listener.local_addr().unwrap();
    let (count, relayed) = watch::channel(0_usize);
    tokio::spawn(async move {
        let (mut near, _) = listener.accept().await.unwrap();
        let mut far = TcpStream::connect(to).await.unwrap();
        near.set_nodelay(true).unwrap();
        far.set_nodelay(true).unwrap();
        let (mut from_near, mut to_near) = near.split();
        let (mut from_far, mut to_far) = far.split();
        let there = async {
            let mut piece = vec![0; 20_000];
            while let Ok(length @ 1..) = from_near.read(&mut piece).await {
                to_far.write_all(&piece[..length]).await.unwrap();
                count.send_modify(|bytes| *bytes += length);
                sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::join!(there, tokio::io::copy(&mut from_far, &mut to_near)).1
    });
    (address, relayed)
}

/// By default, the system takes megabytes in advance, and a heartbeat would have to wait for all of them.
///
/// The wait is measured in bytes. Everything runs on one thread, so a busy machine holds up all parts alike.
#[test]
fn a_heartbeat_overtakes_long_messages_on_a_slow_network() {
    /// About twice what the buffers on the way should hold.
    const MEANWHILE_BYTES_MAX: usize = 1 << 20;
    runtime().block_on(async {
        let host = Host::real();
        let at = "127.0.0.1:0".parse().unwrap();
        let server = endpoint(&host, 2).listen(at, Limits::default(), Arc::new(Answers::default())).unwrap();
        let (way, mut relayed) = slow_way(server.address());
        let caller = endpoint(&host, 1);
        let to = target(2, way);
        let long = join_all((0..50).map(|_| caller.call(&to, call(ECHO, vec![0; 1 << 20]))));
        let heartbeats = async {
            // Until all buffers on the way are full.
            relayed.wait_for(|bytes| *bytes >= 4 << 20).await.unwrap();
            for _ in 0..20 {
                let before = *relayed.borrow();
                caller.call(&to, Call { is_urgent: true, ..call(ECHO, "beat") }).await.unwrap();
                let meanwhile = *relayed.borrow() - before;
                assert!(meanwhile <= MEANWHILE_BYTES_MAX, "a heartbeat waited for {meanwhile} bytes");
            }
        };
        tokio::select! {
            _ = long => panic!("the network is too fast"),
            () = heartbeats => {}
        }
    });
}
