//! Finds services with many server errors in a log: `cargo run -p quorate-grid --example log_analyser`.
//!
//! One system runs on the reference runner and then on four actors, and the results are compared.

use std::collections::HashMap;

use quorate_grid::actors::Actors;
use quorate_grid::{Builder, Contact, Runner, Signals};

const LINES: usize = 50_000;

/// How many requests of one service are judged together.
const SAMPLE_LEN: u32 = 200;

/// A service is failing while more requests of a sample than this have failed.
const FAILURES_MAX: u32 = 20;

#[derive(Clone, Debug)]
struct Request {
    second: u32,
    service: String,
    status: u16,
}

#[derive(Clone, Debug)]
struct Sample {
    last: Request,
    failures: u32,
}

/// Reads lines such as `17 shop 200`. A damaged one becomes an error.
fn parse(system: &Builder) -> (Contact<'_, String>, Contact<'_, Request>) {
    let (lines, requests) = (system.input("lines"), system.output("requests"));
    let read = |line: &str| {
        let mut words = line.split(' ');
        let (second, service) = (words.next()?.parse().ok()?, words.next()?.to_owned());
        Some(Request { second, service, status: words.next()?.parse().ok()? })
    };
    lines.try_map(move |line: String| read(&line).ok_or_else(|| format!("can't read {line:?}"))).to(requests);
    (lines, requests)
}

/// Counts the requests and failures of each service, and starts again when a sample is complete.
fn count(system: &Builder) -> (Contact<'_, Request>, Contact<'_, Sample>) {
    let (requests, samples) = (system.input("requests"), system.output("samples"));
    let counts = system.state("counts", HashMap::<String, (u32, u32)>::new());
    requests
        .filter_map_with(counts, |counts, request: Request| {
            let count = counts.entry(request.service.clone()).or_default();
            *count = (count.0 + 1, count.1 + u32::from(request.status >= 500));
            (count.0 == SAMPLE_LEN).then(|| Sample { last: request, failures: std::mem::take(count).1 })
        })
        .to(samples);
    (requests, samples)
}

/// Reports when a service begins to fail, and when it has recovered.
fn alert(system: &Builder) -> (Contact<'_, Sample>, Contact<'_, String>) {
    let (samples, alerts) = (system.input("samples"), system.output("alerts"));
    let failing = system.state("failing", HashMap::<String, bool>::new());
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

/// A log in which the shop has a bad time, and a few lines are cut off.
fn log() -> impl Iterator<Item = String> {
    let mut rng = fastrand::Rng::with_seed(1);
    (0..LINES).map(move |line| {
        let (second, service) = (line / 100, ["shop", "search", "login"][rng.usize(..3)]);
        let failures_percent = if service == "shop" && (200..300).contains(&second) { 40 } else { 1 };
        let status = if rng.u8(..100) < failures_percent { 503 } else { 200 };
        if line % 10_000 == 9_999 { format!("{second} sh") } else { format!("{second} {service} {status}") }
    })
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let system = Builder::new("logs");
    let (lines, alerts) = (system.input("lines"), system.output("alerts"));
    let requests = lines.through(system.inner("parse", parse));
    requests.through(system.inner("count", count)).through(system.inner("alert", alert)).to(alerts);
    let (lines, alerts) = (lines.port(), alerts.port());
    let system = system.build()?;

    let expected = Runner::new(&system).run(Signals::of(lines, log()));

    let (inlet, outlet, monitor) = Actors::new(&system).detach_all().start(&quorate_actor::System::new())?;
    let send = async move { inlet.send_stream(lines, futures_util::stream::iter(log())).await };
    let ((), outputs) = tokio::try_join!(send, outlet.collect())?;

    outputs.on(alerts).iter().for_each(|alert| println!("{alert}"));
    outputs.errors().iter().for_each(|error| println!("{error}"));
    for (contact, count) in system.schema().contacts.iter().zip(monitor.counts()) {
        if !contact.path.contains('#') {
            println!("{count:>6} signals on {}", contact.path);
        }
    }
    assert_eq!(format!("{outputs:?}"), format!("{expected:?}"));
    println!("the actors gave the results of the reference runner");
    Ok(())
}
