//! Measures quorate-actor beside other libraries. README.md says how to run it and how to read it.

mod cases;
mod libraries;
mod local;
mod protoactor;
mod remote;

use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail, ensure};

fn main() -> Result<()> {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => local::compare().and_then(|()| remote::compare()),
        ["local"] => local::compare(),
        ["remote"] => remote::compare(),
        [library, case] => local::measure(library, case),
        _ => bail!("usage: quorate-actor-bench [local | remote | LIBRARY CASE]"),
    }
}

/// The root of the repository.
fn repository() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Runs a command, which must succeed, and returns what it printed.
fn output_of(command: &mut Command) -> Result<String> {
    let output = command.stderr(Stdio::inherit()).output().with_context(|| format!("can't start {command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", output.status);
    Ok(String::from_utf8(output.stdout)?)
}
