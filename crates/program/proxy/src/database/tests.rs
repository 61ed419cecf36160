use quorate_base::Host;
use quorate_base::metrics::Registry;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::dial::{HOLD_MAX, WAIT_MAX};
use super::*;

struct Rig {
    address: SocketAddr,
    targets: watch::Sender<Targets>,
    connections: Gauge,
    _task: JoinSet<()>,
}

impl Rig {
    fn new(servers: &[&Endpoint], connections_max: usize) -> Self {
        let port = Port::bind(([127, 0, 0, 1], 0).into()).unwrap();
        let Listener::Tcp(listener) = &port.0 else { unreachable!() };
        let address = listener.local_addr().unwrap();
        let targets = watch::Sender::new(Targets { why_empty: "there is none".into(), ..Targets::default() });
        let registry = Registry::new(0);
        let connections = registry.gauge("connections");
        let shared = Shared {
            name: "primary of shop".into(),
            permits: Arc::new(Semaphore::new(connections_max)),
            connections: connections.clone(),
            refused: registry.counter("refused"),
        };
        let mut task = JoinSet::new();
        let watched = targets.subscribe();
        task.spawn(async move { port.serve(watched, shared).await });
        let rig = Self { address, targets, connections, _task: task };
        rig.lead_to(servers);
        rig
    }

    fn lead_to(&self, servers: &[&Endpoint]) {
        self.targets.send_modify(|targets| {
            targets.servers = servers.iter().copied().cloned().collect();
            targets.is_switching = false;
        });
    }

    /// Returns once the port has accepted it.
    async fn connect(&self) -> TcpStream {
        let before = self.connections.value();
        let client = TcpStream::connect(self.address).await.unwrap();
        while self.connections.value() == before {
            tokio::task::yield_now().await;
        }
        client
    }
}

/// A server that accepts, and says nothing.
async fn frozen() -> (TcpListener, Endpoint) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = Endpoint::Tcp("127.0.0.1".into(), listener.local_addr().unwrap().port());
    (listener, endpoint)
}

/// A server that greets with one byte, and then echoes.
async fn server(name: u8) -> Endpoint {
    let (listener, endpoint) = frozen().await;
    Host::real().spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            Host::real().spawn(async move {
                _ = stream.write_u8(name).await;
                let (mut reader, mut writer) = stream.split();
                _ = tokio::io::copy(&mut reader, &mut writer).await;
            });
        }
    });
    endpoint
}

/// The code and the text of the error that a client gets.
async fn error_of(mut client: TcpStream) -> (u16, String) {
    let mut packet = Vec::new();
    client.read_to_end(&mut packet).await.unwrap();
    assert_eq!(packet[..5], [packet.len() as u8 - 4, 0, 0, 0, 0xff]);
    (u16::from_le_bytes([packet[5], packet[6]]), String::from_utf8(packet.split_off(7)).unwrap())
}

/// Lets time pass without waiting. Sockets need the real clock.
async fn skip(time: Duration) {
    tokio::time::pause();
    sleep(time).await;
    tokio::time::resume();
}

#[tokio::test]
async fn a_transfer_larger_than_all_buffers_arrives_whole_and_ends() {
    let rig = Rig::new(&[&server(b'a').await], 1);
    let mut client = rig.connect().await;
    assert_eq!(client.read_u8().await.unwrap(), b'a');
    let sent: Vec<u8> = (0..20_000_000).map(|at: u32| (at % 251) as u8).collect();
    let (mut reader, mut writer) = client.split();
    let mut received = Vec::new();
    let writing = async { writer.write_all(&sent).await.and(writer.shutdown().await) };
    tokio::try_join!(writing, reader.read_to_end(&mut received)).unwrap();
    assert!(received == sent);
}

#[tokio::test]
async fn only_connections_to_a_server_that_has_lost_its_role_are_reset() {
    let [a, b] = [server(b'a').await, server(b'b').await];
    let rig = Rig::new(&[&a, &b], 2);
    let [mut to_a, mut to_b] = [rig.connect().await, rig.connect().await];
    assert_eq!([to_a.read_u8().await.unwrap(), to_b.read_u8().await.unwrap()], *b"ab");
    rig.lead_to(&[&b]);
    for client in [&mut to_a, &mut to_b] {
        client.write_u8(7).await.unwrap();
    }
    assert_eq!(to_a.read_u8().await.unwrap_err().kind(), ErrorKind::ConnectionReset);
    assert_eq!(to_b.read_u8().await.unwrap(), 7);
}

#[tokio::test]
async fn a_connection_waits_for_the_successor_of_a_frozen_server() {
    let (listener, old) = frozen().await;
    let rig = Rig::new(&[&old], 1);
    let mut client = rig.connect().await;
    let _dialed = listener.accept().await.unwrap();
    rig.lead_to(&[&server(b'n').await]);
    assert_eq!(client.read_u8().await.unwrap(), b'n');
}

#[tokio::test]
async fn a_replica_that_does_not_greet_is_skipped() {
    let (_listener, silent) = frozen().await;
    let rig = Rig::new(&[&silent, &server(b'b').await], 1);
    assert_eq!(rig.connect().await.read_u8().await.unwrap(), b'b');
}

#[tokio::test]
async fn a_switch_holds_new_connections_but_not_for_good() {
    let [old, new] = [server(b'o').await, server(b'n').await];
    let rig = Rig::new(&[&old], 3);
    rig.targets.send_modify(|targets| targets.is_switching = true);
    let mut held = rig.connect().await;
    skip(HOLD_MAX / 2).await;
    rig.lead_to(&[&new]);
    assert_eq!(held.read_u8().await.unwrap(), b'n');

    rig.targets.send_modify(|targets| targets.is_switching = true);
    let mut released = rig.connect().await;
    skip(HOLD_MAX).await;
    assert_eq!(released.read_u8().await.unwrap(), b'n');
}

#[tokio::test]
async fn a_refused_client_is_told_why() {
    let rig = Rig::new(&[], 1);
    let waiting = rig.connect().await;
    let (code, text) = error_of(TcpStream::connect(rig.address).await.unwrap()).await;
    assert!(code == 1040 && text.contains("too many connections"), "{code} {text}");
    skip(WAIT_MAX).await;
    assert_eq!(
        error_of(waiting).await,
        (1105, "Quorate can't connect you to the primary of shop: there is none".into())
    );
}

#[tokio::test]
async fn a_client_that_gives_up_frees_its_place() {
    let rig = Rig::new(&[], 1);
    let began = Instant::now();
    drop(rig.connect().await);
    while rig.connections.value() > 0.0 {
        tokio::task::yield_now().await;
    }
    assert!(began.elapsed() < WAIT_MAX);
}
