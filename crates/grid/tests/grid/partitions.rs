//! Systems that are partitioned by key: their meaning, their places, and repartitioning on simulated machines.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use quorate_grid::deployment::{BuildId, OnDeath, Plan, Rollout, StateChange};
use quorate_grid::{Builder, Contact, Descriptor, KeyHash, Runner, Signals, StaticSystem};

use crate::machines::{Machines, NAMES, in_time, pass};

/// Answers each key with how often it has come.
fn counter(system: &Builder) -> (Contact<'_, u64>, Contact<'_, u64>) {
    let (input, output) = (system.input("in").crosses(), system.output("out").crosses());
    input.map_with(system.state("counts", HashMap::new()).portable(), count).to(output);
    (input, output)
}

fn count(counts: &mut HashMap<u64, u64>, key: u64) -> u64 {
    *counts.entry(key).and_modify(|it| *it += 1).or_insert(1)
}

fn counters(groups: usize) -> StaticSystem {
    let system = Builder::new("counters");
    system.input("in").crosses().partition("count", groups, KeyHash::of, counter).to(system.output("out").crosses());
    system.build().unwrap()
}

fn over(version: u64, hosts: &[&str]) -> Descriptor {
    let descriptor = Descriptor::new(version, "a", OnDeath::Restore).snapshots(Duration::from_secs(1));
    descriptor.partition("/count", hosts.iter().copied(), OnDeath::Restore)
}

/// Stored states lie in the groups that these hashes have chosen. Never change the numbers.
#[test]
fn the_hash_of_a_key_never_changes() {
    let hashes = [
        (vec![KeyHash::of(&7_u8), KeyHash::of(&7_usize), KeyHash::of(&7_i128)], 13_637_880_512_673_283_365_u64),
        (vec![KeyHash::of(&-1_i8), KeyHash::of(&-1_i128)], 6_871_114_408_899_209_818),
        (vec![KeyHash::of("a rather long key")], 5_348_482_716_555_408_260),
        (vec![KeyHash::of(&Ok::<_, ()>(("ann", Some(true))))], 10_707_289_570_661_478_555),
        (vec![KeyHash::of(&1.5_f32), KeyHash::of(&1.5_f64)], 6_824_131_943_143_959_304),
    ];
    for (keys, hash) in hashes {
        for key in keys {
            assert_eq!((format!("{key:?}"), key.group(64)), (format!("KeyHash({hash})"), (hash >> 58) as usize));
        }
    }
    assert_eq!(KeyHash::of(&-0.0), KeyHash::of(&0.0));
}

#[test]
fn regular_keys_spread_evenly() {
    let kinds: [fn(u64) -> KeyHash; 4] = [
        |it| KeyHash::of(&it),
        |it| KeyHash::of(&(it << 40)),
        |it| KeyHash::of(&(it, it)),
        |it| KeyHash::of(&format!("user-{it}")),
    ];
    for hash in kinds {
        let mut counts = [0; 8];
        (0..8_000).for_each(|key| counts[hash(key).group(8)] += 1);
        assert!(counts.iter().all(|count| (880..1_120).contains(count)), "{counts:?}");
    }
}

#[test]
fn a_broadcast_reaches_the_groups_in_order_between_keyed_signals() {
    let (system, mut numbers) = (Builder::new("marks"), 0_usize..);
    let groups = system.partitioned("tag", 3, |group| {
        let (input, output, number) = (group.input("in"), group.output("out"), numbers.next().unwrap());
        input.map(move |key: Option<i8>| (number, key)).to(output);
        (input, output)
    });
    let (input, output) = (system.input::<Vec<Option<i8>>>("in"), system.output("out"));
    groups.route_or_broadcast(input.flat_map(|keys| keys), |group| group.0, |key| key.as_ref().map(KeyHash::of));
    groups.merge(|group| group.1).to(output);
    let (input, output) = (input.port(), output.port());
    let outputs = Runner::new(&system.build().unwrap()).transduce(input, output, [vec![Some(7), None, Some(-1)]]);
    assert_eq!(outputs.unwrap(), [(2, Some(7)), (0, None), (1, None), (2, None), (1, Some(-1))]);
}

#[test]
fn the_check_refuses_bad_numbers_of_groups_and_names_in_use() {
    let system = Builder::new("wrong");
    let input = system.input("in").through(system.inner("none", counter));
    input.partition("none", 0, KeyHash::of, counter).partition("many", 65, KeyHash::of, counter).discard();
    let faults = "/none: it has 0 key groups, and must have 1 to 64\n\
                  /many: it has 65 key groups, and must have 1 to 64\n\
                  /none: two contacts, two states or two systems have this name";
    assert_eq!(system.build().unwrap_err().to_string(), faults);
}

#[test]
fn hosts_get_even_shares_and_groups_move_only_to_an_added_one() {
    for count in [1, 2, 7, 12, 64] {
        let mut before = vec![String::new(); count];
        for hosts in 1..=count {
            let descriptor = over(1, &[]).partition("/count", (1..=hosts).map(|it| it.to_string()), OnDeath::Wait);
            let mut shares = BTreeMap::<_, usize>::new();
            for (group, before) in before.iter_mut().enumerate() {
                let path = format!("/count@{group}of{count}/inside");
                let [(_, host)] = Vec::from_iter(descriptor.instances_of(&path))[..] else { panic!("{path}") };
                assert!(host == before || host == hosts.to_string(), "{path} moves from {before} to {host}");
                host.clone_into(before);
                *shares.entry(host.to_owned()).or_default() += 1;
            }
            let is_even = shares.values().all(|share| [count / hosts, count.div_ceil(hosts)].contains(share));
            assert!(is_even && shares.len() == hosts, "{shares:?}");
        }
    }
}

#[test]
fn a_plan_shows_the_groups_that_move_and_refuses_what_cannot_work() {
    let (three, four, current) = (counters(3), counters(4), over(1, &["a"]));
    let plan = |new: &StaticSystem, to| Plan::between((three.schema(), Some(&current)), (new.schema(), &to));
    let moves = "subsystem /count@0of3 moves from a to c\nsubsystem /count@1of3 stays on a\n\
                 subsystem /count@2of3 moves from a to b\n";
    let text = plan(&three, over(2, &["a", "b"]).place("/count@0of3", "c", OnDeath::Wait)).unwrap().to_string();
    assert!(text.contains(moves), "{text}");

    let wrong = over(2, &[]).partition("/count", NAMES, OnDeath::Move).place("/count@3of3", "a", OnDeath::Wait);
    let problems = "the descriptor can't be applied:\n\
                    /count@3of3: there is no such system; there are /, /count\n\
                    /count: it has 4 hosts, but only 3 key groups\n\
                    /count: `move` would lose the states in its snapshots; use `restore`";
    assert_eq!(plan(&three, wrong).unwrap_err().to_string(), problems);

    let regrouped = plan(&four, over(2, &["a"]).allow_builds([&three, &four].map(|it| BuildId::of(it.schema()))));
    let Plan { rollout, obstacles, states, .. } = regrouped.unwrap();
    assert_eq!((rollout, obstacles), (Rollout::Restart, vec!["/count: its key groups change from 3 to 4".into()]));
    assert!(matches!(states["/count@0of3/counts"], StateChange::Unclaimed(_)));
}

#[tokio::test(start_paused = true)]
async fn counts_stay_exact_through_repartitioning_and_deaths() {
    let system = counters(4);
    let (input, output) = (system.port("/in").unwrap(), system.port::<u64>("/out").unwrap());
    let mut machines = Machines::start(&system, 0, &NAMES).await;
    let ((inlet, outlet), keys) = (machines.host("a").open(), (0..100_u64).map(|it| it * it % 41));
    let steps =
        [(&["b"][..], None), (&["b", "c"], None), (&NAMES, Some("c")), (&["d"], Some("d")), (&["a", "b"], None)];
    for (version, (hosts, victim)) in (1..).zip(steps) {
        inlet.send_all(Signals::of(input, keys.clone())).await.unwrap();
        machines.apply(over(version, hosts)).await;
        pass(5).await;
        victim.into_iter().for_each(|victim| machines.kill(victim));
        inlet.send_all(Signals::of(input, keys.clone())).await.unwrap();
        in_time(inlet.quiescent()).await.unwrap();
    }
    pass(5_000).await;
    assert!(machines.runs_on("/count@1of4", "a") && machines.runs_on("/count@2of4", "b"));
    drop(inlet);
    let mut counts = HashMap::new();
    let expected = Vec::from_iter(keys.cycle().take(1_000).map(|key| count(&mut counts, key)));
    assert_eq!(in_time(outlet.collect()).await.unwrap().on(output), expected);
}

#[tokio::test(start_paused = true)]
async fn a_restart_with_a_different_number_of_groups_is_refused_and_loses_nothing() {
    let mut machines = Machines::start(&counters(2), 0, &[]).await;
    for (groups, count) in [(2, Some(1_u64)), (3, None), (2, Some(2))] {
        machines.system = counters(groups);
        machines.boot("a").await;
        machines.apply(Descriptor::new(1, "a", OnDeath::Wait).snapshots(Duration::ZERO)).await;
        let (inlet, outlet) = machines.host("a").open();
        inlet.send(machines.system.port("/in").unwrap(), 7_u64).await.unwrap();
        drop(inlet);
        let outputs = in_time(outlet.collect()).await;
        match count {
            Some(count) => assert_eq!(outputs.unwrap().on::<u64>(machines.system.port("/out").unwrap()), [count]),
            None => assert!(outputs.unwrap_err().message.contains("in 2 key groups, but this build has 3")),
        }
        machines.stop("a").await;
    }
}
