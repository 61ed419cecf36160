//! Watermarks, windows and timers, against naive models and on all runners.

use std::time::Duration;

use fastrand::Rng;
use quorate_grid::actors::Actors;
use quorate_grid::hosts::{OnDeath, Spread};
use quorate_grid::time::Timed::{Event, Idle, Watermark};
use quorate_grid::time::{Clock, Context, END, Progress, Reason, Rejected, Time, Timed, Window, Windows};
use quorate_grid::{Builder, Contact, Descriptor, KeyHash, ParallelRunner, Runner, Signals, StaticSystem, Value};

use crate::machines::{Machines, in_time, pass};

/// A key, and a number that no other event has.
type Click = (u8, Time);
type Outcome<U> = Result<U, (Time, Reason)>;
type Stream<'b> = Contact<'b, Timed<Click>>;
type Wired<'b, U> = (Contact<'b, U>, Contact<'b, Rejected<Click>>);

fn ms(millis: Time) -> Duration {
    Duration::from_millis(millis as u64)
}

/// A function from a signal to all that comes of it.
fn stepper<U: Value>(wire: impl FnOnce(Stream<'_>) -> Wired<'_, U>) -> impl FnMut(Timed<Click>) -> Vec<Outcome<U>> {
    let system = Builder::new("test");
    let (input, output) = (system.input("in"), system.output("out"));
    let (results, rejected) = wire(input);
    results.map(Ok).merge(rejected.map(|it| Err((it.event.1, it.reason)))).to(output);
    let (input, output) = (input.port(), output.port());
    let mut runner = Runner::new(&system.build().unwrap());
    move |signal| runner.transduce(input, output, [signal]).unwrap()
}

fn listing(windows: Windows, open_max: usize) -> impl FnMut(Timed<Click>) -> Vec<Outcome<Window<u8, Vec<Time>>>> {
    stepper(move |stream| {
        stream.window("open", windows, |click| click.0).open_max(open_max).aggregate(
            |click| vec![click.1],
            |all, more| {
                all.extend(more);
                all.sort_unstable();
            },
        )
    })
}

/// Events out of order around zero, and watermarks that sometimes go back.
fn random_stream(rng: &mut Rng) -> Vec<Timed<Click>> {
    let signal = |now| match rng.u8(..5) {
        0 => Watermark(now - rng.i64(0..16)),
        _ => Event(now - rng.i64(0..20), (rng.u8(..2), now)),
    };
    (-15..25).map(signal).chain([Watermark(END), Event(99, (0, 99))]).collect()
}

/// Paints the milliseconds after each event of a key; a session is a stretch of paint.
fn naive_session(events: &[(Time, Click)], (time, (key, _)): (Time, Click), gap: Time) -> Vec<(Time, Time)> {
    let is_inside = |at: &Time| events.iter().any(|(time, click)| click.0 == key && time < at && *at < time + gap);
    vec![((-99..=time).rfind(|at| !is_inside(at)).unwrap(), (time + 1..END).find(|at| !is_inside(at)).unwrap())]
}

#[test]
fn windows_agree_with_a_model_that_keeps_all_events() {
    let mut seen = [0; 3];
    for seed in 0..240 {
        let mut rng = Rng::with_seed(seed);
        let (size, offset, open_max, is_session) = (rng.i64(1..9), rng.i64(0..20), rng.usize(2..30), seed % 3 == 0);
        let step = if seed % 3 == 1 { size } else { rng.i64(1..=size) };
        let bounds = |events: &[(Time, Click)], event: (Time, Click)| match is_session {
            true => naive_session(events, event, size),
            false => (event.0 - size + 1..=event.0)
                .filter(|it| (it - offset) % step == 0)
                .map(|it| (it, it + size))
                .collect(),
        };
        let open = |events: &[(Time, Click)], watermark| {
            let mut all = std::collections::BTreeMap::<_, Vec<_>>::new();
            for &event @ (_, (key, number)) in events {
                for (start, end) in bounds(events, event).into_iter().filter(|it| it.1 > watermark) {
                    all.entry((end, key, start)).or_default().push(number);
                }
            }
            Vec::from_iter(all.into_iter().map(|((end, key, start), value)| Window { key, start, end, value }))
        };
        let fixed = Windows::sliding(ms(size), ms(step)).offset(ms(offset));
        let mut real = listing(if is_session { Windows::session(ms(size)) } else { fixed }, open_max);
        let (mut events, mut watermark) = (Vec::new(), Time::MIN);
        for signal in random_stream(&mut rng) {
            let (before, mut expected) = (open(&events, watermark), Vec::new());
            if let Watermark(time) = signal {
                watermark = watermark.max(time);
                expected.extend(before.into_iter().filter(|it| it.end <= time).map(Ok));
            } else if let Event(time, click) = signal {
                events.push((time, click));
                let is_late = match is_session {
                    true => time < watermark && !before.iter().any(|it| it.key == click.0 && it.start <= time),
                    false => bounds(&events, (time, click)).iter().all(|it| it.1 <= watermark),
                };
                if is_late || open(&events, watermark).len() > open_max {
                    events.pop();
                    expected.push(Err((click.1, if is_late { Reason::Late { watermark } } else { Reason::Full })));
                    seen[usize::from(is_late)] += 1;
                }
                seen[2] += usize::from(open(&events, watermark).len() < before.len());
            }
            assert_eq!(real(signal.clone()), expected, "seed {seed}, {signal:?}");
        }
    }
    assert!(seen.iter().all(|count| *count > 20), "full, late, joined: {seen:?}");
}

#[test]
fn a_session_ends_one_gap_after_its_last_event_whichever_arrives_first() {
    for times in [[10, 11], [11, 10]] {
        let mut step = listing(Windows::session(ms(60)), 10);
        assert!(times.into_iter().all(|time| step(Event(time, (0, time))).is_empty()));
        assert_eq!(step(Watermark(70)), []);
        assert_eq!(step(Watermark(71)), [Ok(Window { key: 0, start: 10, end: 71, value: vec![10, 11] })]);
    }
}

#[test]
fn extreme_times_are_in_their_windows_or_rejected() {
    let sliding = [(10, 3), (END, END / 2), (END, END)].map(|(size, step)| Windows::sliding(ms(size), ms(step)));
    for windows in sliding.map(|it| it.offset(ms(END - 1))).into_iter().chain([1, END].map(ms).map(Windows::session)) {
        for time in [Time::MIN, Time::MIN + 20, -1, 0, END - 20, END - 1, END] {
            let mut step = listing(windows.clone(), 10);
            let (rejected, closed) = (step(Event(time, (0, 0))), step(Watermark(END)));
            assert_eq!(rejected, Vec::from_iter(closed.is_empty().then_some(Err((0, Reason::OutOfRange)))));
            assert!(closed.into_iter().map(Result::unwrap).all(|it| (it.start..it.end).contains(&time)));
        }
    }
}

#[test]
fn bad_settings_are_faults() {
    let system = Builder::new("bad");
    let clock = Clock::new(|time: &Time| *time, Duration::from_micros(1_500));
    let stream = system.input("in").event_time("clock", clock, system.input("progress"));
    let bad = [Windows::tumbling(ms(0)), Windows::sliding(ms(1), ms(2)), Windows::session(ms(1)).offset(ms(1))];
    for (name, windows) in ["a", "b", "c"].into_iter().zip(bad) {
        let (results, rejected) = stream.window(name, windows, |_| ()).count();
        results.discard();
        rejected.discard();
    }
    assert_eq!(
        system.build().unwrap_err().to_string(),
        "/clock: the lag is 1.5ms, but must be whole milliseconds from 0 to 2^63 - 1\n\
         /a: the size is 0ns, but must be whole milliseconds from 1 to 2^63 - 1\n\
         /b: the size is 1 ms, but must be from 1 to 10000 steps of 2 ms\n\
         /c: sessions can't have an offset"
    );
}

#[test]
fn the_watermark_follows_the_slowest_partition_that_is_not_idle() {
    let system = Builder::new("clock");
    let (times, progress, out) = (system.input("in"), system.input("progress"), system.output("out"));
    times.event_time("clock", Clock::new(|time: &Time| *time, ms(5)).resolution(ms(10)), progress).to(out);
    let (times, progress, out) = (times.port(), progress.port(), out.port());
    let mut runner = Runner::new(&system.build().unwrap());
    for (report, time, expected) in [
        (Progress::Partition(1), None, &[][..]),
        (Progress::Partition(0), Some(107), &[]),
        (Progress::Partition(1), Some(2), &[Watermark(-10)]),
        (Progress::Partition(1), Some(4), &[]),
        (Progress::Idle(0), None, &[]),
        (Progress::Idle(1), None, &[Watermark(100), Idle]),
        (Progress::Partition(1), Some(50), &[]),
        (Progress::Partition(0), Some(END), &[]),
        (Progress::Heartbeat(1, 205), None, &[]),
        (Progress::Heartbeat(0, END), None, &[Watermark(200)]),
        (Progress::End, None, &[Watermark(END)]),
        (Progress::End, Some(300), &[]),
    ] {
        let mut found = runner.transduce(progress, out, [report]).unwrap();
        found.extend(runner.transduce(times, out, time).unwrap());
        assert_eq!(found, [time.map(|time| Event(time, time)).as_slice(), expected].concat(), "{report:?}");
    }
}

#[test]
fn merged_streams_end_only_when_both_have() {
    let system = Builder::new("merge");
    let (left, right, out) = (system.input("left"), system.input("right"), system.output::<Timed<Time>>("out"));
    left.merge_timed("both", right).to(out);
    let (left, right, out) = (left.port(), right.port(), out.port());
    let mut runner = Runner::new(&system.build().unwrap());
    for (side, signal, expected) in [
        (left, Watermark(50), &[][..]),
        (right, Watermark(20), &[Watermark(20)]),
        (right, Idle, &[Watermark(50)]),
        (right, Event(55, 0), &[Event(55, 0)]),
        (left, Watermark(END), &[]),
        (right, Idle, &[Idle]),
        (right, Watermark(60), &[Watermark(60)]),
        (right, Watermark(END), &[Watermark(END)]),
    ] {
        assert_eq!(runner.transduce(side, out, [signal]).unwrap(), expected);
    }
}

/// Reports each key that has been silent for a while after the event that arrived last.
fn silences(stream: Stream<'_>, timeout: Time, open_max: usize) -> Wired<'_, (Time, u8)> {
    stream.timers("silences", |click| click.0).open_max(open_max).handle(
        move |key, _| {
            let deadline = key.time() + timeout;
            if let Some(earlier) = key.set_state(deadline) {
                key.cancel_timer(earlier);
            }
            key.set_timer(deadline);
        },
        |key| {
            assert_eq!(key.take_state(), Some(key.time()));
            key.emit((key.time(), *key.key()));
        },
    )
}

#[test]
fn timers_agree_with_a_list_of_deadlines() {
    for seed in 0..100 {
        let mut rng = Rng::with_seed(seed);
        let (timeout, open_max) = (rng.i64(0..6), rng.usize(1..6));
        let mut real = stepper(|stream| silences(stream, timeout, open_max));
        let (mut deadlines, mut watermark) = (Vec::<(Time, u8)>::new(), Time::MIN);
        for signal in random_stream(&mut rng) {
            let mut expected = Vec::new();
            match signal {
                Event(time, click) if time < watermark => expected.push(Err((click.1, Reason::Late { watermark }))),
                Event(_, click) if deadlines.len() == open_max => expected.push(Err((click.1, Reason::Full))),
                Event(time, (key, _)) => {
                    deadlines.retain(|it| it.1 != key);
                    deadlines.push((time + timeout, key));
                }
                Watermark(time) => watermark = watermark.max(time),
                Idle => {}
            }
            deadlines.sort_unstable();
            expected.extend(deadlines.extract_if(.., |it| it.0 <= watermark).map(Ok));
            assert_eq!(real(signal), expected, "seed {seed}");
        }
    }
}

#[test]
#[should_panic = "the timers of beat have set more than 50 that were due"]
fn a_periodic_timer_does_not_run_for_ever_at_the_end() {
    let again = |key: &mut Context<'_, u8, Time, (Time, u8)>| key.set_timer(key.time() + 1);
    let mut step =
        stepper(|it| it.timers("beat", |click| click.0).open_max(50).handle(move |key, _| again(key), again));
    step(Event(0, (0, 0)));
    step(Watermark(END));
}

/// Sessions in key groups, their sums in further windows, and timers beside them.
fn visits() -> StaticSystem {
    let system = Builder::new("visits");
    let (clicks, progress) = (system.input::<Click>("in").crosses(), system.input("progress").crosses());
    let late = system.output("late").crosses();
    let stream = clicks.event_time("clock", Clock::new(|click: &Click| click.1, ms(8)), progress);
    let (input, output, rejected) = system.inner("first", |system| {
        let (input, output, late) =
            (system.input("in").crosses(), system.output("out").crosses(), system.output("late").crosses());
        let (visits, rejected) = input.partition_timed(
            "users",
            3,
            |click: &Click| KeyHash::of(&click.0),
            |clicks| clicks.window("open", Windows::session(ms(6)), |click| click.0).count(),
        );
        visits.to(output);
        rejected.to(late);
        (input, output, late)
    });
    rejected.to(late);
    let visits = stream.through_timed((input, output), Window::time);
    let (sums, never) =
        visits.window("sums", Windows::tumbling(ms(5)), |_| ()).aggregate(|it| it.value, |sum, it| *sum += it);
    sums.map(|sum| sum.value).to(system.output("sums").crosses());
    never.for_each(|visit| panic!("a watermark has overtaken {visit:?}"));
    let (silent, rejected) = silences(stream, 9, 100);
    silent.to(system.output("silent").crosses());
    rejected.discard();
    system.build().unwrap()
}

#[tokio::test(start_paused = true)]
async fn all_runners_agree_through_moves_and_deaths() {
    let (system, mut rng, mut all) = (visits(), Rng::with_seed(1), Signals::new());
    let mut parts = [0, 100, 200].map(|start| {
        Signals::of::<Click>(
            system.port("/in").unwrap(),
            (start..start + 100).map(|now| (rng.u8(..9), now - rng.i64(0..16))),
        )
    });
    parts[2].push(system.port("/progress").unwrap(), Progress::End);
    parts.iter().for_each(|part| all.append(part.clone()));
    let reference = Runner::new(&system).run(all.clone());
    let late = reference.on::<Rejected<Click>>(system.port("/late").unwrap()).len() as u64;
    assert!((1..100).contains(&late));
    assert_eq!(reference.on::<u64>(system.port("/sums").unwrap()).iter().sum::<u64>() + late, 300);
    let same = |outputs: Signals| assert_eq!(format!("{outputs:?}"), format!("{reference:?}"));
    same(ParallelRunner::with_threads(&system, 2).run(all.clone()));

    let actors = quorate_actor::System::new();
    let (inlet, outlet, _) = Actors::new(&system).detach_all().start(&actors).unwrap();
    same(tokio::try_join!(async move { inlet.send_all(all).await }, outlet.collect()).unwrap().1);

    let on = |version, root, groups: [&str; 2]| {
        let descriptor = Descriptor::new(version, root, OnDeath::Restore).snapshots(ms(200));
        descriptor.instances("/first/users", groups, Spread::Key, OnDeath::Restore)
    };
    let mut machines = Machines::start(&system, 0, &["a", "b", "c"]).await;
    let ([first, second, third], (inlet, outlet)) = (parts, machines.host("a").open());
    for (descriptor, part) in [(on(1, "b", ["a", "b"]), first), (on(2, "c", ["b", "c"]), second)] {
        machines.apply(descriptor).await;
        inlet.send_all(part).await.unwrap();
        in_time(inlet.quiescent()).await.unwrap();
        pass(1_000).await;
    }
    assert!(machines.runs_on("/", "c"));
    machines.kill("c");
    inlet.send_all(third).await.unwrap();
    drop(inlet);
    same(in_time(outlet.collect()).await.unwrap());
}
