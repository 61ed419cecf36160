//! The runner on actors. On a paused clock, a time-out fires only when every task waits, so it proves a standstill.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use fastrand::Rng;
use futures_util::FutureExt as _;
use quorate_actor::System;
use quorate_grid::actors::{Actors, Monitor, StartError};
use quorate_grid::flow::FlowError;
use quorate_grid::picture::{Counters, Picture};
use quorate_grid::{Builder, Contact, Port, Runner, Signals, StaticSystem};
use tokio::time::{advance, timeout};

use crate::random::{Case, list, seeds};
use crate::regressions::square;

pub(crate) const FOR_EVER: Duration = Duration::from_secs(1_000_000);

/// Sends the lists, and reads to the end.
async fn run(actors: Actors, lists: Vec<Signals>) -> Result<(Signals, Monitor), FlowError> {
    let (inlet, outlet, monitor) = actors.start(&System::new()).unwrap();
    let send = async move {
        for signals in lists {
            inlet.send_all(signals).await?;
            tokio::task::yield_now().await;
        }
        Ok(())
    };
    let ((), outputs) = timeout(FOR_EVER, async { tokio::try_join!(send, outlet.collect()) }).await.unwrap()?;
    Ok((outputs, monitor))
}

async fn compare_with_the_reference(seed: u64) {
    let (case, mut rng) = (Case::new(seed), Rng::with_seed(!seed));
    let mut actors = Actors::new(&case.system).window([1, 2, 3, 9, 40, 512][rng.usize(..6)]);
    actors = match rng.bool() {
        true => actors.detach_all(),
        false => case.detachable.iter().filter(|_| rng.bool()).fold(actors, |actors, path| actors.detach(path)),
    };
    let lists = case.signals.chunks(rng.usize(1..32)).map(list).collect();
    let (outputs, monitor) = run(actors, lists).await.unwrap_or_else(|failed| panic!("seed {seed}: {failed}"));
    let mut reference = Runner::new(&case.system);
    assert_eq!(format!("{outputs:?}"), format!("{:?}", reference.run(case.inputs())), "seed {seed}");
    assert_eq!(monitor.counts(), reference.counts(), "seed {seed}");
    let mut counters = Counters::new(case.system.schema(), reference.counts());
    monitor.loads().iter().for_each(|load| counters.systems.get_mut(&load.path).unwrap().queue_len = Some(0));
    let mut monitored = monitor.counters();
    monitored.systems.values_mut().for_each(|its| its.mean_tick_seconds = None);
    assert_eq!(monitored, counters, "seed {seed}");
}

#[tokio::test(start_paused = true)]
async fn random_systems_give_the_outputs_and_counts_of_the_reference() {
    for seed in 0..seeds(300) {
        compare_with_the_reference(seed).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn so_they_do_on_several_threads() {
    for seed in seeds(300)..seeds(300) * 4 / 3 {
        compare_with_the_reference(seed).await;
    }
}

/// Numbers go through the systems `first` and `second`. Each has a state, and shows each number to `see`.
fn line(see: impl Fn(&'static str, u32) + Clone + Send + Sync + 'static) -> (StaticSystem, Port<u32>, Port<u32>) {
    let system = Builder::new("line");
    let (input, output) = (system.input("in"), system.output("out"));
    let through = |from: Contact<'_, u32>, name: &'static str| {
        let see = see.clone();
        let (input, output) = system.inner(name, |system| {
            let (input, output) = (system.input("in"), system.output("out"));
            let seen = move |(): &mut (), number| {
                see(name, number);
                number
            };
            input.map_with(system.state("state", ()), seen).to(output);
            (input, output)
        });
        from.to(input);
        output
    };
    through(through(input, "first"), "second").to(output);
    let (input, output) = (input.port(), output.port());
    (system.build().unwrap(), input, output)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn two_systems_work_on_different_runs_at_once() {
    let meeting = Arc::new((Mutex::new(0), Condvar::new()));
    let (system, input, output) = line(move |name, number| {
        if matches!((name, number), ("first", 1) | ("second", 0)) {
            let (arrived, changed) = &*meeting;
            *arrived.lock().unwrap() += 1;
            changed.notify_all();
            // Only a failing test waits that long.
            let wait = changed.wait_timeout_while(arrived.lock().unwrap(), Duration::from_secs(60), |it| *it < 2);
            assert!(!wait.unwrap().1.timed_out(), "{name} has waited alone");
        }
    });
    let (outputs, _) = run(Actors::new(&system).detach_all().window(2), vec![Signals::of(input, 0..2)]).await.unwrap();
    assert_eq!(outputs.on(output), [0, 1]);
}

#[tokio::test(start_paused = true)]
async fn an_unread_outlet_stops_the_inlet_and_nothing_is_lost() {
    let (system, input, output) = line(|_, _| ());
    let (inlet, outlet, monitor) = Actors::new(&system).detach_all().window(8).start(&System::new()).unwrap();
    let mut sent = 0;
    while timeout(FOR_EVER, inlet.send(input, sent)).await.is_ok() {
        sent += 1;
        // A window waits to be run, one fills the outlet, and one was being run at that time.
        assert!(sent <= 3 * 8);
    }
    let queued = monitor.queued();
    assert_eq!((queued.inputs, queued.running, queued.outputs), (8, 0, sent as usize - 8));
    drop(inlet);
    assert_eq!(outlet.collect().await.unwrap().on(output), Vec::from_iter(0..sent));
}

#[tokio::test(start_paused = true)]
async fn one_run_may_make_more_calls_than_a_window() {
    let system = Builder::new("wide");
    let (input, output) = (system.input("in"), system.output("out"));
    let (watched, most) = (Arc::new(Mutex::new(None::<Monitor>)), Arc::new(Mutex::new((0, 0))));
    let (monitor, noted) = (watched.clone(), most.clone());
    let look = move |_| {
        let (load, most) = (&monitor.lock().unwrap().as_ref().unwrap().loads()[0], &mut *noted.lock().unwrap());
        *most = (load.calls_sent.max(most.0), load.calls_waiting.max(most.1));
    };
    let inner = system.inner("inner", |system| {
        let (input, output) = (system.input::<u32>("in"), system.output("out"));
        input.for_each(look);
        input.to(output);
        (input, output)
    });
    input.flat_map(|count: u32| 0..count).through(inner).to(output);
    let (input, output) = (input.port(), output.port());
    let actors = Actors::new(&system.build().unwrap()).detach_all().window(2);
    let (inlet, outlet, monitor) = actors.start(&System::new()).unwrap();
    *watched.lock().unwrap() = Some(monitor);
    inlet.send(input, 100).await.unwrap();
    drop(inlet);
    assert_eq!(outlet.collect().await.unwrap().on(output), Vec::from_iter(0..100));
    assert_eq!(*most.lock().unwrap(), (2, 98));
}

/// All runs of a window used to spread at once.
#[tokio::test(start_paused = true)]
async fn runs_with_a_wide_fan_out_wait_for_the_system_behind_it() {
    let (system, most) = (Builder::new("wide"), Arc::new(Mutex::new(0)));
    let (input, noted) = (system.input::<Arc<()>>("in"), most.clone());
    let inner = system.inner("inner", |system| {
        let (input, output) = (system.input::<Arc<()>>("in"), system.output::<()>("out"));
        let note = move |value| {
            let most = &mut *noted.lock().unwrap();
            *most = Arc::strong_count(&value).max(*most);
            None
        };
        input.filter_map(note).to(output);
        (input, output)
    });
    input.flat_map(|value| vec![value; 20_000]).through(inner).discard();
    let signals = Signals::of(input.port(), std::iter::repeat_n(Arc::new(()), 10));
    run(Actors::new(&system.build().unwrap()).detach_all(), vec![signals]).await.unwrap();
    assert!(*most.lock().unwrap() < 90_000, "{most:?} values at once");
}

#[tokio::test(start_paused = true)]
async fn a_queue_is_counted_for_the_system_that_it_waits_for() {
    let (watched, most) = (Arc::new(Mutex::new(None::<Monitor>)), Arc::new(Mutex::new(None)));
    let (monitor, noted) = (watched.clone(), most.clone());
    let (system, input, _) = line(move |_, _| {
        let counters = monitor.lock().unwrap().as_ref().unwrap().counters();
        noted.lock().unwrap().get_or_insert(["/", "/first", "/second"].map(|path| counters.systems[path].queue_len));
    });
    let (inlet, _outlet, monitor) = Actors::new(&system).detach_all().start(&System::new()).unwrap();
    *watched.lock().unwrap() = Some(monitor);
    inlet.send_all(Signals::of(input, 0..10)).await.unwrap();
    inlet.quiescent().await.unwrap();
    assert_eq!(*most.lock().unwrap(), Some([10, 10, 0].map(Some)));
}

/// A tick used to keep all its answers until the last had come, which can be the square of the limit.
#[tokio::test(start_paused = true)]
async fn the_answers_of_one_tick_do_not_pile_up_beyond_the_limit() {
    let ((system, input, most), value) = (square(), Arc::new(()));
    let signals = || Signals::of(input, [value.clone()]);
    let (outputs, _) = run(Actors::new(&system).detach_all().window(2), vec![signals()]).await.unwrap();
    assert!(most.load(Relaxed) <= 700, "{most:?} values at once");
    assert_eq!(outputs.errors(), Runner::new(&system).run(signals()).errors());
    assert_eq!(Arc::strong_count(&value), 1);
}

#[tokio::test(start_paused = true)]
async fn a_panic_ends_the_flow_with_the_path_of_its_system() {
    let (system, input, output) = line(|name, number| assert!(name == "first" || number != 1, "out of paper"));
    let actors = System::new();
    let (inlet, mut outlet, _) = Actors::new(&system).detach_all().window(1).start(&actors).unwrap();
    let pids = actors.actors();
    inlet.send(input, 0).await.unwrap();
    let first = outlet.recv().await.unwrap().unwrap();
    let failed = inlet.send_all(Signals::of(input, 1..100)).await.unwrap_err();
    assert_eq!(failed.to_string(), "the flow has failed in /second: panic: out of paper; the signal is /second/in = 1");
    assert_eq!(first.on(output), [0]);
    assert_eq!(outlet.recv().await.unwrap_err(), failed);
    assert_eq!(inlet.quiescent().await.unwrap_err(), failed);
    for pid in pids {
        timeout(FOR_EVER, pid.terminated()).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn actors_are_named_by_their_paths_and_end_with_the_flow() {
    let (system, actors) = (line(|_, _| ()).0, System::new());
    let runner = Actors::new(&system).detach("/second");
    let (inlet, mut outlet, _) = runner.start(&actors).unwrap();
    let mut names = Vec::from_iter(actors.actors().iter().map(|pid| pid.name().into_owned()));
    names.sort();
    assert_eq!(names, ["line", "line/second"]);
    assert!(matches!(runner.start(&actors), Err(StartError::Spawn(_))));
    drop(inlet);
    assert!(outlet.recv().await.unwrap().is_none());
    assert!(actors.actors().is_empty());

    let (_inlet, mut outlet, _) = runner.named("other").start(&actors).unwrap();
    actors.lookup("other/second").unwrap().stop();
    assert_eq!(outlet.recv().await.unwrap_err().to_string(), "the flow has failed in /second: its actor was stopped");
}

#[test]
fn the_end_of_the_runtime_is_a_failure() {
    let runtime = || tokio::runtime::Builder::new_current_thread().build().unwrap();
    let system = line(|_, _| ()).0;
    let (_inlet, mut outlet, _) = runtime().block_on(async { Actors::new(&system).start(&System::new()).unwrap() });
    assert_eq!(runtime().block_on(outlet.recv()).unwrap_err().message, "its runtime has shut down");
}

#[tokio::test]
async fn a_system_that_shares_a_state_is_not_detached() {
    let system = Builder::new("shares");
    let total = system.state("total", 0).shared_with("outer/inner");
    let outer = system.inner("outer", |system| {
        let input = system.input::<u32>("in");
        input.to(system.inner("inner", |system| {
            let input = system.input("in");
            input.update(total, |total, number| *total += number);
            input
        }));
        input
    });
    system.input("in").to(outer);
    let runner = Actors::new(&system.build().unwrap());
    let refusal = |path| runner.clone().detach(path).start(&System::new()).unwrap_err().to_string();
    assert_eq!(refusal("/outer"), "/outer can't be detached: it shares the state /total with a system around it");
    assert_eq!(refusal("/other"), "there is no system /other to detach");
    assert_eq!(runner.detach_all().start(&System::new()).unwrap().2.loads().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn the_tick_time_is_the_time_worked_divided_by_the_ticks() {
    // The first poll moves the clock.
    let (system, input, _) = line(|name, _| {
        if name == "second" {
            advance(Duration::from_secs(3)).now_or_never();
        }
    });
    let (_, monitor) = run(Actors::new(&system).detach("/second"), vec![Signals::of(input, 0..4)]).await.unwrap();
    let counters = monitor.counters();
    // A run has one tick for each of the three contacts of `second`. The outermost system only waits meanwhile.
    let times = ["/", "/first", "/second"].map(|path| counters.systems[path].mean_tick_seconds);
    assert_eq!(times, [Some(0.0), None, Some(1.0)]);
    let metrics = counters.prometheus("line");
    assert!(metrics.contains("quorate_grid_mean_tick_seconds{grid=\"line\",system=\"/second\"} 1\n"), "{metrics}");
    let picture = Picture::new(system.schema(), "/", 1).unwrap().with_counters(&counters).dot();
    assert!(picture.contains("1.0 s per tick"), "{picture}");
}

#[tokio::test(start_paused = true)]
async fn a_panic_names_its_signal_by_number_or_by_value() {
    let system = Builder::new("test");
    let (words, other) = (system.input::<String>("words"), system.input::<u32>("other"));
    words.for_each(|word| assert_ne!(word, "w70"));
    other.discard();
    let mut signals = Signals::new();
    for number in 1..100 {
        signals.push(words.port(), format!("w{number}"));
        signals.push(other.port(), number);
    }
    let runner = Actors::new(&system.build().unwrap());
    for (runner, name) in [(runner.clone(), "number 70 on /words"), (runner.quote_signals(), "/words = \"w70\"")] {
        let failed = run(runner, vec![signals.clone()]).await.unwrap_err();
        assert!(failed.message.contains(name) && failed.to_string().starts_with("the flow has failed"), "{failed}");
    }
}
