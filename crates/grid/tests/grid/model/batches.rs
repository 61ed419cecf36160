//! Lists that go in batches, against the same signals tick by tick.

use std::panic::{self, AssertUnwindSafe};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use quorate_grid::{Builder, Contact, KeyHash, Limits, Port, Runner, Signals, StaticSystem, Value};

use crate::random::{Case, seeds};

/// How many signals a random system may make. A few would take most of the time otherwise.
const SIGNALS_MAX: u64 = 10_000;

/// Compares outputs and counts, and returns the share of the signals that went in batches.
fn compare<T: Value>(name: &str, system: &StaticSystem, signals: &[(Port<T>, T)]) -> f64 {
    let [mut batched, mut traced] = [(); 2].map(|()| Runner::new(system));
    let (mut inputs, mut expected) = (Signals::new(), Signals::new());
    for (port, value) in signals {
        inputs.push(*port, value.clone());
        expected.append(traced.trace(*port, value.clone()).0);
    }
    assert_eq!(format!("{:?}", batched.run(inputs)), format!("{expected:?}"), "{name}");
    assert_eq!((batched.counts(), traced.batched()), (traced.counts(), 0), "{name}");
    batched.batched() as f64 / batched.counts().iter().sum::<u64>() as f64
}

#[test]
fn random_systems_give_the_results_of_ticks() {
    let share = |seed| {
        let Case { system, signals, .. } = Case::for_batches(seed);
        let mut trial = Runner::new(&system);
        let affordable = signals.into_iter().take_while(|(port, item)| {
            trial.send(*port, *item);
            trial.counts().iter().sum::<u64>() <= SIGNALS_MAX
        });
        compare(&format!("seed {seed}"), &system, &Vec::from_iter(affordable))
    };
    let shares = Vec::from_iter((0..seeds(200)).map(share));
    let [wholly, partly] = [1.0..2.0, 0.1..0.9].map(|range| shares.iter().filter(|it| range.contains(*it)).count());
    assert!(wholly.min(partly) > shares.len() / 5, "{wholly} went wholly in batches, and {partly} partly");
}

type Numbers<'b> = Contact<'b, u64>;

fn line(signals_max: usize, wire: impl FnOnce(Numbers<'_>) -> Numbers<'_>) -> (StaticSystem, Port<u64>) {
    let system = Builder::new("test");
    system.limits(Limits { signals_max, ticks_max: 200 });
    let input = system.input("in");
    wire(input).to(system.output("out"));
    let input = input.port();
    (system.build().unwrap(), input)
}

fn share_of((system, input): (StaticSystem, Port<u64>), numbers: impl Iterator<Item = u64>) -> f64 {
    compare("", &system, &Vec::from_iter(numbers.map(|number| (input, number))))
}

fn inside<'b>(from: Numbers<'b>, wire: impl FnOnce(Numbers<'b>) -> Numbers<'b>) -> Numbers<'b> {
    from.through(from.builder().inner("inner", |system| {
        let (input, output) = (system.input("in"), system.output("out"));
        wire(input).to(output);
        (input, output)
    }))
}

fn digest(from: Numbers<'_>) -> Numbers<'_> {
    from.map_with(from.builder().state("digest", 0), |digest, number| {
        *digest = (*digest * 31 + number % 1_009) % 1_009;
        *digest
    })
}

fn spread(from: Numbers<'_>) -> Numbers<'_> {
    from.flat_map(|count| 0..count)
}

fn refuse(from: Numbers<'_>, bad: u64) -> Numbers<'_> {
    from.map(move |it| if it == bad { panic::resume_unwind(Box::new(it)) } else { it })
}

fn countdown(from: Numbers<'_>) -> Numbers<'_> {
    let (head, [again, done]) = (from.map(|it| (it, it)), ["again", "done"].map(|name| from.builder().contact(name)));
    head.switch().when(|it| it.1 == 0, done).otherwise(again);
    again.map(|(first, left)| (first, left - 1)).feed_back(head);
    done.map(|it| it.0)
}

#[test]
fn the_usual_shapes_go_wholly_in_batches() {
    let shapes: [fn(Numbers<'_>) -> Numbers<'_>; _] = [
        |input| digest(spread(input)),
        |input| digest(spread(input).try_map(|it| it.checked_sub(1).ok_or("zero"))),
        |input| digest(spread(input).merge(input.delay())),
        |input| digest(inside(spread(input), |input| digest(spread(input)))),
        |input| digest(inside(input, countdown)),
        countdown,
    ];
    for (position, shape) in shapes.into_iter().enumerate() {
        assert_eq!(share_of(line(1_000, shape), (0..320).map(|it| it * 7 % 11)), 1.0, "shape {position}");
    }
}

#[test]
fn an_endless_run_ends_alone() {
    let shapes: [fn(Numbers<'_>) -> Numbers<'_>; _] = [
        |input| digest(spread(input)),
        |input| digest(spread(input.flat_map(|it| [it; 9])).merge(input.delay_by(2))),
        |input| digest(inside(input.flat_map(|it| [it.min(40); 9]), |input| spread(digest(input).map(|it| it % 12)))),
        |input| digest(inside(input, countdown)),
        countdown,
    ];
    for shape in shapes {
        assert!(share_of(line(50, shape), (0..60).map(|it| if it % 17 == 9 { u64::MAX } else { it % 7 })) > 0.1);
    }
}

#[test]
fn wide_runs_do_not_pile_up() {
    // Each run makes 2,000 signals in one tick, or tries to make 40,000.
    for (copies, is_inside) in [(1, false), (1, true), (20, false), (20, true)] {
        let (token, most) = (Arc::new(()), Arc::new(AtomicUsize::new(0)));
        let noted = most.clone();
        let tokens = move |_| {
            noted.fetch_max(Arc::strong_count(&token), Relaxed);
            std::iter::repeat_n(token.clone(), 2_000)
        };
        let (system, input) = line(3_000, |input| {
            let copies = input.flat_map(move |it| vec![it; copies]);
            if !is_inside {
                return copies.flat_map(tokens).filter_map(|_| None);
            }
            let inner = input.builder().inner("inner", |system| {
                let (input, output) = (system.input("in"), system.output("out"));
                input.flat_map(tokens).to(output);
                (input, output)
            });
            copies.through(inner).filter_map(|_| None)
        });
        let mut runner = Runner::new(&system);
        assert_eq!(runner.run(Signals::of(input, 0..16)).errors().len(), if copies == 1 { 0 } else { 16 });
        assert!(runner.batched() > 0 && most.load(Relaxed) < 9_000, "{most:?} signals at once");
    }
}

#[test]
fn for_each_is_called_in_the_order_of_ticks() {
    let log = Arc::new(Mutex::new(Vec::new()));
    let (system, input) = line(1_000, |input| {
        for (from, log) in [(input.map(|it| 2 * it), log.clone()), (input.map(|it| 2 * it + 1).delay(), log.clone())] {
            from.for_each(move |number| log.lock().unwrap().push(number));
        }
        input
    });
    Runner::new(&system).run(Signals::of(input, 0..50));
    assert_eq!(*log.lock().unwrap(), Vec::from_iter(0..100));
}

#[test]
fn the_panic_of_the_earliest_input_reaches_the_caller() {
    let shapes: [fn(Numbers<'_>) -> Numbers<'_>; _] = [
        |input| refuse(refuse(input, 30), 20),
        |input| refuse(refuse(input.merge(input), 30), 20),
        |input| refuse(inside(input.merge(input), |input| refuse(input, 30)), 20),
        |input| refuse(countdown(refuse(input, 30)), 20),
    ];
    for shape in shapes {
        let (system, input) = line(1_000, shape);
        let run = AssertUnwindSafe(|| Runner::new(&system).run(Signals::of(input, 0..40)));
        assert_eq!(panic::catch_unwind(run).unwrap_err().downcast_ref(), Some(&20_u64));
    }
}

#[test]
fn for_each_sees_nothing_of_the_inputs_after_a_panic() {
    type Shape = for<'b> fn(Numbers<'b>, &dyn Fn(Numbers<'b>));
    let shapes: [Shape; _] = [
        |input, pay| pay(input),
        |input, pay| pay(input.delay()),
        |input, pay| {
            input.to(input.builder().inner("inner", |system| {
                let input = system.input("in");
                pay(input);
                input
            }));
        },
    ];
    for shape in shapes {
        let (payer, paid) = std::sync::mpsc::channel();
        let pay = |from: Numbers<'_>| {
            let payer = payer.clone();
            from.for_each(move |number| payer.send(number).unwrap());
        };
        let (system, input) = line(1_000, |input| {
            shape(input, &pay);
            refuse(input.delay_by(3), 1)
        });
        assert!(panic::catch_unwind(AssertUnwindSafe(|| Runner::new(&system).run(Signals::of(input, 0..40)))).is_err());
        assert_eq!(Vec::from_iter(paid.try_iter()), [0, 1]);
    }
}

#[test]
fn values_that_are_slow_to_make_do_not_pile_up() {
    let token = Arc::new(());
    let load = move |_| {
        thread::sleep(Duration::from_millis(2));
        token.clone()
    };
    let (system, input) =
        line(1_000, |input| input.flat_map(Some).map(load).map(|it| Arc::strong_count(&it) as u64 - 1));
    let alive: Vec<u64> = Runner::new(&system).transduce(input, system.port("/out").unwrap(), 0..40).unwrap();
    assert_eq!((alive[0], &alive[16..]), (16, &[1; 24][..]));
}

#[test]
fn more_than_64_states_go_in_batches_unless_one_is_used_twice() {
    fn grouped(from: Numbers<'_>) -> Numbers<'_> {
        digest(from).partition("groups", 64, KeyHash::of, |group| {
            let (input, output) = (group.input("in"), group.output("out"));
            digest(input).to(output);
            (input, output)
        })
    }
    assert!(share_of(line(1_000, grouped), 0..1_000) > 0.9);
    let twice = line(1_000, |input| {
        let (first, last) = (grouped(input), input.builder().state("last", 0));
        first.map_with(last, std::mem::replace).map_with(last, std::mem::replace)
    });
    assert!(share_of(twice, 0..1_000) < 0.9);
}
