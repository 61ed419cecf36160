//! How streams are refused, closed and reset, and what a crash does.

use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_base::network::Stream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

use super::{SERVER, address, connected, kind, switch_on, two_machines};

const A_WHILE: Duration = Duration::from_secs(10);

async fn read_error(stream: &mut Box<dyn Stream>) -> Option<ErrorKind> {
    kind(timeout(A_WHILE, stream.read(&mut [0; 9])).await.expect("the stream ends"))
}

#[tokio::test(start_paused = true)]
async fn a_stream_is_refused_when_nobody_listens() {
    let (_, one, two) = two_machines();
    assert_eq!(kind(one.connect(SERVER).await), Some(ErrorKind::ConnectionRefused));
    drop(two.listen(SERVER).unwrap());
    assert_eq!(kind(one.connect(SERVER).await), Some(ErrorKind::ConnectionRefused));
}

#[tokio::test(start_paused = true)]
async fn a_machine_that_is_off_does_not_answer() {
    let (network, one, two) = two_machines();
    let _listener = two.listen(SERVER).unwrap();
    network.crash(address(2));
    assert_eq!(kind(one.connect(SERVER).await), Some(ErrorKind::TimedOut));
}

#[tokio::test(start_paused = true)]
async fn a_limited_number_of_streams_waits_to_be_accepted() {
    let (_, one, two) = two_machines();
    let mut listener = two.listen(SERVER).unwrap();
    let mut streams = Vec::new();
    while let Ok(stream) = timeout(A_WHILE, one.connect(SERVER)).await {
        streams.push(stream.unwrap());
    }
    assert_eq!(streams.len(), 128);
    let (late, accepted) = tokio::join!(one.connect(SERVER), listener.accept());
    assert!(late.is_ok() && accepted.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_port_has_one_owner_at_a_time() {
    let (_, one, two) = two_machines();
    let listener = two.listen(SERVER).unwrap();
    assert_eq!(kind(two.listen(SERVER)), Some(ErrorKind::AddrInUse));
    assert!(two.bind(SERVER).is_ok(), "datagrams have their own ports");
    assert_eq!(kind(one.listen(SERVER)), Some(ErrorKind::AddrNotAvailable), "a different machine's address");
    drop(listener);
    assert!(two.listen(SERVER).is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_crash_resets_blocked_readers_and_writers() {
    for crashing in [1, 2] {
        let (network, client, server) = connected().await;
        let (survivor, _lost) = if crashing == 1 { (server, client) } else { (client, server) };
        let (mut reader, mut writer) = tokio::io::split(survivor);
        let crash = async {
            sleep(A_WHILE).await;
            network.crash(address(crashing));
        };
        let write_on = async { while writer.write_all(&[0; 1000]).await.is_ok() {} };
        let ended = timeout(2 * A_WHILE, async { tokio::join!(reader.read_u8(), write_on, crash).0 }).await;
        assert_eq!(kind(ended.expect("both ended")), Some(ErrorKind::ConnectionReset));
        assert_eq!(kind(writer.write_all(b"more").await), Some(ErrorKind::ConnectionReset));
    }
}

#[tokio::test(start_paused = true)]
async fn a_reset_waits_for_a_cut_to_be_mended_and_discards_unread_bytes() {
    let (network, mut client, mut server) = connected().await;
    server.write_all(b"ab").await.unwrap();
    assert_eq!(client.read_u8().await.unwrap(), b'a');
    network.cut(address(1), address(2));
    network.crash(address(2));
    sleep(A_WHILE).await;
    client.write_all(b"sent before the crash is noticed").await.unwrap();
    network.mend();
    sleep(A_WHILE).await;
    assert_eq!(read_error(&mut client).await, Some(ErrorKind::ConnectionReset));
}

#[tokio::test(start_paused = true)]
async fn a_crash_ends_all_sockets_and_a_restarted_machine_opens_new_ones() {
    let (network, one, two) = two_machines();
    let mut listener = two.listen(SERVER).unwrap();
    let datagrams = two.bind(SERVER).unwrap();
    let (_near, far) = tokio::join!(one.connect(SERVER), listener.accept());
    let mut far = far.unwrap().0;
    network.crash(address(2));
    let restarted = switch_on(&network, 2);
    let mut new_listener = restarted.listen(SERVER).unwrap();

    assert!(listener.accept().await.is_err());
    assert!(datagrams.receive_from(&mut [0; 9]).await.is_err());
    assert!(datagrams.send_to(b"ghost", SERVER).await.is_err());
    assert!(far.write_all(b"ghost").await.is_err());
    assert!(two.listen(SERVER).is_err() && two.bind(SERVER).is_err() && two.connect(SERVER).await.is_err());
    let (again, accepted) = tokio::join!(one.connect(SERVER), new_listener.accept());
    assert!(again.is_ok() && accepted.is_ok());
}

#[tokio::test(start_paused = true)]
async fn without_power_nothing_is_sent_and_no_stream_ends_cleanly() {
    let (network, one, _) = two_machines();
    let powered = Arc::new(AtomicBool::new(true));
    let two = network.switch_on(address(2), powered.clone());
    let mut listener = two.listen(SERVER).unwrap();
    let (near, far) = tokio::join!(one.connect(SERVER), listener.accept());
    let (mut near, mut far) = (near.unwrap(), far.unwrap().0);
    powered.store(false, Ordering::Release);
    assert!(far.write_all(b"ghost").await.is_err());
    drop(far);
    assert_eq!(read_error(&mut near).await, Some(ErrorKind::ConnectionReset), "not a clean end");
    assert_eq!(kind(one.connect(SERVER).await), Some(ErrorKind::TimedOut));
}

#[tokio::test(start_paused = true)]
async fn closing_with_unread_bytes_is_a_reset() {
    let (_network, mut client, mut server) = connected().await;
    client.write_all(b"ab").await.unwrap();
    assert_eq!(server.read_u8().await.unwrap(), b'a');
    sleep(A_WHILE).await;
    drop(server);
    assert_eq!(read_error(&mut client).await, Some(ErrorKind::ConnectionReset));
}

#[tokio::test(start_paused = true)]
async fn the_first_write_to_a_closed_stream_succeeds_and_resets_it() {
    let (_network, mut client, server) = connected().await;
    drop(server);
    assert_eq!(client.read(&mut [0; 9]).await.unwrap(), 0);
    client.write_all(b"anybody?").await.unwrap();
    sleep(A_WHILE).await;
    assert_eq!(kind(client.write_all(b"anybody?").await), Some(ErrorKind::ConnectionReset));
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_connect_closes_the_accepted_stream() {
    let (network, one, two) = two_machines();
    let mut listener = two.listen(SERVER).unwrap();
    let accept = async {
        let accepted = listener.accept().await.unwrap().0;
        // Keeps the answer from getting back.
        network.cut(address(2), address(1));
        accepted
    };
    let (cancelled, mut accepted) = tokio::join!(timeout(A_WHILE, one.connect(SERVER)), accept);
    assert!(cancelled.is_err());
    network.mend();
    assert_eq!(timeout(A_WHILE, accepted.read(&mut [0; 9])).await.unwrap().unwrap(), 0);
}
