//! The [jobs](crate::jobs) on timely, with one worker on the caller's thread and the same closures.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use timely::dataflow::operators::vec::Map;
use timely::dataflow::operators::{Concat, ConnectLoop, Feedback, Inspect, OkErr, Probe};
use timely::dataflow::{InputHandle, ProbeHandle};

use crate::jobs::{Counts, Tables, collatz, count, match_row};
use crate::measure::LIST_LEN;

/// Sends each list to the named inputs, and waits until all that comes of it is out. Returns the checksum. A macro,
/// which saves spelling out timely's types. `$ticks` is how far its time moves on for each list.
macro_rules! run {
    ($values:ident, $ticks:expr, |$scope:ident, $($input:ident),+| $wire:expr) => {
        timely::execute_directly(move |worker| {
            let (probe, sum) = (ProbeHandle::new(), Rc::new(Cell::new(0u64)));
            $(let mut $input = InputHandle::new();)+
            worker.dataflow::<u64, _, _>(|$scope| {
                $(let $input = $input.to_stream($scope).container::<Vec<_>>();)+
                let sum = sum.clone();
                $wire.inspect(move |it: &u64| sum.set(sum.get().wrapping_add(*it))).probe_with(&probe);
            });
            for (list, time) in $values.chunks(LIST_LEN).zip(1..) {
                $(
                    $input.send_batch(&mut list.to_vec());
                    $input.advance_to(time * $ticks);
                )+
                worker.step_while(|| probe.less_than(&(time * $ticks)));
            }
            sum.get()
        })
    };
}

pub fn word_count(lines: &'static [&'static str]) -> u64 {
    run!(lines, 1, |scope, input| {
        let mut counts = Counts::new();
        input.flat_map(str::split_whitespace).map(move |word| count(&mut counts, word))
    })
}

/// Each round takes a tick of timely's time, and none of these numbers needs 1,000 rounds.
pub fn feedback(numbers: &'static [u64]) -> u64 {
    run!(numbers, 1_000, |scope, input| {
        let (handle, fed_back) = scope.feedback(1);
        let stepped = input.map(|number| (number, 0)).concat(fed_back).map(collatz);
        let (done, again) = stepped.ok_err::<Vec<_>, _, Vec<_>, _, _>(|it| if it.0 == 1 { Ok(it.1) } else { Err(it) });
        again.connect_loop(handle);
        done
    })
}

pub fn join(rows: &'static [u64]) -> u64 {
    run!(rows, 1, |scope, left, right| {
        let tables = Rc::new(RefCell::new(Tables::new()));
        let same_tables = tables.clone();
        let left = left.flat_map(move |row| match_row::<0>(&mut tables.borrow_mut(), row));
        left.concat(right.flat_map(move |row| match_row::<1>(&mut same_tables.borrow_mut(), row)))
    })
}
