//! Finds services with many server errors in a log. One system runs in several ways, and each time its outputs are
//! compared with those of the reference runner.
//!
//! ```text
//! cargo run -p quorate-grid --example log_analyser -- ARGUMENTS
//! ```
//!
//! | arguments | where it runs |
//! |---|---|
//! | none | on four actors |
//! | `crates/grid/examples/log_analyser/one_host.hcl` | on one host, which it starts |
//! | `crates/grid/examples/log_analyser/three_hosts.hcl` | on three; only the file differs |
//! | `quorate 127.0.0.1:8500 NAME` | as the host of this name in a Quorate cluster; see `docs/operating/grid.md` |
//! | `quorate 127.0.0.1:8500 feed` | the same, and it sends lines until it is interrupted |
//! | `schema` | nowhere: it prints the schema for `quorate grid plan -schema` |
//!
//! With `NEXT_BUILD=1` in its environment it is a different build, which has one more state. With `STRICT=1` a damaged
//! line is a poison signal: the parser panics.

#[path = "../processes/mod.rs"]
#[allow(dead_code, reason = "other examples use the rest")]
mod processes;
mod system;

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_actor::System;
use quorate_actor::remote::Remote;
use quorate_grid::actors::Actors;
use quorate_grid::api::client::{Client, ClientSettings};
use quorate_grid::flow::{Inlet, Outlet};
use quorate_grid::hosts::Host;
use quorate_grid::{Descriptor, Runner, Signals};
use tokio::signal::unix::{SignalKind, signal};

use self::processes::{Outcome, Parent};
use self::system::{Analyser, analyser, log};

/// How many lines of the log are sent, unless it runs until it is interrupted.
const LINES: usize = 35_000;

/// Otherwise it sends this many lines after each pause: 2,000 a second.
const BURST: (usize, Duration) = (100, Duration::from_millis(50));

/// Then it also prints the number of outputs, about twice a second.
const PROGRESS_EVERY: usize = 5;

#[tokio::main]
async fn main() -> Outcome {
    let (analyser, arguments) = (analyser()?, Vec::from_iter(std::env::args().skip(1)));
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        [] => on_actors(&analyser).await?,
        ["schema"] => println!("{}", analyser.system.schema().json()),
        ["quorate", agent, name] => in_quorate(&analyser, agent, name).await?,
        [file] => by_file(&analyser, file).await?,
        // That is how `by_file` starts its hosts.
        [name, support] => processes::child(name, &analyser.system, support).await?,
        _ => return Err("the head of examples/log_analyser/main.rs lists the arguments".into()),
    }
    Ok(())
}

async fn on_actors(analyser: &Analyser) -> Outcome {
    let (inlet, outlet, monitor) = Actors::new(&analyser.system).detach_all().start(&System::new())?;
    send_log(analyser, (inlet, outlet)).await?;
    for (contact, count) in analyser.system.schema().contacts.iter().zip(monitor.counts()) {
        if !contact.path.contains('#') {
            println!("{count:>6} signals on {}", contact.path);
        }
    }
    println!("the actors gave the results of the reference runner");
    Ok(())
}

/// Starts a process for each host that the file names. This one is their support node, and runs no subsystem.
async fn by_file(analyser: &Analyser, file: &str) -> Outcome {
    let descriptor = Descriptor::parse(&std::fs::read_to_string(file)?)?;
    let (parent, mut children) = (Parent::new(&analyser.system).await?, Vec::new());
    // A file that is refused would only be logged, and the signals would wait for a better one.
    eprint!("{}", parent.host.plan(&descriptor)?);
    for name in BTreeSet::from_iter(descriptor.places.values().flat_map(|place| &place.hosts)) {
        children.push(parent.spawn(name).await?);
    }
    tokio::select! {
        never = parent.host.follow_file(file) => match never {},
        outcome = send_log(analyser, parent.host.open()) => outcome?,
    }
    eprintln!("processes that ran subsystems: {}", BTreeSet::from_iter(parent.host.routers().into_values()).len());
    println!("the hosts gave the results of the reference runner");
    Ok(())
}

async fn send_log(analyser: &Analyser, (inlet, outlet): (Inlet, Outlet)) -> Outcome {
    let lines = futures_util::stream::iter(log().take(LINES));
    let send = async move { inlet.send_stream(analyser.lines, lines).await };
    let ((), outputs) = tokio::try_join!(send, outlet.collect())?;
    outputs.on(analyser.alerts).iter().for_each(|alert| println!("{alert}"));
    outputs.errors().iter().for_each(|error| println!("{error}"));
    compare(analyser, LINES, &outputs)
}

/// One host, until it is interrupted. Where the subsystems run is up to `quorate grid apply`.
async fn in_quorate(analyser: &Analyser, agent: &str, name: &str) -> Outcome {
    let token = std::env::var("CONSUL_HTTP_TOKEN").unwrap_or_default();
    let client = &Client::with_settings(agent.parse()?, ClientSettings { token, ..ClientSettings::default() });
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let mut interrupts = signal(SignalKind::interrupt())?;
    let remote = Remote::builder(&System::new()).listen("127.0.0.1:0").start().await?;
    let host = Host::builder(name, &analyser.system).start_in_quorate(&remote, client).await?;
    let work = async {
        let interrupted = async { _ = interrupts.recv().await };
        if name == "feed" {
            feed(analyser, host.open(), interrupted).await?
        } else {
            interrupted.await
        }
        Ok(host.leave().await?)
    };
    tokio::select! {
        never = host.follow_kv(client) => match never {},
        outcome = work => outcome,
    }
}

async fn feed(analyser: &Analyser, (inlet, mut outlet): (Inlet, Outlet), stop: impl Future<Output = ()>) -> Outcome {
    let send = async move {
        let (mut log, mut sent, mut stop) = (log(), 0, std::pin::pin!(stop));
        while tokio::time::timeout(BURST.1, &mut stop).await.is_err() {
            inlet.send_all(Signals::of(analyser.lines, log.by_ref().take(BURST.0))).await?;
            sent += BURST.0;
        }
        Outcome::Ok(sent)
    };
    let receive = async {
        let mut all = Signals::new();
        while let Some(outputs) = outlet.recv().await? {
            outputs.on(analyser.alerts).iter().for_each(|alert| println!("{alert}"));
            let before = all.len();
            all.append(outputs);
            if all.len() / PROGRESS_EVERY > before / PROGRESS_EVERY {
                println!("{} outputs", all.len());
            }
        }
        Ok(all)
    };
    let (sent, outputs) = tokio::try_join!(send, receive)?;
    compare(analyser, sent, &outputs)?;
    println!("for {sent} lines, the hosts gave the results of the reference runner");
    Ok(())
}

fn compare(analyser: &Analyser, lines: usize, outputs: &Signals) -> Outcome {
    let expected = Runner::new(&analyser.system).run(Signals::of(analyser.lines, log().take(lines)));
    let [ours, theirs] = [outputs, &expected].map(|it| Vec::from_iter(it.iter().map(|signal| format!("{signal:?}"))));
    match (0..ours.len().max(theirs.len())).find(|at| ours.get(*at) != theirs.get(*at)) {
        Some(at) => Err(format!("output {at} is {:?}, and should be {:?}", ours.get(at), theirs.get(at)).into()),
        None => Ok(()),
    }
}
