//! Plans, followed files and counters of hosts on real sockets. No live host is evicted if the machine stalls.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, io};

use quorate_actor::System;
use quorate_actor::cluster::membership::Settings;
use quorate_actor::cluster::providers::Test;
use quorate_actor::persistence::{Journal as _, MemoryJournal};
use quorate_actor::remote::Remote;
use quorate_grid::actors::Actors;
use quorate_grid::deployment::{BuildId, Plan, Rollout, SubsystemChange};
use quorate_grid::hosts::{Host, HostError, OnDeath};
use quorate_grid::picture::Counters;
use quorate_grid::{Builder, Descriptor, Port, Runner, Signals, StaticSystem};
use tokio::time::{sleep, timeout};
use tracing::instrument::WithSubscriber as _;

use crate::hosts::{add, around};

const LONG: Duration = Duration::from_secs(600);

fn sums() -> (StaticSystem, Port<u64>) {
    sums_after(0)
}

/// Each number of idle links makes a different build.
fn sums_after(links: usize) -> (StaticSystem, Port<u64>) {
    let system = Builder::new("sums");
    let (numbers, sums) = (system.input::<u64>("numbers").crosses(), system.output::<u64>("sums").crosses());
    let adder = system.inner("adder", |system| {
        let (input, output) = (system.input::<u64>("in").crosses(), system.output("out").crosses());
        let add = |sum: &mut u64, number| {
            *sum += number;
            *sum
        };
        input.map_with(system.state("sum", 0).portable(), add).to(output);
        (input, output)
    });
    (0..links).fold(numbers, |last, _| last.map(|it| it)).through(adder).to(sums);
    let numbers = numbers.port();
    (system.build().unwrap(), numbers)
}

pub(crate) async fn start(name: &str, system: &StaticSystem, provider: &Test) -> Host {
    let remote = Remote::builder(&System::new()).start().await.unwrap();
    Host::builder(name, system).settings(patient()).start(&remote, provider.clone()).await.unwrap()
}

fn patient() -> Settings {
    Settings { lease: LONG, suspect_after: LONG, join_timeout: LONG, change_timeout: LONG, ..Settings::default() }
}

async fn until(what: &str, holds: impl Fn() -> bool) {
    let wait = async {
        while !holds() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(LONG, wait).await.expect(what);
}

#[tokio::test]
async fn a_host_plans_what_it_would_apply() {
    let host = start("a", &sums().0, &Test::new()).await;
    let first = Descriptor::new(1, "a", OnDeath::Wait);
    assert_eq!(host.plan(&first).unwrap().rollout, Rollout::First);
    host.apply(first.clone()).await.unwrap();

    let plan = host.plan(&Descriptor::new(2, "a", OnDeath::Wait).place("/adder", "b", OnDeath::Wait)).unwrap();
    assert_eq!(plan.subsystems["/adder"], SubsystemChange::Moves { from: "a".into(), to: "b".into() });
    let stale = Descriptor::new(1, "b", OnDeath::Wait);
    let needs_journal = Descriptor::new(2, "a", OnDeath::Wait).snapshots(LONG);
    for refused in [stale, needs_journal, Descriptor::new(2, "a", OnDeath::Restore)] {
        assert_eq!(host.plan(&refused).unwrap_err().to_string(), host.apply(refused).await.unwrap_err().to_string());
    }
    assert_eq!(host.current_descriptor(), Some(first));
}

#[tokio::test]
async fn the_counters_of_all_hosts_are_those_of_the_reference_and_follow_a_move() {
    let ((system, numbers), provider) = (sums(), Test::new());
    let (a, b) = (start("a", &system, &provider).await, start("b", &system, &provider).await);
    assert_eq!(a.counters(), Counters::default());
    a.apply(Descriptor::new(1, "a", OnDeath::Wait).place("/adder", "b", OnDeath::Wait)).await.unwrap();
    let (inlet, _outlet) = a.open();
    inlet.send_all(Signals::of(numbers, 0..5)).await.unwrap();

    let mut reference = Runner::new(&system);
    reference.run(Signals::of(numbers, 0..5));
    let mut expected = Counters::new(system.schema(), reference.counts());
    for (path, host) in [("/", "a"), ("/adder", "b")] {
        let its = expected.systems.get_mut(path).unwrap();
        (its.host, its.queue_len) = (Some(host.into()), Some(0));
    }
    until("the joined counters are those of the reference", || {
        let (mut all, other) = (a.counters(), b.counters());
        all.contacts.extend(other.contacts);
        all.systems.extend(other.systems);
        // Nobody knows how long a tick takes.
        all.systems.values_mut().all(|its| its.mean_tick_seconds.take().is_some()) && all == expected
    })
    .await;
    assert!(!a.counters().contacts.contains_key("/adder/in"));

    a.apply(Descriptor::new(2, "a", OnDeath::Wait)).await.unwrap();
    until("b has no counters", || b.counters() == Counters::default()).await;
    inlet.send(numbers, 1).await.unwrap();
    until("a counts anew", || a.counters().contacts.get("/adder/in").is_some_and(|it| it.total == 1)).await;

    a.apply(Descriptor::new(3, "a", OnDeath::Wait).place("/adder", "b", OnDeath::Wait)).await.unwrap();
    until("the adder is back", || b.counters().systems.contains_key("/adder")).await;
    until("a has let it go", || !a.counters().systems.contains_key("/adder")).await;
    inlet.send(numbers, 1).await.unwrap();
    until("a has reached it", || a.counters().contacts["/sums"].total == 7).await;
    // Nobody evicts it, so the calls to it stay open.
    drop(b);
    inlet.send_all(Signals::of(numbers, 0..100)).await.unwrap();
    // Only a few of them are admitted, and the others count too.
    until("all of them wait", || a.counters().systems["/"].queue_len == Some(100)).await;
}

#[tokio::test]
async fn a_new_build_is_refused_while_the_old_one_runs() {
    let provider = Test::new();
    let running = start("a", &sums().0, &provider).await;
    running.apply(Descriptor::new(1, "a", OnDeath::Wait)).await.unwrap();
    let remote = Remote::builder(&System::new()).start().await.unwrap();
    let new = Host::builder("b", &sums_after(1).0).settings(patient()).start(&remote, provider).await;
    let Err(HostError::Differs { difference, .. }) = new else { panic!("{new:?}") };
    assert!(difference.starts_with("where this host has "), "{difference}");
    let [old, new] = [0, 1].map(|links| BuildId::of(sums_after(links).0.schema()));
    assert!(
        difference.ends_with(&format!("apply a descriptor with builds = [\"{old}\", \"{new}\"] first")),
        "{difference}"
    );
}

/// Whether an event in the adder's stream has this number.
async fn is_stored(journal: &MemoryJournal, sum: u64) -> bool {
    let mut events = Vec::new();
    // The first events may have been deleted.
    for after in 0..16 {
        events.extend(journal.read("$grid/sums/adder", after).await.unwrap());
    }
    events.iter().any(|event| event.windows(8).any(|bytes| bytes == sum.to_be_bytes()))
}

#[tokio::test]
async fn a_new_build_starts_after_the_old_one_has_stopped_and_has_its_states() {
    const NUMBER: u64 = 0x0102_0304_0506_0708;
    let (provider, journal) = (Test::new(), Arc::new(MemoryJournal::default()));
    let start = async |system: &StaticSystem| {
        let remote = Remote::builder(&System::new()).start().await.unwrap();
        // The dead host has to be evicted. A stall does no harm, since no other lives that could evict this one.
        let Settings { lease, suspect_after, .. } = Settings::default();
        let builder = Host::builder("a", system)
            .settings(Settings { lease, suspect_after, ..patient() })
            .journal(journal.clone());
        builder.start(&remote, provider.clone()).await.map(|host| (host, remote))
    };
    for build in 1..=2 {
        let (system, numbers) = sums_after(build as usize);
        let (host, remote) = start(&system).await.unwrap();
        host.apply(Descriptor::new(1, "a", OnDeath::Restore).snapshots(Duration::from_millis(1))).await.unwrap();
        let (inlet, _outlet) = host.open();
        inlet.send(numbers, NUMBER).await.unwrap();
        let stored = async {
            while !is_stored(&journal, build * NUMBER).await {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(LONG, stored).await.expect("the sum of all builds is stored");
        drop(host);
        remote.shutdown().await;
    }
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<String>>);

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().push_str(&String::from_utf8_lossy(bytes));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// All calls that had arrived used to be run in one go. A host then missed heartbeats, and was evicted.
#[tokio::test]
async fn slow_links_leave_their_thread_to_other_tasks() {
    let calls = Arc::new(AtomicUsize::new(0));
    let counted = calls.clone();
    let system = around(|input| {
        input.inspect(move |_: &u64| {
            counted.fetch_add(1, Relaxed);
            std::thread::sleep(Duration::from_millis(2));
        })
    });
    let host = start("a", &system, &Test::new()).await;
    host.apply(Descriptor::new(1, "a", OnDeath::Wait)).await.unwrap();
    let (inlet, outlet, _) = Actors::new(&system).detach_all().start(&System::new()).unwrap();
    for (inlet, _outlet) in [host.open(), (inlet, outlet)] {
        calls.store(0, Relaxed);
        inlet.send_all(Signals::of(system.port("/in").unwrap(), 0..400_u64)).await.unwrap();
        let mut seen = 0;
        while seen < 400 {
            tokio::task::yield_now().await;
            let before = std::mem::replace(&mut seen, calls.load(Relaxed));
            // A slow machine only makes it fewer.
            assert!(seen - before <= 40, "{} links in a row", seen - before);
        }
    }
}

#[test]
fn a_plan_refuses_a_build_that_no_host_could_start() {
    let unmarked = around::<u64, _>(|input| input.read(input.builder().state("seen", 0_u64)));
    let plan =
        Plan::between((around(add).schema(), None), (unmarked.schema(), &Descriptor::new(1, "a", OnDeath::Wait)));
    assert!(plan.unwrap_err().to_string().ends_with("/inner/seen: this state must be marked with `portable`"));
}

#[test]
fn the_format_of_values_and_the_stops_of_a_nested_run_are_part_of_a_build() {
    let build = |is_protobuf: bool, stop: usize| {
        let system = Builder::new("test");
        let (input, start) = (system.input::<u64>("in"), system.contact("start"));
        let input = if is_protobuf { input.crosses_as_protobuf() } else { input.crosses() };
        let (stops, output) = ([start.delay(), start.delay()], system.output("out").crosses());
        stops.iter().for_each(|stop| stop.to(output));
        input.nested_until(start, [stops[stop].into()]);
        BuildId::of(system.build().unwrap().schema())
    };
    assert_ne!(build(false, 0), build(true, 0));
    assert_ne!(build(false, 0), build(false, 1));
}

#[tokio::test]
async fn a_followed_file_is_applied_and_a_bad_one_changes_nothing() {
    let (host, log) = (start("a", &sums().0, &Test::new()).await, Log::default());
    let path = format!("{}/followed-{}.hcl", env!("CARGO_TARGET_TMPDIR"), std::process::id());
    let writer = log.clone();
    let subscriber = tracing_subscriber::fmt().with_writer(move || writer.clone()).finish();
    let logged = async |text: &str| until(text, || log.0.lock().unwrap().contains(text)).await;
    let [first, stale, second] =
        [(1, "a"), (1, "b"), (2, "b")].map(|(version, host)| Descriptor::new(version, host, OnDeath::Wait));
    let edit = async {
        logged("No such file").await;
        fs::write(&path, first.to_string()).unwrap();
        logged("version=1").await;
        for (text, problem) in [("\nversoin = 2".into(), "line 2: unknown key"), (stale.to_string(), "higher than 1")] {
            fs::write(&path, text).unwrap();
            logged(problem).await;
            assert_eq!(host.current_descriptor().as_ref(), Some(&first));
        }
        fs::write(&path, second.to_string()).unwrap();
        logged("version=2").await;
    };
    tokio::select! {
        never = host.follow_file(&path).with_subscriber(subscriber) => match never {},
        () = edit => fs::remove_file(&path).unwrap(),
    }
    assert_eq!(host.current_descriptor(), Some(second));
}
