//! Word count, a graph with feedback and a join with state. The [peers](crate::peers) do them too.

use std::collections::HashMap;

use quorate_grid::{Builder, Runner, Signals};

use crate::measure::{LIST_LEN, Line, add, compare};

/// Times a job on the grid, and on the peers that are built. Each makes a checksum that ignores the order.
macro_rules! job {
    ($title:literal, $job:ident, $inputs:expr) => {{
        let inputs = &*$inputs.leak();
        compare(
            $title,
            inputs.len(),
            &mut [
                ("reference", &mut || $job(inputs)),
                #[cfg(feature = "timely")]
                ("timely", &mut || crate::peers::timely::$job(inputs)),
                #[cfg(feature = "dfir")]
                ("DFIR", &mut || crate::peers::dfir::$job(inputs)),
                ("hand-written", &mut || crate::peers::by_hand::$job(inputs)),
            ],
        );
    }};
}

pub fn run() {
    job!("word count, lines of ten words", word_count, lines(20_000));
    job!("feedback, about 100 rounds per input", feedback, Vec::from_iter(2..20_000));
    job!("join, an input is a row for each side", join, Vec::from_iter(0..100_000));
}

fn scramble(number: u64) -> u64 {
    number.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32
}

fn lines(count: u64) -> Vec<&'static str> {
    let line = |line| Vec::from_iter((0..10).map(|it| format!("word{}", scramble(10 * line + it) % 5_000))).join(" ");
    (0..count).map(|it| &*line(it).leak()).collect()
}

pub type Counts = HashMap<&'static str, u64>;

pub fn count(counts: &mut Counts, word: &'static str) -> u64 {
    *counts.entry(word).and_modify(|count| *count += 1).or_insert(1)
}

fn word_count(lines: &[&'static str]) -> u64 {
    let line = Line::new(|input, output| {
        let counts = input.builder().state("counts", Counts::new());
        input.flat_map(str::split_whitespace).map_with(counts, count).to(output);
    });
    line.sum(lines)
}

/// One step of the Collatz sequence, and how many there have been.
pub fn collatz((number, steps): (u64, u64)) -> (u64, u64) {
    (if number % 2 == 0 { number / 2 } else { 3 * number + 1 }, steps + 1)
}

fn feedback(numbers: &[u64]) -> u64 {
    let line = Line::new(|input, output| {
        let [again, done] = ["again", "done"].map(|name| input.builder().contact::<(u64, u64)>(name));
        let head = input.map(|number| (number, 0));
        head.map(collatz).switch().when(|it| it.0 == 1, done).otherwise(again);
        again.feed_back(head);
        done.map(|(_, steps)| steps).to(output);
    });
    line.sum(numbers)
}

/// The rows so far of both sides, by key.
pub type Tables = HashMap<u64, [Vec<u64>; 2]>;

/// Keeps a row, and combines it with each row of the other side that has its key.
pub fn match_row<const SIDE: usize>(tables: &mut Tables, row: u64) -> Vec<u64> {
    let sides = tables.entry(scramble(2 * row + SIDE as u64) % 50_000).or_default();
    sides[SIDE].push(row);
    sides[1 - SIDE].iter().map(|other| row ^ other).collect()
}

fn join(rows: &[u64]) -> u64 {
    let system = Builder::new("join");
    let (left, right, joined) = (system.input("left"), system.input("right"), system.output("joined"));
    let tables = system.state("tables", Tables::new());
    left.flat_map_with(tables, match_row::<0>).to(joined);
    right.flat_map_with(tables, match_row::<1>).to(joined);
    let (sides, joined) = ([left.port(), right.port()], joined.port());
    let (mut runner, mut sum) = (Runner::new(&system.build().unwrap()), 0);
    for list in rows.chunks(LIST_LEN) {
        for side in sides {
            add(&mut sum, runner.run(Signals::of(side, list.iter().copied())).take(joined));
        }
    }
    sum
}
