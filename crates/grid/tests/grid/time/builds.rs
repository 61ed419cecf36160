//! Windows, joins and timers that a new build has changed.

use std::cmp::Ordering;
use std::fmt::Debug;

use quorate_grid::hosts::{Outcome, TroubleKind, check_stored};
use quorate_grid::time::{Clock, Rejected, Side, Stored, Time, Timed, Windowed, Windows, Within};
use quorate_grid::{Builder, Contact, Descriptor, StaticSystem, Value};
use serde::{Deserialize, Serialize};

use super::{MINUTE, ms};
use crate::machines::{Machines, in_time};
use crate::stored_states::saved;

/// An event is its time.
type Stream<'b> = Contact<'b, Timed<Time>>;

fn build(verb: &dyn Fn(Stream<'_>) -> Contact<'_, String>) -> Result<StaticSystem, String> {
    let system = Builder::new("changed");
    let clock = Clock::new(|time: &Time| *time, ms(0));
    let stream = system.input("in").crosses().event_time("clock", clock, system.input("progress").crosses());
    verb(stream).to(system.output("out").crosses());
    system.build().map_err(|faults| faults.to_string())
}

fn lines<'b, U: Value + Debug, T: Value>(both: (Contact<'b, U>, Contact<'b, Rejected<T>>)) -> Contact<'b, String> {
    let results = both.0.map(|it| format!("{it:?}")).filter(|it| !it.starts_with("Watermark"));
    results.merge(both.1.map(|it| format!("{:?}", it.reason)))
}

fn minutes<'b>(stream: Stream<'b>, name: &str) -> Windowed<'b, Time, ()> {
    stream.window(name, Windows::tumbling(ms(MINUTE)), |_| ())
}

/// Deploys each build in turn, and sends it its events. Returns the outputs of the last.
async fn deploy(builds: [(Result<StaticSystem, String>, &[Time]); 2]) -> Vec<String> {
    let mut machines = Machines::start(builds[0].0.as_ref().unwrap(), 0, &["a"]).await;
    let mut outputs = Vec::new();
    for (system, times) in builds {
        outputs = run(&mut machines, system.unwrap(), saved(), times).await.unwrap();
    }
    outputs
}

/// Replaces the host, and sends it events. Returns the outputs, or `None` if it is stuck.
async fn run(
    machines: &mut Machines,
    system: StaticSystem,
    descriptor: Descriptor,
    times: &[Time],
) -> Option<Vec<String>> {
    machines.stop("a").await;
    machines.system = system;
    machines.boot("a").await;
    machines.apply(descriptor).await;
    let (inlet, outlet) = machines.host("a").open();
    for time in times {
        inlet.send(machines.system.port("/in").unwrap(), *time).await.unwrap();
    }
    drop(inlet);
    Some(in_time(outlet.collect()).await.ok()?.take(machines.system.port("/out").unwrap()))
}

fn counting(windows: &Windows) -> StaticSystem {
    build(&|stream| lines(stream.window("open", windows.clone(), |_| ()).count())).unwrap()
}

/// A host that has stored these windows with events at 1 and 11.
async fn with_two_events(windows: &Windows) -> Machines {
    let mut machines = Machines::start(&counting(windows), 0, &["a"]).await;
    run(&mut machines, counting(windows), saved(), &[1, 11]).await.unwrap();
    machines
}

async fn check(machines: &Machines, system: &StaticSystem, descriptor: &Descriptor) -> Outcome {
    check_stored(system, descriptor, machines.journal.clone()).await.unwrap().outcomes["/open"].clone()
}

#[tokio::test(start_paused = true)]
async fn windows_of_a_different_shape_are_refused_and_stay_as_they_are() {
    let tumbling = Windows::tumbling(ms(20));
    let sessions = Windows::session(ms(20));
    let changes = [
        (&tumbling, Windows::tumbling(ms(40))),
        (&tumbling, Windows::sliding(ms(20), ms(10))),
        (&tumbling, Windows::tumbling(ms(20)).offset(ms(5))),
        (&tumbling, sessions.clone()),
        (&sessions, tumbling.clone()),
    ];
    for (old, new) in changes {
        let mut machines = with_two_events(old).await;
        let outcome = check(&machines, &counting(&new), &saved()).await;
        assert!(matches!(&outcome, Outcome::Refused(why) if why.contains("partial")), "{new:?}: {outcome}");
        assert_eq!(run(&mut machines, counting(&new), saved(), &[12]).await, None);
        assert!(machines.host("a").troubles().iter().any(|it| it.kind == TroubleKind::State));
        let outputs = run(&mut machines, counting(old), saved(), &[12, 100]).await.unwrap();
        assert!(outputs.len() == 1 && outputs[0].ends_with("value: 3 }"), "{outputs:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_migration_or_a_discard_allows_a_different_shape_once() {
    let wider = Windows::tumbling(ms(40));
    let migrating = build(&|stream| {
        lines(stream.window("open", wider.clone(), |_| ()).version(2).migrate(1, |count: u64| count).count())
    });
    for (system, descriptor) in [(migrating.unwrap(), saved()), (counting(&wider), saved().discard("/open"))] {
        let mut machines = with_two_events(&Windows::tumbling(ms(20))).await;
        let outcome = check(&machines, &system, &descriptor).await;
        assert!(matches!(outcome, Outcome::Migrated(_) | Outcome::Discarded(_)), "{outcome}");
        // The next snapshot has the new shape, even if no event has come.
        run(&mut machines, system.clone(), descriptor, &[]).await.unwrap();
        assert_eq!(check(&machines, &system, &saved()).await, Outcome::Kept);
        let outputs = run(&mut machines, system, saved(), &[12, 100]).await.unwrap();
        let window = |end, value| format!("Window {{ key: (), start: 0, end: {end}, value: {value} }}");
        assert_eq!(outputs, [window(20, 2), window(40, 1)]);
    }
}

#[tokio::test(start_paused = true)]
async fn sessions_go_on_with_a_different_gap() {
    let with = |gap| Ok(counting(&Windows::session(ms(gap))));
    let outputs = deploy([(with(20), &[1, 11]), (with(30), &[12, 100])]).await;
    assert_eq!(outputs, ["Window { key: (), start: 1, end: 42, value: 3 }"]);
}

#[tokio::test(start_paused = true)]
async fn new_lateness_does_not_reopen_a_window_that_is_gone() {
    let with = |lateness| build(&|stream| lines(minutes(stream, "open").allowed_lateness(ms(lateness)).count()));
    let outputs = deploy([(with(0), &[1, 2, 70_000]), (with(10 * MINUTE), &[3])]).await;
    assert_eq!(outputs, ["Late { watermark: 70000 }"]);
}

#[tokio::test(start_paused = true)]
async fn aggregates_are_migrated_under_a_new_name() {
    let old = build(&|stream| lines(minutes(stream, "open").count()));
    let new = build(&|stream| {
        let windows = minutes(stream, "tally").renamed_from("open").version(2);
        let windows = windows.migrate(1, |count: usize| "|".repeat(count));
        lines(windows.aggregate(|_| "|".to_owned(), |tally, more| *tally += &more))
    });
    let outputs = deploy([(old, &[1, 2]), (new, &[3, MINUTE])]).await;
    assert_eq!(outputs, [r#"Window { key: (), start: 0, end: 60000, value: "|||" }"#]);
}

#[tokio::test(start_paused = true)]
async fn the_states_of_timers_are_migrated() {
    let with = |version| {
        build(&|stream| {
            let timers = stream.timers("last", |_| ()).version(version).migrate(version - 1, |time: Time| -time);
            let swap = timers.handle(
                |key, time| {
                    let last = key.set_state(time);
                    key.emit(last);
                },
                |_| {},
            );
            lines(swap)
        })
    };
    assert_eq!(deploy([(with(2), &[5]), (with(3), &[6])]).await, ["Some(-5)"]);
}

#[tokio::test(start_paused = true)]
async fn a_migrated_join_keeps_its_events_for_the_new_reach() {
    let with = |version, reach| {
        build(&|stream| {
            let sides = stream.map(|it| it.map(|time| if time < 10 { Side::Left(time) } else { Side::Right(time) }));
            let join = sides.join("paid", Within::interval(ms(0), ms(reach)), |it| it % 10, |it| it % 10);
            lines(join.version(version).migrate(version - 1, |it: Time| it + 10, |it: Time| it).left_outer())
        })
    };
    let outputs = deploy([(with(2, 100), &[1]), (with(3, 1_000), &[202, 301])]).await;
    assert_eq!(outputs, ["Event(301, (11, Some(301)))"]);
}

/// A key that is stored like a time, but compares only its tens.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
struct Tens(Time);

impl Ord for Tens {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.0 / 10).cmp(&(other.0 / 10))
    }
}

impl PartialOrd for Tens {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Tens {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Tens {}

/// One system for each way in which the library stores a key.
fn keyed<K: Stored + Ord>(key: fn(Time) -> K) -> [StaticSystem; 7] {
    let window = |windows: Windows, lateness| {
        build(&|stream| {
            lines(stream.window("open", windows.clone(), move |it| key(*it)).allowed_lateness(ms(lateness)).count())
        })
    };
    let timers = |on_event: fn(&mut quorate_grid::time::Context<'_, K, u8, ()>, Time)| {
        build(&|stream| lines(stream.timers("open", move |it| key(*it)).handle(on_event, |_| {})))
    };
    let join = build(&|stream| {
        let sides = stream.map(|it| it.map(Side::<Time, Time>::Left));
        lines(sides.join("open", Within::window(ms(MINUTE)), move |it| key(*it), move |it| key(*it)).inner())
    });
    let systems = [
        window(Windows::tumbling(ms(MINUTE)), 0),
        window(Windows::tumbling(ms(10)), MINUTE),
        window(Windows::sliding(ms(MINUTE), ms(MINUTE / 2)), 0),
        window(Windows::session(ms(MINUTE)), 0),
        timers(|key, _| _ = key.set_state(1)),
        timers(|key, _| key.set_timer(MINUTE)),
        join,
    ];
    systems.map(Result::unwrap)
}

#[tokio::test(start_paused = true)]
async fn keys_that_have_become_equal_are_refused() {
    for (number, (old, new)) in keyed(|time| time).into_iter().zip(keyed(Tens)).enumerate() {
        let mut machines = Machines::start(&old, 0, &["a"]).await;
        run(&mut machines, old.clone(), saved(), &[1, 11]).await.unwrap();
        assert_eq!(check(&machines, &new, &saved()).await, Outcome::Kept, "system {number}");
        run(&mut machines, old, saved(), &[12, 25]).await.unwrap();
        let outcome = check(&machines, &new, &saved()).await;
        assert!(
            matches!(&outcome, Outcome::Refused(why) if why.contains("become equal")),
            "system {number}: {outcome}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn sliding_windows_do_not_go_on_as_sessions() {
    let sessions = build(&|stream| {
        let windows = stream.window("open", Windows::session(ms(30)), |_| ());
        lines(windows.version(2).migrate(1, |count: u64| count).count())
    });
    let sessions = sessions.unwrap();
    let mut machines = with_two_events(&Windows::sliding(ms(60), ms(10))).await;
    let outcome = check(&machines, &sessions, &saved()).await;
    assert!(matches!(&outcome, Outcome::Refused(why) if why.contains("overlap")), "{outcome}");
    let outputs = run(&mut machines, sessions, saved().discard("/open"), &[12, 500]).await.unwrap();
    assert_eq!(outputs, ["Window { key: (), start: 12, end: 42, value: 1 }"]);
}

/// Events before 10 are on the left.
fn joining(version: u16, convert: fn(Time) -> Time, left_key: fn(&Time) -> Time) -> StaticSystem {
    let system = build(&|stream| {
        let sides = stream.map(|it| it.map(|time| if time < 10 { Side::Left(time) } else { Side::Right(time) }));
        let join = sides.join("open", Within::interval(ms(0), ms(100)), left_key, |it| it % 10);
        lines(join.version(version).migrate(version - 1, convert, convert).left_outer())
    });
    system.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_join_whose_events_get_different_keys_needs_a_discard() {
    let changes = [
        (joining(3, |it| it + 1, |it| *it), "Event(52, (2, Some(52)))"),
        (joining(2, |it| it, |it| it + 1), "Event(52, (1, Some(52)))"),
    ];
    for (new, pair) in changes {
        let old = joining(2, |it| it, |it| *it);
        let mut machines = Machines::start(&old, 0, &["a"]).await;
        run(&mut machines, old, saved(), &[1]).await.unwrap();
        let outcome = check(&machines, &joining(2, |it| it, |_| panic!("no key")), &saved()).await;
        assert!(matches!(&outcome, Outcome::Refused(why) if why.contains("adapted")), "{outcome}");
        let outcome = check(&machines, &new, &saved()).await;
        assert!(matches!(&outcome, Outcome::Refused(why) if why.contains("different keys")), "{outcome}");
        assert_eq!(run(&mut machines, new, saved().discard("/open"), &[52, 500]).await.unwrap(), [pair]);
    }
}

#[test]
fn settings_that_would_give_wrong_results_do_not_build() {
    let twice = build(&|stream| {
        lines(minutes(stream, "open").allowed_lateness(ms(1)).aggregate_timed(|_| 1_u64, |sum, more| *sum += more))
    });
    assert!(twice.unwrap_err().contains("count a window twice"));
    let mistyped = build(&|stream| lines(minutes(stream, "open").version(2).migrate(1, |_: u64| true).count()));
    assert!(mistyped.unwrap_err().contains("a migration does not return"));
}
