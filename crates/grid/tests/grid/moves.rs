//! Moves that fail, and moves of large states, on simulated machines.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_actor::Epoch;
use quorate_actor::persistence::{Change, Head, Journal, JournalFuture, MemoryJournal, Opened};
use quorate_grid::deployment::{Trouble, TroubleKind};
use quorate_grid::flow::{Inlet, Outlet};
use quorate_grid::hosts::OnDeath;
use quorate_grid::{Contact, Descriptor, Runner, Signals, StaticSystem};
use serde::{Deserialize, Serialize};

use crate::hosts::{add, around};
use crate::machines::{Machines, in_time, pass};

/// One each millisecond outlasts a move.
const BUSY_SIGNALS: u64 = 300;

/// The outermost system on `a`, and `/inner` on this host.
fn on(version: u64, host: &str) -> Descriptor {
    Descriptor::new(version, "a", OnDeath::Wait).place("/inner", host, OnDeath::Wait)
}

/// A deployment that is open on `a`, with `/inner` on `b`.
struct Flow {
    machines: Machines,
    inlet: Inlet,
    outlet: Outlet,
}

impl Flow {
    async fn start(system: &StaticSystem, descriptor: Descriptor) -> Self {
        let machines = Machines::start(system, 0, &["a", "b"]).await;
        machines.apply(descriptor).await;
        let (inlet, outlet) = machines.host("a").open();
        Self { machines, inlet, outlet }
    }

    async fn ask(&mut self, number: u64) -> u64 {
        let system = &self.machines.system;
        self.inlet.send(system.port("/in").unwrap(), number).await.unwrap();
        let outputs = in_time(self.outlet.recv()).await.unwrap().unwrap();
        assert_eq!(outputs.len(), 1, "{outputs:?}");
        outputs.on(system.port::<u64>("/out").unwrap())[0]
    }

    /// Orders a move that fails for this reason.
    async fn fail_to_move(&self, descriptor: Descriptor, reason: &str) {
        self.machines.apply(descriptor).await;
        pass(2_000).await;
        assert!(self.machines.runs_on("/inner", "b"));
        let [trouble] = &self.troubles()[..] else { panic!("{:?}", self.troubles()) };
        assert_eq!((&*trouble.subsystem, trouble.kind, trouble.is_stuck), ("/inner", TroubleKind::Move, false));
        assert!(trouble.message.contains(reason), "{trouble}");
    }

    fn troubles(&self) -> Vec<Trouble> {
        self.machines.host("a").troubles()
    }

    /// Sends 1, 2, 3 and so on, from before a move until after it. Returns the outputs.
    async fn move_busily(system: &StaticSystem) -> Vec<u64> {
        let mut flow = Self::start(system, on(1, "b")).await;
        let mut outputs = vec![flow.ask(1).await];
        flow.machines.apply(on(2, "a")).await;
        for number in 2..=BUSY_SIGNALS {
            flow.inlet.send(system.port("/in").unwrap(), number).await.unwrap();
            pass(1).await;
        }
        assert!(flow.machines.runs_on("/inner", "a"));
        drop(flow.inlet);
        outputs.extend(in_time(flow.outlet.collect()).await.unwrap().on(system.port::<u64>("/out").unwrap()));
        outputs
    }
}

/// A sum that a new host can't decode while it is 13, and panics on while it is 14. The old host's own check passes.
#[derive(Clone, Serialize, Deserialize)]
#[serde(try_from = "u64", into = "u64")]
struct Touchy(u64);

thread_local!(static IS_BEING_CHECKED: std::cell::Cell<bool> = const { std::cell::Cell::new(false) });

impl From<Touchy> for u64 {
    fn from(Touchy(sum): Touchy) -> Self {
        IS_BEING_CHECKED.set(true);
        sum
    }
}

impl TryFrom<u64> for Touchy {
    type Error = &'static str;

    fn try_from(sum: u64) -> Result<Self, Self::Error> {
        if IS_BEING_CHECKED.take() {
            return Ok(Self(sum));
        }
        assert!(sum != 14, "on purpose");
        if sum == 13 { Err("13 is unlucky") } else { Ok(Self(sum)) }
    }
}

fn add_touchily(numbers: Contact<'_, u64>) -> Contact<'_, u64> {
    numbers.map_with(numbers.builder().state("sum", Touchy(0)).portable(), |Touchy(sum), number| {
        *sum += number;
        *sum
    })
}

#[tokio::test(start_paused = true)]
async fn a_state_that_cannot_be_decoded_stays_and_moves_once_it_can() {
    let mut flow = Flow::start(&around(add_touchily), on(1, "b")).await;
    assert_eq!(flow.ask(13).await, 13);
    flow.fail_to_move(on(2, "a"), "13 is unlucky").await;
    assert_eq!(flow.ask(1).await, 14);
    flow.fail_to_move(on(3, "a"), "panicked").await;
    assert_eq!(flow.ask(1).await, 15);
    pass(5_000).await;
    assert!(flow.machines.runs_on("/inner", "a"));
    assert_eq!(flow.troubles(), []);
    assert_eq!(flow.ask(1).await, 16);
}

#[tokio::test(start_paused = true)]
async fn a_subsystem_stays_and_stores_snapshots_if_its_new_host_has_no_journal() {
    let saved = |version, host| on(version, host).snapshots(Duration::ZERO);
    let mut flow = Flow::start(&around(add), saved(1, "b")).await;
    flow.machines.boot_with("c", None).await;
    assert_eq!(flow.ask(1).await, 1);
    flow.fail_to_move(saved(2, "c"), "this host has no journal").await;
    assert_eq!(flow.ask(10).await, 11);

    flow.machines.apply(saved(3, "b")).await;
    pass(1_000).await;
    assert_eq!(flow.troubles(), []);
    flow.machines.kill("b");
    flow.machines.boot("b").await;
    assert_eq!(flow.ask(100).await, 111);
}

/// Gives its subsystem a state that takes two pages.
fn enlarge(numbers: Contact<'_, u64>) -> Contact<'_, u64> {
    numbers.filter_with(numbers.builder().state("ballast", "x".repeat(300_000)).portable(), |_, _| true)
}

#[tokio::test(start_paused = true)]
async fn a_large_state_is_encoded_once_and_its_copy_catches_up() {
    static ENCODED: Mutex<Vec<u64>> = Mutex::new(Vec::new());
    static RUNS: AtomicU64 = AtomicU64::new(0);
    #[derive(Clone, Deserialize)]
    struct Sum(u64);
    impl Serialize for Sum {
        fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            ENCODED.lock().unwrap().push(self.0);
            serializer.serialize_newtype_struct("Sum", &self.0)
        }
    }
    let system = around(|numbers| {
        let callee = numbers.builder().inner("callee", |system| {
            let (input, output) = (system.input("in").crosses(), system.output("out").crosses());
            add(input).to(output);
            (input, output)
        });
        enlarge(numbers).through(callee).map_with(numbers.builder().state("sum", Sum(0)).portable(), |sum, number| {
            RUNS.fetch_add(1, Relaxed);
            sum.0 += number;
            sum.0
        })
    });
    let outputs = Flow::move_busily(&system).await;
    assert!(RUNS.load(Relaxed) > BUSY_SIGNALS, "the old start has run nothing after the copy");
    let encoded = ENCODED.lock().unwrap();
    assert_eq!(encoded.first(), encoded.last(), "the copy was thrown away");
    let expected = Runner::new(&system).run(Signals::of(system.port("/in").unwrap(), 1..=BUSY_SIGNALS));
    assert_eq!(outputs, expected.on(system.port::<u64>("/out").unwrap()));
}

#[tokio::test(start_paused = true)]
async fn a_copy_that_gives_different_results_is_thrown_away() {
    static TICKETS: AtomicU64 = AtomicU64::new(1);
    // Each output has the last ticket and a new one, so the outputs form a chain unless the state is replaced.
    let system = around(|numbers| {
        enlarge(numbers).map_with(numbers.builder().state("tickets", 0_u64).portable(), |tickets, _| {
            *tickets = *tickets << 32 | TICKETS.fetch_add(1, Relaxed);
            *tickets
        })
    });
    let outputs = Flow::move_busily(&system).await;
    assert!(TICKETS.load(Relaxed) > BUSY_SIGNALS + 1, "no copy has run");
    assert_eq!(outputs.len() as u64, BUSY_SIGNALS);
    assert!(outputs.windows(2).all(|pair| pair[0] & 0xffff_ffff == pair[1] >> 32), "{outputs:x?}");
}

#[tokio::test(start_paused = true)]
async fn a_move_repeats_no_side_effect() {
    let seen = Arc::new(Mutex::new(Vec::new()));
    let log = seen.clone();
    Flow::move_busily(&around(|numbers| {
        enlarge(numbers).inspect(move |it| log.lock().unwrap().push(*it)).labelled("audit")
    }))
    .await;
    assert_eq!(*seen.lock().unwrap(), Vec::from_iter(1..=BUSY_SIGNALS));
}

/// It holds a lock through each write, as a transaction does.
#[derive(Default)]
struct Locking(tokio::sync::Mutex<MemoryJournal>);

impl Journal for Locking {
    fn open<'a>(&'a self, stream: &'a str, epoch: Epoch) -> JournalFuture<'a, Opened> {
        Box::pin(async move { self.0.lock().await.open(stream, epoch).await })
    }

    fn write<'a>(&'a self, stream: &'a str, epoch: Epoch, last: u64, change: Change) -> JournalFuture<'a, Head> {
        Box::pin(async move {
            let journal = self.0.lock().await;
            pass(100).await;
            journal.write(stream, epoch, last, change).await
        })
    }

    fn read<'a>(&'a self, stream: &'a str, after: u64) -> JournalFuture<'a, Vec<Vec<u8>>> {
        Box::pin(async move { self.0.lock().await.read(stream, after).await })
    }
}

#[tokio::test(start_paused = true)]
async fn a_subsystem_that_stops_during_a_snapshot_leaves_the_journal_to_its_successor() {
    let (mut machines, journal) = (Machines::start(&around(add), 0, &[]).await, Arc::new(Locking::default()));
    for name in ["a", "b"] {
        machines.boot_with(name, Some(journal.clone())).await;
    }
    machines.apply(on(1, "b").snapshots(Duration::ZERO)).await;
    let (inlet, outlet) = machines.host("a").open();
    let mut flow = Flow { machines, inlet, outlet };
    assert_eq!(flow.ask(1).await, 1);
    flow.machines.apply(on(2, "a").snapshots(Duration::ZERO)).await;
    pass(3_000).await;
    assert!(flow.machines.runs_on("/inner", "a"));
    assert_eq!(flow.ask(1).await, 2);
}
