//! `quorate-bench load`: one load on one address, without a look at the server's process. It is for programs that start
//! and measure several processes themselves, such as `bench/cluster/run`, and prints one line of JSON.

use anyhow::{Context, Result};
use clap::{Args, ValueEnum};
use serde_json::json;
use std::io::Write as _;
use std::net::SocketAddr;
use std::time::Duration;

use super::KEYS;
use super::dns::{A, Side};
use super::keys::{KeySpace, LOAD_KEYS, Share};
use super::load::{Clients, Series, millis};
use super::put::{MANY_CLIENTS, Put};
use crate::process::Process;
use crate::statistics::percentile;

/// Put one load on one address, and print what was answered as JSON
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// What 64 clients send
    kind: Kind,
    /// Where they send it, as ip:port
    address: SocketAddr,
    /// For how long
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=3600))]
    seconds: u32,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Kind {
    /// New values for random keys, over HTTP
    Put,
    /// Questions for the addresses of `quorate-bench-web.service.consul`, a service with ten instances, over UDP
    Dns,
}

/// Runs the load.
pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    let Arguments { kind, address, seconds } = arguments;
    let length = Duration::from_secs(seconds.into());
    let (mut series, lost) = match kind {
        Kind::Put => (put(address, length).await?, 0),
        Kind::Dns => {
            let mut side = Side::open(Process::own(), address, A).await?;
            side.run_slice(length).await?;
            (side.series, side.lost)
        }
    };
    let answers = json!({
        "requests": series.requests(),
        "seconds": series.slices.iter().map(|slice| slice.elapsed.as_secs_f64()).sum::<f64>(),
        "p50_ms": millis(percentile(&mut series.latencies, 0.5)),
        "p99_ms": millis(percentile(&mut series.latencies, 0.99)),
        "lost": lost,
    });
    writeln!(std::io::stdout(), "{answers}").context("printing")
}

async fn put(address: SocketAddr, length: Duration) -> Result<Series> {
    let (keys, mut series) = (KeySpace::new(LOAD_KEYS, KEYS), Series::default());
    let workload = |client| Put::new(&keys, Share { client, clients: MANY_CLIENTS });
    let mut clients = Clients::open_at(address, Process::own(), MANY_CLIENTS, workload).await?;
    clients.run_slice(length, &mut series).await?;
    Ok(series)
}
