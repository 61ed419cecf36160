//! Each rule of the network in memory, on a paused clock. One conversation runs both over it and over the system's
//! sockets.

mod datagrams;
mod ends;
mod streams;

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use quorate_base::network::{Network, RealNetwork, Stream};
use quorate_fakes::{MemoryNetwork, Weather};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const STORM: Weather = Weather { lost_per_mille: 200, repeated_per_mille: 200, slow_per_mille: 300, slow_ms: 500 };

/// Where the second machine listens.
const SERVER: SocketAddr = SocketAddr::new(address(2), 8300);

const fn address(machine: u8) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(10, 0, 0, machine))
}

fn switch_on(network: &MemoryNetwork, machine: u8) -> Arc<dyn Network> {
    network.switch_on(address(machine), Arc::new(AtomicBool::new(true)))
}

/// A network with two machines.
fn two_machines() -> (MemoryNetwork, Arc<dyn Network>, Arc<dyn Network>) {
    let network = MemoryNetwork::new(1);
    let (one, two) = (switch_on(&network, 1), switch_on(&network, 2));
    (network, one, two)
}

/// Both ends of a stream between two machines.
async fn connected() -> (MemoryNetwork, Box<dyn Stream>, Box<dyn Stream>) {
    let (network, one, two) = two_machines();
    let mut listener = two.listen(SERVER).unwrap();
    let (client, accepted) = tokio::join!(one.connect(SERVER), listener.accept());
    (network, client.unwrap(), accepted.unwrap().0)
}

fn kind<T>(result: io::Result<T>) -> Option<io::ErrorKind> {
    result.err().map(|error| error.kind())
}

/// A question and its answer over a stream, then a datagram.
async fn converse(client: &dyn Network, server: &dyn Network, at: IpAddr) {
    let mut listener = server.listen(SocketAddr::new(at, 0)).unwrap();
    let to = listener.local_address().unwrap();
    let ask = async {
        let mut stream = client.connect(to).await.unwrap();
        stream.write_all(b"question").await.unwrap();
        stream.shutdown().await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    };
    let answer = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut question = String::new();
        stream.read_to_string(&mut question).await.unwrap();
        stream.write_all(format!("{question} and answer").as_bytes()).await.unwrap();
    };
    assert_eq!(tokio::join!(ask, answer).0, "question and answer");

    let (one, two) = (server.bind(SocketAddr::new(at, 0)).unwrap(), server.bind(SocketAddr::new(at, 0)).unwrap());
    one.send_to(b"ping", two.local_address().unwrap()).await.unwrap();
    let mut buffer = [0; 3];
    assert_eq!(two.receive_from(&mut buffer).await.unwrap(), (3, one.local_address().unwrap()));
    assert_eq!(&buffer, b"pin", "the rest does not fit");
}

#[tokio::test(start_paused = true)]
async fn programs_talk_over_memory() {
    let (_, one, two) = two_machines();
    converse(&*one, &*two, address(2)).await;
}

#[tokio::test]
async fn programs_talk_over_the_system() {
    converse(&RealNetwork, &RealNetwork, Ipv4Addr::LOCALHOST.into()).await;
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_stream_leaves_from_the_given_address_if_it_can() {
    let mut listener = RealNetwork.listen((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    let to = listener.local_address().unwrap();
    for (from, seen) in [("127.0.0.7", "127.0.0.7"), ("0.0.0.0", "127.0.0.1"), ("::1", "127.0.0.1")] {
        let _stream = RealNetwork.connect_from(from.parse().unwrap(), to).await.unwrap();
        assert_eq!(listener.accept().await.unwrap().1.ip().to_string(), seen);
    }
}
