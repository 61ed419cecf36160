//! Faults of hosts that reviews have found, on simulated machines.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::future::pending;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use quorate_actor::Epoch;
use quorate_actor::persistence::{Change, Head, Journal, JournalFuture, Opened, PersistenceError};
use quorate_grid::flow::{Inlet, Outlet};
use quorate_grid::hosts::{OnDeath, Spread};
use quorate_grid::{Builder, Contact, Descriptor, Runner, Signals, StaticSystem};
use serde::{Deserialize, Serialize, Serializer};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::hosts::{add, around};
use crate::machines::{Machines, in_time, pass};

/// Time enough for a descriptor to spread, a subsystem to move or fail and start again, and a snapshot to be stored.
const SETTLE_MS: u64 = 3_000;

/// The outermost system on `a`, and `/inner` on this host.
fn plain(version: u64, host: &str) -> Descriptor {
    Descriptor::new(version, "a", OnDeath::Wait).place("/inner", host, OnDeath::Move)
}

/// With only those snapshots that are required.
fn saved(version: u64, host: &str) -> Descriptor {
    plain(version, host).place("/inner", host, OnDeath::Restore).snapshots(Duration::from_secs(3_600))
}

/// A deployment that is open on `a`.
struct Flow {
    machines: Machines,
    inlet: Inlet,
    outlet: Outlet,
}

impl Flow {
    async fn start(system: &StaticSystem, names: &[&'static str], descriptor: Descriptor) -> Self {
        let machines = Machines::start(system, 0, names).await;
        machines.apply(descriptor).await;
        let (inlet, outlet) = machines.host("a").open();
        Self { machines, inlet, outlet }
    }

    async fn settle_on(&self, descriptor: Descriptor) {
        self.machines.apply(descriptor).await;
        pass(SETTLE_MS).await;
    }

    async fn ask(&mut self, number: u64) -> u64 {
        let system = &self.machines.system;
        self.inlet.send(system.port("/in").unwrap(), number).await.unwrap();
        let outputs = in_time(self.outlet.recv()).await.unwrap().unwrap();
        assert_eq!(outputs.len(), 1, "{outputs:?}");
        // Until the call is released, a new start could get it again, and would need no snapshot.
        pass(500).await;
        outputs.on(system.port::<u64>("/out").unwrap())[0]
    }
}

#[tokio::test(start_paused = true)]
async fn snapshots_that_are_turned_on_again_cover_what_came_in_between() {
    let mut flow = Flow::start(&around(add), &["a", "b"], saved(1, "b")).await;
    assert_eq!(flow.ask(1).await, 1);
    flow.settle_on(plain(2, "b")).await;
    assert_eq!(flow.ask(10).await, 11);
    flow.settle_on(saved(3, "b")).await;
    flow.machines.kill("b");
    assert_eq!(flow.ask(100).await, 111);
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_from_before_they_were_turned_off_does_not_come_back() {
    let often = saved(1, "b").snapshots(Duration::ZERO);
    let mut flow = Flow::start(&around(add), &["a", "b", "c"], often).await;
    assert_eq!(flow.ask(1).await, 1);
    flow.settle_on(plain(2, "b")).await;
    assert_eq!(flow.ask(10).await, 11);
    flow.machines.kill("b");
    assert_eq!(flow.ask(100).await, 100);
    flow.settle_on(saved(3, "c")).await;
    flow.machines.kill("c");
    assert_eq!(flow.ask(1_000).await, 1_100);
}

/// With snapshots, the caller also keeps calls that have their answers.
#[tokio::test(start_paused = true)]
async fn only_the_calls_without_an_answer_are_dealt_to_new_instances() {
    let system = around(|input| input.map(|number: u64| 2 * number));
    let on = |version, hosts: &[&str]| {
        saved(version, "a").instances("/inner", hosts.iter().copied(), Spread::RoundRobin, OnDeath::Wait)
    };
    let mut flow = Flow::start(&system, &["a", "b"], on(1, &["b", "b"])).await;
    assert_eq!([flow.ask(1).await, flow.ask(2).await], [2, 4]);
    flow.machines.kill("b");
    flow.inlet.send_all(Signals::of(system.port("/in").unwrap(), 3..7_u64)).await.unwrap();
    pass(SETTLE_MS).await;
    flow.machines.apply(on(2, &["a", "a", "a"])).await;
    drop(flow.inlet);
    let outputs = in_time(flow.outlet.collect()).await.unwrap();
    assert_eq!(outputs.on(system.port::<u64>("/out").unwrap()), [6, 8, 10, 12]);
}

/// A journal that never answers.
pub(crate) struct Silent;

impl Journal for Silent {
    fn open<'a>(&'a self, _: &'a str, _: Epoch) -> JournalFuture<'a, Opened> {
        Box::pin(pending())
    }

    fn write<'a>(&'a self, _: &'a str, _: Epoch, _: u64, _: Change) -> JournalFuture<'a, Head> {
        Box::pin(pending())
    }

    fn read<'a>(&'a self, _: &'a str, _: u64) -> JournalFuture<'a, Vec<Vec<u8>>> {
        Box::pin(pending())
    }
}

/// A journal that is out of reach.
struct Failing;

impl Journal for Failing {
    fn open<'a>(&'a self, _: &'a str, _: Epoch) -> JournalFuture<'a, Opened> {
        Box::pin(async { Err(PersistenceError::Storage("permission denied".into())) })
    }

    fn write<'a>(&'a self, _: &'a str, _: Epoch, _: u64, _: Change) -> JournalFuture<'a, Head> {
        unreachable!("no stream is open")
    }

    fn read<'a>(&'a self, _: &'a str, _: u64) -> JournalFuture<'a, Vec<Vec<u8>>> {
        unreachable!("no stream is open")
    }
}

#[tokio::test(start_paused = true)]
async fn a_move_to_a_host_that_cannot_read_the_journal_can_be_taken_back() {
    let mut flow = Flow::start(&around(add), &["a", "c"], saved(1, "c")).await;
    flow.machines.boot_with("b", Some(Arc::new(Failing))).await;
    assert_eq!(flow.ask(1).await, 1);
    flow.settle_on(saved(2, "b")).await;
    flow.settle_on(saved(3, "c")).await;
    assert_eq!(flow.ask(10).await, 11);
}

#[tokio::test(start_paused = true)]
async fn a_move_hands_on_the_duty_to_store_a_snapshot() {
    let mut flow = Flow::start(&around(add), &["a", "c"], plain(1, "b")).await;
    flow.machines.boot_with("b", Some(Arc::new(Silent))).await;
    assert_eq!(flow.ask(1).await, 1);
    flow.settle_on(saved(2, "b")).await;
    flow.settle_on(saved(3, "c")).await;
    assert!(flow.machines.runs_on("/inner", "c"));
    flow.machines.kill("b");
    flow.machines.kill("c");
    assert_eq!(flow.ask(10).await, 11);
}

#[tokio::test(start_paused = true)]
async fn a_host_without_a_journal_loses_no_state_when_snapshots_are_asked_for() {
    let mut flow = Flow::start(&around(add), &["a", "c"], plain(1, "b")).await;
    flow.machines.boot_with("b", None).await;
    assert_eq!(flow.ask(1).await, 1);
    flow.settle_on(saved(2, "b").snapshots(Duration::ZERO)).await;
    assert_eq!(flow.ask(10).await, 11);
    flow.settle_on(saved(3, "c")).await;
    assert_eq!(flow.ask(100).await, 111);
    // It can't start there, so the last host keeps the image.
    flow.settle_on(saved(4, "b")).await;
    assert!(flow.machines.runs_on("/inner", "c"));
    flow.settle_on(saved(5, "a")).await;
    assert_eq!(flow.ask(1_000).await, 1_111);
}

#[tokio::test(start_paused = true)]
async fn a_state_that_cannot_be_encoded_stays_where_it_is() {
    static IS_BROKEN: AtomicBool = AtomicBool::new(true);
    #[derive(Clone, Deserialize)]
    #[serde(transparent)]
    struct Sum(u64);
    impl Serialize for Sum {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            if IS_BROKEN.load(Relaxed) {
                Err(serde::ser::Error::custom("on purpose"))
            } else {
                self.0.serialize(serializer)
            }
        }
    }
    let system = around(|input| {
        input.map_with(input.builder().state("sum", Sum(0)).portable(), |Sum(sum), number: u64| {
            *sum += number;
            *sum
        })
    });
    let mut flow = Flow::start(&system, &["a", "b", "c"], plain(1, "b")).await;
    assert_eq!(flow.ask(1).await, 1);
    flow.settle_on(saved(2, "b")).await;
    assert_eq!(flow.ask(10).await, 11);

    // Once it is mended, snapshots are stored again.
    IS_BROKEN.store(false, Relaxed);
    drop(flow.inlet);
    in_time(flow.outlet.collect()).await.unwrap();
    (flow.inlet, flow.outlet) = flow.machines.host("a").open();

    IS_BROKEN.store(true, Relaxed);
    flow.settle_on(saved(3, "c")).await;
    assert_eq!(flow.ask(100).await, 111);
    assert!(flow.machines.runs_on("/inner", "b"));
    IS_BROKEN.store(false, Relaxed);
    pass(SETTLE_MS).await;
    assert!(flow.machines.runs_on("/inner", "c"));
    assert_eq!(flow.ask(1_000).await, 1_111);
}

#[tokio::test(start_paused = true)]
async fn the_states_of_joins_move() {
    let system = around(|input: Contact<'_, u64>| {
        let (system, tens) = (input.builder(), input.filter(|number| number % 10 == 0));
        let lists = input.collect_until(system.state("list", Vec::new()).portable(), tens, 9);
        let both = input.combine_latest(system.state("both", (None, Some(Vec::new()))).portable(), lists);
        let with_ten = both.with_latest(system.state("ten", None).portable(), tens);
        with_ten.map(|((last, list), ten)| last + list.iter().sum::<u64>() + ten.unwrap_or(0))
    });
    let (input, output) = (system.port("/in").unwrap(), system.port::<u64>("/out").unwrap());
    let mut flow = Flow::start(&system, &["a", "b", "c"], plain(1, "b")).await;
    let mut reference = Runner::new(&system);
    for (version, (number, host)) in (2..).zip([(1_u64, "c"), (2, "b"), (10, "c"), (3, "b"), (20, "c")]) {
        flow.inlet.send(input, number).await.unwrap();
        let outputs = in_time(flow.outlet.recv()).await.unwrap().unwrap();
        assert_eq!(outputs.on(output), reference.send(input, number).on(output));
        flow.settle_on(plain(version, host)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn hosts_agree_on_one_of_two_descriptors_with_the_same_version() {
    let machines = Machines::start(&around(add), 0, &["a", "b"]).await;
    let [a, b] = ["a", "b"].map(|name| machines.host(name));
    _ = tokio::join!(a.apply(plain(1, "a")), b.apply(plain(1, "b")));
    pass(SETTLE_MS).await;
    assert_eq!(a.current_descriptor().unwrap(), b.current_descriptor().unwrap());
}

/// Nothing wakes it for those answers: they have come before it makes their calls again.
#[tokio::test(start_paused = true)]
async fn a_restored_caller_does_not_wait_for_answers_that_it_has() {
    let system = around(|input: Contact<'_, u64>| {
        let sum = input.builder().state("sum", 0).portable();
        let leaf = input.builder().inner("leaf", |system| {
            let (input, output) = (system.input::<u64>("in").crosses(), system.output("out").crosses());
            input.to(output);
            (input, output)
        });
        // A state on both sides of the call allows one run at a time.
        let added = input.map_with(sum, |sum, number| *sum + number).through(leaf);
        added.map_with(sum, std::mem::replace)
    });
    let descriptor = saved(1, "b").place("/inner/leaf", "a", OnDeath::Wait);
    let mut flow = Flow::start(&system, &["a", "b"], descriptor).await;
    flow.inlet.send_all(Signals::of(system.port("/in").unwrap(), [1_u64; 1_000])).await.unwrap();
    in_time(flow.inlet.quiescent()).await.unwrap();
    while flow.outlet.try_recv().is_some() {}
    flow.machines.kill("b");
    let killed = Instant::now();
    assert_eq!(flow.ask(1).await, 1_000);
    assert!(killed.elapsed() < Duration::from_secs(15), "{:?}", killed.elapsed());
}

/// All calls that had arrived used to be run at once, whatever the size of their answers.
#[tokio::test(start_paused = true)]
async fn large_answers_are_not_made_long_before_they_can_be_sent() {
    // The clock stands still while a subsystem works, and moves while it waits for credit.
    let made = Arc::new(Mutex::new(BTreeMap::<Instant, usize>::new()));
    let noted = made.clone();
    let system = Builder::new("test");
    let inner = system.inner("inner", |system| {
        let (input, output) = (system.input::<u8>("in").crosses(), system.output("out").crosses());
        let seen = input.inspect(move |_| *noted.lock().unwrap().entry(Instant::now()).or_default() += 1);
        seen.map(|it| Bytes::from(vec![it; 400_000])).to(output);
        (input, output)
    });
    let answers = system.input::<u64>("in").crosses().flat_map(|count| 0..count as u8).through(inner);
    answers.filter(|bytes| bytes[0] == 39).map(|bytes| bytes.len() as u64).to(system.output("out").crosses());
    let mut flow = Flow::start(&system.build().unwrap(), &["a", "b"], plain(1, "b")).await;
    assert_eq!(flow.ask(40).await, 400_000);
    // Eleven are just over 4 MiB.
    assert!(made.lock().unwrap().values().all(|at_once| *at_once <= 11), "{made:?}");
}

#[tokio::test(start_paused = true)]
async fn of_two_hosts_that_open_at_once_exactly_one_fails() {
    let system = around(add);
    let machines = Machines::start(&system, 0, &["a", "b"]).await;
    machines.apply(plain(1, "b")).await;
    pass(SETTLE_MS).await;
    let opened = ["a", "b"].map(|name| machines.host(name).open());
    pass(SETTLE_MS).await;
    let mut outcomes = Vec::new();
    for (inlet, mut outlet) in opened {
        drop(inlet.send(system.port("/in").unwrap(), 1_u64).await);
        let outputs = in_time(outlet.recv()).await.map_err(|failed| failed.message);
        outcomes.push(outputs.map(|outputs| outputs.unwrap().take(system.port::<u64>("/out").unwrap())));
    }
    outcomes.sort();
    assert_eq!(outcomes, [Ok(vec![1]), Err("the deployment was opened again".into())]);
}

/// The second used to get the generation of the first, if it came while that was still making its states.
#[tokio::test(start_paused = true)]
async fn of_two_threads_that_open_one_host_at_once_exactly_one_fails() {
    thread_local!(static INTRUDER: Cell<Option<Box<dyn FnOnce()>>> = const { Cell::new(None) });
    /// Its clone stands for the moment at which the other thread comes.
    #[derive(Serialize, Deserialize)]
    struct Trap;
    impl Clone for Trap {
        fn clone(&self) -> Self {
            INTRUDER.take().into_iter().for_each(|intruder| intruder());
            Self
        }
    }
    let system = around(|input| input.map_with(input.builder().state("trap", Trap).portable(), |_, it: u64| it));
    let machines = Rc::new(Machines::start(&system, 0, &["a"]).await);
    machines.apply(plain(1, "a")).await;
    pass(SETTLE_MS).await;
    let ((sender, second), shared) = (oneshot::channel(), machines.clone());
    INTRUDER.set(Some(Box::new(move || drop(sender.send(shared.host("a").open())))));
    let (_inlet, mut outlet) = machines.host("a").open();
    assert_eq!(in_time(outlet.recv()).await.unwrap_err().message, "the deployment was opened again");
    let (inlet, mut outlet) = second.await.unwrap();
    inlet.send(system.port("/in").unwrap(), 1_u64).await.unwrap();
    assert_eq!(in_time(outlet.recv()).await.unwrap().unwrap().len(), 1);
}
