//! A grid says when it is stuck, and goes on once that is mended.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use quorate_grid::actors::Actors;
use quorate_grid::deployment::{Overview, Phase, Stall, Status};
use quorate_grid::flow::{ErrorKind, FlowError, Inlet, Outlet};
use quorate_grid::hosts::{BuildId, OnDeath, OnDivergence, OnPoison, TroubleKind};
use quorate_grid::{Builder, Contact, Descriptor, Signals, StaticSystem, Value};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tokio::time::timeout;

use crate::hosts::{add, around};
use crate::machines::{Machines, in_time, pass};

/// The outermost system on `a`, and `/inner` on `b`.
fn plain(version: u64) -> Descriptor {
    Descriptor::new(version, "a", OnDeath::Wait).place("/inner", "b", OnDeath::Wait)
}

/// With only those snapshots that are required.
fn saved(version: u64) -> Descriptor {
    plain(version).snapshots(Duration::from_secs(3_600))
}

/// Through the subsystem `leaf`.
fn leaf<T: Value + Serialize + DeserializeOwned>(
    from: Contact<'_, T>,
    wire: impl for<'b> FnOnce(Contact<'b, T>) -> Contact<'b, u64>,
) -> Contact<'_, u64> {
    from.through(from.builder().inner("leaf", |system| {
        let (input, output) = (system.input("in").crosses(), system.output("out").crosses());
        wire(input).to(output);
        (input, output)
    }))
}

/// A deployment on `a` and `b` that is open on `a`.
struct Flow {
    system: StaticSystem,
    machines: Machines,
    inlet: Inlet,
    outlet: Outlet,
}

impl Flow {
    async fn start(system: StaticSystem, descriptor: Descriptor) -> Self {
        let machines = Machines::start(&system, 0, &["a", "b"]).await;
        machines.apply(descriptor).await;
        let (inlet, outlet) = machines.host("a").open();
        Self { system, machines, inlet, outlet }
    }

    async fn send(&self, numbers: impl IntoIterator<Item = u64>) {
        self.inlet.send_all(Signals::of(self.system.port("/in").unwrap(), numbers)).await.unwrap();
    }

    async fn signals(&mut self, count: usize) -> Signals {
        let mut all = Signals::new();
        while all.len() < count {
            all.append(in_time(self.outlet.recv()).await.unwrap().unwrap());
        }
        all
    }

    async fn expect(&mut self, numbers: &[u64]) {
        assert_eq!(self.signals(numbers.len()).await.on::<u64>(self.system.port("/out").unwrap()), numbers);
    }

    async fn expect_stall(&mut self, words: &[&str]) {
        let FlowError { kind, path, message, trouble, .. } =
            in_time(self.outlet.recv()).await.map(|it| it.unwrap().len()).unwrap_err();
        assert_eq!((kind, trouble.unwrap().to_string()), (ErrorKind::Stuck, message.clone()));
        assert!(path == "/inner" && words.iter().all(|it| message.contains(it)), "{path}: {message}");
    }

    async fn restart_b(&mut self, system: StaticSystem) {
        self.machines.kill("b");
        self.machines.system = system;
        self.machines.boot("b").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_poison_signal_is_named_and_waits_for_a_fix() {
    for descriptor in [plain(1), saved(1)] {
        let mut flow = Flow::start(around(|it| it.map(|n: u64| 100 / n)), descriptor).await;
        flow.send([1, 4, 0, 2]).await;
        flow.expect(&[100, 25]).await;
        flow.expect_stall(&["divide by zero", "/inner/in = 0"]).await;
        let stall = flow.inlet.quiescent().await.unwrap_err();
        assert!(stall.to_string().starts_with("the flow is waiting because subsystem /inner is stuck: "), "{stall}");
        flow.restart_b(around(|it| it.map(|n: u64| 100 / n.max(1)))).await;
        flow.expect(&[100, 50]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_output_that_goes_to_a_channel_outlasts_a_stall() {
    let mut flow = Flow::start(around(|it| it.map(|n: u64| 100 / n)), plain(1)).await;
    let (sender, mut receiver) = tokio::sync::mpsc::channel::<u64>(8);
    let pump = flow.outlet.stream(flow.system.port("/out").unwrap()).send_to(sender);
    let story = async {
        flow.send([0, 2]).await;
        flow.expect_stall(&["/inner/in = 0"]).await;
        flow.machines.apply(plain(2).on_poison(OnPoison::SetAside)).await;
        in_time(receiver.recv()).await
    };
    tokio::select! {
        outcome = pump => panic!("it has ended: {outcome:?}"),
        next = story => assert_eq!(next, Some(50)),
    }
}

#[tokio::test(start_paused = true)]
async fn a_panic_without_snapshots_does_not_reset_the_states() {
    let mut flow = Flow::start(around(|it| add(it).inspect(|sum| assert_ne!(*sum, 3))), plain(1)).await;
    flow.send([1]).await;
    flow.expect(&[1]).await;
    pass(500).await;
    flow.send([2]).await;
    flow.expect_stall(&["/inner/in = 2"]).await;
    flow.machines.apply(plain(2).on_poison(OnPoison::SetAside)).await;
    flow.expect_stall(&["/inner/in = 2"]).await;
    flow.machines.apply(plain(3).place("/inner", "a", OnDeath::Wait)).await;
    flow.expect_stall(&["/inner/in = 2"]).await;
}

const KEYS: usize = 50_000;

/// A link drains a `HashMap`, and its host dies when some of the keys have arrived.
async fn lose_a_host_while_it_drains(descriptor: Descriptor, seen: &'static AtomicUsize) -> Flow {
    let system = around(move |input: Contact<'_, u64>| {
        let keys = input.flat_map(|count| HashMap::<u64, _>::from_iter((0..count).map(|it| (it, "x".repeat(30)))));
        leaf(keys, move |it| it.inspect(move |_| _ = seen.fetch_add(1, Relaxed)).map(|(key, _)| key))
    });
    let mut flow = Flow::start(system.clone(), descriptor.place("/inner/leaf", "a", OnDeath::Wait)).await;
    flow.send([KEYS as u64]).await;
    while seen.load(Relaxed) == 0 {
        pass(1).await;
    }
    flow.restart_b(system).await;
    flow
}

#[tokio::test(start_paused = true)]
async fn a_hash_map_that_is_drained_in_a_different_order_is_noticed() {
    static SEEN: AtomicUsize = AtomicUsize::new(0);
    let mut flow = lose_a_host_while_it_drains(saved(1), &SEEN).await;
    flow.expect_stall(&["different", "/inner/leaf", "HashMap"]).await;
    assert!(SEEN.load(Relaxed) < KEYS);
    flow.machines.apply(saved(2).place("/inner/leaf", "a", OnDeath::Wait).on_divergence(OnDivergence::Continue)).await;
    assert_eq!(flow.signals(KEYS).await.len(), KEYS);
}

#[tokio::test(start_paused = true)]
async fn without_snapshots_each_key_of_a_drained_hash_map_comes_out_once() {
    static SEEN: AtomicUsize = AtomicUsize::new(0);
    let mut flow = lose_a_host_while_it_drains(plain(1), &SEEN).await;
    let mut keys = flow.signals(KEYS).await.on::<u64>(flow.system.port("/out").unwrap()).to_vec();
    keys.sort_unstable();
    assert!(keys.into_iter().eq(0..KEYS as u64));
}

#[tokio::test(start_paused = true)]
async fn a_state_that_cannot_be_stored_or_read_is_named() {
    static IS_BROKEN: AtomicBool = AtomicBool::new(false);
    #[derive(Clone)]
    struct Brittle;
    impl Serialize for Brittle {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            if IS_BROKEN.load(Relaxed) { Err(serde::ser::Error::custom("on purpose")) } else { to.serialize_u8(0) }
        }
    }
    impl<'de> Deserialize<'de> for Brittle {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            u8::deserialize(from)?;
            if IS_BROKEN.load(Relaxed) { Err(serde::de::Error::custom("on purpose")) } else { Ok(Self) }
        }
    }
    let system = around(|it| add(it).map_with(it.builder().state("brittle", Brittle).portable(), |_, sum| sum));
    IS_BROKEN.store(true, Relaxed);
    let mut flow = Flow::start(system.clone(), saved(1)).await;
    for (verb, sum) in [("encode", 1), ("decode", 2)] {
        flow.send([1]).await;
        flow.expect_stall(&[verb, "/inner/brittle", "on purpose"]).await;
        IS_BROKEN.store(false, Relaxed);
        flow.expect(&[sum]).await;
        IS_BROKEN.store(true, Relaxed);
        flow.restart_b(system.clone()).await;
    }
}

/// Adds each number so many times in `/inner/leaf`.
fn repeating(times: usize) -> StaticSystem {
    around(|input| {
        (0..times).for_each(|_| input.discard());
        leaf(input.flat_map(move |number| vec![number; times]), add)
    })
}

fn rolling(version: u64) -> Descriptor {
    let builds = [1, 2].map(|times| BuildId::of(repeating(times).schema()));
    saved(version).place("/inner/leaf", "a", OnDeath::Wait).allow_builds(builds)
}

#[tokio::test(start_paused = true)]
async fn a_death_during_a_rolling_change_doubles_nothing() {
    let mut flow = Flow::start(repeating(1), rolling(1)).await;
    flow.send([1, 10]).await;
    flow.expect(&[1, 11]).await;
    flow.restart_b(repeating(2)).await;
    pass(10_000).await;
    flow.send([100]).await;
    flow.expect(&[111, 211]).await;
}

#[tokio::test(start_paused = true)]
async fn an_unread_outlet_holds_up_large_inputs() {
    let flow = Flow::start(around::<String, _>(|it| it), Descriptor::new(1, "a", OnDeath::Wait)).await;
    let mut taken = 0;
    let texts = futures_util::stream::iter((0..100).inspect(|_| taken += 1).map(|_| "x".repeat(1 << 20)));
    let sent = timeout(Duration::from_secs(5), flow.inlet.send_stream(flow.system.port("/in").unwrap(), texts)).await;
    assert!(sent.is_err() && (16..60).contains(&taken), "{taken} MiB");
}

#[tokio::test(start_paused = true)]
async fn an_unread_outlet_holds_up_large_outputs() {
    static MADE: AtomicUsize = AtomicUsize::new(0);
    let system = around(|it| it.map(|_: u64| (MADE.fetch_add(1, Relaxed), "x".repeat(1 << 20))));
    let mut flow = Flow::start(system, Descriptor::new(1, "a", OnDeath::Wait)).await;
    flow.send(0..60).await;
    pass(5_000).await;
    assert!((16..40).contains(&MADE.load(Relaxed)), "{MADE:?} MiB");
    assert_eq!(flow.signals(60).await.len(), 60);
}

#[tokio::test(start_paused = true)]
async fn actors_count_the_bytes_that_a_contact_names() {
    let system = Builder::new("test");
    let [input, output] = [system.input("in"), system.output("out")].map(|it| it.weighed_by(|_: &u64| 1 << 20));
    input.to(output);
    let input = input.port();
    let (inlet, _outlet, _) = Actors::new(&system.build().unwrap()).start(&quorate_actor::System::new()).unwrap();
    in_time(inlet.send_all(Signals::of(input, 0..30))).await.unwrap();
    assert!(timeout(Duration::from_secs(5), inlet.send_all(Signals::of(input, 0..30))).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_replay_waits_for_its_build() {
    let distributed =
        |version| rolling(version).place("/", "c", OnDeath::Wait).place("/inner/leaf", "c", OnDeath::Wait);
    let mut flow = Flow::start(repeating(1), distributed(1).spare("d")).await;
    flow.machines.system = repeating(2);
    flow.machines.boot("c").await;
    flow.send([1, 10]).await;
    flow.expect(&[1, 11]).await;
    flow.restart_b(repeating(2)).await;
    flow.expect_stall(&[&BuildId::of(repeating(1).schema()).to_string()]).await;
    flow.machines.system = repeating(1);
    flow.machines.boot("d").await;
    pass(5_000).await;
    flow.send([100]).await;
    flow.expect(&[111, 211]).await;
}

/// Counts the numbers, and only then panics on a zero.
fn counting() -> StaticSystem {
    around(|input| {
        input.map_with(input.builder().state("count", 0).portable(), |count, number: u64| {
            *count += 1;
            *count / number
        })
    })
}

#[tokio::test(start_paused = true)]
async fn a_signal_that_is_set_aside_leaves_no_trace_in_the_state() {
    let mut flow = Flow::start(counting(), plain(1).on_poison(OnPoison::SetAside)).await;
    flow.send((0..60).map(|it| u64::from(![0, 5, 6, 23, 50].contains(&it)))).await;
    let outputs = flow.signals(60).await;
    assert_eq!(outputs.on::<u64>(flow.system.port("/out").unwrap()), Vec::from_iter(1..=55));
    let error = "/inner/in: set aside after a panic: attempt to divide by zero; the signal is 0";
    assert_eq!(Vec::from_iter(outputs.errors().iter().map(ToString::to_string)), [error; 5]);
    pass(1_000).await;
    let [notice] = &flow.machines.host("a").troubles()[..] else { panic!("one subsystem has one notice") };
    assert!(notice.kind == TroubleKind::SetAside && !notice.is_stuck && notice.message.starts_with("5 "), "{notice}");
}

#[tokio::test(start_paused = true)]
async fn the_status_names_a_poison_signal_until_a_descriptor_sets_it_aside() {
    let mut flow = Flow::start(counting(), saved(1)).await;
    flow.send([1, 0, 1]).await;
    flow.expect(&[1]).await;
    flow.expect_stall(&["/inner/in = 0"]).await;
    assert!(flow.outlet.is_stuck());
    let status = Status { subsystems: [("/inner".into(), Phase::Running)].into(), ..Status::default() };
    let overview = Overview::new(None, [&status.into_json_with(&flow.machines.host("b").troubles())[..]]);
    let line = "subsystem /inner is stuck: a link has panicked: attempt to divide by zero; the signal is /inner/in = 0";
    assert_eq!((&*overview.pending(None)[0], overview.subsystems(None)[0].stall), (line, Some(Stall::Cause)));

    let descriptor =
        Descriptor::parse(&format!("on_poison = \"set_aside\"\non_divergence = \"continue\"\n{}", saved(2))).unwrap();
    assert_eq!(Descriptor::parse(&descriptor.to_string()).as_ref(), Ok(&descriptor));
    assert_eq!(descriptor.on_divergence, OnDivergence::Continue);
    flow.machines.apply(descriptor.on_divergence(OnDivergence::Stop)).await;
    assert_eq!(flow.signals(2).await.on::<u64>(flow.system.port("/out").unwrap()), [2]);
    flow.restart_b(counting()).await;
    flow.send([1]).await;
    flow.expect(&[3]).await;
    assert!(!flow.outlet.is_stuck());
}

#[tokio::test(start_paused = true)]
async fn a_signal_may_hold_a_hash_map() {
    let system = around(|it| add(it).map(|sum| HashMap::<u64, u64>::from_iter((0..50).map(|key| (key, sum)))));
    let mut flow = Flow::start(system.clone(), saved(1)).await;
    for sum in [1, 2] {
        flow.send([1]).await;
        assert_eq!(flow.signals(1).await.on::<HashMap<u64, u64>>(system.port("/out").unwrap())[0][&7], sum);
        flow.restart_b(system.clone()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_missing_host_and_a_silent_journal_are_named() {
    let mut flow = Flow::start(around(add), saved(1).place("/inner", "c", OnDeath::Wait)).await;
    pass(1_000).await;
    assert_eq!(
        flow.machines.host("b").troubles()[0].to_string(),
        "subsystem /inner: no host runs it; its place is host c"
    );
    flow.machines.boot_with("c", Some(std::sync::Arc::new(crate::recovery::Silent))).await;
    flow.expect_stall(&["the journal has not answered"]).await;
}

#[tokio::test(start_paused = true)]
async fn a_host_that_the_other_cannot_reach_is_missing() {
    let mut flow = Flow::start(around(add), plain(1)).await;
    flow.send([1]).await;
    flow.expect(&[1]).await;
    flow.machines.cut("a", "b");
    flow.send([1]).await;
    pass(4_000).await;
    let troubles = ["a", "b"].map(|name| flow.machines.host(name).troubles());
    assert!(troubles.iter().flatten().any(|it| it.kind == TroubleKind::Missing), "{troubles:?}");
    flow.machines.mend();
    flow.expect(&[2]).await;
}

#[tokio::test(start_paused = true)]
async fn going_back_to_the_old_code_mends_a_replay_that_differs() {
    let scaled = |factor: u64| around(|it| add(it.map(move |number: u64| factor * number)));
    let mut flow = Flow::start(scaled(1), saved(1)).await;
    flow.send([1; 200]).await;
    flow.signals(200).await;
    flow.machines.kill("b");
    flow.machines.apply(plain(2).snapshots(Duration::ZERO)).await;
    flow.machines.system = scaled(2);
    flow.machines.boot("b").await;
    flow.expect_stall(&["different signals"]).await;
    flow.restart_b(scaled(1)).await;
    flow.send([1]).await;
    flow.expect(&[201]).await;
}

/// Restarts `/inner` after it has called its leaf with the keys of a `HashSet`, collected into a `T`.
async fn replaying_keys_as<T: FromIterator<u64> + Value + Serialize + DeserializeOwned>() -> Flow {
    let keys = |count: u64| T::from_iter(HashSet::<u64>::from_iter(0..count));
    let system = around(|input| leaf(input.map(keys), |it| add(it.map(|_| 1))));
    let mut flow = Flow::start(system.clone(), saved(1).place("/inner/leaf", "a", OnDeath::Wait)).await;
    flow.send([50]).await;
    flow.expect(&[1]).await;
    flow.restart_b(system).await;
    flow.send([50]).await;
    flow
}

#[tokio::test(start_paused = true)]
async fn the_order_in_a_call_counts_for_a_list_but_not_for_a_set() {
    replaying_keys_as::<HashSet<u64>>().await.expect(&[2]).await;
    replaying_keys_as::<Vec<u64>>().await.expect_stall(&["different", "/inner/leaf"]).await;
}

#[tokio::test(start_paused = true)]
async fn actors_count_the_bytes_of_standard_containers() {
    let system = Builder::new("test");
    let input = system.input("in");
    input.to(system.output("out"));
    let input = input.port();
    let (inlet, _outlet, _) = Actors::new(&system.build().unwrap()).start(&quorate_actor::System::new()).unwrap();
    let lists = Signals::of(input, (0..100).map(|_| vec![0_u64; 1 << 17]));
    assert!(timeout(Duration::from_secs(5), inlet.send_all(lists)).await.is_err());
}

/// A list, a map and a set. The last two are encoded in a different order each time.
type Report = (Vec<u64>, HashMap<u64, u64>, HashSet<u64>);

/// Restarts `/inner` after one answer. `reports` gets a 0 before the restart, and a 1 after it.
async fn replaying_reports(wire: fn(Contact<'_, u64>) -> Contact<'_, u64>, reports: fn(u64) -> Vec<Report>) -> Flow {
    let system = |start| around(|input| wire(input).flat_map(move |_| reports(start)));
    let mut flow = Flow::start(system(0), saved(1)).await;
    flow.send([1]).await;
    flow.signals(1).await;
    flow.restart_b(system(1)).await;
    flow.send([1]).await;
    flow
}

fn report(list: &[u64], shift: u64, set_len: u64) -> Report {
    (list.to_vec(), (0..30).map(|key| (key, (key + shift) % 30)).collect(), (0..set_len).collect())
}

fn swapped_signals(start: u64) -> Vec<Report> {
    vec![report(&[start], 0, 30), report(&[1 - start], 0, 30)]
}

#[tokio::test(start_paused = true)]
async fn a_replay_that_reorders_signals_is_noticed() {
    replaying_reports(add, swapped_signals).await.expect_stall(&["different"]).await;
}

#[tokio::test(start_paused = true)]
async fn a_replay_that_reorders_a_list_beside_a_map_is_noticed() {
    replaying_reports(add, |it| vec![report(&[it, 1 - it], 0, 0)]).await.expect_stall(&["different"]).await;
}

#[tokio::test(start_paused = true)]
async fn a_replay_that_makes_different_values_of_the_same_bytes_is_noticed() {
    replaying_reports(add, |it| vec![report(&[], it, 30)]).await.expect_stall(&["different"]).await;
    let swapped_bytes = |it| vec![report(&[[0x0102, 0x0201][it as usize]], 0, 30)];
    replaying_reports(add, swapped_bytes).await.expect_stall(&["different"]).await;
}

#[tokio::test(start_paused = true)]
async fn a_replay_may_reorder_maps_sets_and_the_outputs_of_a_stateless_subsystem() {
    replaying_reports(add, |_| vec![report(&[1, 300], 0, 30)]).await.signals(1).await;
    replaying_reports(|it| leaf(it, add), swapped_signals).await.signals(2).await;
}
