//! What happens to datagrams.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::network::Datagrams;
use quorate_fakes::Weather;
use tokio::time::{Instant, sleep, timeout};

use super::{SERVER, STORM, address, two_machines};

const CLIENT: SocketAddr = SocketAddr::new(address(1), 8301);
const A_WHILE: Duration = Duration::from_secs(10);

/// Receives numbers until none arrives for a while.
async fn receive_numbers(socket: &dyn Datagrams) -> Vec<u32> {
    let mut numbers = Vec::new();
    let mut buffer = [0; 9];
    while let Ok(received) = timeout(A_WHILE, socket.receive_from(&mut buffer)).await {
        assert_eq!(received.unwrap(), (4, CLIENT));
        numbers.push(u32::from_le_bytes(*buffer.first_chunk().unwrap()));
    }
    numbers
}

/// Sends a number every few milliseconds.
async fn send_numbers(socket: &dyn Datagrams, numbers: std::ops::Range<u32>) {
    for number in numbers {
        socket.send_to(&number.to_le_bytes(), SERVER).await.unwrap();
        sleep(Duration::from_millis(5)).await;
    }
}

async fn numbers_through(weather: Weather) -> Vec<u32> {
    let (network, one, two) = two_machines();
    network.set_weather(weather);
    let (client, server) = (one.bind(CLIENT).unwrap(), two.bind(SERVER).unwrap());
    tokio::join!(send_numbers(&*client, 0..500), receive_numbers(&*server)).1
}

#[tokio::test(start_paused = true)]
async fn in_fair_weather_all_datagrams_arrive() {
    let started = Instant::now();
    assert_eq!(numbers_through(Weather::FAIR).await, (0..500).collect::<Vec<_>>());
    assert!(started.elapsed() > Duration::from_millis(500 * 5));
}

#[tokio::test(start_paused = true)]
async fn bad_weather_loses_repeats_and_reorders_datagrams() {
    let lossy = numbers_through(Weather { lost_per_mille: 200, ..Weather::FAIR }).await;
    assert!((350..450).contains(&lossy.len()) && lossy.is_sorted(), "{}", lossy.len());

    let mut repeated = numbers_through(Weather { repeated_per_mille: 200, ..Weather::FAIR }).await;
    assert!((550..650).contains(&repeated.len()), "{}", repeated.len());
    repeated.dedup();
    assert_eq!(repeated.len(), 500);

    let mut slow = numbers_through(Weather { slow_per_mille: 300, slow_ms: 500, ..Weather::FAIR }).await;
    assert!(!slow.is_sorted());
    slow.sort();
    assert_eq!(slow, (0..500).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn the_same_seed_gives_the_same_run() {
    assert_eq!(numbers_through(STORM).await, numbers_through(STORM).await);
}

#[tokio::test(start_paused = true)]
async fn a_cut_loses_datagrams_in_one_direction() {
    let (network, one, two) = two_machines();
    let (client, server) = (one.bind(CLIENT).unwrap(), two.bind(SERVER).unwrap());
    network.cut(address(1), address(2));
    send_numbers(&*client, 0..3).await;
    server.send_to(b"back", CLIENT).await.unwrap();
    assert_eq!(client.receive_from(&mut [0; 9]).await.unwrap(), (4, SERVER));
    network.mend();
    send_numbers(&*client, 3..5).await;
    assert_eq!(receive_numbers(&*server).await, [3, 4]);
}

#[tokio::test(start_paused = true)]
async fn datagrams_are_lost_when_nobody_is_bound() {
    let (_, one, two) = two_machines();
    let client = one.bind(CLIENT).unwrap();
    send_numbers(&*client, 0..3).await;
    let server = two.bind(SERVER).unwrap();
    send_numbers(&*client, 3..5).await;
    assert_eq!(receive_numbers(&*server).await, [3, 4]);
}

#[tokio::test(start_paused = true)]
async fn datagrams_are_lost_when_too_many_wait_to_be_received() {
    let (_, one, two) = two_machines();
    let (client, server) = (one.bind(CLIENT).unwrap(), two.bind(SERVER).unwrap());
    send_numbers(&*client, 0..500).await;
    assert_eq!(receive_numbers(&*server).await, (0..128).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn datagrams_are_lost_when_too_many_are_in_flight() {
    let (_, one, two) = two_machines();
    let client = one.bind(CLIENT).unwrap();
    // Enough receivers that none of them runs out of room.
    let servers: Vec<_> = (1..=20).map(|port| two.bind(SocketAddr::new(address(2), port)).unwrap()).collect();
    for _ in 0..100 {
        for server in &servers {
            client.send_to(&[0; 4], server.local_address().unwrap()).await.unwrap();
        }
    }
    let mut received = 0;
    for server in &servers {
        received += receive_numbers(&**server).await.len();
    }
    assert_eq!(received, 1024);
}

#[tokio::test(start_paused = true)]
async fn a_datagram_has_a_largest_size() {
    let (_, one, two) = two_machines();
    let (client, server) = (one.bind(CLIENT).unwrap(), two.bind(SERVER).unwrap());
    assert!(client.send_to(&[0; 65_508], SERVER).await.is_err());
    client.send_to(&[0; 65_507], SERVER).await.unwrap();
    assert_eq!(server.receive_from(&mut vec![0; 70_000]).await.unwrap(), (65_507, CLIENT));
}
