//! Instances, new builds and clean stops, on simulated machines.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use quorate_grid::hosts::{BuildId, OnDeath, Spread};
use quorate_grid::{Builder, Contact, Descriptor, Signals, StaticSystem, Value};

use crate::hosts::{add, around};
use crate::machines::{Machines, in_time, pass};

const NEVER: Duration = Duration::from_secs(3_600);

/// Opens the deployment on `a`, sends the numbers, and closes it.
async fn transduce<U: Value>(machines: &Machines, numbers: impl IntoIterator<Item = u64>) -> Vec<U> {
    let ((inlet, outlet), system) = (machines.host("a").open(), &machines.system);
    let send = async move { inlet.send_all(Signals::of(system.port("/in").unwrap(), numbers)).await };
    let mut outputs = in_time(async { tokio::try_join!(send, outlet.collect()) }).await.unwrap().1;
    assert_eq!(outputs.errors(), []);
    outputs.take(system.port("/out").unwrap())
}

/// The subsystems that a host runs.
fn running(machines: &Machines, name: &str) -> Vec<String> {
    machines.host(name).counters().systems.into_keys().collect()
}

/// Each host signs the numbers that it is given.
async fn signers() -> Machines {
    let build = |name: char| around::<u64, _>(|it| it.keyed_by(|number| number % 20).map(move |number| (number, name)));
    let mut machines = Machines::start(&build('a'), 0, &["a"]).await;
    for (name, letter) in [("b", 'b'), ("c", 'c')] {
        machines.system = build(letter);
        machines.boot(name).await;
    }
    machines
}

fn spread(version: u64, hosts: &[&str], spread: Spread) -> Descriptor {
    Descriptor::new(version, "a", OnDeath::Wait).instances("/inner", hosts.iter().copied(), spread, OnDeath::Move)
}

#[tokio::test(start_paused = true)]
async fn instances_take_turns_and_those_that_are_too_many_end() {
    let machines = signers().await;
    machines.apply(spread(1, &["b", "c", "c"], Spread::RoundRobin)).await;
    assert_eq!(transduce::<(u64, char)>(&machines, 0..6).await, Vec::from_iter((0..6).zip("bccbcc".chars())));
    pass(500).await;
    assert_eq!(machines.host("c").counters().contacts["/inner/in"].total, 4);

    machines.apply(spread(2, &["b"], Spread::RoundRobin)).await;
    assert_eq!(transduce::<(u64, char)>(&machines, 0..2).await, [(0, 'b'), (1, 'b')]);
    pass(500).await;
    assert_eq!(running(&machines, "c"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn equal_keys_go_to_one_instance() {
    let machines = signers().await;
    machines.apply(spread(1, &["a", "b", "c"], Spread::Key)).await;
    let (numbers, signers): (Vec<u64>, Vec<char>) =
        transduce::<(u64, char)>(&machines, 0..100).await.into_iter().unzip();
    assert_eq!(numbers, Vec::from_iter(0..100));
    assert_eq!(signers, signers[..20].repeat(5));
    assert_eq!(BTreeSet::from_iter(signers).len(), 3);
}

#[test]
fn only_an_input_that_crosses_has_a_key() {
    let system = Builder::new("test");
    system.input::<u64>("in").keyed_by(|it| *it).discard();
    let faults = system.build().unwrap_err().to_string();
    assert!(faults.contains("/in: only an input that crosses between hosts can have a key"), "{faults}");
}

/// Sums in `/adder`, and then passes through a subsystem with this name, which multiplies the sum.
fn sums(last: &str, factor: u64) -> StaticSystem {
    fn wired<'b>(
        system: &'b Builder,
        wire: impl FnOnce(Contact<'b, u64>) -> Contact<'b, u64>,
    ) -> [Contact<'b, u64>; 2] {
        let (input, output) = (system.input("in").crosses(), system.output("out").crosses());
        wire(input).to(output);
        [input, output]
    }
    let system = Builder::new("test");
    wired(&system, |input| {
        let adder = system.inner("adder", |system| wired(system, add));
        let last = system.inner(last, |system| wired(system, |it| it.map(move |sum| sum * factor)));
        input.through(adder.into()).through(last.into())
    });
    system.build().unwrap()
}

#[tokio::test(start_paused = true)]
async fn all_hosts_change_their_build_under_load() {
    let (old, new) = (sums("plain", 1), sums("scaled", 1_000_000));
    let mut machines = Machines::start(&old, 0, &["a", "b", "c", "d"]).await;
    let first = Descriptor::new(1, "b", OnDeath::Wait).place("/adder", "c", OnDeath::Wait);
    let first = first.place("/plain", "d", OnDeath::Wait);
    machines.apply(first.clone()).await;
    let builds = [&old, &new].map(|it| BuildId::of(it.schema()));
    machines.apply(first.with_version(2).place("/scaled", "d", OnDeath::Wait).allow_builds(builds)).await;

    let ((inlet, outlet), is_rolling) = (machines.host("a").open(), Cell::new(true));
    let send = async {
        let inlet = inlet;
        while is_rolling.get() {
            inlet.send(old.port("/in").unwrap(), 1_u64).await.unwrap();
            pass(5).await;
        }
    };
    machines.system = new;
    let roll = async {
        // The new `/` needs `/scaled` before its place has the new build.
        for name in ["b", "c", "d"] {
            pass(300).await;
            machines.leave(name).await;
            machines.boot(name).await;
        }
        pass(300).await;
        is_rolling.set(false);
    };
    let sums = in_time(async { tokio::join!(send, roll, outlet.collect()) })
        .await
        .2
        .unwrap()
        .take::<u64>(old.port("/out").unwrap());
    let (changed, sent) = (sums.partition_point(|sum| *sum < 1_000_000) as u64, sums.len() as u64);
    assert!(0 < changed && changed < sent);
    assert_eq!(sums, Vec::from_iter((1..=changed).chain((changed + 1..=sent).map(|sum| sum * 1_000_000))));
    assert_eq!(["b", "c", "d"].map(|name| running(&machines, name)), [["/"], ["/adder"], ["/scaled"]]);

    machines.leave("a").await;
    machines.boot("a").await;
    assert_eq!(transduce::<u64>(&machines, [1]).await, [(sent + 1) * 1_000_000]);
}

#[tokio::test(start_paused = true)]
async fn a_new_subsystem_does_not_wait_for_the_host_that_its_caller_is_leaving() {
    let (old, new) = (sums("plain", 1), sums("scaled", 1_000));
    let mut machines = Machines::start(&old, 0, &["b"]).await;
    let builds = [&old, &new].map(|it| BuildId::of(it.schema()));
    machines.host("b").apply(Descriptor::new(1, "b", OnDeath::Wait).spare("a").allow_builds(builds)).await.unwrap();
    machines.system = new;
    machines.boot("a").await;
    assert_eq!(transduce::<u64>(&machines, [1]).await, [1]);
    machines.leave("b").await;
    assert_eq!(transduce::<u64>(&machines, [1]).await, [2_000]);
}

/// Stops all hosts, and starts ones that would add a thousand times as much if they ran a signal again.
async fn sum_after_a_restart(mut machines: Machines, descriptor: Descriptor) -> Vec<u64> {
    machines.stop("b").await;
    machines.stop("a").await;
    machines.system = around(|it| add(it.map(|number: u64| number * 1_000)));
    machines.boot("a").await;
    machines.boot("b").await;
    machines.apply(descriptor).await;
    transduce(&machines, [0]).await
}

fn on_two_hosts(version: u64) -> Descriptor {
    Descriptor::new(version, "a", OnDeath::Wait).place("/inner", "b", OnDeath::Wait)
}

#[tokio::test(start_paused = true)]
async fn closing_stores_all_snapshots() {
    let machines = Machines::start(&around(add), 0, &["a", "b"]).await;
    machines.apply(on_two_hosts(1).snapshots(NEVER)).await;
    assert_eq!(transduce::<u64>(&machines, [1, 2]).await, [1, 3]);
    assert_eq!(sum_after_a_restart(machines, on_two_hosts(1).snapshots(NEVER)).await, [3]);
}

#[tokio::test(start_paused = true)]
async fn closing_waits_for_snapshots_that_have_just_been_turned_on() {
    let machines = Machines::start(&around(add), 0, &["a", "b"]).await;
    machines.apply(on_two_hosts(1)).await;
    let (inlet, mut outlet) = machines.host("a").open();
    inlet.send(machines.system.port("/in").unwrap(), 3_u64).await.unwrap();
    in_time(outlet.recv()).await.unwrap();
    pass(1_000).await;
    machines.apply(on_two_hosts(2).snapshots(NEVER)).await;
    drop(inlet);
    in_time(outlet.collect()).await.unwrap();
    assert_eq!(sum_after_a_restart(machines, on_two_hosts(1).snapshots(NEVER)).await, [3]);
}

#[tokio::test(start_paused = true)]
async fn closing_covers_the_signals_of_a_gateway_that_was_replaced() {
    let machines = Machines::start(&around(add), 0, &["a", "b"]).await;
    machines.apply(on_two_hosts(1).snapshots(NEVER)).await;
    let (inlet, mut outlet) = machines.host("a").open();
    inlet.send(machines.system.port("/in").unwrap(), 3_u64).await.unwrap();
    in_time(outlet.recv()).await.unwrap();
    assert_eq!(transduce::<u64>(&machines, []).await, [0; 0]);
    assert_eq!(sum_after_a_restart(machines, on_two_hosts(1).snapshots(NEVER)).await, [3]);
}

/// Types in two modules have the same name, as they would in two builds.
mod old {
    #[derive(Clone, serde::Serialize, serde::Deserialize, prost::Message)]
    pub(super) struct Order {
        #[prost(uint64, tag = "1")]
        pub(super) amount: u64,
    }
}

mod new {
    #[derive(Clone, serde::Serialize, serde::Deserialize, prost::Message)]
    pub(super) struct Order {
        #[serde(default)]
        #[prost(uint64, tag = "2")]
        pub(super) tip: u64,
        #[prost(uint64, tag = "1")]
        pub(super) amount: u64,
    }
}

/// Makes an order of each number, and has `/inner` add it up.
fn orders<T: Value>(mark: fn(Contact<'_, T>) -> Contact<'_, T>, make: fn(u64) -> T, sum: fn(T) -> u64) -> StaticSystem {
    let system = Builder::new("test");
    let inner = system.inner("inner", |system| {
        let (input, output) = (mark(system.input("in")), system.output("out").crosses());
        input.map(sum).to(output);
        (input, output)
    });
    system.input("in").crosses().map(make).through(inner).to(system.output("out").crosses());
    system.build().unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_signal_may_gain_a_field() {
    let old_with = |mark| orders(mark, |amount| old::Order { amount }, |order| order.amount);
    let new_with = |mark| orders(mark, |amount| new::Order { amount, tip: 100 }, |order| order.amount + order.tip);
    for (old, new) in [
        (old_with(|it| it.crosses()), new_with(|it| it.crosses())),
        (old_with(|it| it.crosses_as_protobuf()), new_with(|it| it.crosses_as_protobuf())),
    ] {
        for (caller, callee, sum) in [(&old, &new, 7), (&new, &old, 7), (&new, &new, 107)] {
            let mut machines = Machines::start(callee, 0, &["b"]).await;
            machines.system = caller.clone();
            machines.boot("a").await;
            machines.apply(on_two_hosts(1)).await;
            assert_eq!(transduce::<u64>(&machines, [7]).await, [sum]);
        }
    }
}
