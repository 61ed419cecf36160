//! Feeders on simulated machines. Deaths at random moments are left to `quorate-grid-sim`.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::FutureExt as _;
use quorate_actor::Epoch;
use quorate_actor::persistence::{Change, Head, Journal, JournalFuture, MemoryJournal, Opened};
use quorate_grid::flow::ErrorKind;
use quorate_grid::hosts::{Deliveries, Feeder, OnDeath, OnPoison};
use quorate_grid::{Builder, Descriptor, Signals, StaticSystem, Value};

use crate::hosts::{add, around};
use crate::machines::{Machines, in_time, pass};

fn saved(version: u64) -> Descriptor {
    Descriptor::new(version, "b", OnDeath::Wait).snapshots(Duration::from_secs(3_600))
}

async fn start(system: StaticSystem) -> Machines {
    let machines = Machines::start(&system, 0, &["a", "b"]).await;
    machines.apply(saved(1)).await;
    machines
}

struct Ends(Feeder, Deliveries, StaticSystem);

impl Ends {
    async fn open(machines: &Machines, host: &str, name: &str) -> Self {
        let (feeder, deliveries) = in_time(machines.host(host).feeder(name)).await.unwrap();
        Self(feeder, deliveries, machines.system.clone())
    }

    async fn send(&mut self, value: impl Value, position: &str) -> Result<(), String> {
        in_time(self.0.send(Signals::of(self.2.port("/in").unwrap(), [value]), position)).await.map_err(|it| it.message)
    }

    async fn next<T: Value>(&mut self) -> (u64, T) {
        let mut delivery = in_time(self.1.recv()).await.unwrap().unwrap();
        (delivery.number, delivery.signals.take(self.2.port("/out").unwrap()).remove(0))
    }
}

#[tokio::test(start_paused = true)]
async fn positions_outputs_and_the_merged_order_outlast_all_processes() {
    let mut machines = start(around(add)).await;
    let (mut odd, mut even) = (Ends::open(&machines, "a", "odd").await, Ends::open(&machines, "b", "even").await);
    assert_eq!(odd.0.position(), None);
    odd.send(1_u64, "first").await.unwrap();
    even.send(10_u64, "second").await.unwrap();
    assert_eq!([odd.next().await, even.next().await], [(1, 1_u64), (1, 11)]);
    odd.1.acknowledge(1).await.unwrap();
    odd.send(100_u64, "third").await.unwrap();

    ["a", "b"].into_iter().for_each(|name| machines.kill(name));
    machines.boot("a").await;
    machines.boot("b").await;
    machines.apply(saved(1)).await;
    let refusal = in_time(machines.host("a").open().1.recv()).await.unwrap_err();
    assert!(refusal.message.contains("has feeders"), "{refusal}");
    let (mut odd, mut even) = (Ends::open(&machines, "b", "odd").await, Ends::open(&machines, "a", "even").await);
    assert_eq!([odd.0.position().unwrap(), even.0.position().unwrap()], ["third", "second"].map(str::as_bytes));
    even.send(1_000_u64, "fourth").await.unwrap();
    assert_eq!([odd.next().await, even.next().await, even.next().await], [(2, 111_u64), (1, 11), (2, 1_111)]);
    drop(odd.0);
    assert!(in_time(odd.1.recv()).await.unwrap().is_none());
}

#[tokio::test(start_paused = true)]
async fn large_batches_go_in_pieces_and_outlast_a_checkpoint() {
    let mut machines = start(around::<String, _>(|it| it)).await;
    let (mut ends, text) =
        (Ends::open(&machines, "a", "large").await, |number: u64| format!("{number}ab").repeat(200_000));
    for number in 1..=3 {
        ends.send(text(number), "").await.unwrap();
    }
    machines.kill("b");
    machines.boot("b").await;
    for number in 1..=3 {
        assert!(ends.next().await == (number, text(number)));
    }
}

#[tokio::test(start_paused = true)]
async fn a_feeder_that_acknowledges_nothing_holds_up_only_itself() {
    let machines = start(around(|it| it.map(|len: usize| "x".repeat(len)))).await;
    let (mut lazy, mut other) = (Ends::open(&machines, "b", "lazy").await, Ends::open(&machines, "b", "other").await);
    lazy.send(16_usize << 20, "").await.unwrap();
    other.send(1_usize, "").await.unwrap();
    assert_eq!(other.next().await, (1, "x".to_owned()));
    let mut held = std::pin::pin!(lazy.0.send(Signals::new(), ""));
    assert!(tokio::time::timeout(Duration::from_secs(6), &mut held).await.is_err());
    other.send(2_usize, "").await.unwrap();
    lazy.1.acknowledge(1).await.unwrap();
    in_time(held).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn what_could_lose_or_double_signals_is_refused() {
    let machines = start(around(add)).await;
    let (mut old, mut new) = (Ends::open(&machines, "b", "one").await, Ends::open(&machines, "a", "one").await);
    assert!(old.send(1_u64, "").await.unwrap_err().ends_with("it was opened again"));
    assert!(new.1.acknowledge(1).await.unwrap_err().message.ends_with("the last is 0"));
    assert!(new.send(1_u64, &"x".repeat(65_537)).await.unwrap_err().ends_with("the limit is 65536"));
    new.send(2_u64, "").await.unwrap();
    assert_eq!(new.next().await, (1, 2_u64));
    assert_eq!(new.send(3_u64, "").now_or_never(), None);
    assert!(new.send(3_u64, "").await.unwrap_err().ends_with("open it again"));
    assert!(machines.host("a").feeder("").await.unwrap_err().message.ends_with("1 to 256 bytes"));
    machines.apply(Descriptor::new(2, "b", OnDeath::Wait)).await;
    assert!(machines.host("a").feeder("one").await.unwrap_err().message.ends_with("with snapshots"));
}

#[tokio::test(start_paused = true)]
async fn a_feeder_hears_of_a_poison_signal() {
    let machines = start(around(|it| it.map(|n: u64| 100 / n))).await;
    let mut ends = Ends::open(&machines, "a", "one").await;
    ends.send(0_u64, "").await.unwrap();
    let failed = in_time(ends.1.recv()).await.unwrap_err();
    assert!(failed.message.ends_with("/inner/in = 0"));
    assert_eq!(failed.kind, ErrorKind::Stuck);
}

#[tokio::test(start_paused = true)]
async fn an_error_says_what_a_feeder_can_do_next() {
    let mut machines = start(around(add)).await;
    let open = async || machines.host("a").feeder("one").await.unwrap().0;
    let (mut old, mut new) = (open().await, open().await);
    let kind = async |feeder: &mut Feeder, position_len| {
        feeder.send(Signals::new(), vec![0; position_len]).await.unwrap_err().kind
    };
    assert_eq!(kind(&mut old, 0).await, ErrorKind::Replaced);
    assert_eq!(kind(&mut old, 0).await, ErrorKind::InDoubt);
    assert_eq!(kind(&mut new, 1 << 20).await, ErrorKind::Refused);
    machines.stop("a").await;
    assert_eq!(kind(&mut new, 0).await, ErrorKind::HostStopped);
}

#[tokio::test(start_paused = true)]
async fn a_feeder_hears_that_the_journal_has_lost_its_batches() {
    let mut machines = start(around(add)).await;
    let mut ends = Ends::open(&machines, "a", "one").await;
    ends.send(1_u64, "").await.unwrap();
    machines.kill("b");
    machines.boot_with("b", Some(Arc::new(MemoryJournal::new()))).await;
    assert!(ends.send(2_u64, "").await.unwrap_err().contains("the journal has lost"));
    assert!(in_time(ends.1.recv()).await.unwrap_err().message.contains("the journal has lost"));
}

#[tokio::test(start_paused = true)]
async fn a_last_signal_that_was_set_aside_does_not_come_again() {
    let mut machines = start(around(|it| it.map(|n: u64| 100 / n))).await;
    machines.apply(saved(2).on_poison(OnPoison::SetAside)).await;
    let mut ends = Ends::open(&machines, "b", "one").await;
    ends.send(0_u64, "after").await.unwrap();
    assert_eq!(in_time(ends.1.recv()).await.unwrap().unwrap().signals.errors().len(), 1);
    ends.1.acknowledge(1).await.unwrap();
    machines.kill("b");
    machines.boot("b").await;
    let mut ends = Ends::open(&machines, "b", "one").await;
    assert_eq!(ends.0.position().unwrap(), b"after");
    ends.send(2_u64, "").await.unwrap();
    assert_eq!(ends.next().await, (2, 50_u64));
}

/// As after a change from a support node, whose epochs come from the clock, to Quorate.
#[tokio::test(start_paused = true)]
async fn fences_from_a_different_provider_are_overtaken() {
    let (system, journal) = (around(add), Arc::new(MemoryJournal::new()));
    let (stream, fence) = (|path| format!("$grid/{}{path}", system.schema().name), Epoch { view: 1 << 40, serial: 1 });
    for path in ["/", "/inner", "/$feeders"] {
        journal.open(&stream(path), fence).await.unwrap();
    }
    let mut machines = Machines::start(&system, 0, &["a"]).await;
    machines.boot_with("b", Some(journal.clone())).await;
    machines.apply(saved(1)).await;
    let mut ends = Ends::open(&machines, "a", "one").await;
    ends.send(7_u64, "").await.unwrap();
    assert_eq!(ends.next().await, (1, 7_u64));
    assert!(journal.open(&stream("/$feeders"), fence).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_value_that_cannot_be_encoded_is_refused_with_its_batch() {
    let machines = start(around::<SystemTime, _>(|it| it)).await;
    let mut ends = Ends::open(&machines, "a", "one").await;
    assert!(ends.send(UNIX_EPOCH - Duration::from_secs(1), "past").await.unwrap_err().contains("can't be encoded"));
    assert_eq!(ends.0.position(), None);
    ends.send(UNIX_EPOCH, "").await.unwrap();
    assert_eq!(ends.next().await, (1, UNIX_EPOCH));
}

fn dividing(input: &str, output: &str, least: u64) -> StaticSystem {
    let system = Builder::new("test");
    system.input(input).crosses().map(move |n: u64| 100 / n.max(least)).to(system.output(output).crosses());
    system.build().unwrap()
}

async fn restart_as(machines: &mut Machines, system: StaticSystem) {
    if machines.is_up("a") {
        machines.stop("a").await;
    }
    machines.system = system;
    machines.boot("a").await;
    machines.apply(saved(1).place("/", "a", OnDeath::Wait)).await;
}

#[tokio::test(start_paused = true)]
async fn signals_wait_for_a_build_that_has_their_contacts() {
    let mut machines = Machines::start(&dividing("in", "out", 0), 0, &[]).await;
    restart_as(&mut machines, dividing("in", "out", 0)).await;
    Ends::open(&machines, "a", "one").await.send(0_u64, "").await.unwrap();
    restart_as(&mut machines, dividing("renamed", "out", 1)).await;
    assert!(in_time(machines.host("a").feeder("one")).await.unwrap_err().message.contains("lacks the input /in"));
    for _ in 0..2 {
        restart_as(&mut machines, dividing("in", "out", 1)).await;
        assert_eq!(Ends::open(&machines, "a", "one").await.next().await, (1, 100_u64));
        restart_as(&mut machines, dividing("in", "renamed", 1)).await;
        let mut ends = Ends::open(&machines, "a", "one").await;
        assert!(in_time(ends.1.recv()).await.unwrap_err().message.contains("lacks the output /out"));
    }
}

/// A write takes 20 ms.
struct Slow(MemoryJournal);

impl Journal for Slow {
    fn open<'a>(&'a self, stream: &'a str, epoch: Epoch) -> JournalFuture<'a, Opened> {
        self.0.open(stream, epoch)
    }

    fn write<'a>(&'a self, stream: &'a str, epoch: Epoch, expected: u64, change: Change) -> JournalFuture<'a, Head> {
        pass(20).then(move |()| self.0.write(stream, epoch, expected, change)).boxed()
    }

    fn read<'a>(&'a self, stream: &'a str, after: u64) -> JournalFuture<'a, Vec<Vec<u8>>> {
        self.0.read(stream, after)
    }
}

#[tokio::test(start_paused = true)]
async fn outputs_catch_up_with_a_steady_stream_of_small_batches() {
    let mut machines = Machines::start(&around(add), 0, &["a"]).await;
    machines.boot_with("b", Some(Arc::new(Slow(MemoryJournal::new())))).await;
    machines.apply(saved(1)).await;
    let Ends(mut feeder, mut deliveries, system) = Ends::open(&machines, "b", "steady").await;
    let mut send = async |batches| {
        for _ in 0..batches {
            feeder.send(Signals::of(system.port("/in").unwrap(), [1_u64]), "").await.unwrap();
        }
    };
    in_time(send(200)).await;
    let receive = async { while deliveries.recv().await.unwrap().unwrap().number < 210 {} };
    tokio::select! {
        () = send(40) => panic!("the outputs are still far behind"),
        () = in_time(receive) => {}
    }
}
