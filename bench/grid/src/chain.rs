//! A chain of ten maps, and the same fused, against a hand-written loop over the same closures.

use crate::measure::{LIST_LEN, Line, add, compare};

const INPUTS: usize = 250_000;

/// Three instructions, which the compiler can't merge with those of the next step.
fn step<const N: u64>(number: u64) -> u64 {
    (number ^ (number >> 29)).wrapping_mul(0x9E37_79B9_7F4A_7C15 + 2 * N)
}

/// A macro, because an iterator, a contact and a fused link have no trait in common.
macro_rules! ten_maps {
    ($start:expr) => {{
        let half = $start.map(step::<0>).map(step::<1>).map(step::<2>).map(step::<3>).map(step::<4>);
        half.map(step::<5>).map(step::<6>).map(step::<7>).map(step::<8>).map(step::<9>)
    }};
}

pub fn run() {
    let inputs = Vec::from_iter(0..INPUTS as u64);
    let chain = Line::new(|input, output| ten_maps!(input).to(output));
    let fused = Line::new(|input, output| ten_maps!(input.fuse()).link().to(output));
    // After a link that can make several signals, it is no pipeline.
    let spread = Line::new(|input, output| ten_maps!(input.flat_map(Some)).to(output));
    // Each input uses one state at both ends, so it has to finish before the next begins.
    let serial = Line::new(|input, output| {
        let (state, touch) = (input.builder().state("shared", ()), |(): &mut (), number: u64| number);
        ten_maps!(input.map_with(state, touch)).map_with(state, touch).to(output);
    });
    let mut by_hand = || {
        let mut sum = 0;
        inputs.chunks(LIST_LEN).for_each(|list| add(&mut sum, ten_maps!(list.iter().copied()).collect()));
        sum
    };
    compare(
        "ten maps",
        INPUTS,
        &mut [
            ("hand-written", &mut by_hand),
            ("chain", &mut || chain.sum(&inputs)),
            ("fused", &mut || fused.sum(&inputs)),
            ("after a flat_map", &mut || spread.sum(&inputs)),
            ("tick by tick", &mut || serial.sum(&inputs)),
        ],
    );
}
