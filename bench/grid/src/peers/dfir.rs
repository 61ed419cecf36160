//! The [jobs](crate::jobs) on DFIR, on the caller's thread and with the same closures. Its macro compiles a whole graph
//! into one function.

use std::cell::Cell;

use dfir_rs::dfir_syntax;
use dfir_rs::util::unbounded_channel;

use crate::jobs::{Counts, Tables, collatz, count, match_row};
use crate::measure::LIST_LEN;

fn add(sum: &Cell<u64>, number: u64) {
    sum.set(sum.get().wrapping_add(number));
}

pub fn word_count(lines: &[&'static str]) -> u64 {
    let ((input, lists), sum) = (unbounded_channel::<Vec<&'static str>>(), &Cell::new(0));
    let mut flow = dfir_syntax! {
        source_stream(lists)
            -> flatten()
            -> flat_map(str::split_whitespace)
            -> scan::<'static>(Counts::new, |counts: &mut Counts, word| Some(count(counts, word)))
            -> for_each(|count| add(sum, count));
    };
    for list in lines.chunks(LIST_LEN) {
        input.send(list.to_vec()).unwrap();
        flow.run_available_sync();
    }
    sum.get()
}

/// Each round takes one of DFIR's ticks.
pub fn feedback(numbers: &[u64]) -> u64 {
    let ((input, lists), sum) = (unbounded_channel::<Vec<u64>>(), &Cell::new(0));
    let mut flow = dfir_syntax! {
        source_stream(lists) -> flatten() -> map(|number| (number, 0)) -> head;
        head = union()
            -> map(collatz)
            -> partition(|it: &(u64, u64), [done, again]| if it.0 == 1 { done } else { again });
        head[again] -> defer_tick() -> head;
        head[done] -> for_each(|(_, steps)| add(sum, steps));
    };
    for list in numbers.chunks(LIST_LEN) {
        input.send(list.to_vec()).unwrap();
        flow.run_available_sync();
    }
    sum.get()
}

/// DFIR's own `join` would repeat all earlier matches in each tick, so this keeps the same tables as the others.
pub fn join(rows: &[u64]) -> u64 {
    let [(left, left_lists), (right, right_lists)] = [(); 2].map(|()| unbounded_channel::<Vec<u64>>());
    let sum = &Cell::new(0);
    let mut flow = dfir_syntax! {
        source_stream(left_lists) -> flatten() -> map(|row| (true, row)) -> both;
        source_stream(right_lists) -> flatten() -> map(|row| (false, row)) -> both;
        both = union()
            -> scan::<'static>(Tables::new, |tables: &mut Tables, (is_left, row)| {
                Some(if is_left { match_row::<0>(tables, row) } else { match_row::<1>(tables, row) })
            })
            -> flatten()
            -> for_each(|joined| add(sum, joined));
    };
    for list in rows.chunks(LIST_LEN) {
        [&left, &right].into_iter().for_each(|side| side.send(list.to_vec()).unwrap());
        flow.run_available_sync();
    }
    sum.get()
}
