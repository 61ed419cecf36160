//! The last hour, once a minute.

use quorate_grid::time::Timed::{Event, Watermark};
use quorate_grid::time::{END, Time, Timed, Window, Windows};
use quorate_grid::{Builder, Runner, Signals};

use super::{HOUR, MINUTE, NOW, ms};

/// The results for these signals, and the users of the rejected events.
fn last_hour(stream: impl IntoIterator<Item = Timed<u32>>) -> (Vec<Window<u32, u64>>, Vec<u32>) {
    let system = Builder::new("hour");
    let (input, counts, rejected) = (system.input("in"), system.output("counts"), system.output("rejected"));
    let windows = input.window("open", Windows::sliding(ms(HOUR), ms(MINUTE)), |user| *user).count();
    windows.0.to(counts);
    windows.1.map(|it| it.event).to(rejected);
    let (input, counts, rejected) = (input.port(), counts.port(), rejected.port());
    let mut outputs = Runner::new(&system.build().unwrap()).run(Signals::of(input, stream));
    (outputs.take(counts), outputs.take(rejected))
}

#[test]
fn it_takes_twenty_thousand_users() {
    let (counts, rejected) = last_hour((0..20_000).map(|user| Event(NOW, user)).chain([Watermark(NOW + MINUTE)]));
    assert_eq!(rejected.len(), 0);
    assert!(counts.iter().map(|it| (it.key, it.value)).eq((0..20_000).map(|user| (user, 1))));
}

#[test]
fn a_straggler_enters_the_windows_that_are_still_open() {
    let stream = [Watermark(NOW + MINUTE), Event(NOW, 1), Watermark(NOW + HOUR), Event(NOW, 2), Watermark(END)];
    let (counts, rejected) = last_hour(stream);
    let ends = Vec::<Time>::from_iter(counts.iter().map(|it| (it.end - NOW) / MINUTE));
    assert_eq!((ends, rejected), ((2..=60).collect(), vec![2]));
}
