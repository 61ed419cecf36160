//! Counts words.

use std::collections::HashMap;

use quorate_grid::{Builder, Runner};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let system = Builder::new("words");
    let (lines, counted) = (system.input::<&str>("lines"), system.output("counted"));
    let counts = system.state("counts", HashMap::<&str, u32>::new());
    lines
        .flat_map(str::split_whitespace)
        .map_with(counts, |counts, word| (word, *counts.entry(word).and_modify(|count| *count += 1).or_insert(1)))
        .to(counted);

    let (lines, counted) = (lines.port(), counted.port());
    let mut runner = Runner::new(&system.build()?);
    for (word, count) in runner.transduce(lines, counted, ["hello world", "hello again"])? {
        println!("{word}: {count}");
    }
    Ok(())
}
