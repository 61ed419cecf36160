//! What streams promise in any weather, and what a cut does to them.

use std::io::ErrorKind;
use std::time::Duration;

use quorate_base::network::Stream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, timeout};

use super::{SERVER, STORM, address, connected, kind, two_machines};

const HOUR: Duration = Duration::from_secs(3600);

/// Reads until the end. Returns the bytes and the length of each piece.
async fn read_pieces(stream: &mut Box<dyn Stream>) -> (Vec<u8>, Vec<usize>) {
    let (mut bytes, mut pieces) = (Vec::new(), Vec::new());
    loop {
        match stream.read_buf(&mut bytes).await.unwrap() {
            0 => return (bytes, pieces),
            length => pieces.push(length),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn all_bytes_arrive_in_order_and_in_pieces_of_any_size() {
    let (network, mut client, mut server) = connected().await;
    network.set_weather(STORM);
    let sent: Vec<u8> = (0..300_000_u32).map(|number| (number / 7) as u8).collect();
    let started = Instant::now();
    let write = async {
        client.write_all(&sent).await.unwrap();
        client.shutdown().await.unwrap();
    };
    let (_, (received, pieces)) = tokio::join!(write, read_pieces(&mut server));
    assert!(received == sent);
    assert!(pieces.iter().any(|length| *length < 8), "some pieces are short: {pieces:?}");
    assert!(started.elapsed() > Duration::from_millis(500), "a storm delays: {:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_writer_waits_for_a_reader() {
    let (_network, mut client, mut server) = connected().await;
    let mut written = 0;
    let write_on = async {
        loop {
            written += client.write(&[7; 1000]).await.unwrap();
        }
    };
    assert!(timeout(HOUR, write_on).await.is_err());
    assert!((64 << 10..256 << 10).contains(&written), "{written}");

    let mut first = vec![0; written];
    let (read, more) = tokio::join!(server.read_exact(&mut first), client.write(&[7; 1000]));
    assert_eq!((read.unwrap(), more.unwrap()), (written, 1000));
}

#[tokio::test(start_paused = true)]
async fn one_direction_can_end_before_the_other() {
    let (_network, mut client, mut server) = connected().await;
    client.shutdown().await.unwrap();
    assert_eq!(server.read(&mut [0; 9]).await.unwrap(), 0);
    server.write_all(b"still here").await.unwrap();
    drop(server);
    let mut rest = String::new();
    client.read_to_string(&mut rest).await.unwrap();
    assert_eq!(rest, "still here");
}

#[tokio::test(start_paused = true)]
async fn a_stream_stalls_while_it_is_cut() {
    for (from, to) in [(1, 2), (2, 1)] {
        let (network, mut client, mut server) = connected().await;
        network.cut(address(from), address(to));
        client.write_all(b"late").await.unwrap();
        let mut bytes = [0; 4];
        assert!(timeout(HOUR, server.read_exact(&mut bytes)).await.is_err(), "{from} to {to} is cut");
        network.mend();
        server.read_exact(&mut bytes).await.unwrap();
        assert_eq!(&bytes, b"late");
    }
}

#[tokio::test(start_paused = true)]
async fn bytes_that_arrived_before_a_cut_can_be_read() {
    let (network, mut client, mut server) = connected().await;
    client.write_all(b"ab").await.unwrap();
    assert_eq!(server.read_u8().await.unwrap(), b'a');
    tokio::time::sleep(HOUR).await;
    network.cut(address(1), address(2));
    assert_eq!(timeout(HOUR, server.read_u8()).await.unwrap().unwrap(), b'b');
}

#[tokio::test(start_paused = true)]
async fn connecting_outlasts_a_short_cut_and_times_out_in_a_long_one() {
    for (from, to) in [(1, 2), (2, 1)] {
        let (network, one, two) = two_machines();
        let mut listener = two.listen(SERVER).unwrap();
        network.cut(address(from), address(to));
        assert_eq!(kind(one.connect(SERVER).await), Some(ErrorKind::TimedOut));
        assert!(timeout(HOUR, listener.accept()).await.is_err());
        let mend = async {
            tokio::time::sleep(Duration::from_secs(5)).await;
            network.mend();
        };
        assert!(tokio::join!(one.connect(SERVER), mend).0.is_ok());
    }
}
