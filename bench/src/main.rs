//! The load generator: runs servers that programs could use interchangeably, and prints what they cost.
//!
//! Each subcommand measures one kind of server and has its own directory here. They share the HTTP client, the
//! measurement of processes, the launching of servers, statistics and the report.

mod client;
mod launch;
mod process;
mod report;
mod server;
mod statistics;

use anyhow::{Context, Result, bail};
use clap::{Parser, Subcommand};
use std::process::ExitCode;
use tokio::signal::unix::{SignalKind, signal};

#[derive(Debug, Parser)]
#[command(
    name = "quorate-bench",
    about = "Puts load on a server, and optionally on a peer, and prints what each of them costs."
)]
struct CommandLine {
    #[command(subcommand)]
    bench: Bench,
}

#[derive(Debug, Subcommand)]
enum Bench {
    Server(server::Arguments),
    Stalls(server::stalls::Arguments),
    Hostile(server::hostile::Arguments),
    Load(server::single::Arguments),
    Acl(server::acl::Arguments),
}

fn main() -> ExitCode {
    match run(CommandLine::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("quorate-bench: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(command_line: CommandLine) -> Result<()> {
    // One thread: on a small machine, the rest belongs to the server.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut interrupt = signal(SignalKind::interrupt()).context("listening for SIGINT")?;
        let mut terminate = signal(SignalKind::terminate()).context("listening for SIGTERM")?;
        let bench = async {
            match command_line.bench {
                Bench::Server(arguments) => server::run(arguments).await,
                Bench::Stalls(arguments) => server::stalls::run(arguments).await,
                Bench::Hostile(arguments) => server::hostile::run(arguments).await,
                Bench::Load(arguments) => server::single::run(arguments).await,
                Bench::Acl(arguments) => server::acl::run(arguments).await,
            }
        };
        // All of these ways out end the servers that the bench started.
        tokio::select! {
            result = bench => result,
            _ = interrupt.recv() => bail!("interrupted"),
            _ = terminate.recv() => bail!("terminated"),
        }
    })
}
