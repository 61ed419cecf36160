//! A panic for one key, on hosts that set signals aside.

use quorate_grid::hosts::{OnDeath, OnPoison, Trouble, TroubleKind};
use quorate_grid::time::Timed::{Event, Watermark};
use quorate_grid::time::{Timed, Windows};
use quorate_grid::{Builder, Contact, Descriptor, Signals};

use super::ms;
use crate::machines::{Machines, in_time, pass};

/// The outputs, the errors and the troubles that come of a stream.
async fn run(
    wire: impl for<'b> FnOnce(Contact<'b, Timed<u32>>) -> Contact<'b, (u32, u32)>,
    stream: impl IntoIterator<Item = Timed<u32>>,
) -> (Vec<(u32, u32)>, Vec<String>, Vec<Trouble>) {
    let system = Builder::new("poison");
    let (input, output) = (system.input("in").crosses(), system.output("out").crosses());
    wire(input).to(output);
    let (input, output) = (input.port(), output.port());
    let machines = Machines::start(&system.build().unwrap(), 0, &["a"]).await;
    machines.apply(Descriptor::new(1, "a", OnDeath::Wait).on_poison(OnPoison::SetAside)).await;
    let (inlet, outlet) = machines.host("a").open();
    inlet.send_all(Signals::of(input, stream)).await.unwrap();
    drop(inlet);
    let mut outputs = in_time(outlet.collect()).await.unwrap();
    pass(1_000).await;
    let errors = outputs.errors().iter().map(|it| it.message.clone()).collect();
    (outputs.take(output), errors, machines.host("a").troubles())
}

/// A key counts its timers, and each timer sets the next. The first timers of the keys 2 and 4 panic after that.
fn beats(stream: Contact<'_, Timed<u32>>) -> Contact<'_, (u32, u32)> {
    let (beats, rejected) = stream.timers("beats", |key| *key).handle(
        |key, _| {
            assert_ne!(*key.key(), 9, "a bad event");
            key.set_timer(key.time() + 10);
        },
        |key| {
            let count = key.take_state().unwrap_or(0) + 1;
            key.set_state(count);
            key.emit((*key.key(), count));
            key.cancel_timer(15);
            key.set_timer(key.time() + 20);
            assert!(key.time() != 10 || key.key() % 2 == 1, "a bad timer");
        },
    );
    rejected.discard();
    beats
}

#[tokio::test(start_paused = true)]
async fn a_timer_that_panics_is_set_aside_alone_and_leaves_no_trace() {
    let events = [1, 2, 3, 4].map(|key| Event(0, key)).into_iter().chain([Event(5, 2), Event(5, 3)]);
    // To undo the bad event, the guard runs the watermark before it again.
    let (beats, errors, troubles) = run(beats, events.chain([Watermark(20), Event(21, 9), Watermark(30)])).await;
    assert_eq!(beats, [(1, 1), (3, 1), (2, 1), (1, 2), (3, 2)]);
    let timer = |key| format!("set aside after a panic: a bad timer; the signal is the timer of the key {key} at 10");
    assert_eq!(errors[..2], [2, 4].map(timer));
    assert!(errors.len() == 3 && errors[2].ends_with("the signal is Event(21, 9)"), "{errors:?}");
    assert!(troubles[0].kind == TroubleKind::SetAside && troubles[0].message.starts_with("3 "), "{troubles:?}");
}

/// Sums the even and the odd numbers. The key panics on 13, the value on 15, and the merge on 17.
fn sums(stream: Contact<'_, Timed<u32>>, windows: Windows) -> Contact<'_, (u32, u32)> {
    let key = |number: &u32| {
        assert_ne!(*number, 13);
        number % 2
    };
    let value = |number| {
        assert_ne!(number, 15);
        number
    };
    let merge = |sum: &mut u32, number| {
        *sum += number;
        assert_ne!(number, 17);
    };
    let (sums, rejected) = stream.window("open", windows, key).aggregate(value, merge);
    rejected.discard();
    sums.map(|it| (it.key, it.value))
}

#[tokio::test(start_paused = true)]
async fn a_key_a_value_or_a_merge_that_panics_costs_one_event() {
    let sliding = (Windows::sliding(ms(20), ms(10)), &[(0, 2), (1, 1), (0, 6), (1, 4), (0, 4), (1, 3)][..]);
    let others = [Windows::tumbling(ms(20)), Windows::session(ms(20))].map(|it| (it, &[(0, 6), (1, 4)][..]));
    for (windows, expected) in others.into_iter().chain([sliding]) {
        let events = [(0, 1), (0, 2), (10, 13), (10, 15), (10, 17), (10, 3), (10, 4)];
        let stream = events.map(|(time, number)| Event(time, number)).into_iter().chain([Watermark(99)]);
        let (sums, errors, _) = run(|stream| sums(stream, windows), stream).await;
        assert_eq!((&sums[..], errors.len()), (expected, 3));
    }
}
