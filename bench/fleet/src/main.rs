//! Puts the load of a fleet of client agents on three real servers. README.md says what is simulated and measured.

mod agent;
mod fleet;
#[allow(dead_code, reason = "quorate-bench uses the rest")]
#[path = "../../src/launch.rs"]
mod launch;
mod ledger;
mod phases;
#[allow(dead_code, reason = "quorate-bench uses the rest")]
#[path = "../../src/process.rs"]
mod process;
mod servers;
mod shape;
#[allow(dead_code, reason = "quorate-bench uses the rest")]
#[path = "../../src/statistics.rs"]
mod statistics;
mod view;

use std::rc::Rc;

use anyhow::{Result, anyhow, ensure};
use clap::Parser;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::task::LocalSet;

use crate::agent::Cluster;
use crate::fleet::Fleet;
use crate::phases::Plan;
use crate::shape::Shape;

/// The allocator of real agents.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Open files for everything but the agents' connections.
const FILES_RESERVED: u64 = 64;

/// Puts the load of a fleet of client agents on three servers, and kills one of them.
#[derive(Debug, Parser)]
struct Flags {
    /// The servers' program, as the start of a shell command.
    #[arg(long, default_value = "target/release/quorate")]
    binary: String,
    /// More flags for each server.
    #[arg(long, default_value = "", allow_hyphen_values = true)]
    server_flags: String,
    #[command(flatten)]
    shape: Shape,
    #[command(flatten)]
    plan: Plan,
}

fn main() -> Result<()> {
    let flags = Flags::parse();
    flags.shape.validate()?;
    raise_file_limit(flags.shape.agents as u64 + FILES_RESERVED)?;
    println!("{flags:?}");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async { LocalSet::new().run_until(run(flags)).await })
}

async fn run(flags: Flags) -> Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let (mut servers, targets) = servers::start(&flags.binary, &flags.server_flags, &std::env::temp_dir())?;
    let (errors, mut first_error) = mpsc::channel(1);
    let fleet = Rc::new(Fleet::new(flags.shape, Rc::new(Cluster::new(targets)?), errors));
    let outcome = tokio::select! {
        biased;
        Some(error) = first_error.recv() => Err(error),
        _ = interrupt.recv() => Err(anyhow!("interrupted")),
        _ = terminate.recv() => Err(anyhow!("terminated")),
        outcome = phases::run(&fleet, &servers, flags.plan) => outcome,
    };
    phases::print_failures(&fleet);
    for server in fleet.cluster.alive() {
        servers[server].expect_running()?;
    }
    outcome
}

/// Takes all that the hard limit allows, because an agent that fails over keeps its earlier connection for a while.
fn raise_file_limit(needed: u64) -> Result<()> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    ensure!(maximum.is_none_or(|files| files >= needed), "raise `ulimit -Hn` to at least {needed}, or lower --agents");
    Ok(setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?)
}
