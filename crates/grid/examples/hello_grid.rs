//! The smallest system: one input, one link and one output.

use quorate_grid::{Builder, Runner};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let system = Builder::new("hello");
    let (names, greetings) = (system.input::<&str>("names"), system.output("greetings"));
    names.map(|name| format!("Hello, {name}!")).to(greetings);

    let (names, greetings) = (names.port(), greetings.port());
    for greeting in Runner::new(&system.build()?).transduce(names, greetings, ["world"])? {
        println!("{greeting}");
    }
    Ok(())
}
