//! protoactor-go, which measures itself in `testing/acceptance/protoactor`.

use std::collections::BTreeMap;
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::{output_of, repository};

/// What the Go program has printed, by name.
pub struct Figures(BTreeMap<String, f64>);

impl Figures {
    pub fn get(&self, name: &str) -> Result<f64> {
        self.0.get(name).copied().with_context(|| format!("protoactor-go printed no figure for {name}"))
    }
}

/// Runs these measurements once. `None` if there is no Go.
pub fn measure(names: &[&str]) -> Result<Option<Figures>> {
    if Command::new("go").arg("version").output().is_err() {
        println!("\nGo is not installed, so protoactor-go is left out.");
        return Ok(None);
    }
    let output = output_of(Command::new(repository().join("testing/acceptance/protoactor/run")).arg("bench").args(names))?;
    let figure = |line: &str| {
        let mut words = line.split_whitespace();
        Some((words.next()?.to_owned(), words.next()?.parse().ok()?))
    };
    Ok(Some(Figures(output.lines().filter_map(figure).collect())))
}

pub fn print_heading(title: &str) {
    println!("\n{title:34}{:>18}{:>18}", "quorate", "protoactor-go");
}

pub fn print_row(title: &str, ours: f64, theirs: f64) {
    println!("{title:34}{ours:>18.0}{:>18}", format!("{theirs:.0} ({:.1}x)", theirs / ours));
}
