//! One signal with very many or very large results. They all arrive, or the grid stops before it drops any.

use std::iter::repeat_n;
use std::time::Duration;

use quorate_grid::hosts::{OnDeath, OnPoison};
use quorate_grid::time::{END, Timed, Windows};
use quorate_grid::{Builder, Descriptor, KeyHash, Limits, Runner, Signals, StaticSystem};

use crate::hosts::{add, around};
use crate::machines::{Machines, in_time, pass};

const KEYS: u64 = 60;

fn on_b() -> Descriptor {
    Descriptor::new(1, "b", OnDeath::Wait)
}

/// Makes so many copies of each key when its window closes, or its timer fires.
fn closing(has_timers: bool, copies: usize, signals_max: usize) -> (StaticSystem, Signals) {
    let system = Builder::new("test");
    system.limits(Limits { signals_max, ..Limits::default() });
    let input = system.input::<Timed<u64>>("in").crosses();
    let (keys, rejected) = input.partition_timed("keys", 3, KeyHash::of, |events| {
        if has_timers {
            let timers = events.timers("open", |key| *key).open_max(30);
            return timers.handle::<(), _>(|it, _| it.set_timer(1), |it| it.emit(*it.key()));
        }
        let windows = events.window("open", Windows::tumbling(Duration::from_secs(1)), |key| *key);
        let (counts, rejected) = windows.open_max(30).count();
        (counts.map(|it| it.key), rejected)
    });
    rejected.discard();
    keys.flat_map(move |key| repeat_n(key, copies)).to(system.output("out").crosses());
    let inputs = Signals::of(input.port(), (0..KEYS).map(|key| Timed::Event(0, key)).chain([Timed::Watermark(END)]));
    (system.build().unwrap(), inputs)
}

fn assert_each_key(system: &StaticSystem, mut outputs: Signals, copies: usize) {
    assert_eq!(outputs.errors(), []);
    let mut keys: Vec<u64> = outputs.take(system.port("/out").unwrap());
    keys.sort_unstable();
    assert_eq!(keys, Vec::from_iter((0..KEYS).flat_map(|key| repeat_n(key, copies))));
}

async fn run(system: &StaticSystem, inputs: Signals) -> Signals {
    let machines = Machines::start(system, 0, &["a", "b"]).await;
    machines.apply(on_b()).await;
    let (inlet, outlet) = machines.host("b").open();
    in_time(async { tokio::try_join!(async move { inlet.send_all(inputs).await }, outlet.collect()) }).await.unwrap().1
}

/// Expects a stall with these words, restarts the host with the mended system, and returns all outputs.
async fn mend(system: &StaticSystem, inputs: Signals, words: &str, mended: StaticSystem) -> Signals {
    let mut machines = Machines::start(system, 0, &["a", "b"]).await;
    machines.apply(on_b().snapshots(Duration::ZERO).on_poison(OnPoison::SetAside)).await;
    let (inlet, mut outlet) = machines.host("a").open();
    inlet.send_all(inputs).await.unwrap();
    let stall = in_time(outlet.recv()).await.map(|it| it.unwrap().errors().first().cloned()).unwrap_err();
    assert!(stall.message.contains(words), "{stall}");
    machines.kill("b");
    machines.system = mended;
    machines.boot("b").await;
    pass(10_000).await;
    drop(inlet);
    in_time(outlet.collect()).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn all_windows_and_timers_can_be_due_at_once() {
    for has_timers in [false, true] {
        let (system, inputs) = closing(has_timers, 4, 10);
        assert_each_key(&system, Runner::new(&system).run(inputs.clone()), 4);
        assert_each_key(&system, run(&system, inputs).await, 4);
    }
}

#[tokio::test(start_paused = true)]
async fn results_that_multiply_beyond_the_limit_wait_for_a_higher_one() {
    let (system, inputs) = closing(false, 10, 10);
    assert_each_key(&system, mend(&system, inputs, "signals_max", closing(false, 10, 1_000).0).await, 10);
}

/// Makes as many texts as the sum of its inputs says.
fn texts(bytes: usize, item_bytes_max: usize) -> StaticSystem {
    around(|input| {
        input.builder().item_bytes_max(item_bytes_max);
        add(input).flat_map(move |count| repeat_n("x".repeat(bytes), count as usize))
    })
}

#[tokio::test(start_paused = true)]
async fn hundreds_of_megabytes_from_one_signal_arrive() {
    let system = texts(130 << 20, usize::MAX);
    let outputs = run(&system, Signals::of(system.port("/in").unwrap(), [2_u64])).await;
    assert_eq!(outputs.errors(), []);
    assert!(outputs.on(system.port("/out").unwrap()).iter().map(String::len).eq([130 << 20; 2]));
}

#[tokio::test(start_paused = true)]
async fn results_that_no_item_can_hold_wait_for_a_fix() {
    let system = texts(32 << 10, 1 << 20);
    let outputs =
        mend(&system, Signals::of(system.port("/in").unwrap(), [32_u64]), "exceed 1 MiB", texts(1, 1 << 20)).await;
    assert_eq!(outputs.on::<String>(system.port("/out").unwrap()), ["x"; 32]);
}
