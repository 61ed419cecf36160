//! The system, which is the same wherever it runs, and a log for it.

use std::collections::HashMap;

use quorate_grid::{Builder, Contact, Faults, Port, StaticSystem};
use serde::{Deserialize, Serialize};

/// How many requests of one service are judged together.
const SAMPLE_LEN: u32 = 200;

/// A service is failing while more requests of a sample than this have failed.
const FAILURES_MAX: u32 = 20;

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Request {
    second: u32,
    service: String,
    status: u16,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Sample {
    last: Request,
    failures: u32,
}

/// Reads lines such as `17 shop 200`. A damaged one becomes an error.
fn parse(system: &Builder) -> (Contact<'_, String>, Contact<'_, Request>) {
    let (lines, requests) = (system.input("lines").crosses(), system.output("requests").crosses());
    let is_strict = std::env::var_os("STRICT").is_some();
    let read = move |line: &str| {
        assert!(!is_strict || line.split(' ').count() == 3, "a line must have three words");
        let mut words = line.split(' ');
        let (second, service) = (words.next()?.parse().ok()?, words.next()?.to_owned());
        Some(Request { second, service, status: words.next()?.parse().ok()? })
    };
    lines.try_map(move |line: String| read(&line).ok_or_else(|| format!("can't read {line:?}"))).to(requests);
    (lines, requests)
}

/// Counts the requests and failures of each service, and starts again when a sample is complete.
fn count(system: &Builder) -> (Contact<'_, Request>, Contact<'_, Sample>) {
    let (requests, samples) = (system.input("requests").crosses(), system.output("samples").crosses());
    let counts = system.state("counts", HashMap::<String, (u32, u32)>::new()).portable();
    requests
        .filter_map_with(counts, |counts, request: Request| {
            let count = counts.entry(request.service.clone()).or_default();
            *count = (count.0 + 1, count.1 + u32::from(request.status >= 500));
            (count.0 == SAMPLE_LEN).then(|| Sample { last: request, failures: std::mem::take(count).1 })
        })
        .to(samples);
    // It stands for a change of the code, so that one program can show a rolling change.
    if std::env::var_os("NEXT_BUILD").is_some() {
        requests.update(system.state("total", 0_u64).portable(), |total, _| *total += 1);
    }
    (requests, samples)
}

/// Reports when a service begins to fail, and when it has recovered.
fn alert(system: &Builder) -> (Contact<'_, Sample>, Contact<'_, String>) {
    let (samples, alerts) = (system.input("samples").crosses(), system.output("alerts").crosses());
    let failing = system.state("failing", HashMap::<String, bool>::new()).portable();
    samples
        .filter_map_with(failing, |failing, Sample { last: Request { second, service, .. }, failures }| {
            let is_failing = failures > FAILURES_MAX;
            let was_failing = failing.insert(service.clone(), is_failing).unwrap_or(false);
            let news = if is_failing { "is failing" } else { "has recovered" };
            (is_failing != was_failing).then(|| format!("{second} s: {service} {news} ({failures} of {SAMPLE_LEN})"))
        })
        .to(alerts);
    (samples, alerts)
}

pub(crate) struct Analyser {
    pub(crate) system: StaticSystem,
    pub(crate) lines: Port<String>,
    pub(crate) alerts: Port<String>,
}

/// The marks `crosses` and `portable` are all that it needs to run on hosts.
pub(crate) fn analyser() -> Result<Analyser, Faults> {
    let system = Builder::new("logs");
    let (lines, alerts) = (system.input("lines").crosses(), system.output("alerts").crosses());
    let samples = lines.through(system.inner("parse", parse)).through(system.inner("count", count));
    samples.through(system.inner("alert", alert)).to(alerts);
    // If one line were lost or counted twice, all later samples would end with a different request.
    samples.to(system.output("samples").crosses());
    let (lines, alerts) = (lines.port(), alerts.port());
    Ok(Analyser { system: system.build()?, lines, alerts })
}

/// An endless log in which the shop has a bad time every 500 seconds, and a few lines are cut off.
pub(crate) fn log() -> impl Iterator<Item = String> {
    let mut rng = fastrand::Rng::with_seed(1);
    (0_usize..).map(move |line| {
        let (second, service) = (line / 100, ["shop", "search", "login"][rng.usize(..3)]);
        let failures_percent = if service == "shop" && (200..300).contains(&(second % 500)) { 40 } else { 1 };
        let status = if rng.u8(..100) < failures_percent { 503 } else { 200 };
        if line % 10_000 == 9_999 { format!("{second} sh") } else { format!("{second} {service} {status}") }
    })
}
