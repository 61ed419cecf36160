//! A graph of 20 contacts with three states, a switch, a fan-out and a merge. It is no pipeline.

use quorate_grid::Contact;

use crate::measure::{Line, compare};

const INPUTS: usize = 300_000;

fn scramble(number: u64) -> u64 {
    (number ^ (number >> 29)).wrapping_mul(0x9E37_79B9_7F4A_7C15)
}

fn accumulate(sum: &mut u64, number: u64) -> u64 {
    *sum = sum.wrapping_add(number);
    *sum
}

fn wire<'b>(input: Contact<'b, u64>, output: Contact<'b, u64>) {
    let system = input.builder();
    let [first, second, third] = ["first", "second", "third"].map(|name| system.state(name, 0));
    let [low, high, merged] = ["low", "high", "merged"].map(|name| system.contact(name));
    let checked = input.map(scramble).filter(|it| it % 16 != 0).map(scramble);
    checked.switch().when(|it| it >> 63 == 0, low).otherwise(high);
    low.map(scramble).map_with(first, accumulate).map(scramble).to(merged);
    high.map(scramble).map_with(second, accumulate).map(scramble).to(merged);
    merged.map(scramble).map_with(third, accumulate).map(scramble).to(output);
    merged.filter(|it| it % 8 == 0).map(scramble).map(scramble).to(output);
}

pub fn run() {
    let (line, inputs) = (Line::new(wire), Vec::from_iter(0..INPUTS as u64));
    // Each system has one more, for unhandled errors.
    assert_eq!((line.system.schema().contacts.len() - 1, line.system.schema().states.len()), (20, 3));
    let per_input = line.run(&inputs, drop).counts().iter().sum::<u64>() as f64 / INPUTS as f64;
    let time = compare("20 contacts, three states", INPUTS, &mut [("reference", &mut || line.sum(&inputs))])[0];
    println!("  {:.2} M input signals/s; {:.1} M signals/s over all contacts", 1e3 / time, per_input * 1e3 / time);
}
