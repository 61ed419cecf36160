//! The async boundary, on a paused clock.

use std::future::ready;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_actor::System;
use quorate_grid::actors::{Actors, Monitor};
use quorate_grid::flow::{CallError, Inlet, LinkOptions, Outlet};
use quorate_grid::{Builder, Port, Signals};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use crate::actors::FOR_EVER;

/// `input` leads to `asked`. A result on `back` comes out at `done`; unless it is 0, it is also asked twice, less 1.
struct Ports {
    input: Port<u64>,
    asked: Port<u64>,
    back: Port<Result<u64, CallError<u64>>>,
    done: Port<u64>,
}

fn start(window: usize) -> (Inlet, Outlet, Monitor, Ports) {
    let system = Builder::new("asks");
    let (input, asked) = (system.input("in"), system.output("asked"));
    let (back, done) = (system.input::<Result<u64, CallError<u64>>>("back"), system.output("done"));
    input.to(asked);
    let results = back.try_map(|result| result);
    results.to(done);
    results.filter(|number| *number > 0).flat_map(|number| [number - 1; 2]).to(asked);
    let ports = Ports { input: input.port(), asked: asked.port(), back: back.port(), done: done.port() };
    let (inlet, outlet, monitor) = Actors::new(&system.build().unwrap()).window(window).start(&System::new()).unwrap();
    (inlet, outlet, monitor, ports)
}

/// Takes so many seconds, and fails for 13.
async fn slow(seconds: u64) -> Result<u64, &'static str> {
    sleep(Duration::from_secs(seconds)).await;
    if seconds == 13 { Err("bad luck") } else { Ok(seconds) }
}

/// The results of an async link to `slow`, and how many seconds all have taken.
async fn results_of_slow(options: LinkOptions, values: &[u64]) -> (Vec<Result<u64, String>>, u64) {
    let ((inlet, mut outlet, _, ports), began) = (start(64), Instant::now());
    let results = outlet.link(ports.asked, options, slow).onwards();
    inlet.send_all(Signals::of(ports.input, values.to_vec())).await.unwrap();
    drop(inlet);
    let results =
        results.map(|result| result.unwrap().map_err(|error| format!("{} at {error}", error.value))).collect().await;
    (results, began.elapsed().as_secs())
}

#[tokio::test(start_paused = true)]
async fn a_link_keeps_its_concurrency_and_its_order() {
    let ordered = LinkOptions { concurrency: 2, ..LinkOptions::default() };
    assert_eq!(results_of_slow(ordered, &[5, 1, 2, 3]).await, ([5, 1, 2, 3].map(Ok).into(), 8));
    let unordered = LinkOptions { is_ordered: false, ..ordered };
    assert_eq!(results_of_slow(unordered, &[5, 1, 2, 3]).await, ([1, 2, 5, 3].map(Ok).into(), 6));
}

#[tokio::test(start_paused = true)]
async fn errors_and_time_outs_of_a_link_are_values() {
    let expected = vec![Err("99 at /asked: no result within 30s".into()), Err("13 at /asked: bad luck".into()), Ok(1)];
    assert_eq!(results_of_slow(LinkOptions::default(), &[99, 13, 1]).await, (expected, 30));
}

#[tokio::test(start_paused = true)]
async fn a_link_that_multiplies_signals_does_not_block_a_full_system() {
    for (window, concurrency) in [(1, 1), (2, 5), (16, 2)] {
        let (inlet, mut outlet, _, ports) = start(window);
        outlet
            .link(ports.asked, LinkOptions { concurrency, ..LinkOptions::default() }, slow)
            .back_to(&inlet, ports.back);
        let send = async move { inlet.send_stream(ports.input, stream::repeat(3).take(40)).await };
        let all = timeout(FOR_EVER, async { tokio::try_join!(send, outlet.collect()) });
        assert_eq!(all.await.unwrap().unwrap().1.on(ports.done).len(), 40 * (1 + 2 + 4 + 8));
    }
}

#[tokio::test(start_paused = true)]
async fn a_backlog_beyond_its_limit_fails_the_flow() {
    let (inlet, mut outlet, _, ports) = start(4);
    outlet
        .link(ports.asked, LinkOptions { backlog_max: 50, ..LinkOptions::default() }, slow)
        .back_to(&inlet, ports.back);
    drop(outlet);
    inlet.send(ports.input, 12).await.unwrap();
    let failed = inlet.quiescent().await.unwrap_err();
    assert_eq!(failed.to_string(), "the flow has failed in /asked: more than 50 signals wait for its async link");
}

#[tokio::test(start_paused = true)]
async fn unread_results_of_a_link_stop_the_inlet() {
    let (inlet, mut outlet, monitor, ports) = start(4);
    let options = LinkOptions { concurrency: 2, ..LinkOptions::default() };
    let _results = outlet.link(ports.asked, options, slow).onwards();
    assert!(timeout(FOR_EVER, inlet.send_stream(ports.input, stream::repeat(1).take(100))).await.is_err());
    let queued = monitor.queued();
    assert!(queued.inputs == 4 && queued.backlog < 8 && (4..6).contains(&queued.outputs), "{queued:?}");
}

#[tokio::test(start_paused = true)]
async fn quiescence_waits_for_links_and_all_that_comes_of_them() {
    let ((inlet, mut outlet, _, ports), began) = (start(64), Instant::now());
    outlet.link(ports.asked, LinkOptions::default(), slow).back_to(&inlet, ports.back);
    inlet.quiescent().await.unwrap();
    inlet.send(ports.input, 2).await.unwrap();
    inlet.quiescent().await.unwrap();
    assert_eq!(began.elapsed().as_secs(), 2 + 1);
    assert_eq!(outlet.try_recv().unwrap().on(ports.done), [2, 1, 1, 0, 0, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn quiescence_does_not_wait_for_what_is_sent_later() {
    let ((inlet, mut outlet, _, ports), began) = (start(64), Instant::now());
    drop(outlet.link(ports.asked, LinkOptions::default(), slow).onwards());
    inlet.send(ports.input, 5).await.unwrap();
    tokio::select! {
        _ = inlet.send_every(ports.input, Duration::from_secs(1), [9; 100]) => panic!("it has waited for the timer"),
        outcome = inlet.quiescent() => outcome.unwrap(),
    }
    assert_eq!(began.elapsed().as_secs(), 5);
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_a_link_reaches_every_reader_and_an_idle_source() {
    let (inlet, mut outlet, _, ports) = start(4);
    let broken = |number| ready(if number == 0 { panic!("out of paper") } else { Ok::<_, String>(number) });
    let results = outlet.link(ports.asked, LinkOptions::default(), broken).onwards();
    let failed = inlet.send_stream(ports.input, stream::iter([0]).chain(stream::pending())).await.unwrap_err();
    assert_eq!(failed.to_string(), "the flow has failed in /asked: its async link has panicked: out of paper");
    assert_eq!(results.collect::<Vec<_>>().await, [Err(failed.clone())]);
    assert_eq!(outlet.recv().await.unwrap_err(), failed);
}

#[tokio::test(start_paused = true)]
async fn values_go_from_a_channel_to_a_channel() {
    let (inlet, mut outlet, _, ports) = start(2);
    let ((first, source), (sink, mut last)) = (mpsc::channel(1), mpsc::channel(1));
    let (sent, passed, (), received) = tokio::join!(
        async move { inlet.send_from(ports.input, source).await },
        outlet.stream(ports.asked).send_to(sink),
        async move {
            for number in 0..50 {
                first.send(number).await.unwrap();
            }
        },
        stream::poll_fn(|task| last.poll_recv(task)).collect::<Vec<_>>(),
    );
    assert_eq!((sent, passed, received), (Ok(()), Ok(()), Vec::from_iter(0..50)));
}

#[tokio::test(start_paused = true)]
async fn a_timer_sends_after_each_period() {
    let ((inlet, mut outlet, _, ports), began) = (start(2), Instant::now());
    let ticks = outlet.stream(ports.asked).map_ok(|tick| (tick, began.elapsed().as_secs()));
    let send = async move { inlet.send_every(ports.input, Duration::from_secs(10), 0..3).await };
    assert_eq!(tokio::try_join!(send, ticks.try_collect::<Vec<_>>()).unwrap().1, [(0, 10), (1, 20), (2, 30)]);
}

#[tokio::test(start_paused = true)]
async fn a_timer_takes_each_value_at_its_time() {
    let ((inlet, outlet, _, ports), began) = (start(8), Instant::now());
    let clock = std::iter::repeat_with(|| began.elapsed().as_secs()).take(3);
    inlet.send_every(ports.input, Duration::from_secs(10), clock).await.unwrap();
    drop(inlet);
    assert_eq!(outlet.collect().await.unwrap().on(ports.asked), [10, 20, 30]);
}

#[tokio::test(start_paused = true)]
async fn a_late_link_gets_what_waits_in_the_outlet() {
    let (inlet, mut outlet, _, ports) = start(8);
    inlet.send_all(Signals::of(ports.input, [1, 2])).await.unwrap();
    drop(inlet);
    // On a paused clock, this lasts until the flow has ended.
    sleep(FOR_EVER).await;
    let results = outlet.link(ports.asked, LinkOptions::default(), slow).onwards();
    assert_eq!(results.try_collect::<Vec<_>>().await.unwrap(), [Ok(1), Ok(2)]);
    assert!(outlet.recv().await.unwrap().is_none());
}

#[tokio::test(start_paused = true)]
async fn senders_take_turns() {
    let (inlet, outlet, _, ports) = start(1);
    let send = |inlet: Inlet, value| async move { inlet.send_all(Signals::of(ports.input, [value; 20])).await };
    let ((), (), outputs) = tokio::try_join!(send(inlet.clone(), 1), send(inlet, 2), outlet.collect()).unwrap();
    assert!(outputs.on(ports.asked)[..5].contains(&2), "{outputs:?}");
}
