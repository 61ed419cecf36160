//! Round trips between two processes: the example `ping_pong` beside protoactor-go.

use std::process::Command;

use anyhow::{Context as _, Result};

use crate::{output_of, protoactor, repository};

/// How many round trips are under way at once, and how many are made. The Go program uses the same numbers.
const GAMES: [(u32, u32); 3] = [(1, 5_000), (64, 200_000), (1_000, 500_000)];

/// The two take turns this often, and the median counts.
const ROUNDS: usize = 5;

/// Measures both, and prints the table.
pub fn compare() -> Result<()> {
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for round in 0..ROUNDS {
        ours.push(GAMES.into_iter().map(round_trip_ns).collect::<Result<Vec<_>>>()?);
        let has_go = theirs.len() == round;
        if has_go && let Some(go) = protoactor::measure(&["remote"])? {
            theirs.push(vec![go.get("remote-1")? * 1e3, 1e9 / go.get("remote-64")?, 1e9 / go.get("remote-1000")?]);
        }
    }
    protoactor::print_heading("between processes, by the clock");
    for (game, (in_flight, _)) in GAMES.into_iter().enumerate() {
        let title = format!("round trip, {in_flight} in flight, ns");
        protoactor::print_row(&title, median(&ours, game), median(&theirs, game));
    }
    Ok(())
}

fn median(rounds: &[Vec<f64>], game: usize) -> f64 {
    let mut times: Vec<_> = rounds.iter().map(|round| round[game]).collect();
    times.sort_by(f64::total_cmp);
    times.get(times.len() / 2).copied().unwrap_or(f64::NAN)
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
