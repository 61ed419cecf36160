//! Long lists on hosts, which go through subsystems as waves.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_actor::cluster::providers::Test;
use quorate_grid::hosts::{OnDeath, OnPoison, Spread};
use quorate_grid::{Contact, Descriptor, KeyHash, Runner, Signals, StaticSystem};
use serde::{Deserialize, Serialize, Serializer, ser};

use crate::hosts::{add, around};
use crate::machines::{Machines, in_time, pass};
use crate::operating::start;
use crate::random::{Case, seeds};

/// Waves begin small and double. This is enough for some that have hundreds of runs.
const SIGNALS: u64 = 1_000;

/// A signal in the middle of such a wave.
const ODD_ONE: u64 = 777;

type Numbers<'b> = Contact<'b, u64>;

fn on_two_hosts(version: u64) -> Descriptor {
    Descriptor::new(version, "a", OnDeath::Wait).place("/inner", "b", OnDeath::Wait)
}

fn numbers(system: &StaticSystem, end: u64) -> Signals {
    Signals::of(system.port("/in").unwrap(), 0..end)
}

fn by_key<'b>(from: Numbers<'b>, groups: usize, wire: impl Fn(Numbers<'b>) -> Numbers<'b>) -> Numbers<'b> {
    from.partition("keyed", groups, KeyHash::of, |group| {
        let (input, output) = (group.input("in").crosses(), group.output("out").crosses());
        wire(input).to(output);
        (input, output)
    })
}

async fn run(system: &StaticSystem, descriptor: Descriptor, inputs: Signals) -> Signals {
    let machines = Machines::start(system, 0, &["a", "b"]).await;
    machines.apply(descriptor).await;
    let (inlet, outlet) = machines.host("a").open();
    in_time(async { tokio::try_join!(async move { inlet.send_all(inputs).await }, outlet.collect()) }).await.unwrap().1
}

fn assert_like_reference(system: &StaticSystem, inputs: Signals, outputs: &Signals) {
    assert_eq!(format!("{outputs:?}"), format!("{:?}", Runner::new(system).run(inputs)));
}

#[test]
fn random_systems_give_the_outputs_of_the_reference() {
    for seed in 0..seeds(20) {
        let has_callees = |case: &Case| case.system.schema().contacts.iter().any(|it| it.crosses && it.system > 0);
        let is_suitable = |case: &Case| {
            let mut runner = Runner::new(&case.system);
            drop(runner.run(case.inputs()));
            let work = runner.counts().iter().sum::<u64>();
            work <= 5_000 && 2 * runner.batched() > work
        };
        let case = (seed << 16..).map(Case::for_batches).filter(has_callees).find(is_suitable).unwrap();
        let mut inputs = case.inputs();
        inputs.append(case.inputs());
        println!("seed {seed}");
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        let outputs = runtime.block_on(run(&case.system, Descriptor::new(1, "b", OnDeath::Wait), inputs.clone()));
        assert_like_reference(&case.system, inputs, &outputs);
    }
}

#[tokio::test(start_paused = true)]
async fn runs_stay_together_through_key_groups() {
    let order = Arc::new(Mutex::new(String::new()));
    let note = |letter| {
        let order = order.clone();
        move |number: u64| {
            order.lock().unwrap().push(letter);
            number
        }
    };
    let system = around(|input| add(by_key(input, 3, add)).map(note('a')).map(note('b')));
    let outputs = run(&system, on_two_hosts(1), numbers(&system, SIGNALS)).await;
    assert!(order.lock().unwrap().contains(&"a".repeat(50)));
    assert_like_reference(&system, numbers(&system, SIGNALS), &outputs);
}

#[tokio::test(start_paused = true)]
async fn a_word_count_is_exact_while_its_groups_move_and_a_host_dies() {
    fn count(words: Numbers<'_>) -> Numbers<'_> {
        let counts = words.builder().state("counts", HashMap::<u64, u64>::new()).portable();
        let counted = words.map_with(counts, |all, word| *all.entry(word).and_modify(|it| *it += 1).or_insert(word));
        counted.flat_map(|count| count..count + count % 3)
    }
    let system = around(|lines| add(by_key(lines.flat_map(|line: u64| 0..line % 9), 3, count)));
    let on = |version, hosts: &[&'static str]| {
        on_two_hosts(version).partition("/inner/keyed", hosts.iter().copied(), OnDeath::Wait).snapshots(Duration::ZERO)
    };
    let mut machines = Machines::start(&system, 0, &["a", "b"]).await;
    machines.apply(on(1, &["a", "b"])).await;
    let ((inlet, outlet), mut inputs) = (machines.host("a").open(), Signals::new());
    let send = async {
        for round in 0..3 {
            inputs.append(numbers(&system, SIGNALS));
            inlet.send_all(numbers(&system, SIGNALS)).await.unwrap();
            pass(3).await;
            if round == 1 {
                machines.apply(on(2, &["b"])).await;
            } else if round == 2 {
                machines.kill("b");
                machines.boot("b").await;
            }
            inlet.quiescent().await.unwrap();
        }
        drop(inlet);
    };
    let outputs = in_time(async { tokio::join!(send, outlet.collect()) }).await.1.unwrap();
    assert_like_reference(&system, inputs, &outputs);
}

#[tokio::test(start_paused = true)]
async fn rows_without_answers_are_dealt_out_to_new_instances() {
    let system = around(|input| input.map(|number: u64| number + 1));
    let mut machines = Machines::start(&system, 0, &["a", "b"]).await;
    machines.apply(on_two_hosts(1)).await;
    let ((inlet, outlet), mut inputs) = (machines.host("a").open(), numbers(&system, SIGNALS));
    inlet.send_all(inputs.clone()).await.unwrap();
    in_time(inlet.quiescent()).await.unwrap();
    machines.kill("b");
    inlet.send_all(inputs.clone()).await.unwrap();
    pass(50).await;
    machines.apply(on_two_hosts(2).instances("/inner", ["a", "a"], Spread::RoundRobin, OnDeath::Wait)).await;
    drop(inlet);
    inputs.append(inputs.clone());
    assert_like_reference(&system, inputs, &in_time(outlet.collect()).await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_a_clone_names_its_signal() {
    #[derive(Debug)]
    struct Fragile(u64);
    impl Clone for Fragile {
        fn clone(&self) -> Self {
            assert_ne!(self.0, ODD_ONE);
            Self(self.0)
        }
    }
    let system = around(|input| {
        let forked = input.map(Fragile);
        forked.filter_map(|_| None).merge(forked.map(|it| it.0))
    });
    let machines = Machines::start(&system, 0, &["a", "b"]).await;
    machines.apply(on_two_hosts(1)).await;
    let ((inlet, mut outlet), mut outputs) = (machines.host("a").open(), Signals::new());
    inlet.send_all(numbers(&system, SIGNALS)).await.unwrap();
    while outputs.len() < ODD_ONE as usize {
        outputs.append(in_time(outlet.recv()).await.unwrap().unwrap());
    }
    assert_like_reference(&system, numbers(&system, ODD_ONE), &outputs);
    let stall = in_time(outlet.recv()).await.unwrap_err();
    assert!(stall.message.contains(&format!("/in = {ODD_ONE}")), "{stall}");
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_a_wave_names_its_signal_and_lets_the_earlier_ones_out() {
    fn fragile(numbers: Numbers<'_>) -> Numbers<'_> {
        numbers.map(|number| if number == ODD_ONE { panic!("on purpose") } else { number })
    }
    let before = around(|input| by_key(fragile(input), 2, |it| it));
    let after = around(|input| fragile(by_key(input, 2, |it| it)));
    for system in [before, around(|input| by_key(input, 2, fragile)), after] {
        let (machines, out) = (Machines::start(&system, 0, &["a", "b"]).await, system.port::<u64>("/out").unwrap());
        machines.apply(on_two_hosts(1).snapshots(Duration::from_secs(3_600))).await;
        let ((inlet, mut outlet), mut outputs) = (machines.host("a").open(), Signals::new());
        inlet.send_all(numbers(&system, SIGNALS)).await.unwrap();
        let stall = loop {
            match in_time(outlet.recv()).await {
                Ok(more) => outputs.append(more.unwrap()),
                Err(stall) => break stall,
            }
        };
        assert!(stall.message.contains(&format!("/in = {ODD_ONE}")), "{stall}");
        assert_eq!(outputs.take(out), Vec::from_iter(0..ODD_ONE));

        machines.apply(on_two_hosts(2).snapshots(Duration::from_secs(3_600)).on_poison(OnPoison::SetAside)).await;
        drop(inlet);
        let rest = in_time(outlet.collect()).await.unwrap();
        assert_eq!((rest.errors().len(), rest.on(out)), (1, &Vec::from_iter(ODD_ONE + 1..SIGNALS)[..]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_value_that_cannot_cross_becomes_an_error_in_its_place() {
    #[derive(Clone, Debug, Deserialize)]
    struct Picky(u64);
    impl Serialize for Picky {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            if self.0 == ODD_ONE { Err(ser::Error::custom("on purpose")) } else { serializer.serialize_u64(self.0) }
        }
    }
    let system = around(|input| input.map(Picky));
    let outputs = run(&system, on_two_hosts(1), numbers(&system, SIGNALS)).await;
    assert_eq!(outputs.len() as u64, SIGNALS);
    for (number, (_, output)) in (0..).zip(outputs.iter()) {
        let expected = if number == ODD_ONE { "on purpose".into() } else { format!("Picky({number})") };
        assert!(format!("{output:?}").contains(&expected), "{output:?}");
    }
}

#[tokio::test]
async fn a_link_that_becomes_slow_in_a_wave_leaves_its_thread_to_other_tasks() {
    static SLOW_CALLS: AtomicU64 = AtomicU64::new(0);
    let system = around(|input| {
        input.map(|is_slow: bool| {
            if is_slow {
                SLOW_CALLS.fetch_add(1, Relaxed);
                std::thread::sleep(Duration::from_micros(200));
            }
        })
    });
    let host = start("a", &system, &Test::new()).await;
    host.apply(Descriptor::new(1, "a", OnDeath::Wait)).await.unwrap();
    let ((inlet, _), input) = (host.open(), system.port("/in").unwrap());
    inlet.send_all(Signals::of(input, vec![false; 5_000])).await.unwrap();
    inlet.quiescent().await.unwrap();
    inlet.send_all(Signals::of(input, vec![true; SIGNALS as usize])).await.unwrap();
    let mut seen = 0;
    while seen < SIGNALS {
        tokio::task::yield_now().await;
        let before = std::mem::replace(&mut seen, SLOW_CALLS.load(Relaxed));
        // Two turns at most. A slow machine only makes it fewer.
        assert!(seen - before <= 200, "{} links in a row", seen - before);
    }
}
