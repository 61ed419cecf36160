//! How soon a node that dies, freezes or is cut off is noticed, and how soon it is found again.

use crate::support;
use std::time::Duration;

use crate::support::*;
use quorate_fakes::MemoryNetwork;
use quorate_peer::*;
use tokio::time::{Instant, sleep, timeout};

/// The longest silence that these tests allow.
const SILENCE: Duration = Duration::from_millis(500);

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

#[tokio::test(start_paused = true)]
async fn a_dead_process_is_noticed_within_milliseconds() {
    let network = MemoryNetwork::new(3);
    let caller = machine(&network, 1);
    let callee = machine(&network, 2);
    let mut monitor = endpoint(&caller, 1).monitor(&target(2, port(2)), SILENCE);
    // The last one dies soon after a restart, so the first attempt to reach it again has to pause.
    for (age, noticed_within) in [(Duration::from_secs(600), ms(20)), (ms(10), ms(45))] {
        let (server, _) = serve(&callee, 2, Limits::default());
        while monitor.changed().await != Reach::Open {}
        // An idle connection is kept.
        assert!(timeout(age, monitor.changed()).await.is_err());

        // The process dies: its sockets are closed.
        let died_at = Instant::now();
        drop(server);
        assert_eq!((monitor.changed().await, monitor.changed().await), (Reach::Lost, Reach::Gone));
        assert!(died_at.elapsed() < noticed_within, "{:?}", died_at.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn what_happened_before_is_no_news_for_a_monitor() {
    let network = MemoryNetwork::new(4);
    let caller = machine(&network, 1);
    let callee = machine(&network, 2);
    let endpoint = endpoint(&caller, 1);
    let to = target(2, port(2));
    // It was never open, so nobody died.
    let mut monitor = endpoint.monitor(&to, SILENCE);
    assert!(timeout(Duration::from_secs(10), monitor.changed()).await.is_err());
    let (server, _) = serve(&callee, 2, Limits::default());
    assert_eq!(monitor.changed().await, Reach::Open);
    drop(server);
    while monitor.changed().await != Reach::Gone {}
    drop(monitor);
    sleep(Duration::from_secs(2)).await;
    let mut monitor = endpoint.monitor(&to, SILENCE);
    assert_eq!(monitor.reach(), Reach::Connecting);
    let (_server, _) = serve(&callee, 2, Limits::default());
    assert_eq!(monitor.changed().await, Reach::Open);
}

#[tokio::test(start_paused = true)]
async fn a_silent_network_is_noticed_in_the_time_that_the_monitor_allows() {
    let network = MemoryNetwork::new(5);
    let caller = machine(&network, 1);
    let callee = machine(&network, 2);
    let (_server, _) = serve(&callee, 2, Limits::default());
    let endpoint = endpoint(&caller, 1);
    let to = target(2, port(2));
    let mut patient = endpoint.monitor(&to, Duration::from_secs(5));
    assert_eq!(patient.changed().await, Reach::Open);
    for silence in [ms(5_000), ms(500), ms(100)] {
        // Of several monitors, the one with the shortest timeout counts.
        let mut monitor = endpoint.monitor(&to, silence);
        sleep(Duration::from_secs(60)).await;
        assert_eq!(monitor.reach(), Reach::Open);
        network.cut(ip(2), ip(1));
        let cut_at = Instant::now();
        assert_eq!(monitor.changed().await, Reach::Lost);
        let noticed = cut_at.elapsed();
        assert!(noticed <= silence + ms(5) && noticed >= silence / 2 - ms(5), "{noticed:?} of {silence:?}");
        // That says nothing about the process.
        assert!(timeout(Duration::from_secs(60), monitor.changed()).await.is_err());
        network.mend();
        assert_eq!(monitor.changed().await, Reach::Open);
    }
}

/// Lets a server restart, and returns the longest time from when its port was open until a call succeeded.
async fn restart(outage: Duration, calls_back: bool) -> Duration {
    let network = MemoryNetwork::new(6);
    let caller = machine(&network, 1);
    let callee = machine(&network, 2);
    let endpoint = endpoint(&caller, 1);
    let to = target(2, port(2));
    let _caller_server = listen(&endpoint, 1, Limits::default());
    let _monitor = endpoint.monitor(&to, SILENCE);
    let mut slowest = Duration::ZERO;
    for _ in 0..10 {
        let returned = support::endpoint(&callee, 2);
        let (server, _) = listen(&returned, 2, Limits::default());
        let opened_at = Instant::now();
        let _monitor = calls_back.then(|| returned.monitor(&target(1, port(1)), SILENCE));
        while endpoint.call(&to, call(ECHO, "")).await.is_err() {
            sleep(ms(1)).await;
        }
        slowest = slowest.max(opened_at.elapsed());
        sleep(Duration::from_secs(2)).await;
        drop(server);
        sleep(outage).await;
    }
    slowest
}

#[tokio::test(start_paused = true)]
async fn a_server_that_restarts_is_found_within_50_ms() {
    let slowest = restart(ms(1_000), false).await;
    assert!(slowest < ms(50), "{slowest:?}");
}

#[tokio::test(start_paused = true)]
async fn a_server_that_was_gone_for_long_is_found_when_it_calls() {
    let slowest = restart(Duration::from_secs(60), true).await;
    assert!(slowest < ms(50), "{slowest:?}");
}

#[tokio::test(start_paused = true)]
async fn a_machine_that_was_off_is_found_when_it_calls() {
    let network = MemoryNetwork::new(7);
    let caller = machine(&network, 1);
    let callee = machine(&network, 2);
    let endpoint = endpoint(&caller, 1);
    let to = target(2, port(2));
    let _caller_server = listen(&endpoint, 1, Limits::default());
    let mut monitor = endpoint.monitor(&to, Duration::from_secs(10));
    let (server, _) = serve(&callee, 2, Limits::default());
    assert_eq!(monitor.changed().await, Reach::Open);
    for pause in [0, 300, 700] {
        // Without power, it says nothing, and its address doesn't refuse anything either.
        network.cut(ip(1), ip(2));
        sleep(Duration::from_secs(20) + ms(pause)).await;
        assert_eq!(monitor.reach(), Reach::Lost);
        network.mend();
        let returned = support::endpoint(&callee, 2);
        let started_at = Instant::now();
        let _monitor = returned.monitor(&target(1, port(1)), SILENCE);
        while monitor.changed().await != Reach::Open {}
        assert!(started_at.elapsed() < ms(50), "{:?}", started_at.elapsed());
    }
    drop(server);
}

#[tokio::test(start_paused = true)]
async fn distant_servers_that_call_each_other_at_the_same_time_both_connect() {
    for head_start in (0..200).step_by(10) {
        let network = MemoryNetwork::new(head_start);
        network.set_distance(ip(1), ip(2), ms(40));
        network.set_distance(ip(2), ip(1), ms(40));
        let one = endpoint(&machine(&network, 1), 1);
        let other = endpoint(&machine(&network, 2), 2);
        let _servers = (listen(&one, 1, Limits::default()), listen(&other, 2, Limits::default()));
        let first = one.monitor(&target(2, port(2)), SILENCE);
        sleep(ms(head_start)).await;
        let second = other.monitor(&target(1, port(1)), SILENCE);
        sleep(ms(500)).await;
        assert_eq!((first.reach(), second.reach()), (Reach::Open, Reach::Open), "{head_start} ms apart");
    }
}
