//! Snapshots that store only the changes of a map.

use std::collections::{BTreeMap, HashMap};
use std::mem;
use std::time::Duration;

use quorate_actor::Epoch;
use quorate_actor::persistence::{Journal, PersistenceError};
use quorate_grid::hosts::{OnDeath, check_stored};
use quorate_grid::{Builder, Descriptor, Runner, Signals, State, StateMap, StaticSystem};

use crate::hosts::around;
use crate::machines::{Machines, in_time, pass};
use crate::stored_states::{add, build, deploy, saved};

const KEYS: u64 = 50_000;

fn large_map() -> StateMap<u64, u64> {
    (0..KEYS).map(|key| (key, 1 << 20)).collect()
}

/// The size of each event that the layers of `/inner` have after this one, and the number of the last.
async fn layers_after(machines: &Machines, after: u64) -> (usize, u64) {
    const STREAM: &str = "$grid/test/inner/$layers";
    let Err(PersistenceError::Fenced { fence, .. }) = machines.journal.open(STREAM, Epoch::default()).await else {
        panic!("there are no layers");
    };
    let head = machines.journal.open(STREAM, fence).await.unwrap().head;
    let mut bytes = 0;
    for event in after.max(head.deleted)..head.last {
        bytes += machines.journal.read(STREAM, event).await.unwrap()[0].len();
    }
    (bytes, head.last)
}

/// Each input changes a hundredth of the keys, and gives the sum of those.
fn hundredths() -> StaticSystem {
    around(|input| {
        input.map_with(input.builder().state("counts", large_map()).incremental(), |counts, number: u64| {
            let count = |key| {
                *counts.get_or_default(key) += 1;
                counts.get(&key).unwrap() - (1 << 20)
            };
            (number % 100..KEYS).step_by(100).map(count).sum::<u64>()
        })
    })
}

#[tokio::test(start_paused = true)]
async fn a_hundredth_of_the_keys_takes_a_twentieth_of_the_bytes_and_the_journal_stays_small() {
    let mut machines = Machines::start(&hundredths(), 0, &["a"]).await;
    machines.apply(saved()).await;
    assert_eq!(add(&machines, 1).await, Ok(500));
    let (whole, mut last) = layers_after(&machines, 0).await;
    for round in 2..120 {
        if round == 60 {
            assert_eq!(deploy(&mut machines, hundredths(), saved()).await, Ok(1_000));
        } else {
            add(&machines, round).await.unwrap();
        }
        let (bytes, end) = layers_after(&machines, last).await;
        assert!(0 < bytes && 20 * bytes <= whole, "{bytes} of {whole} bytes in round {round}");
        last = end;
    }
    assert!(layers_after(&machines, 0).await.0 < 5 * whole / 2);
    assert_eq!(deploy(&mut machines, hundredths(), saved()).await, Ok(2_000));
}

/// Its outputs depend on all entries of two maps, and on their order. Now and then they change places.
fn shuffler() -> StaticSystem {
    let system = Builder::new("test");
    let (input, output) = (system.input::<u64>("in").crosses(), system.output("out").crosses());
    let maps = ["one", "other"].map(|name| system.state(name, large_map()).incremental());
    let changed = input.map_with(maps[0], |map, number| {
        for key in (number % 997..KEYS + 9_000).step_by(997) {
            _ = if (key + number) % 3 == 0 { map.remove(&key) } else { map.insert(key, number) };
        }
        let hash = map.iter().step_by(7).fold(0_u64, |hash, (key, value)| hash.wrapping_mul(31) ^ key ^ value);
        (hash, (number % 11 == 0).then(|| mem::take(map)))
    });
    changed
        .map_with(maps[1], |other, (hash, map)| (hash, map.map(|map| mem::replace(other, map))))
        .map_with(maps[0], |one, (hash, map)| {
            map.into_iter().fold(hash, |hash, map| hash + mem::replace(one, map).len() as u64)
        })
        .to(output);
    system.build().unwrap()
}

#[tokio::test(start_paused = true)]
async fn maps_come_back_in_their_order_after_deaths_and_moves() {
    let system = shuffler();
    let (input, output) = (system.port("/in").unwrap(), system.port::<u64>("/out").unwrap());
    let mut machines = Machines::start(&system, 0, &["a", "b", "c"]).await;
    let on = |version, host| Descriptor::new(version, host, OnDeath::Wait).snapshots(Duration::from_millis(100));
    machines.apply(on(1, "b")).await;
    let (inlet, outlet) = machines.host("a").open();
    for number in 1..=30_u64 {
        inlet.send_all(Signals::of(input, [number])).await.unwrap();
        pass(150).await;
        let host = if number <= 15 { "b" } else { "c" };
        if number == 15 {
            machines.apply(on(2, "c")).await;
        } else if number % 7 == 0 {
            in_time(inlet.quiescent()).await.unwrap();
            machines.kill(host);
            machines.boot(host).await;
            in_time(inlet.quiescent()).await.unwrap();
            pass(3_000).await;
        }
    }
    drop(inlet);
    let outputs = in_time(outlet.collect()).await.unwrap();
    assert_eq!(outputs.on(output), Runner::new(&system).transduce(input, output, 1..=30).unwrap());
}

#[tokio::test(start_paused = true)]
async fn a_map_becomes_incremental_and_is_migrated() {
    fn narrow(system: &Builder) -> State<'_, BTreeMap<u8, u64>> {
        let convert = |old: StateMap<u64, u64>| old.into_iter().map(|(key, sum)| (key as u8, sum)).collect();
        system.state("sums", BTreeMap::new()).version(2).migrate_map(1, convert)
    }
    let plain = build("inner", |it| it.state("sums", HashMap::new()).portable(), |it| it.entry(7_u64).or_default());
    let tracked = build("inner", |it| it.state("sums", StateMap::new()).incremental(), |it| it.get_or_default(7_u64));
    let mut machines = Machines::start(&plain, 0, &["a"]).await;
    machines.apply(saved()).await;
    assert_eq!(add(&machines, 500).await, Ok(500));
    assert_eq!(deploy(&mut machines, tracked.clone(), saved()).await, Ok(501));
    assert_eq!(deploy(&mut machines, tracked, saved()).await, Ok(502));

    let report = check_stored(&plain, &saved(), machines.journal.clone()).await.unwrap().to_string();
    assert!(report.contains("REFUSED") && report.contains("`migrate_map`"), "{report}");
    assert_eq!(deploy(&mut machines, build("inner", narrow, |it| it.entry(7).or_default()), saved()).await, Ok(503));
    assert_eq!(layers_after(&machines, 0).await.0, 0);
}
