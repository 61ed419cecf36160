//! Deployments on hosts, in one process over loopback. Faults of the network are left to `quorate-grid-sim`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use quorate_actor::System;
use quorate_actor::cluster::membership::Settings;
use quorate_actor::cluster::providers::Test;
use quorate_actor::persistence::MemoryJournal;
use quorate_actor::remote::Remote;
use quorate_grid::hosts::{Host, HostBuilder, HostError, OnDeath};
use quorate_grid::{Builder, Contact, Descriptor, Signals, StaticSystem, Value};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Longer than any stall of the machine, so that nobody is evicted and nothing times out.
const LONG: Duration = Duration::from_secs(600);

fn patient() -> Settings {
    Settings { lease: LONG, suspect_after: LONG, join_timeout: LONG, change_timeout: LONG, ..Settings::default() }
}

async fn node() -> Remote {
    Remote::builder(&System::new()).listen("127.0.0.1:0").start().await.unwrap()
}

fn host(name: &str, system: &StaticSystem) -> HostBuilder {
    Host::builder(name, system).settings(patient())
}

/// From `/in` through the subsystem `/inner` to `/out`.
pub(crate) fn around<T, U>(wire: impl for<'b> FnOnce(Contact<'b, T>) -> Contact<'b, U>) -> StaticSystem
where
    T: Value + Serialize + DeserializeOwned,
    U: Value + Serialize + DeserializeOwned,
{
    let system = Builder::new("test");
    let inner = system.inner("inner", |system| {
        let (input, output) = (system.input("in").crosses(), system.output("out").crosses());
        wire(input).to(output);
        (input, output)
    });
    system.input("in").crosses().through(inner).to(system.output("out").crosses());
    system.build().unwrap()
}

pub(crate) fn add(numbers: Contact<'_, u64>) -> Contact<'_, u64> {
    numbers.map_with(numbers.builder().state("sum", 0).portable(), |sum, number| {
        *sum += number;
        *sum
    })
}

/// The outermost system on `a`, and `/inner` on `b`.
fn on_two_hosts(version: u64) -> Descriptor {
    Descriptor::new(version, "a", OnDeath::Wait).place("/inner", "b", OnDeath::Wait)
}

struct Deployment {
    system: StaticSystem,
    hosts: Vec<(Host, Remote)>,
}

impl Deployment {
    async fn new(system: StaticSystem) -> Self {
        Self::start(system, &Test::new(), None).await
    }

    async fn start(system: StaticSystem, provider: &Test, journal: Option<&Arc<MemoryJournal>>) -> Self {
        let mut hosts = Vec::new();
        for name in ["a", "b"] {
            let (builder, remote) = (host(name, &system), node().await);
            let builder = journal.into_iter().fold(builder, |builder, journal| builder.journal(journal.clone()));
            hosts.push((builder.start(&remote, provider.clone()).await.unwrap(), remote));
        }
        let mut descriptor = on_two_hosts(1);
        descriptor.snapshot_every_ms = journal.map(|_| 1);
        hosts[0].0.apply(descriptor).await.unwrap();
        Self { system, hosts }
    }

    /// Opens it, sends the values, and waits for the end of the outputs.
    async fn run<T: Value>(&self, values: impl IntoIterator<Item = T>) -> Signals {
        let ((inlet, outlet), input) = (self.hosts[0].0.open(), self.system.port("/in").unwrap());
        let send = async move { inlet.send_all(Signals::of(input, values)).await };
        tokio::try_join!(send, outlet.collect()).unwrap().1
    }

    async fn transduce<T: Value, U: Value>(&self, values: impl IntoIterator<Item = T>) -> Vec<U> {
        let mut outputs = self.run(values).await;
        assert_eq!(outputs.errors(), []);
        outputs.take(self.system.port("/out").unwrap())
    }
}

async fn refusal(builder: HostBuilder) -> String {
    builder.start(&node().await, Test::new()).await.unwrap_err().to_string()
}

#[test]
fn marks_must_cover_a_boundary_and_nothing_else() {
    let system = Builder::new("test");
    system.input::<u64>("in").crosses().map(|it| it).named("middle").crosses().to(system.output("out"));
    let faults = system.build().unwrap_err().to_string();
    for line in [
        "/out: other inputs or outputs of its system may cross between hosts; mark this one with `crosses` too",
        "/middle: only an input or an output can cross between hosts",
    ] {
        assert!(faults.contains(line), "{faults}");
    }
}

#[tokio::test]
async fn a_system_that_lacks_marks_is_refused() {
    let system = Builder::new("test");
    system.input::<u64>("in").to(system.output("out"));
    assert_eq!(
        refusal(host("a", &system.build().unwrap())).await,
        "the system can't be deployed:\n/: its inputs and outputs must be marked with `crosses`"
    );
    let system = around::<u64, _>(|input| input.read(input.builder().state("seen", 0_u64)));
    assert_eq!(
        refusal(host("a", &system)).await,
        "the system can't be deployed:\n/inner/seen: this state must be marked with `portable`"
    );
}

#[tokio::test]
async fn nested_options_cross() {
    let deployment = Deployment::new(around::<Option<Option<()>>, _>(|it| it)).await;
    let values = [None, Some(None), Some(Some(()))];
    assert_eq!(deployment.transduce::<_, Option<Option<()>>>(values).await, values);
}

#[tokio::test]
async fn bad_settings_are_refused() {
    assert_eq!(
        refusal(host("a", &around(add)).settings(Settings { lease: Duration::ZERO, ..patient() })).await,
        "can't start membership: lease is 0ns, but must be between 50ms and 86400s"
    );
}

#[tokio::test]
async fn a_descriptor_that_does_not_fit_changes_nothing() {
    let deployment = Deployment::new(around(add)).await;
    let host = &deployment.hosts[0].0;
    for (descriptor, reason) in [
        (on_two_hosts(2).place("/x", "a", OnDeath::Wait), "/x: there is no such system; there are /, /inner"),
        (on_two_hosts(2).place("/inner", "a", OnDeath::Restore), "/inner: `restore` needs snapshots"),
        (
            on_two_hosts(2).place("/inner", "a", OnDeath::Move).snapshots(LONG),
            "/inner: `move` would lose the states in its snapshots; use `restore`",
        ),
        (on_two_hosts(2).snapshots(LONG), "it asks for snapshots, but this host has no journal"),
        (on_two_hosts(1).spare("c"), "its version must be higher than 1"),
    ] {
        let error = host.apply(descriptor).await.unwrap_err();
        assert_eq!(error.to_string(), format!("the descriptor can't be applied:\n{reason}"));
        assert_eq!(host.current_descriptor(), Some(on_two_hosts(1)));
    }
}

#[tokio::test]
async fn a_different_system_is_refused_with_the_first_difference() {
    let (provider, first) = (Test::new(), node().await);
    let _host = host("a", &around::<u64, _>(|it| it)).start(&first, provider.clone()).await.unwrap();
    let error = host("b", &around::<u32, _>(|it| it)).start(&node().await, provider.clone()).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        format!(
            "the host at {} runs a different system: where this host has the contact /inner/in (Input of u32 that \
             crosses), that one has the contact /inner/in (Input of u64 that crosses)\n\
             The two can't work together:\n\
             /: /in changes from u64 to u32\n\
             /: /out changes from u64 to u32\n\
             /inner: /inner/in changes from u64 to u32\n\
             /inner: /inner/out changes from u64 to u32",
            first.node()
        )
    );
    assert_eq!(provider.view().members.len(), 1);
}

#[tokio::test]
async fn a_node_has_one_host() {
    let (system, remote) = (around(add), node().await);
    let _host = host("a", &system).start(&remote, Test::new()).await.unwrap();
    let error = host("b", &system).start(&remote, Test::new()).await.unwrap_err();
    assert_eq!(error.to_string(), "this node is a host already");
}

#[tokio::test]
async fn the_last_host_keeps_its_subsystems() {
    let (system, remote) = (around(add), node().await);
    let host = host("a", &system).start(&remote, Test::new()).await.unwrap();
    host.apply(Descriptor::new(1, "a", OnDeath::Wait)).await.unwrap();
    let deployment = Deployment { system, hosts: vec![(host, remote)] };
    assert_eq!(deployment.transduce::<u64, u64>([1]).await, [1]);

    tokio::time::pause();
    let error = deployment.hosts[0].0.leave().await.unwrap_err();
    tokio::time::resume();
    assert!(matches!(error, HostError::NotTaken(_)));
    assert_eq!(error.to_string(), "no other host has taken /, /inner within 30s");
    assert_eq!(deployment.transduce::<u64, u64>([2]).await, [3]);
}

#[tokio::test]
async fn large_values_pass_through_full_windows() {
    let deployment = Deployment::new(around::<Bytes, _>(|it| it)).await;
    // The sizes around 256 KiB end an item just before, at and after the end of a window.
    let sizes = [3_000_000, 1].into_iter().chain([100_000; 200]).chain(262_120..262_150).chain([9_000_000, 0]);
    let values = Vec::from_iter(sizes.enumerate().map(|(at, size)| Bytes::from(vec![at as u8; size])));
    assert!(deployment.transduce::<_, Bytes>(values.clone()).await == values);
}

#[tokio::test]
async fn small_calls_can_have_large_answers() {
    let deployment = Deployment::new(around::<u8, _>(|it| it.map(|it| Bytes::from(vec![it; 100_000])))).await;
    let answers = deployment.transduce::<u8, Bytes>(0..100).await;
    assert!(answers == Vec::from_iter((0..100).map(|it| vec![it; 100_000])));
}

#[tokio::test]
async fn a_state_of_several_pages_moves() {
    let deployment = Deployment::new(around::<Bytes, _>(|input| {
        input.map_with(input.builder().state("last", Bytes::new()).portable(), std::mem::replace)
    }))
    .await;
    let large = Bytes::from_iter((0..3_000_000_u32).map(|it| (it % 251) as u8));
    deployment.run([large.clone()]).await;
    deployment.hosts[1].0.leave().await.unwrap();
    assert!(deployment.transduce::<_, Bytes>([Bytes::new()]).await == [large]);
}

#[tokio::test]
async fn values_cross_as_protobuf() {
    #[derive(Clone, PartialEq, prost::Message)]
    struct Reading {
        #[prost(sint64, tag = "1")]
        degrees: i64,
    }
    let system = Builder::new("test");
    let inner = system.inner("inner", |system| {
        let (input, output) = (system.input("in").crosses_as_protobuf(), system.output("out").crosses_as_protobuf());
        input.map(|Reading { degrees }| Reading { degrees: degrees + 1 }).to(output);
        (input, output)
    });
    system.input("in").crosses_as_protobuf().through(inner).to(system.output("out").crosses_as_protobuf());
    let deployment = Deployment::new(system.build().unwrap()).await;
    // Zero is encoded as no bytes at all.
    let readings = |all: [i64; 3]| all.map(|degrees| Reading { degrees });
    assert_eq!(deployment.transduce::<_, Reading>(readings([-1, 0, 7])).await, readings([0, 1, 8]));
}

#[tokio::test]
async fn a_value_that_its_type_rejects_becomes_an_error() {
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(try_from = "u64")]
    struct Small(u64);
    impl TryFrom<u64> for Small {
        type Error = &'static str;
        fn try_from(number: u64) -> Result<Self, Self::Error> {
            if number < 10 { Ok(Self(number)) } else { Err("too large") }
        }
    }
    let deployment = Deployment::new(around::<Small, _>(|it| it.map(|Small(it)| Small(it * 2)))).await;
    let outputs = deployment.run([1, 10, 2, 5, 3].map(Small)).await;
    assert_eq!(outputs.on(deployment.system.port::<Small>("/out").unwrap()), [2, 4, 6].map(Small));
    assert_eq!(
        Vec::from_iter(outputs.errors().iter().map(ToString::to_string)),
        [
            "/in: a signal can't be encoded: it can't be read back: too large",
            "/inner/out: a signal can't be encoded: it can't be read back: too large"
        ]
    );
}

#[tokio::test]
async fn opening_again_fails_the_first() {
    let deployment = Deployment::new(around(add)).await;
    let (input, output) = (deployment.system.port("/in").unwrap(), deployment.system.port::<u64>("/out").unwrap());
    let mut last = None;
    for (host, sum) in [(0, 1), (0, 2), (1, 3), (0, 4)] {
        let (inlet, mut outlet) = deployment.hosts[host].0.open();
        inlet.send(input, 1_u64).await.unwrap();
        assert_eq!(outlet.recv().await.unwrap().unwrap().on(output), [sum]);
        if let Some((inlet, mut outlet)) = last.replace((inlet, outlet)) {
            assert_eq!(outlet.recv().await.unwrap_err().message, "the deployment was opened again");
            assert!(inlet.send(input, 100).await.is_err());
        }
    }
}

#[tokio::test]
async fn a_panic_is_survived_once_it_stops() {
    static TRIES: AtomicU32 = AtomicU32::new(0);
    let system = around(|input| {
        add(input).inspect(|sum| assert!(*sum != 10 || TRIES.fetch_add(1, Ordering::Relaxed) > 0, "on purpose"))
    });
    let deployment = Deployment::start(system, &Test::new(), Some(&Arc::default())).await;
    assert_eq!(deployment.transduce::<u64, u64>([1, 2]).await, [1, 3]);
    assert_eq!(deployment.transduce::<u64, u64>([3, 4, 5]).await, [6, 10, 15]);
    assert_eq!(TRIES.load(Ordering::Relaxed), 2);
}

#[tokio::test]
async fn all_hosts_restart_from_the_journal_with_a_state_that_has_gained_a_field() {
    // Types in two blocks of one function have the same name, as they would in two builds.
    let (old, new);
    {
        #[derive(Clone, Default, Serialize, Deserialize)]
        struct Totals {
            sum: u64,
        }
        fn wire(input: Contact<'_, u64>) -> Contact<'_, (u64, u64)> {
            input.map_with(input.builder().state("totals", Totals::default()).portable(), |totals, number| {
                totals.sum += number;
                (totals.sum, 0)
            })
        }
        old = around(wire);
    }
    {
        #[derive(Clone, Default, Serialize, Deserialize)]
        struct Totals {
            #[serde(default)]
            largest: u64,
            sum: u64,
        }
        fn wire(input: Contact<'_, u64>) -> Contact<'_, (u64, u64)> {
            input.map_with(input.builder().state("totals", Totals::default()).portable(), |totals, number| {
                (totals.sum, totals.largest) = (totals.sum + number, totals.largest.max(number));
                (totals.sum, totals.largest)
            })
        }
        new = around(wire);
    }
    let (provider, journal) = (Test::new(), Arc::default());
    let deployment = Deployment::start(old, &provider, Some(&journal)).await;
    assert_eq!(deployment.transduce::<u64, (u64, u64)>([1, 2]).await, [(1, 0), (3, 0)]);
    // All stop before the first connection is closed.
    for remote in Vec::from_iter(deployment.hosts.into_iter().map(|(_, remote)| remote)) {
        remote.shutdown().await;
    }
    // The old cluster would wait `LONG` for its dead members. A new one needs later epochs, or the journal refuses it.
    let later = Test::new();
    while later.view().epoch <= provider.view().epoch {
        host("passer-by", &new).start(&node().await, later.clone()).await.unwrap().leave().await.unwrap();
    }
    let deployment = Deployment::start(new, &later, Some(&journal)).await;
    // The new build runs 1 and 2 again unless the snapshot of `/inner` covers them. These results are right either way.
    assert_eq!(deployment.transduce::<u64, (u64, u64)>([3, 4]).await, [(6, 3), (10, 4)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "it takes 70 s of real time"]
async fn a_link_that_hangs_is_reported() {
    static GATE: std::sync::Barrier = std::sync::Barrier::new(2);
    let system = around(|input| input.inspect(|_: &u64| _ = tokio::task::block_in_place(|| GATE.wait())));
    let host = host("a", &system).start(&node().await, Test::new()).await.unwrap();
    host.apply(Descriptor::new(1, "a", OnDeath::Wait)).await.unwrap();
    let (inlet, mut outlet) = host.open();
    inlet.send(system.port("/in").unwrap(), 1_u64).await.unwrap();
    let stall = outlet.recv().await.unwrap_err();
    GATE.wait();
    assert!(stall.path == "/inner" && stall.message.contains("has held it up"), "{stall}");
    assert_eq!(outlet.recv().await.unwrap().unwrap().len(), 1);
}
