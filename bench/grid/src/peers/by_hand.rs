//! The [jobs](crate::jobs) as plain loops. They show how much of a job's time belongs to its closures.

use std::iter;

use crate::jobs::{Counts, Tables, collatz, count, match_row};
use crate::measure::LIST_LEN;

pub fn word_count(lines: &[&'static str]) -> u64 {
    let mut counts = Counts::new();
    lines.iter().flat_map(|line| line.split_whitespace()).map(|word| count(&mut counts, word)).sum()
}

pub fn feedback(numbers: &[u64]) -> u64 {
    let end = |number: &u64| iter::successors(Some((*number, 0)), |it| Some(collatz(*it))).find(|it| it.0 == 1);
    numbers.iter().filter_map(end).map(|(_, steps)| steps).sum()
}

pub fn join(rows: &[u64]) -> u64 {
    let (mut tables, mut sum) = (Tables::new(), 0);
    for list in rows.chunks(LIST_LEN) {
        sum += list.iter().flat_map(|row| match_row::<0>(&mut tables, *row)).sum::<u64>();
        sum += list.iter().flat_map(|row| match_row::<1>(&mut tables, *row)).sum::<u64>();
    }
    sum
}
