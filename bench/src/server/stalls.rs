//! `quorate-bench stalls`: how long unrelated requests wait while a server does heavy work.
//!
//! A server is filled and then given one heavy task after another. Meanwhile an unrelated key is read and written every
//! few milliseconds, and the longest wait of each kind is printed. On a server that limits its work, nothing waits
//! long.

mod steps;

use anyhow::Result;
use clap::Args;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::Instant;

use super::describe_machine;
use super::prober::Prober;
use super::subject::{Subject, Target};
use crate::report::{Figure, Report};

/// Sizes are divided by this in a quick run.
const QUICK_DIVISOR: u32 = 50;
/// How long requests are sent before and after each task.
const MARGIN: Duration = Duration::from_millis(300);

/// Print how long unrelated requests wait while a server does heavy work
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    target: Target,
    /// Number of keys under one prefix
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1_000..=10_000_000))]
    keys: u32,
    /// Number of services, first of the local agent and then of the catalog
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(100..=1_000_000))]
    services: u32,
    /// Number of services on the node whose check changes status
    #[arg(long, default_value_t = 4_000, value_parser = clap::value_parser!(u32).range(10..=100_000))]
    node_services: u32,
    /// Number of sessions on one node
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(100..=10_000_000))]
    sessions: u32,
    /// Seconds to wait for tombstones to be reaped after the delete. Start the server with a short tombstone_ttl
    #[arg(long, default_value_t = 25, value_parser = clap::value_parser!(u32).range(0..=3600))]
    reap_seconds: u32,
    /// Use a fiftieth of these sizes, which takes a minute
    #[arg(long)]
    quick: bool,
    /// Run only these: keys, local, flip, sessions, catalog
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    only: Vec<String>,
    /// Write all figures to this file
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
}

/// How many there are of each kind.
#[derive(Clone, Copy, Debug)]
struct Sizes {
    keys: u32,
    services: u32,
    node_services: u32,
    sessions: u32,
    reap: Duration,
}

/// The server and the report.
struct Stalls {
    subject: Subject,
    report: Report,
    sizes: Sizes,
}

/// Runs all parts.
pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    let divisor = if arguments.quick { QUICK_DIVISOR } else { 1 };
    let sizes = Sizes {
        keys: arguments.keys / divisor,
        services: arguments.services / divisor,
        node_services: arguments.node_services / divisor,
        sessions: arguments.sessions / divisor,
        reap: Duration::from_secs(arguments.reap_seconds.into()),
    };
    let subject = arguments.target.open().await?;
    let report = Report::new(vec![describe_machine(), subject.describe().await?])?;
    let mut stalls = Stalls { subject, report, sizes };
    let is_wanted = |name: &str| arguments.only.is_empty() || arguments.only.iter().any(|only| only == name);
    if is_wanted("keys") {
        stalls.keys().await?;
    }
    if is_wanted("local") {
        stalls.local_services().await?;
    }
    if is_wanted("flip") {
        stalls.node_check_flips().await?;
    }
    if is_wanted("sessions") {
        stalls.sessions().await?;
    }
    if is_wanted("catalog") {
        stalls.catalog_services().await?;
    }
    stalls.report.finish(arguments.json.as_deref())
}

impl Stalls {
    /// Makes the server do something while requests are sent, and reports how long those wait.
    async fn while_asking<T>(&mut self, name: String, work: impl AsyncFnOnce(&Subject) -> Result<T>) -> Result<T> {
        let prober = Prober::start(self.subject.address)?;
        tokio::time::sleep(MARGIN).await;
        let begun = Instant::now();
        let done = work(&self.subject).await;
        let took = begun.elapsed();
        tokio::time::sleep(MARGIN).await;
        let mut figures = prober.stop().await?.figures();
        figures.push(Figure::new("took", "s", &[took.as_secs_f64()]).headline());
        self.report.section(name, figures)?;
        done
    }
}
