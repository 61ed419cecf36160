//! Round trips between two processes: the example `ping_pong` beside protoactor-go.

use std::process::Command;

use anyhow::{Context as _, Result};

use crate::{output_of, protoactor, repository};

/// How many round trips are under way at once, and how many are made. The Go program uses the same numbers.
const GAMES: [(u32, u32); 3] = [(1, 5_000), (64, 200_000), (1_000, 500_000)];

/// Measures both, and prints the table.
pub fn compare() -> Result<()> {
    let ours = GAMES.into_iter().map(round_trip_ns).collect::<Result<Vec<_>>>()?;
    let theirs = match protoactor::measure(&["remote"])? {
        Some(go) => [go.get("remote-1")? * 1e3, 1e9 / go.get("remote-64")?, 1e9 / go.get("remote-1000")?],
        None => [f64::NAN; 3],
    };
    protoactor::print_heading("between processes, by the clock");
    for (((in_flight, _), ours), theirs) in GAMES.into_iter().zip(ours).zip(theirs) {
        protoactor::print_row(&format!("round trip, {in_flight} in flight, ns"), ours, theirs);
    }
    Ok(())
}

fn round_trip_ns((in_flight, count): (u32, u32)) -> Result<f64> {
    let mut command = Command::new(env!("CARGO"));
    command.current_dir(repository()).args([
        "run",
        "--quiet",
        "--release",
        "-p",
        "quorate-actor",
        "--example",
        "ping_pong",
    ]);
    let output = output_of(command.args(["--", "--count", &count.to_string(), "--in-flight", &in_flight.to_string()]))?;
    let rate = output.rsplit_once(": ").and_then(|(_, rate)| rate.split(' ').next()?.parse::<f64>().ok());
    Ok(1e9 / rate.with_context(|| format!("ping_pong printed no rate: {output}"))?)
}
