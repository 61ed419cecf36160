//! Prints a system with its counters: `cargo run -p quorate-grid --example picture -- FORMAT [PATH [DEPTH]]`.
//!
//! The formats are `dot`, `mermaid`, `svg`, `json` and `prometheus`.

use quorate_grid::picture::{Counters, Picture};
use quorate_grid::{Builder, Contact, Runner, Signals};

fn parser(system: &Builder) -> (Contact<'_, &'static str>, Contact<'_, u64>) {
    let (lines, numbers) = (system.input("lines"), system.output("numbers"));
    lines.flat_map(str::split_whitespace).named("words").try_map(str::parse::<u64>).labelled("parse").to(numbers);
    (lines, numbers)
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let system = Builder::new("sums");
    let (lines, total) = (system.input("lines"), system.state("total", 0));
    let add = |total: &mut u64, number| {
        *total += number;
        *total
    };
    lines.through(system.inner("parser", parser)).map_with(total, add).labelled("add").to(system.output("sums"));
    let (lines, system) = (lines.port(), system.build()?);

    let mut runner = Runner::new(&system);
    runner.run(Signals::of(lines, ["1 2 3", "four 5"]));
    let counters = Counters::new(system.schema(), runner.counts());

    let argument = |position, default: &str| std::env::args().nth(position).unwrap_or_else(|| default.to_owned());
    let picture = Picture::new(system.schema(), &argument(2, "/"), argument(3, "1").parse()?)?.with_counters(&counters);
    let text = match argument(1, "dot").as_str() {
        "dot" => picture.dot(),
        "mermaid" => picture.mermaid(),
        "svg" => picture.svg()?,
        "json" => picture.json(),
        "prometheus" => counters.prometheus(&system.schema().name),
        other => return Err(format!("{other} is none of dot, mermaid, svg, json and prometheus").into()),
    };
    print!("{text}");
    Ok(())
}
