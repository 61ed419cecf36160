//! Values from all of serde's data model cross between hosts, move, and come back from snapshots.

#[path = "../../../actor/tests/values/model.rs"]
mod model;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use quorate_grid::connect::{Batch, ConnectError, Pipeline, Source};
use quorate_grid::hosts::OnDeath;
use quorate_grid::{Descriptor, Signals, StaticSystem};
use serde::{Deserialize, Serialize};

use self::model::{Any, values};
use crate::hosts::around;
use crate::machines::{Machines, in_time, pass};

/// Time enough for a subsystem to move, and for a snapshot to be stored.
const SETTLE_MS: u64 = 3_000;

fn on(version: u64, host: &str) -> Descriptor {
    Descriptor::new(version, "a", OnDeath::Wait)
        .place("/inner", host, OnDeath::Restore)
        .snapshots(Duration::from_secs(1))
}

/// Keeps each value, and gives all of them back for a `None`. Its ballast makes a move copy it while it runs.
fn keeper(runs: Arc<AtomicUsize>) -> StaticSystem {
    around(|input| {
        let state = input.builder().state("kept", (Vec::new(), "x".repeat(300_000))).portable();
        let answers = input.map_with(state, move |(kept, _): &mut (Vec<Any>, String), value: Option<Any>| {
            runs.fetch_add(1, Relaxed);
            let answer = if value.is_none() { kept.clone() } else { Vec::new() };
            kept.extend(value);
            answer
        });
        answers.flat_map(|values| values)
    })
}

#[tokio::test(start_paused = true)]
async fn values_survive_contacts_a_busy_move_and_a_death() {
    let runs = Arc::new(AtomicUsize::new(0));
    let system = keeper(runs.clone());
    let mut machines = Machines::start(&system, 0, &["a", "b", "c"]).await;
    machines.apply(on(1, "b")).await;
    let ((inlet, outlet), input) = (machines.host("a").open(), system.port("/in").unwrap());
    let sent = Vec::from_iter(values(400));
    let (before, during) = sent.split_at(sent.len() / 2);
    inlet.send_all(Signals::of(input, before.iter().cloned().map(Some))).await.unwrap();
    pass(SETTLE_MS).await;
    machines.apply(on(2, "c")).await;
    for value in during {
        inlet.send(input, Some(value.clone())).await.unwrap();
        pass(1).await;
    }
    pass(SETTLE_MS).await;
    assert!(machines.runs_on("/inner", "c"));
    assert!(runs.load(Relaxed) > sent.len(), "the copy had nothing to catch up with");
    machines.kill("c");
    inlet.send(input, None).await.unwrap();
    drop(inlet);
    let outputs = in_time(outlet.collect()).await.unwrap();
    assert_eq!(outputs.errors(), []);
    assert_eq!(outputs.on(system.port::<Any>("/out").unwrap()), sent);
}

#[tokio::test(start_paused = true)]
async fn a_feeders_values_and_deliveries_survive_restarts() {
    let (system, sent) = (keeper(Arc::default()), Vec::from_iter(values(200)));
    let mut machines = Machines::start(&system, 0, &["a"]).await;
    // The first restart comes before the values are asked for, and the second before they are received.
    for batch in [Vec::from_iter(sent.iter().cloned().map(Some)), vec![None]] {
        machines.apply(on(1, "a")).await;
        let (mut feeder, _deliveries) = in_time(machines.host("a").feeder("feeder")).await.unwrap();
        in_time(feeder.send(Signals::of(system.port("/in").unwrap(), batch), "")).await.unwrap();
        machines.kill("a");
        machines.boot("a").await;
    }
    machines.apply(on(1, "a")).await;
    let (feeder, mut deliveries) = in_time(machines.host("a").feeder("feeder")).await.unwrap();
    drop(feeder);
    let mut arrived = Vec::new();
    while let Some(mut delivery) = in_time(deliveries.recv()).await.unwrap() {
        arrived.extend(delivery.signals.take(system.port::<Any>("/out").unwrap()));
    }
    assert_eq!(arrived, sent);
}

/// A source without items. It must be opened at the first position, and ends at the second.
struct Bookmark(Option<Vec<Any>>, Vec<Any>);

impl Source for Bookmark {
    type Item = Option<Any>;
    type Position = Vec<Any>;

    fn open(&mut self, position: Option<Vec<Any>>) -> Result<Vec<Any>, ConnectError> {
        assert_eq!(position, self.0);
        Ok(position.unwrap_or_default())
    }

    fn read(&mut self) -> Result<(Batch<Option<Any>>, Vec<Any>), ConnectError> {
        Ok((Batch { items: Vec::new(), caught_up: vec![true], is_last: true }, self.1.clone()))
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_gets_its_position_back() {
    let (system, mut last) = (keeper(Arc::default()), None);
    let machines = Machines::start(&system, 0, &["a"]).await;
    machines.apply(on(1, "a")).await;
    for position in Vec::from_iter(values(100)).chunks(4) {
        let source = Bookmark(last.replace(position.to_vec()), position.to_vec());
        let (feeder, deliveries) = in_time(machines.host("a").feeder("feeder")).await.unwrap();
        in_time(Pipeline::new(source, system.port("/in").unwrap()).run_exactly_once(feeder, deliveries)).await.unwrap();
    }
}

/// `Large(1)` would be read as `Small(1)`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Size {
    Small(u8),
    Large(u64),
}

#[tokio::test(start_paused = true)]
async fn a_state_that_would_change_is_reported_and_stays_where_it_runs() {
    let system = around(|input| {
        let last = input.builder().state("last", Size::Small(0)).portable();
        input.map_with(last, |last, size| format!("{:?}", std::mem::replace(last, Size::Large(size))))
    });
    let machines = Machines::start(&system, 0, &["a", "b"]).await;
    machines.apply(on(1, "b")).await;
    let ((inlet, outlet), input) = (machines.host("a").open(), system.port::<u64>("/in").unwrap());
    inlet.send(input, 1).await.unwrap();
    // First a snapshot fails, and then a move.
    for descriptor in [on(2, "b"), on(3, "a")] {
        machines.apply(descriptor).await;
        pass(SETTLE_MS).await;
        let troubles = machines.host("a").troubles();
        assert!(troubles.iter().any(|it| it.message.contains("read as a different value")), "{troubles:?}");
        assert!(machines.runs_on("/inner", "b"));
    }
    inlet.send(input, 256).await.unwrap();
    drop(inlet);
    let outputs = in_time(outlet.collect()).await.unwrap();
    assert_eq!(outputs.on(system.port::<String>("/out").unwrap()), ["Small(0)", "Large(1)"]);
}

#[tokio::test(start_paused = true)]
async fn a_signal_that_would_change_becomes_an_error() {
    let system = around(|input| input.map(Size::Large));
    let machines = Machines::start(&system, 0, &["a", "b"]).await;
    machines.apply(on(1, "b")).await;
    let (inlet, outlet) = machines.host("a").open();
    inlet.send_all(Signals::of(system.port("/in").unwrap(), [1_u64, 256])).await.unwrap();
    drop(inlet);
    let outputs = in_time(outlet.collect()).await.unwrap();
    assert_eq!(outputs.on(system.port::<Size>("/out").unwrap()), [Size::Large(256)]);
    assert!(outputs.errors()[0].message.contains("it would be read as a different value"));
}

#[tokio::test(start_paused = true)]
async fn a_signal_that_only_the_receiver_rejects_becomes_an_error() {
    static HAS_BEEN_READ: AtomicBool = AtomicBool::new(false);
    /// Stands for a type that is stricter in the receiver's build: only the sender's check accepts a zero.
    #[derive(Clone, Debug, Serialize, Deserialize)]
    #[serde(try_from = "u64")]
    struct Count(u64);
    impl TryFrom<u64> for Count {
        type Error = &'static str;

        fn try_from(number: u64) -> Result<Self, Self::Error> {
            if number == 0 && HAS_BEEN_READ.swap(true, Relaxed) { Err("it is zero") } else { Ok(Self(number)) }
        }
    }
    let system = around(|input| input.map(|Count(number)| number));
    let machines = Machines::start(&system, 0, &["a", "b"]).await;
    machines.apply(on(1, "b")).await;
    let (inlet, outlet) = machines.host("a").open();
    inlet.send_all(Signals::of(system.port("/in").unwrap(), [1, 0, 2].map(Count))).await.unwrap();
    drop(inlet);
    let outputs = in_time(outlet.collect()).await.unwrap();
    assert_eq!(outputs.on(system.port::<u64>("/out").unwrap()), [1, 2]);
    assert_eq!(outputs.errors()[0].to_string(), "/in: a signal can't be decoded: it is zero");
}
